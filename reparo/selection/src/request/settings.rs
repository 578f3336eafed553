//! Turns a request into the range that a task reads. Each task's crate makes its own settings from
//! the request and this range.

use binlog_error::Error;
use binlog_range::{Bounds, BoundsSettings, RangeSettings, Renames};
use binlog_types::TransactionId;
use jiff::tz::TimeZone;

use super::Request;

/// The settings that all requests of a program share, such as the source of binlogs.
#[derive(Clone, Debug)]
pub struct RequestSource {
    /// The source, and how to read it. A request replaces the bounds, the tables and the renames.
    pub range: RangeSettings,
    /// The time zone for times that do not specify one.
    pub time_zone: TimeZone,
    /// Whether the output is human-readable text.
    pub is_for_text: bool,
}

impl Request {
    /// Returns the part of `source` that this request reads.
    ///
    /// # Errors
    /// If a time or a name cannot be read, or if the range is empty.
    pub fn range_settings(&self, source: &RequestSource) -> Result<RangeSettings, Error> {
        let first_commit = self.transactions.iter().map(|id| id.earliest_commit()).min();
        let mut bounds =
            BoundsSettings { txn: first_commit.unwrap_or(0).cast_signed(), ..self.bounds.clone() };
        // An undo of a DDL reads the lost rows from the backup. Its range starts at the DDL.
        if self.undo.options.with_ddl {
            bounds.full_backup.clear();
        }
        // The Go implementation prints every table in the binlog files, including system tables.
        let system_tables = source.range.source.is_files() && source.is_for_text;
        Ok(RangeSettings {
            bounds: Bounds::resolve(&bounds, &source.time_zone)?,
            tables: self.tables.filter(system_tables)?,
            required_names: self.tables.required_names(),
            renames: Renames::parse(&self.tables.renames)?,
            allow_gaps: self.allow_gaps || source.range.allow_gaps,
            ..source.range.clone()
        })
    }

    /// Describes the selected changes. The database stores this text to recognize an interrupted
    /// undo, so its format must not change.
    pub fn describe_undo(&self, bounds: &Bounds) -> String {
        let mut text = format!("after {}", bounds.after);
        if let Some(through) = bounds.through {
            text += &format!(", through {through}");
        }
        text += &self.tables.describe();
        for id in self.sorted_transactions() {
            text += &format!(", transaction {id}");
        }
        if let Some(condition) = &self.condition {
            text += &format!(", where {}", condition.text());
        }
        if let Some(columns) = &self.changed {
            text += &format!(", changed {columns}");
        }
        if self.undo.options.with_ddl {
            text += ", with its DDL";
        }
        if let Some(id) = &self.undo.undo_id {
            text += &format!(", changes of the undo {id}");
        }
        text
    }

    /// The selected transactions, sorted and without duplicates.
    pub fn sorted_transactions(&self) -> Vec<TransactionId> {
        let mut ids = self.transactions.clone();
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}

/// Checks that the source of `range` provides table keys, which `command` needs.
///
/// # Errors
/// [`Error::Config`] for the binlog files of a drainer.
pub fn require_keys(range: &RangeSettings, command: &str) -> Result<(), Error> {
    if range.source.is_files() {
        return Err(Error::Config(format!(
            "{command} reads only from pumps: the binlog files of a drainer do not contain the \
             keys of tables"
        )));
    }
    Ok(())
}
