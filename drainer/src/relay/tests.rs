//! Tests the writer, the reader and the survey together, on real files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::meta::{parse_table, table_json};
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Ddl, Event, RowChange, SchemaChange, TableBuilder, TableRef,
    Transaction, Value,
};
use binlog_formats::files::WriterOptions;
use binlog_formats::files::framing::list_files;
use binlog_formats::messages::Decoded;
use binlog_formats::relay::{Coverage, Error as LogError, OpenLog};
use binlog_sink::Checkpoint;
use binlog_testkit::fixtures;
use binlog_types::{
    ClusterId, CommitTs, JobId, Range, SchemaVersion, StartTs, SystemClock, TableId,
};
use jiff::tz::TimeZone;
use tempfile::tempdir;

use super::recovery::open_reader;
use super::{Reader, Ready, RelayError, Start, Writer};
use crate::fuzz::drive;

const NOW: u64 = 1000;
pub(super) const ONE_FILE: u64 = u64::MAX;
const A_FILE_A_RECORD: u64 = 1;

pub(super) fn ts(raw: u64) -> CommitTs {
    CommitTs::new(raw)
}

fn table() -> TableRef {
    let table =
        TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("a", ColumnType::int()).build();
    let table = parse_table(&table_json(&table).into(), table.version).unwrap();
    TableRef { schema: "d".into(), table: Arc::new(table) }
}

fn chunk(commit_ts: u64, before: u64, through: Option<u64>) -> Event {
    Event::Transaction(Transaction {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: ts(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk { before, through },
        changes: vec![RowChange {
            table: table(),
            kind: ChangeKind::Insert(vec![Some(Value::Int(7))]),
        }],
    })
}

pub(super) fn txn(commit_ts: u64) -> Event {
    chunk(commit_ts, 0, None)
}

fn ddl(commit_ts: u64, early_index_drop: bool) -> Event {
    Event::Ddl(Ddl {
        start_ts: StartTs::new(commit_ts - 2),
        commit_ts: ts(commit_ts),
        job_id: JobId(1),
        job_type: 3,
        schema: "d".to_owned(),
        schema_version: SchemaVersion(1),
        query: "CREATE TABLE t (a INT)".to_owned(),
        user_query: String::new(),
        zone: None,
        changes: vec![SchemaChange::CreateTable(table())],
        early_index_drop,
    })
}

pub(super) fn checkpoint(commit_ts: u64, consistent: bool) -> Checkpoint {
    Checkpoint { commit_ts: ts(commit_ts), schema_version: SchemaVersion(1), consistent }
}

pub(super) fn try_open(
    dir: &Path,
    max_file_bytes: u64,
    checkpoint: Checkpoint,
    cluster: u64,
) -> Result<Writer, RelayError> {
    open_with_retention(dir, max_file_bytes, checkpoint, cluster, Duration::ZERO)
}

fn open_with_retention(
    dir: &Path,
    max_file_bytes: u64,
    checkpoint: Checkpoint,
    cluster: u64,
    retention: Duration,
) -> Result<Writer, RelayError> {
    let options = WriterOptions {
        dir: dir.to_owned(),
        max_file_bytes,
        zone: TimeZone::UTC,
        clock: SystemClock::handle(),
    };
    let cluster = ClusterId(cluster);
    let checkpoint = Some(checkpoint);
    Writer::open(
        options,
        Start {
            cluster,
            compares_bytes: false,
            checkpoint,
            initial_commit_ts: None,
            now: ts(NOW),
            retention,
        },
    )
}

/// Opens the log of a drainer that has stopped cleanly at 5.
pub(super) fn open(dir: &Path, max_file_bytes: u64) -> Writer {
    try_open(dir, max_file_bytes, checkpoint(5, true), 1).unwrap()
}

fn read_all(mut reader: Reader) -> Vec<Event> {
    let batches = std::iter::repeat_with(|| reader.next_events().unwrap())
        .take_while(|batch| !batch.is_empty());
    batches.flatten().map(Decoded::into_event).collect()
}

/// Returns what the sink gets.
pub(super) fn write(log: &mut Writer, events: &[Event], complete_through: u64) -> Vec<Event> {
    match log.write(events.to_vec(), ts(complete_through)).unwrap() {
        Ready::Events(events) => events,
        Ready::InLog(reader) => read_all(*reader),
    }
}

/// Returns what a recovery applies.
pub(super) fn recovered(dir: &Path, checkpoint: u64) -> Result<Vec<Event>, RelayError> {
    Ok(read_all(open_reader(dir, Coverage::load(dir)?, ts(checkpoint))?.0))
}

pub(super) fn paths(dir: &Path) -> Vec<PathBuf> {
    list_files(dir).unwrap().into_iter().map(|file| file.path).collect()
}

#[test]
fn the_sink_gets_an_event_only_when_the_log_has_its_whole_commit_ts() {
    let large = [ddl(20, true), chunk(20, 0, Some(1)), chunk(20, 1, Some(2)), chunk(20, 2, None)];
    let events =
        [&[txn(10)], &large[..], &[ddl(30, false), ddl(30, false), txn(30), txn(40)]].concat();
    for (max_file_bytes, at_once) in
        [ONE_FILE, A_FILE_A_RECORD].into_iter().flat_map(|size| (1..5).map(move |n| (size, n)))
    {
        let dir = tempdir().unwrap();
        let mut log = open(dir.path(), max_file_bytes);
        let mut applied = Vec::new();
        let mut rest = &events[..];
        for batch in events.chunks(at_once) {
            rest = &rest[batch.len()..];
            let complete_through = rest.first().map_or(50, |next| next.commit_ts().raw() - 1);
            applied.extend(write(&mut log, batch, complete_through));
            let complete =
                events.partition_point(|event| event.commit_ts() <= ts(complete_through));
            assert_eq!(applied, events[..complete]);
            assert_eq!(recovered(dir.path(), 5).unwrap(), applied);
        }
    }
}

#[test]
fn a_crash_at_any_byte_leaves_whole_commits_and_the_next_run_adds_the_rest() {
    let dir = tempdir().unwrap();
    let events = [txn(10), ddl(20, false), chunk(20, 0, Some(1)), chunk(20, 1, None)];
    write(&mut open(dir.path(), ONE_FILE), &events, 20);
    let path = paths(dir.path()).remove(0);
    let bytes = fs::read(&path).unwrap();
    for len in (0..bytes.len()).rev().step_by(37) {
        fs::write(&path, &bytes[..len]).unwrap();
        let found = recovered(dir.path(), 5).unwrap();
        assert!(found.is_empty() || found == events[..1], "{len}");
        let mut log = try_open(dir.path(), ONE_FILE, checkpoint(5, false), 1).unwrap();
        assert_eq!(write(&mut log, &events, 20), events);
        assert_eq!(fs::read(&path).unwrap(), bytes, "{len}");
    }
}

#[test]
fn files_are_deleted_when_the_saved_checkpoint_has_passed_them() {
    let dir = tempdir().unwrap();
    let mut log = open(dir.path(), A_FILE_A_RECORD);
    write(&mut log, &[txn(10), txn(20), txn(30)], 30);
    log.prepare_checkpoint(ts(5), checkpoint(20, false)).unwrap();
    assert_eq!(recovered(dir.path(), 5).unwrap().len(), 3);
    log.prepare_checkpoint(ts(20), checkpoint(40, false)).unwrap();
    assert_eq!(paths(dir.path()).len(), 2);
    assert_eq!(recovered(dir.path(), 20).unwrap(), [txn(30)]);
    assert_eq!(recovered(dir.path(), 40).unwrap(), []);
    // Somebody has set the checkpoint back, or has replicated without this log.
    for position in [19, 41] {
        assert!(
            matches!(recovered(dir.path(), position), Err(RelayError::NotCovered { .. })),
            "{position}"
        );
    }
}

#[test]
fn damage_is_an_error_unless_it_is_before_the_checkpoint() {
    type Damage = fn(&[PathBuf]);
    let flip: Damage = |paths| {
        let mut bytes = fs::read(&paths[0]).unwrap();
        bytes[40] ^= 1;
        fs::write(&paths[0], bytes).unwrap();
    };
    let remove: Damage = |paths| fs::remove_file(&paths[1]).unwrap();
    for (max_file_bytes, damage, text) in [
        (ONE_FILE, flip, "at offset 0; it is complete only through commit_ts 5"),
        (A_FILE_A_RECORD, flip, "at offset 0; it is complete only through commit_ts 5"),
        (A_FILE_A_RECORD, remove, "file number 1 of the relay log is missing"),
    ] {
        let dir = tempdir().unwrap();
        let mut log = open(dir.path(), max_file_bytes);
        write(&mut log, &[txn(10), txn(20), txn(30), txn(40)], 40);
        log.prepare_checkpoint(ts(5), checkpoint(30, false)).unwrap();
        damage(&paths(dir.path()));
        let error = recovered(dir.path(), 5).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
        assert_eq!(recovered(dir.path(), 30).unwrap(), [txn(40)]);

        // With the source, the drainer continues. The new log helps once it has passed what the old
        // one may have had.
        let mut log = try_open(dir.path(), max_file_bytes, checkpoint(5, false), 1).unwrap();
        write(&mut log, &[txn(10)], 10);
        assert!(matches!(recovered(dir.path(), 5), Err(RelayError::EndsEarly { .. })));
        write(&mut log, &[txn(NOW)], NOW);
        assert_eq!(recovered(dir.path(), 5).unwrap(), [txn(10), txn(NOW)]);
    }
}

#[test]
fn a_clean_stop_is_consistent_only_after_all_that_an_earlier_run_has_logged() {
    let dir = tempdir().unwrap();
    write(&mut open(dir.path(), ONE_FILE), &[txn(10), txn(20)], 20);
    let mut log = try_open(dir.path(), ONE_FILE, checkpoint(5, false), 1).unwrap();
    assert!(!log.prepare_checkpoint(ts(5), checkpoint(10, true)).unwrap().consistent);
    assert!(log.prepare_checkpoint(ts(10), checkpoint(20, true)).unwrap().consistent);
}

#[test]
fn records_that_the_original_has_repeated_are_read_once() {
    let dir = tempdir().unwrap();
    fixtures::unpack_drainer_files("relay/seed", dir.path()).unwrap();
    let events = recovered(dir.path(), 0).unwrap();
    let path = paths(dir.path()).remove(0);
    let bytes = fs::read(&path).unwrap();
    // The original was killed in a write, and has begun again.
    fs::write(&path, [&bytes[..bytes.len() - 9], &bytes, &bytes[..bytes.len() / 2]].concat())
        .unwrap();
    assert_eq!(recovered(dir.path(), 0).unwrap(), events);
    open(dir.path(), ONE_FILE);
    assert!(!path.exists(), "our drainer replaces the original's log");
}

#[test]
fn files_of_others_are_refused_and_kept() {
    let dir = tempdir().unwrap();
    fixtures::unpack_drainer_files("seed", dir.path()).unwrap();
    let refused = try_open(dir.path(), ONE_FILE, checkpoint(5, true), 1);
    assert!(matches!(refused, Err(RelayError::ForeignFiles { .. })), "{refused:?}");
    assert_eq!(paths(dir.path()).len(), 1);

    let dir = tempdir().unwrap();
    open(dir.path(), ONE_FILE);
    let refused = try_open(dir.path(), ONE_FILE, checkpoint(5, true), 2);
    assert!(matches!(refused, Err(RelayError::OtherCluster { .. })), "{refused:?}");
}

#[test]
fn a_transaction_that_has_vanished_from_the_log_is_an_error() {
    let dir = tempdir().unwrap();
    let mut log = open(dir.path(), ONE_FILE);
    write(&mut log, &[chunk(10, 0, Some(1))], 9);
    fs::remove_file(&list_files(dir.path()).unwrap()[0].path).unwrap();
    let Ready::InLog(mut reader) = log.write(vec![chunk(10, 1, None)], ts(10)).unwrap() else {
        panic!()
    };
    assert!(matches!(reader.next_events(), Err(LogError::Damaged { .. })));
}

#[test]
fn changes_that_the_log_lacks_keep_the_checkpoint_inconsistent() {
    // After a clean stop at 10, a drainer without the log is killed, or somebody sets the
    // checkpoint back.
    for found in [checkpoint(10, false), checkpoint(3, true)] {
        let dir = tempdir().unwrap();
        let mut log = open(dir.path(), ONE_FILE);
        write(&mut log, &[txn(10)], 10);
        assert!(log.prepare_checkpoint(ts(5), checkpoint(10, true)).unwrap().consistent);
        let mut log = try_open(dir.path(), ONE_FILE, found, 1).unwrap();
        let next = Checkpoint { consistent: true, ..found };
        assert!(!log.prepare_checkpoint(found.commit_ts, next).unwrap().consistent, "{found:?}");
    }
}

#[test]
fn the_log_of_a_killed_drainer_is_kept_when_it_is_replaced() {
    let dir = tempdir().unwrap();
    write(&mut open(dir.path(), ONE_FILE), &[txn(10)], 10);
    fs::remove_file(dir.path().join("relay.checkpoint")).unwrap();
    try_open(dir.path(), ONE_FILE, checkpoint(5, false), 1).unwrap();
    let (reader, _) =
        open_reader(&dir.path().join(format!("replaced-{NOW}")), None, ts(5)).unwrap();
    assert_eq!(read_all(reader), [txn(10)]);
}

/// The fuzz target: recovers from a log whose file or whose coverage has these bytes.
fn relay_log(data: &[u8]) {
    drive::with_file("binlog-0000000000000000-20190101010101", data, |dir| {
        if data.starts_with(b"{") {
            fs::write(dir.join(Coverage::FILE_NAME), data).unwrap();
        }
        if let Ok((mut reader, ..)) = Coverage::load(dir)
            .map_err(RelayError::from)
            .and_then(|coverage| open_reader(dir, coverage, ts(5)))
        {
            while reader.next_events().is_ok_and(|events| !events.is_empty()) {}
        }
    });
}

#[test]
fn no_relay_log_makes_the_recovery_panic() {
    let dir = tempdir().unwrap();
    write(
        &mut open(dir.path(), ONE_FILE),
        &[txn(10), ddl(20, true), chunk(20, 0, Some(1)), chunk(20, 1, None)],
        20,
    );
    let files = [paths(dir.path()).remove(0), dir.path().join(Coverage::FILE_NAME)];
    drive::drive(&[("relay_log", relay_log)], &files.map(|path| fs::read(path).unwrap()));
}

#[test]
fn applied_files_stay_for_the_retention_also_after_a_restart() {
    let dir = tempdir().unwrap();
    let second = |number: u64| binlog_types::Ts::compose(1000 * number, 0).raw();
    let open = |at| {
        open_with_retention(
            dir.path(),
            A_FILE_A_RECORD,
            checkpoint(at, true),
            1,
            Duration::from_secs(60),
        )
    };
    let mut log = open(5).unwrap();
    write(&mut log, &[txn(second(10)), txn(second(20)), txn(second(60))], second(60));
    log.prepare_checkpoint(ts(second(60)), checkpoint(second(60), true)).unwrap();
    assert_eq!(OpenLog::open(dir.path()).unwrap().range().after, ts(5));
    let mut log = open(second(60)).unwrap();
    log.prepare_checkpoint(ts(second(85)), checkpoint(second(85), true)).unwrap();
    let kept = OpenLog::open(dir.path()).unwrap();
    assert_eq!(read_all(kept.reader(ts(0), TimeZone::UTC)), [txn(second(20)), txn(second(60))]);
}

#[test]
fn an_open_log_keeps_its_complete_commits_while_the_drainer_goes_on() {
    let dir = tempdir().unwrap();
    let mut log = open(dir.path(), A_FILE_A_RECORD);
    write(&mut log, &[txn(10), ddl(20, false), ddl(30, true), chunk(30, 0, Some(1))], 29);
    log.prepare_checkpoint(ts(5), checkpoint(25, false)).unwrap();
    let opened = OpenLog::open(dir.path()).unwrap();
    assert_eq!(opened.range(), Range { after: ts(5), through: ts(25) });
    write(&mut log, &[chunk(30, 1, None), txn(40)], 40);
    log.prepare_checkpoint(ts(40), checkpoint(40, false)).unwrap();
    assert_eq!(paths(dir.path()).len(), 1);
    assert_eq!(read_all(opened.reader(ts(5), TimeZone::UTC)), [txn(10), ddl(20, false)]);
    assert_eq!(read_all(opened.reader(ts(10), TimeZone::UTC)), [ddl(20, false)]);
}

#[test]
fn a_copy_without_its_last_records_ends_where_they_begin() {
    let dir = tempdir().unwrap();
    let mut log = open(dir.path(), A_FILE_A_RECORD);
    write(&mut log, &[txn(10), txn(20), txn(30), txn(40)], 50);
    log.prepare_checkpoint(ts(5), checkpoint(50, false)).unwrap();
    let whole = OpenLog::open(dir.path()).unwrap();
    assert_eq!(whole.range().through, ts(50));
    assert_eq!(read_all(whole.reader(ts(30), TimeZone::UTC)), [txn(40)]);
    paths(dir.path())[3..].iter().for_each(|path| fs::remove_file(path).unwrap());
    assert_eq!(OpenLog::open(dir.path()).unwrap().range().through, ts(30));
}
