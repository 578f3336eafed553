//! Writes made-up events, with crashes in between, and reads them again.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::codec::PackedTime;
use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, TimeKind, Transaction,
    Value,
};
use binlog_formats::files::{Archive, Decoder, Error, Writer, WriterOptions};
use binlog_types::{CommitTs, ManualClock, SchemaVersion, StartTs, SystemClock, TableId};
use jiff::tz::TimeZone;
use proptest::prelude::*;

use crate::files::{all, ddl, file, read};

pub(crate) fn options(dir: &Path, max_file_bytes: u64) -> WriterOptions {
    WriterOptions {
        dir: dir.to_owned(),
        max_file_bytes,
        zone: TimeZone::UTC,
        clock: SystemClock::handle(),
    }
}

fn insert(commit_ts: u64, id: i64, ty: ColumnType, value: Value) -> Event {
    let table =
        TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::bigint());
    let table = Arc::new(table.column("v", ty).primary_key(&["id"]).build());
    let kind = ChangeKind::Insert(vec![Some(Value::Int(id)), Some(value)]);
    Event::Transaction(Transaction {
        start_ts: StartTs::ZERO,
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange { table: TableRef { schema: "d".into(), table }, kind }],
    })
}

pub(crate) fn text(commit_ts: u64, id: i64, bytes: usize) -> Event {
    insert(commit_ts, id, ColumnType::text(), Value::Text(vec![b'x'; bytes].into()))
}

/// The row changes of each record. The reader's time zone is a wrong one.
fn records(dir: &Path) -> Vec<Vec<RowChange>> {
    let mut records = Archive::open(dir).unwrap().records(all());
    let mut decoder = Decoder::typed(TimeZone::fixed(jiff::tz::offset(8)));
    let mut found = Vec::new();
    while let Some(part) = records.next().unwrap() {
        let Event::Transaction(transaction) = decoder.events(part).unwrap().remove(0) else {
            continue;
        };
        found.push(transaction.changes);
    }
    assert_eq!(records.duplicates(), 0);
    found
}

fn value(change: &RowChange, column: usize) -> Value {
    let ChangeKind::Insert(row) = &change.kind else { panic!("{change:?}") };
    row[column].clone().unwrap()
}

pub(crate) fn paths(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Each run starts at the last checkpoint, and ends with a power failure that damages what was
    /// not synced.
    #[test]
    fn every_event_is_in_the_files_once_whatever_a_crash_leaves(
        events in prop::collection::vec(
            (0u64..2, prop_oneof![9 => 0usize..300, 1 => Just(700_000)]),
            1..30,
        ),
        runs in prop::collection::vec(
            (0usize..30, 0usize..30, any::<prop::sample::Index>(), any::<bool>()),
            0..4,
        ),
        max_file_bytes in prop_oneof![Just(600), Just(u64::MAX)],
    ) {
        let dir = tempfile::tempdir().unwrap();
        let mut commit_ts = 1 << 58;
        let events: Vec<Event> = events.into_iter().zip(0..).map(|((step, bytes), id)| {
            commit_ts += step;
            text(commit_ts, id, bytes)
        }).collect();
        let mut checkpoint = CommitTs::ZERO;
        let remaining =
            |checkpoint| events.iter().filter(move |event| event.commit_ts() > checkpoint);
        for (sync_before, appends, damage_at, leaves_a_hole) in runs {
            let mut writer =
                Writer::open(options(dir.path(), max_file_bytes), Some(checkpoint)).unwrap();
            let last_file =
                || paths(dir.path()).pop().map(|path| (fs::read(&path).unwrap(), path)).unwrap();
            let mut synced = last_file();
            for (number, event) in remaining(checkpoint).take(appends).enumerate() {
                writer.append(event).unwrap();
                if number == sync_before {
                    checkpoint = event.commit_ts().ts().prev().into();
                    writer.sync(checkpoint).unwrap();
                    synced = last_file();
                }
            }
            // This brings the complete records into the file, but the checkpoint stays behind.
            writer.sync(checkpoint).unwrap();
            drop(writer);
            let (mut bytes, path) = last_file();
            let safe = if path == synced.1 { synced.0.len() } else { 0 };
            let at = safe + damage_at.index(bytes.len() - safe + 1);
            if leaves_a_hole {
                bytes.iter_mut().skip(at).take(40).for_each(|byte| *byte = 0);
            } else {
                bytes.truncate(at);
            }
            fs::write(path, bytes).unwrap();
        }
        let mut writer =
            Writer::open(options(dir.path(), max_file_bytes), Some(checkpoint)).unwrap();
        remaining(checkpoint).for_each(|event| writer.append(event).unwrap());
        writer.sync(CommitTs::MAX).unwrap();

        let ids: Vec<Value> =
            records(dir.path()).iter().flatten().map(|change| value(change, 0)).collect();
        prop_assert_eq!(ids, (0..events.len() as i64).map(Value::Int).collect::<Vec<_>>());
        let commits = read(dir.path(), all()).0;
        prop_assert!(commits.is_sorted_by(|a, b| a < b), "{:?}", commits);
    }
}

#[test]
fn zeros_in_a_header_or_a_commit_ts_do_not_make_the_record_look_intact_or_old() {
    for first_zero in 0..25 {
        let dir = tempfile::tempdir().unwrap();
        let checkpoint = 1 << 58;
        let mut damaged = ddl(checkpoint + 1);
        damaged[first_zero..].fill(0);
        file(dir.path(), 0, &[ddl(checkpoint), damaged, ddl(checkpoint + 2)]);
        let writer =
            Writer::open(options(dir.path(), u64::MAX), Some(CommitTs::new(checkpoint as u64)))
                .unwrap();
        assert_eq!(writer.last_existing(), Some(CommitTs::new(checkpoint as u64)));
        assert!(matches!(read(dir.path(), all()), (commits, None) if commits.len() == 1));
    }
}

#[test]
fn records_after_an_incomplete_one_are_not_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let mut incomplete = ddl(20);
    incomplete[7] = 0x7f;
    // The Go version appends without cutting anything off.
    file(dir.path(), 0, &[ddl(10), incomplete, ddl(20)]);
    assert!(
        matches!(read(dir.path(), all()), (commits, Some(Error::Corrupt { .. })) if commits == [10])
    );
}

#[test]
fn damage_before_the_checkpoint_stays_for_readers_to_report() {
    let dir = tempfile::tempdir().unwrap();
    let mut damaged = ddl(20);
    damaged[20] ^= 1;
    file(dir.path(), 0, &[ddl(10), damaged]);
    let mut writer = Writer::open(options(dir.path(), u64::MAX), Some(CommitTs::new(25))).unwrap();
    writer.append(&text(30, 1, 1)).unwrap();
    writer.sync(CommitTs::MAX).unwrap();
    assert!(
        matches!(read(dir.path(), all()), (commits, Some(Error::Corrupt { .. })) if commits == [10])
    );
}

#[test]
fn records_that_the_go_version_writes_again_are_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = Writer::open(options(dir.path(), u64::MAX), None).unwrap();
    [10, 20].into_iter().for_each(|commit_ts| writer.append(&text(commit_ts, 1, 1)).unwrap());
    writer.sync(CommitTs::MAX).unwrap();
    file(dir.path(), 1, &[ddl(10), ddl(20), ddl(30)]);
    assert_eq!(read(dir.path(), all()).0, [10, 20, 30]);
}

#[test]
fn a_reader_learns_the_key_and_the_exact_moment_of_a_timestamp() {
    let dir = tempfile::tempdir().unwrap();
    let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    let mut writer =
        Writer::open(WriterOptions { zone, ..options(dir.path(), u64::MAX) }, None).unwrap();
    // The first two are both 02:30 in that zone.
    let moments = ["2026-10-25 00:30:00", "2026-10-25 01:30:00", "0000-00-00 00:00:00"];
    let values = moments.map(|moment| Value::Time {
        kind: TimeKind::Timestamp,
        packed: PackedTime::parse(moment).unwrap().pack(),
        fsp: 0,
    });
    for value in values.clone() {
        writer.append(&insert(10, 1, ColumnType::timestamp(0), value)).unwrap();
    }
    writer.sync(CommitTs::MAX).unwrap();
    let bytes = fs::read(&paths(dir.path())[0]).unwrap();
    assert_eq!(String::from_utf8_lossy(&bytes).matches("2026-10-25 02:30:00").count(), 2);
    let changes = records(dir.path()).concat();
    let found: Vec<Value> = changes.iter().map(|change| value(change, 1)).collect();
    assert_eq!(found, values);
    assert_eq!(changes[0].table.table.key_columns(), Some(vec![0]));
}

#[test]
fn old_files_are_deleted_but_never_the_current_one() {
    let dir = tempfile::tempdir().unwrap();
    let day = Duration::from_secs(24 * 3600);
    let clock = ManualClock::new(SystemClock::handle().unix_millis());
    let mut writer =
        Writer::open(WriterOptions { clock: clock.clone(), ..options(dir.path(), 1) }, None)
            .unwrap();
    [10, 20].into_iter().for_each(|commit_ts| writer.append(&text(commit_ts, 1, 1)).unwrap());
    writer.sync(CommitTs::MAX).unwrap();
    writer.delete_old_files(day, u64::MAX).unwrap();
    assert_eq!(paths(dir.path()).len(), 3);
    clock.advance(2 * day);
    writer.delete_old_files(day, 1).unwrap();
    assert_eq!(paths(dir.path()).len(), 2);
    writer.delete_old_files(day, u64::MAX).unwrap();
    let [current] = paths(dir.path()).try_into().unwrap();
    assert!(
        current.file_name().unwrap().to_string_lossy().starts_with("binlog-0000000000000002-20")
    );
}

#[test]
fn a_foreign_file_with_the_name_of_a_binlog_file_is_not_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    file(dir.path(), 0, &[b"a letter".to_vec()]);
    let refused = Writer::open(options(dir.path(), u64::MAX), None).unwrap_err().to_string();
    assert!(
        refused.contains("binlog-0000000000000000") && refused.contains("move it away"),
        "{refused}"
    );
    assert_eq!(fs::read(&paths(dir.path())[0]).unwrap(), b"a letter");
}

#[test]
fn a_commit_ts_is_complete_only_with_its_last_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let second = |mut event: Event| {
        if let Event::Transaction(transaction) = &mut event {
            transaction.start_ts = StartTs::new(1);
        }
        event
    };
    let events = [text(10, 1, 1), text(20, 2, 1), second(text(20, 3, 1))];
    for synced in [19, 20] {
        let mut writer = Writer::open(options(dir.path(), 1), Some(CommitTs::new(19))).unwrap();
        events.iter().for_each(|event| writer.append(event).unwrap());
        writer.sync(CommitTs::new(synced)).unwrap();
        writer.close().unwrap();
        let mut records = Archive::open(dir.path()).unwrap().records(all());
        while records.next().unwrap().is_some() {}
        assert_eq!(records.complete_through().raw(), synced);
    }
    let firsts =
        Archive::open(dir.path()).unwrap().files().iter().filter_map(|file| file.first).count();
    assert_eq!(
        (firsts, records(dir.path()).len()),
        (2, 3),
        "the records of a commit_ts are in one file"
    );
}
