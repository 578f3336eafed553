//! Reads a drainer's relay log, which contains the events after the drainer's filters and routes
//! have been applied.

use std::collections::BTreeSet;

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::{Ddl, Event, SchemaChange, TableFilter};
use binlog_formats::messages::Decoded;
use binlog_formats::relay::{OpenLog, Reader};
use binlog_pump_client::filter_event;
use binlog_types::{CommitTs, Gap, Range, SourceGap, TableId, local_time};
use jiff::tz::TimeZone;
use prost::Message as _;

use super::file_reader::{BATCH_BYTES, selects_text};
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{CompletenessCheck, MissingBinlogs};
use crate::names::TableName;
use crate::reader::ReaderMessage;
use crate::settings::FileDecoding;

/// An open relay log.
#[derive(Clone, Debug)]
pub(super) struct RelayLog {
    pub(super) log: OpenLog,
    pub(super) decoding: FileDecoding,
}

impl RelayLog {
    pub(super) fn name(&self) -> String {
        format!("the relay log in {}", self.log.dir().display())
    }

    pub(super) fn holding(&self) -> Holding {
        Holding { name: self.name(), range: self.log.range(), gaps: Vec::new() }
    }

    /// Checks both ends of `range`. A range without a start begins where the log does.
    pub(super) fn completeness(&self, range: Range) -> CompletenessCheck {
        let covered = self.log.range();
        let after = range.after.max(covered.after);
        let available = Range { after, through: range.through.min(covered.through).max(after) };
        let mut missing = Vec::new();
        let starts_too_early = range.after > CommitTs::ZERO && range.after < covered.after;
        if starts_too_early || range.through <= covered.after {
            let before = Range { after: range.after, through: covered.after.min(range.through) };
            missing.push(self.missing(before, range, "before the start of the relay log"));
        }
        if range.through > covered.through {
            let behind = Range { after: covered.through.max(range.after), through: range.through };
            missing.push(self.missing(behind, range, "after the end of the relay log"));
        }
        CompletenessCheck { available, missing_binlogs: missing }
    }

    fn missing(&self, part: Range, requested: Range, reason: &str) -> MissingBinlogs {
        let covered = self.log.range();
        let from = local_time(covered.after.ts());
        let to = local_time(covered.through.ts());
        MissingBinlogs {
            gap: SourceGap { holder: self.name(), gap: Gap::new(part, reason.to_owned()) },
            error: Error::RelayLogTooShort {
                holder: self.name(),
                covered: format!("{from} to {to}"),
                requested,
            },
        }
    }

    pub(super) fn reader(&self, range: Range, filter: TableFilter) -> RelayReader {
        let zone = self.decoding.time_zone.clone().unwrap_or_else(TimeZone::system);
        RelayReader {
            reader: self.log.reader(range.after, zone),
            through: range.through,
            filter,
            needs_definitions: self.decoding.derives_definitions,
        }
    }

    /// Calls `each` for all events of the range. This blocks.
    fn visit(&self, range: Range, mut each: impl FnMut(&Event)) -> Result<(), Error> {
        let mut reader = self.reader(range, TableFilter::default());
        loop {
            let batch = reader.next_message()?.batch;
            batch.events.iter().for_each(&mut each);
            if batch.is_last {
                return Ok(());
            }
        }
    }

    /// The names of all databases and tables in `range`. This blocks.
    pub(super) fn table_names(&self, range: Range) -> Result<BTreeSet<TableName>, Error> {
        let mut names = BTreeSet::new();
        let mut add = |database: &str, table: &str| {
            names.insert((database.to_owned(), String::new()));
            names.insert((database.to_owned(), table.to_owned()));
        };
        self.visit(range, |event| match event {
            Event::Transaction(txn) => {
                for change in &txn.changes {
                    add(&change.table.schema, &change.table.table.name);
                }
            }
            Event::Ddl(ddl) => {
                for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
                    add(&table.schema, &table.table.name);
                }
                match Statement::parse(&ddl.query).subject {
                    Subject::Database { name, .. } => add(&name, ""),
                    Subject::Tables(tables) => {
                        for (database, table) in tables {
                            add(database.as_deref().unwrap_or(&ddl.schema), &table);
                        }
                    }
                    Subject::Other => {}
                }
            }
        })?;
        Ok(names)
    }

    /// The tables that a RECOVER or FLASHBACK in `range` restores. This blocks.
    pub(super) fn recovered_tables(&self, range: Range) -> Result<Vec<TableId>, Error> {
        let mut tables = Vec::new();
        self.visit(range, |event| {
            let Event::Ddl(ddl) = event else { return };
            for change in &ddl.changes {
                if let SchemaChange::RecoverTable(recovered) = change {
                    tables.push(recovered.table.id);
                }
            }
        })?;
        Ok(tables)
    }
}

/// Reads the events of a range in batches, with blocking I/O.
pub(super) struct RelayReader {
    reader: Reader,
    through: CommitTs,
    filter: TableFilter,
    needs_definitions: bool,
}

impl RelayReader {
    pub(super) fn next_message(&mut self) -> Result<ReaderMessage, Error> {
        let mut result = ReaderMessage::default();
        let batch = &mut result.batch;
        let mut bytes = 0;
        while bytes < BATCH_BYTES {
            let message = self.reader.next_message()?;
            let Some(message) =
                message.filter(|message| message.commit_ts as u64 <= self.through.raw())
            else {
                batch.complete_through = self.through;
                batch.is_last = true;
                break;
            };
            bytes += message.encoded_len();
            // The next message may have the same commit_ts, so the batch is complete only below it.
            batch.complete_through = CommitTs::new((message.commit_ts as u64).saturating_sub(1));
            let decoded = self.reader.decode(message)?;
            match self.select(decoded)? {
                Some(event) => batch.events.push(event),
                None => batch.skipped_count += 1,
            }
        }
        Ok(result)
    }

    fn select(&self, decoded: Decoded) -> Result<Option<Event>, Error> {
        match decoded {
            Decoded::Partial(event) if self.needs_definitions => {
                let why = "this relay log was written by the Go drainer, without table definitions"
                    .to_owned();
                Err(Error::NoDefinition { commit_ts: event.commit_ts(), why })
            }
            Decoded::Partial(Event::Ddl(ddl)) => {
                let ddl = with_default_database(ddl);
                Ok(selects_text(&self.filter, &ddl).then_some(Event::Ddl(ddl)))
            }
            decoded => Ok(filter_event(decoded.into_event(), &self.filter)),
        }
    }
}

/// Prefixes a DDL from the Go drainer with `use DATABASE;`, as that drainer does in its binlog
/// files.
fn with_default_database(ddl: Ddl) -> Ddl {
    let names_database = matches!(Statement::parse(&ddl.query).subject, Subject::Database { .. });
    if ddl.schema.is_empty() || names_database {
        return ddl;
    }
    let query = format!("use `{}`; {};", ddl.schema.replace('`', "``"), ddl.query);
    Ddl { query, ..ddl }
}
