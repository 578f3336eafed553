//! Compares our messages with those of the Go drainer, and converts captured traffic there and
//! back.

mod fuzz;
mod packer;
#[path = "../../../../sink/tests/it/replay.rs"]
mod replay;

use binlog_catalog::Event;
use binlog_formats::files::framing::{CheckedRecords, list_files};
use binlog_formats::messages::message::{Binlog, Table};
use binlog_formats::messages::{Decoded, Decoder, Encoder, read_message};
use binlog_testkit::fixtures;
use bytes::Bytes;
use jiff::tz::{self, TimeZone};
use prost::Message as _;

/// The payloads of a relay log of the Go implementation.
fn relay_log(name: &str) -> Vec<Bytes> {
    let dir = tempfile::tempdir().unwrap();
    fixtures::unpack_drainer_files(name, dir.path()).unwrap();
    let mut records = CheckedRecords::open(&list_files(dir.path()).unwrap()[0].path, 0).unwrap();
    let mut payloads = Vec::new();
    while records.advance().unwrap().is_some() {
        let mut payload = Vec::new();
        std::io::copy(records.payload(), &mut payload).unwrap();
        payloads.push(payload.into());
    }
    payloads
}

/// The Go implementation's messages for the workload `types`, from a machine in [`shanghai`].
fn types_messages() -> Vec<Bytes> {
    fixtures::kafka_messages("types/messages-shanghai").unwrap()
}

fn shanghai() -> TimeZone {
    TimeZone::get("Asia/Shanghai").unwrap()
}

/// What the Go implementation reads of a message.
fn without_details(mut message: Binlog) -> Binlog {
    message.transaction_details = None;
    message.ddl_details = None;
    for table in message.dml_data.iter_mut().flat_map(|data| &mut data.tables) {
        table.definition = None;
        let rows = table
            .mutations
            .iter_mut()
            .flat_map(|change| change.change_row.iter_mut().chain([&mut change.row]));
        for value in rows.flat_map(|row| &mut row.columns) {
            value.is_absent = false;
            value.utc_time = None;
            value.binary_json = None;
        }
    }
    message
}

#[test]
fn a_message_gives_back_its_event_in_any_time_zone() {
    for name in ["seed", "types", "ddl", "txn"] {
        let mut encoder = Encoder::new(shanghai());
        let mut decoder = Decoder::new(TimeZone::fixed(tz::offset(-3)));
        for event in replay::events(name) {
            let Some(message) = encoder.message(&event) else { continue };
            let message = read_message(&mut &message.encode_to_vec()[..]).unwrap().unwrap();
            assert_eq!(decoder.event(message).unwrap(), Decoded::Exact(event), "{name}");
        }
    }
}

#[test]
fn transactions_of_the_original_are_written_back_with_the_same_bytes() {
    let logs = [relay_log("relay/seed"), relay_log("relay/killed")].concat();
    for (payloads, zone) in [(logs, TimeZone::UTC), (types_messages(), shanghai())] {
        let mut encoder = Encoder::new(zone.clone());
        let mut decoder = Decoder::new(zone);
        for payload in payloads {
            let theirs = read_message(&mut &payload[..]).unwrap().unwrap();
            assert_eq!(theirs.encode_to_vec(), payload);
            let Decoded::Partial(event) = decoder.event(theirs.clone()).unwrap() else {
                panic!("it has no details")
            };
            if let Some(ours) = encoder.message(&event) {
                assert_eq!(without_details(ours), theirs);
            }
        }
    }
}

/// The captures and the Go implementation's messages come from different clusters with the same
/// workloads.
#[test]
fn the_same_workload_gives_the_same_messages() {
    // The original writes other values of generated columns, for example NULL in each update.
    let with_generated_columns = ["gens", "jgen"];
    // Random ids, the current time, and the order in which TiDB visits partitions.
    let differ_in_each_run = ["pk_rand", "attrs", "defaults", "parts_h", "parts_l"];
    let left_out = [&with_generated_columns[..], &differ_in_each_run].concat();
    let is_compared = |table: &Table| !left_out.contains(&table.table_name());
    for (name, payloads, zone) in
        [("seed", relay_log("relay/seed"), TimeZone::UTC), ("types", types_messages(), shanghai())]
    {
        let comparable = |message: Binlog| {
            let is_kept = message.dml_data.iter().flat_map(|data| &data.tables).all(is_compared);
            is_kept.then(|| Binlog { commit_ts: 0, ..without_details(message) })
        };
        let mut encoder = Encoder::new(zone);
        let events: Vec<Event> = replay::events(name);
        let ours: Vec<Binlog> = events
            .iter()
            .filter_map(|event| encoder.message(event))
            .filter_map(comparable)
            .collect();
        let theirs = payloads.into_iter().map(|payload| Binlog::decode(payload).unwrap());
        for message in theirs.filter_map(comparable) {
            assert!(ours.contains(&message), "{name}: {message:?}");
        }
    }
}

#[test]
fn chunks_are_one_message_to_the_original() {
    let mut encoder = Encoder::new(TimeZone::UTC);
    let events = replay::events("seed");
    let messages = events.iter().filter_map(|event| encoder.message(event));
    let mut chunks: Vec<Binlog> = messages.filter(|message| message.dml_data.is_some()).collect();
    let bytes =
        [chunks.iter().flat_map(Binlog::encode_to_vec).collect(), Binlog::CONTINUED.to_vec()]
            .concat();
    let tables = chunks.iter().flat_map(|chunk| chunk.dml_data.clone().unwrap().tables);
    assert_eq!(
        Binlog::decode(&bytes[..]).unwrap().dml_data.unwrap().tables,
        tables.collect::<Vec<_>>()
    );
    chunks.last_mut().unwrap().is_continued = true;
    let mut rest = &bytes[..];
    assert_eq!(std::iter::from_fn(|| read_message(&mut rest).unwrap()).collect::<Vec<_>>(), chunks);
}

#[test]
fn damaged_messages_do_not_panic() {
    let mut encoder = Encoder::new(TimeZone::UTC);
    let ours = replay::events("seed").into_iter().filter_map(|event| encoder.message(&event));
    let ours = ours
        .filter(|message| message.dml_data.is_some())
        .map(|message| message.encode_to_vec().into());
    let mut decoder = Decoder::new(TimeZone::UTC);
    for payload in relay_log("relay/seed").into_iter().chain(ours.take(1)) {
        for (at, flip) in (0..payload.len()).flat_map(|at| [(at, 1), (at, 0x80)]) {
            let mut bytes = payload.to_vec();
            bytes[at] ^= flip;
            if let Ok(Some(message)) = read_message(&mut &bytes[..]) {
                let _ = decoder.event(message);
            }
        }
    }
}
