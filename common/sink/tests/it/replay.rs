//! Replays a capture of a real TiDB as events.

use binlog_catalog::{Event, Interpreted, Interpreter, SchemaChange, SkipReason, Start};
use binlog_testkit::decoded;
use binlog_types::SchemaVersion;

const SYSTEM: [&str; 2] = ["mysql", "sys"];

fn schema_of(change: &SchemaChange) -> &str {
    match change {
        SchemaChange::CreateDatabase(d) | SchemaChange::DropDatabase { database: d, .. } => &d.name,
        SchemaChange::AlterDatabase { after, .. } => &after.name,
        SchemaChange::CreateTable(t)
        | SchemaChange::DropTable(t)
        | SchemaChange::RecoverTable(t) => &t.schema,
        SchemaChange::AlterTable { after, .. }
        | SchemaChange::RenameTable { after, .. }
        | SchemaChange::TruncateTable { after, .. }
        | SchemaChange::DropPartitions { after, .. } => &after.schema,
        SchemaChange::ExchangePartition { plain, .. } => &plain.schema,
    }
}

/// Returns all events of user databases, in order of commit_ts.
pub(crate) fn events(name: &str) -> Vec<Event> {
    events_with(name, |_| {})
}

/// Like [`events`], with other settings of the interpreter.
pub(crate) fn events_with(name: &str, set_up: impl FnOnce(&mut Interpreter)) -> Vec<Event> {
    let (objects, complete) = decoded::history(name);
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(0)));
    set_up(&mut interpreter);
    interpreter.add_schema_objects(objects, complete).unwrap();

    let (records, _) = decoded::pair(name);
    let mut events = Vec::new();
    for record in records {
        match interpreter.interpret(record.start_ts, record.commit_ts, &record.body).unwrap() {
            Interpreted::Event(Event::Ddl(mut ddl)) => {
                ddl.changes.retain(|change| !SYSTEM.contains(&schema_of(change)));
                events.push(Event::Ddl(ddl));
            }
            Interpreted::Event(Event::Transaction(mut txn)) => {
                txn.changes.retain(|change| !SYSTEM.contains(&&*change.table.schema));
                events.push(Event::Transaction(txn));
            }
            Interpreted::Skipped(SkipReason::NoEffect(_)) => {}
            other => panic!("{other:?}"),
        }
    }
    events
}
