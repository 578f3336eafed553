//! Tests that an interpreter can start at any record and then returns the same events.

use binlog_catalog::{Event, Interpreted, Interpreter, SchemaChange, Start, TableRef};
use binlog_testkit::decoded::{Record, interpreter};
use binlog_types::SchemaVersion;

use crate::replay::records;

fn next(interpreter: &mut Interpreter, record: &Record) -> Option<Event> {
    match interpreter.interpret(record.start_ts, record.commit_ts, &record.body).unwrap() {
        Interpreted::Event(event) => Some(event),
        Interpreted::Skipped(_) => None,
        other => panic!("{other:?}"),
    }
}

/// Describes an event without the schema versions of its tables. A start at a time may use an older
/// version of a table, which is equal in everything that rows depend on.
fn essence(event: Option<Event>) -> String {
    let name = |t: &TableRef| format!("{}.{}", t.schema, t.table.name);
    match event {
        None => String::new(),
        Some(Event::Transaction(t)) => {
            let changes: Vec<String> =
                t.changes.iter().map(|c| format!("{} {:?}", name(&c.table), c.kind)).collect();
            format!("{} {changes:?}", t.commit_ts)
        }
        Some(Event::Ddl(ddl)) => {
            let changes: Vec<String> = ddl
                .changes
                .iter()
                .map(|change| match change {
                    SchemaChange::CreateDatabase(d) => format!("create {}", d.name),
                    SchemaChange::AlterDatabase { after, .. } => format!("alter {}", after.name),
                    SchemaChange::DropDatabase { database, .. } => {
                        format!("drop {}", database.name)
                    }
                    SchemaChange::CreateTable(t) => format!("create {}", name(t)),
                    SchemaChange::DropTable(t) => format!("drop {}", name(t)),
                    SchemaChange::RecoverTable(t) => format!("recover {}", name(t)),
                    SchemaChange::AlterTable { before, after } => {
                        format!("alter {} {}", name(before), name(after))
                    }
                    SchemaChange::RenameTable { before, after } => {
                        format!("rename {} {}", name(before), name(after))
                    }
                    SchemaChange::TruncateTable { before, after } => {
                        format!("truncate {} {}", name(before), name(after))
                    }
                    SchemaChange::DropPartitions { before, after } => {
                        format!("drop partition {} {}", name(before), name(after))
                    }
                    SchemaChange::ExchangePartition { partitioned, plain } => {
                        format!("exchange {} {}", name(partitioned), name(plain))
                    }
                })
                .collect();
            format!("{} {} {changes:?}", ddl.commit_ts, ddl.query)
        }
    }
}

/// Starts another interpreter after a DDL, for every `stride`-th record. Compares its next events
/// with those of the first interpreter.
fn check<T: PartialEq + std::fmt::Debug>(
    name: &str,
    stride: usize,
    start: impl Fn(&Record, SchemaVersion) -> Start,
    seen: impl Fn(Option<Event>) -> T,
) {
    let records = records(name);
    let mut first = interpreter(name, Start::Version(SchemaVersion(0)));
    let mut others: Vec<(usize, Interpreter)> = Vec::new();
    let mut compared = 0;
    for (at, record) in records.iter().enumerate() {
        let event = next(&mut first, record);
        for (from, other) in &mut others {
            assert_eq!(
                seen(next(other, record)),
                seen(event.clone()),
                "{name}: record {at}, taken up behind {from}"
            );
            compared += 1;
        }
        others.retain(|(from, _)| at - from < 20);
        if at % stride == 0 && matches!(event, Some(Event::Ddl(_))) {
            others.push((at, interpreter(name, start(record, first.schema_version()))));
        }
    }
    assert!(compared > 20, "{compared}");
}

#[test]
fn a_start_at_a_schema_version_gives_the_same_events() {
    check("ddl", 5, |_, version| Start::Version(version), |event| event);
    check("seed", 20, |_, version| Start::Version(version), |event| event);
}

#[test]
fn a_start_at_a_time_gives_the_same_events() {
    check("ddl", 5, |record, _| Start::At(record.commit_ts), essence);
    check("seed", 20, |record, _| Start::At(record.commit_ts), essence);
}
