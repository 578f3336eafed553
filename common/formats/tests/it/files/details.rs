//! Writes the events of captured traffic, and expects the same events back.

use std::fs;
use std::path::Path;

use binlog_catalog::{ChangeKind, Chunk, Ddl, Event, RowChange, Transaction, Value};
use binlog_formats::files::{Archive, Decoder, Error, Writer, has_definition};
use binlog_testkit::{decoded, fixtures};
use binlog_types::{CommitTs, Doubt, DoubtCause, Range, StartTs, Zone};
use jiff::tz::TimeZone;

use crate::files::all;
use crate::files::writer::{options, paths, text};

/// The events of a capture that change something.
fn events_of_pumps(capture: &str) -> Vec<Event> {
    let mut events = decoded::events(capture);
    events.retain(|event| !matches!(event, Event::Ddl(ddl) if ddl.changes.is_empty()));
    events
}

fn write(dir: &Path, max_file_bytes: u64, events: &[Event]) {
    let mut options = options(dir, max_file_bytes);
    options.zone = TimeZone::fixed(jiff::tz::offset(-5));
    let mut writer = Writer::open(options, None).unwrap();
    events.iter().for_each(|event| writer.append(event).unwrap());
    writer.sync(CommitTs::MAX).unwrap();
}

fn read(dir: &Path, range: Range) -> Vec<Event> {
    let mut records = Archive::open(dir).unwrap().records(range);
    let mut decoder = Decoder::as_written();
    let parts = std::iter::from_fn(|| records.next_intact().unwrap());
    parts.flat_map(|part| decoder.events(part).unwrap()).collect()
}

/// Removes what the Go implementation's format cannot hold: the binary form of JSON, and generated
/// values of updated rows.
fn comparable(mut event: Event) -> Event {
    let Event::Transaction(transaction) = &mut event else { return event };
    for RowChange { table, kind } in &mut transaction.changes {
        let (rows, is_update) = match kind {
            ChangeKind::Insert(row) | ChangeKind::Delete(row) => (vec![row], false),
            ChangeKind::Update { before, after } => (vec![before, after], true),
        };
        for (value, column) in
            rows.into_iter().flat_map(|row| row.iter_mut().zip(&table.table.columns))
        {
            match value {
                Some(_) if is_update && column.is_generated() => *value = None,
                Some(json @ Value::Json(_)) => {
                    *json = Value::Bytes(json.to_text(column).unwrap().into())
                }
                _ => {}
            }
        }
    }
    event
}

fn assert_same(expected: &[Event], found: Vec<Event>) {
    assert_eq!(expected.len(), found.len());
    for (expected, found) in
        expected.iter().cloned().map(comparable).zip(found.into_iter().map(comparable))
    {
        if let (Event::Transaction(expected), Event::Transaction(found)) = (&expected, &found) {
            expected
                .changes
                .iter()
                .zip(&found.changes)
                .for_each(|(a, b)| assert_eq!(a.kind, b.kind));
        }
        assert_eq!(expected, found);
    }
}

fn transaction(event: Event) -> Transaction {
    let Event::Transaction(transaction) = event else { panic!("{event:?}") };
    transaction
}

#[test]
fn files_give_the_same_events_as_pumps_wherever_reading_starts() {
    for capture in ["types", "ddl"] {
        let dir = tempfile::tempdir().unwrap();
        let events = events_of_pumps(capture);
        write(dir.path(), 60_000, &events);
        assert_same(&events, read(dir.path(), all()));

        let files = paths(dir.path());
        files[..files.len() / 2].iter().for_each(|path| fs::remove_file(path).unwrap());
        let first = Archive::open(dir.path()).unwrap().first().unwrap();
        let rest = &events[events.partition_point(|event| event.commit_ts() < first)..];
        assert!(rest.len() > 20 && rest.len() < events.len());
        assert_same(rest, read(dir.path(), all()));
        assert_same(&rest[5..], read(dir.path(), Range { after: rest[4].commit_ts(), ..all() }));
    }
}

#[test]
fn a_pass_without_rows_sees_the_same_parts() {
    let dir = tempfile::tempdir().unwrap();
    let mut events = events_of_pumps("ddl");
    let last = events.last().unwrap().commit_ts().raw();
    let mut large = transaction(text(last + 10, 0, 1 << 20));
    large.changes = vec![large.changes[0].clone(); 9];
    events.push(Event::Transaction(large));
    write(dir.path(), 60_000, &events);

    let archive = Archive::open(dir.path()).unwrap();
    let (mut whole, mut skimmed) = (archive.records(all()), archive.records(all()).without_rows());
    let mut parts_of_large = 0;
    while let Some(mut expected) = whole.next().unwrap() {
        let part = skimmed.next().unwrap().unwrap();
        expected.binlog.dml_data = None;
        parts_of_large += usize::from(part.commit_ts().raw() > last);
        assert_eq!((part.binlog, part.ddls), (expected.binlog, expected.ddls));
        assert_eq!(part.start_ts, expected.start_ts);
        assert_eq!(skimmed.complete_through(), whole.complete_through());
    }
    assert!(skimmed.next().unwrap().is_none());
    assert_eq!(parts_of_large, 3);
}

#[test]
fn early_index_drops_come_before_their_record_and_do_not_confuse_a_restart() {
    let is_alter =
        |event: &Event| matches!(event, Event::Ddl(ddl) if ddl.query.contains("DROP INDEX"));
    let Some(Event::Ddl(ddl)) = events_of_pumps("ddl").into_iter().find(is_alter) else {
        panic!("no DDL")
    };
    let commit_ts = CommitTs::new(10);
    let start_ts = StartTs::new(4);
    let zone = Zone::of_location("", -3600);
    let early = Event::Ddl(Ddl { commit_ts, start_ts, zone, early_index_drop: true, ..ddl });
    let rows = [5, 6].map(|ts| {
        Event::Transaction(Transaction {
            start_ts: StartTs::new(ts),
            ..transaction(text(10, 1, 1))
        })
    });
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), u64::MAX, &[early.clone(), rows[0].clone()]);
    write(dir.path(), u64::MAX, &rows);
    assert_same(&[&[early], &rows[..]].concat(), read(dir.path(), all()));
}

#[test]
fn rows_whose_definition_is_in_a_corrupt_record_are_still_read() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), u64::MAX, &[text(10, 1, 1), text(20, 2, 1)]);
    flip_a_bit(dir.path(), 50);
    let [event] = read(dir.path(), all()).try_into().unwrap();
    let [change] = transaction(event).changes.try_into().unwrap();
    assert!(!has_definition(&change) && change.kind == transaction(text(20, 2, 1)).changes[0].kind);
}

#[test]
fn a_large_record_comes_in_chunks_but_only_if_all_of_it_is_intact() {
    let dir = tempfile::tempdir().unwrap();
    let rows: Vec<Event> =
        (0..200).map(|id| text(10, id, 100_000)).chain([text(20, 0, 1)]).collect();
    write(dir.path(), u64::MAX, &rows);
    let chunks: Vec<Transaction> = read(dir.path(), all()).into_iter().map(transaction).collect();
    let mut before = 0;
    for Transaction { commit_ts, chunk, changes, .. } in
        chunks.iter().filter(|txn| txn.commit_ts.raw() == 10)
    {
        let through = before + changes.len() as u64;
        assert_eq!(
            *chunk,
            Chunk { before, through: Some(through).filter(|rows| *rows < 200) },
            "{commit_ts}"
        );
        assert!(changes.len() < 50);
        before = through;
    }
    let expected = rows.into_iter().flat_map(|event| transaction(event).changes);
    assert!(chunks.into_iter().flat_map(|txn| txn.changes).eq(expected));

    flip_a_bit(dir.path(), 19_900_000);
    let mut records = Archive::open(dir.path()).unwrap().records(all());
    assert!(matches!(records.next(), Err(Error::Corrupt { offset: 0, .. })));
}

fn flip_a_bit(dir: &Path, offset: usize) {
    let path = &paths(dir)[0];
    let mut bytes = fs::read(path).unwrap();
    bytes[offset] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[test]
fn a_doubt_is_written_as_its_frozen_record_and_read_back() {
    let dir = tempfile::tempdir().unwrap();
    let doubt = Doubt::new(("shop", "orders"), CommitTs::new(20), DoubtCause::Import, "imported");
    let mut writer = Writer::open(options(dir.path(), u64::MAX), None).unwrap();
    writer.append_doubt(doubt.since, &doubt).unwrap();
    writer.sync(doubt.since).unwrap();
    let frozen = fs::read(fixtures::testdata_dir().join("formats/file-doubt-1.bin")).unwrap();
    assert_eq!(fs::read(&paths(dir.path())[0]).unwrap(), frozen);
    let part = Archive::open(dir.path()).unwrap().records(all()).next().unwrap().unwrap();
    assert_eq!(part.doubt, Some(doubt));
}

#[test]
fn a_record_names_its_cluster_as_the_frozen_one_does() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = binlog_types::ClusterId(7_000_000_000_000_000_001);
    let doubt = Doubt::about_all(CommitTs::new(20), DoubtCause::Gap, "lost");
    let mut writer = Writer::open(options(dir.path(), u64::MAX), None).unwrap();
    writer.set_cluster(cluster);
    writer.append_doubt(doubt.since, &doubt).unwrap();
    writer.sync(doubt.since).unwrap();
    let frozen = fs::read(fixtures::testdata_dir().join("formats/file-cluster-1.bin")).unwrap();
    assert_eq!(fs::read(&paths(dir.path())[0]).unwrap(), frozen);
    let part = Archive::open(dir.path()).unwrap().records(all()).next().unwrap().unwrap();
    assert_eq!(part.cluster, Some(cluster));
}
