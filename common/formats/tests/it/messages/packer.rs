//! Compares the messages for Kafka with those of the Go drainer.

use binlog_catalog::{Ddl, Event, Transaction};
use binlog_formats::messages::message::Binlog;
use binlog_formats::messages::{Decoder, Packed, Packer};
use binlog_testkit::fixtures::kafka_messages;
use binlog_types::CommitTs;
use bytes::Bytes;
use jiff::tz::TimeZone;
use prost::Message as _;

use crate::messages::{replay, shanghai};

fn pack(events: &[Event], zone: TimeZone, max_bytes: usize) -> Vec<Packed> {
    let mut packer = Packer::new(zone, max_bytes);
    events.iter().for_each(|event| packer.add(event));
    packer.take_finished(CommitTs::MAX)
}

fn decode(packed: &Packed) -> Binlog {
    Binlog::decode(&packed.bytes.as_ref().unwrap()[..]).unwrap()
}

fn at(commit_ts: u64, event: &Event) -> Event {
    let mut event = event.clone();
    match &mut event {
        Event::Transaction(txn) => txn.commit_ts = CommitTs::new(commit_ts),
        Event::Ddl(ddl) => ddl.commit_ts = CommitTs::new(commit_ts),
    }
    event
}

fn transaction_and_ddl() -> (Event, Event) {
    let events = replay::events("seed");
    let txn =
        events.iter().find(|it| matches!(it, Event::Transaction(txn) if !txn.changes.is_empty()));
    let ddl = events.iter().find(|it| matches!(it, Event::Ddl(ddl) if !ddl.changes.is_empty()));
    (txn.unwrap().clone(), ddl.unwrap().clone())
}

/// Returns the offsets of the Go implementation's messages that the capture of the same workload
/// does not give, in the same order and with the same bytes. Only the commit_ts may differ, because
/// the clusters do.
fn differences(capture: &str, file: &str, zone: TimeZone) -> Vec<usize> {
    let without_commit_ts = |bytes: &[u8]| {
        assert_eq!(bytes[2], 0x10, "the key of commit_ts");
        [&bytes[..2], &bytes[12..]].concat()
    };
    let events = replay::events_with(capture, |interpreter| interpreter.set_virtual_values(true));
    let ours = pack(&events, zone, usize::MAX);
    let ours: Vec<_> =
        ours.iter().map(|it| without_commit_ts(it.bytes.as_ref().unwrap())).collect();
    let mut rest = &ours[..];
    let mut offsets = Vec::new();
    for (offset, theirs) in kafka_messages(file).unwrap().iter().enumerate() {
        let theirs = without_commit_ts(theirs);
        // The captures have some more statements.
        match rest.iter().take(20).position(|ours| *ours == theirs) {
            Some(found) => rest = &rest[found + 1..],
            None => offsets.push(offset),
        }
    }
    offsets
}

#[test]
fn the_same_workload_gives_the_same_bytes() {
    let sorted = |groups: &[&[usize]]| {
        let mut offsets = groups.concat();
        offsets.sort_unstable();
        offsets
    };
    assert_eq!(differences("seed", "seed/messages", TimeZone::UTC), sorted(&[]));

    let random_ids = [195, 196, 197, 198, 199, 200, 201, 252];
    let current_time = [209, 210, 211, 212, 213, 214, 273];
    let order_of_partitions = [233, 236, 281];
    assert_eq!(
        differences("types", "types/messages-shanghai", shanghai()),
        sorted(&[&random_ids, &current_time, &order_of_partitions])
    );

    let random_ids = [136];
    let current_time = [10, 18, 119, 122];
    // The other TiDB added no indexes, had no FLASHBACK DATABASE, and wrote NEXTVAL without
    // brackets.
    let other_tidb = [25, 37, 40, 42, 68, 69, 76];
    let mistakes_with_rename = [41, 47, 48];
    assert_eq!(
        differences("ddl", "ddl-all/messages", TimeZone::UTC),
        sorted(&[&random_ids, &current_time, &other_tidb, &mistakes_with_rename])
    );
    // This recording ends before FLASHBACK DATABASE.
    assert_eq!(
        differences("ddl", "ddl/messages", TimeZone::UTC),
        sorted(&[&current_time[..2], &other_tidb[..4], &mistakes_with_rename])
    );
}

#[test]
fn a_rename_into_another_database_names_the_one_in_which_it_works() {
    let is_the_rename =
        |event: &Event| matches!(event, Event::Ddl(ddl) if ddl.query.contains("`b2` TO `d2`.`b3`"));
    let Some(Event::Ddl(ddl)) = replay::events("ddl").into_iter().find(is_the_rename) else {
        panic!("no RENAME")
    };
    for (query, names) in
        [(&*ddl.query, ("d1", "b2")), ("RENAME TABLE `D1`.`b2` TO `b3`;", ("d2", "b3"))]
    {
        let event = Event::Ddl(Ddl { query: query.to_owned(), ..ddl.clone() });
        let data = decode(&pack(&[event], TimeZone::UTC, usize::MAX)[0]).ddl_data.unwrap();
        assert_eq!((data.schema_name(), data.table_name()), names);
    }
}

#[test]
fn a_transaction_in_chunks_has_the_bytes_of_the_original() {
    let mut decoder = Decoder::new(TimeZone::UTC);
    let mut largest = 0;
    for theirs in
        ["txn/messages", "restart/messages"].into_iter().flat_map(|it| kafka_messages(it).unwrap())
    {
        let event = decoder.event(Binlog::decode(theirs.clone()).unwrap()).unwrap().into_event();
        let Event::Transaction(mut txn) = event else { continue };
        let changes = std::mem::take(&mut txn.changes);
        let chunk = |changes: &[_]| {
            Event::Transaction(Transaction { changes: changes.to_vec(), ..txn.clone() })
        };
        let chunks: Vec<Event> = changes.chunks(3).map(chunk).collect();
        let ours = pack(&chunks, TimeZone::UTC, theirs.len());
        assert!(ours.len() == 1 && ours[0].bytes.clone().map(Bytes::from) == Ok(theirs.clone()));
        if theirs.len() > largest {
            largest = theirs.len();
            let size = pack(&chunks, TimeZone::UTC, largest / 2).remove(0).bytes.unwrap_err();
            assert!((largest - 16..=largest).contains(&size), "{size} of {largest}");
        }
    }
    assert!(largest > 1 << 20);
}

#[test]
fn transactions_with_one_commit_ts_wait_for_each_other_and_share_a_message() {
    let (txn, _) = transaction_and_ddl();
    let rows = |packed: &Packed| decode(packed).dml_data.unwrap().tables[0].mutations.len();
    let alone = rows(&pack(&[at(7, &txn)], TimeZone::UTC, usize::MAX)[0]);
    let mut packer = Packer::new(TimeZone::UTC, usize::MAX);
    for _ in 0..2 {
        packer.add(&at(7, &txn));
        assert!(packer.take_finished(CommitTs::new(6)).is_empty() && packer.has_open_message());
    }
    assert_eq!(
        packer.take_finished(CommitTs::new(7)).iter().map(rows).collect::<Vec<_>>(),
        [2 * alone]
    );
}

#[test]
fn a_consumer_drops_nothing_around_a_ddl_with_a_shared_commit_ts() {
    let (txn, ddl) = transaction_and_ddl();
    let events = [at(7, &txn), at(7, &ddl), at(7, &txn), at(8, &txn), at(20, &ddl)];
    let mut packer = Packer::new(TimeZone::UTC, usize::MAX);
    events.iter().for_each(|event| packer.add(event));
    let stated: Vec<i64> =
        packer.take_finished(CommitTs::MAX).iter().map(|it| decode(it).commit_ts).collect();
    assert_eq!(stated, [7, 8, 9, 10, 20]);
    // After 7, a new packer would state 8 for a message that the consumer has not seen.
    let safe: Vec<u64> =
        (6..=11).filter(|ts| packer.can_resume_after(CommitTs::new(*ts))).collect();
    assert_eq!(safe, [6, 10, 11]);
}
