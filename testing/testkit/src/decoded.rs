//! Decodes a capture without a pump: its schema history, its transactions and its events.
//!
//! Every function panics if the capture is missing or cannot be decoded.

use std::collections::BTreeMap;

use binlog_catalog::meta::{job_history_range, objects_of_job};
use binlog_catalog::{Event, Interpreted, Interpreter, Start};
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_proto::store::SchemaObject;
use binlog_proto::{PrewriteBody, prewrite_body};
use binlog_types::{CommitTs, SchemaVersion, StartTs};
use prost::Message as _;

use crate::fixtures;

/// A committed transaction.
#[derive(Debug)]
pub struct Record {
    /// The timestamp at which it began.
    pub start_ts: StartTs,
    /// The timestamp at which it committed.
    pub commit_ts: CommitTs,
    /// Its row changes or its DDL.
    pub body: PrewriteBody,
}

/// The schema objects of a capture's DDL jobs, and their newest schema version.
pub fn history(name: &str) -> (Vec<SchemaObject>, SchemaVersion) {
    let (start, end) = job_history_range();
    let keys = fixtures::meta(name).expect("the capture has a schema");
    let jobs = keys.into_iter().filter(|(key, _)| (&start..&end).contains(&key));
    let objects: Vec<SchemaObject> =
        jobs.flat_map(|(_, json)| objects_of_job(&json).expect("a valid job")).collect();
    let complete = objects.iter().map(|object| object.schema_version).max().unwrap_or(0);
    (objects, SchemaVersion(complete))
}

/// An interpreter that has the whole schema history of a capture.
pub fn interpreter(name: &str, start: Start) -> Interpreter {
    let (objects, complete) = history(name);
    let mut interpreter = Interpreter::new(start);
    interpreter.add_schema_objects(objects, complete).expect("a valid schema history");
    interpreter
}

/// Pairs prewrites with commit binlogs. Returns the transactions in order of commit_ts, and the
/// prewrites that have no commit binlog, by start_ts.
pub fn pair(name: &str) -> (Vec<Record>, BTreeMap<i64, PrewriteBody>) {
    let mut prewrites = BTreeMap::new();
    let mut records = Vec::new();
    for frame in fixtures::writes(name).expect("the capture has binlogs") {
        let binlog = Binlog::decode(frame.payload).expect("a valid binlog");
        match binlog.tp() {
            BinlogType::Prewrite => {
                prewrites.insert(binlog.start_ts, prewrite_body(&binlog));
            }
            BinlogType::Commit => records.push(Record {
                start_ts: StartTs::new(binlog.start_ts as u64),
                commit_ts: CommitTs::new(binlog.commit_ts as u64),
                body: prewrites.remove(&binlog.start_ts).expect("a commit follows its prewrite"),
            }),
            _ => {}
        }
    }
    records.sort_by_key(|record| (record.commit_ts, record.start_ts));
    (records, prewrites)
}

/// The events of the transactions that have a commit binlog, in order of commit_ts.
pub fn events(name: &str) -> Vec<Event> {
    let mut interpreter = interpreter(name, Start::Version(SchemaVersion(0)));
    let (records, _) = pair(name);
    let events = records.into_iter().filter_map(|Record { start_ts, commit_ts, body }| {
        match interpreter.interpret(start_ts, commit_ts, &body).expect("a valid record") {
            Interpreted::Event(event) => Some(event),
            _ => None,
        }
    });
    events.collect()
}
