//! Decodes the records that an operator skips, as far as needed to track the schema and to identify
//! the tables that become suspect.

use std::time::Duration;

use binlog_catalog::{Ddl, Event, Interpreted, Interpreter, SkipReason, TableRef, doubt_about};
use binlog_types::{CommitTs, Doubt, DoubtCause};

use crate::{Error, Record};

/// How long to wait for the DDL job of a skipped DDL. This is long, because TiDB stores a finished
/// job only when no transaction uses the old schema any more.
pub(super) const SKIPPED_JOB_TIMEOUT: Duration = Duration::from_secs(600);
/// How long to wait for the schema of a skipped transaction. This is short, because the schema is
/// needed only to name the suspect tables.
pub(super) const SKIPPED_VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Decodes a record. Pass `skip_doubts` if the operator skips the record. A decoding error then
/// adds a suspect flag there, and the record has no effect.
pub(super) fn interpret_record(
    interpreter: &mut Interpreter,
    record: &Record,
    skip_doubts: Option<&mut Vec<Doubt>>,
) -> Result<Interpreted, Error> {
    let commit_ts = record.commit_ts;
    let interpreted = record
        .body()
        .map_err(|source| Error::InvalidPayload { commit_ts, source })
        .and_then(|body| {
            let interpreted = interpreter.interpret(record.start_ts, commit_ts, &body);
            interpreted
                .map_err(|source| Error::InvalidRecord { commit_ts, source: Box::new(source) })
        });
    match (interpreted, skip_doubts) {
        (Err(error), Some(doubts)) => {
            doubts.push(report_unreadable_skip(commit_ts, &error.to_string()));
            Ok(Interpreted::Skipped(SkipReason::NoEffect(error.to_string())))
        }
        (interpreted, _) => interpreted,
    }
}

/// Removes the changes from a skipped event. The sink still gets the empty DDL: it then reads the
/// destination's columns again, because somebody may have applied the DDL by hand.
pub(super) fn without_effect(event: Event) -> Option<Event> {
    match event {
        Event::Ddl(ddl) => Some(Event::Ddl(Ddl { changes: Vec::new(), ..ddl })),
        Event::Transaction(_) => None,
    }
}

/// Logs a skipped event, and returns a suspect flag for each of its selected tables.
pub(super) fn report_skipped_event(interpreter: &mut Interpreter, event: &Event) -> Vec<Doubt> {
    let mut tables: Vec<&TableRef> = match event {
        Event::Transaction(txn) => txn.changes.iter().map(|change| &change.table).collect(),
        Event::Ddl(ddl) => ddl.changes.iter().flat_map(|change| change.tables()).collect(),
    };
    tables.dedup_by(|a, b| (&a.schema, &a.table.name) == (&b.schema, &b.table.name));
    report_skipped_tables(interpreter, tables.into_iter(), event.commit_ts())
}

/// Logs a skipped record, and returns a suspect flag for each of `tables` that the filter selects.
pub(super) fn report_skipped_tables<'a>(
    interpreter: &mut Interpreter,
    tables: impl Iterator<Item = &'a TableRef>,
    commit_ts: CommitTs,
) -> Vec<Doubt> {
    tracing::warn!(%commit_ts, "skipped as the operator ordered: its changes are not applied");
    let selected = tables.filter(|table| interpreter.selects(table));
    selected
        .map(|table| {
            doubt_about(table, commit_ts, DoubtCause::Skip, "an operator has skipped a change")
        })
        .collect()
}

/// Logs a skipped record whose tables are not known, and returns a suspect flag for all tables.
pub(super) fn report_unreadable_skip(commit_ts: CommitTs, why: &str) -> Doubt {
    tracing::warn!(%commit_ts, why, "skipped as the operator ordered: its changes are not applied");
    Doubt::about_all(
        commit_ts,
        DoubtCause::Skip,
        "an operator has skipped a record that cannot be read",
    )
}
