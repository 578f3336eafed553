//! Turns a request into the settings of a task.
//!
//! Call [`Request::range_settings`] first, and pass its result to the method for the task. The
//! returned settings write to stdout. For another destination, the caller overrides their fields.

use std::path::PathBuf;

use binlog_changes::MemoryLimits;
use binlog_range::{Bounds, BoundsSettings, RangeSettings, Renames};
use jiff::tz::TimeZone;

use super::{Histogram, Request};
use crate::commands::activity::ActivitySettings;
use crate::commands::look::{FollowedKey, LookSettings};
use crate::commands::undo::UndoSettings;
use crate::error::Error;
use crate::output::change_output::ChangeFormat;
use crate::selection::transaction_id::TransactionId;

/// The settings that all requests of a program share, such as the source of binlogs.
#[derive(Clone, Debug)]
pub struct RequestSource {
    /// The source, and how to read it. A request replaces the bounds, the tables and the renames.
    pub range: RangeSettings,
    /// The time zone of times that name none.
    pub time_zone: TimeZone,
    /// Whether the output is text for people.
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
        // The original prints every table in the binlog files, including system tables.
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

    /// Returns the settings that show all selected changes of `range`.
    ///
    /// # Errors
    /// [`Error::Config`] if the key is not enough to find a row.
    pub fn look_settings(&self, range: RangeSettings) -> Result<LookSettings, Error> {
        let key = self.key.as_deref().map(FollowedKey::parse);
        if let Some(key) = &key {
            if !self.tables.names_tables() {
                let text = "-key needs -table=DB.TABLE, the table of the row";
                return Err(Error::Config(text.to_owned()));
            }
            if range.source.is_files() && !key.has_names() {
                let text = "binlog files do not tell which columns are a table's key: name them, \
                            for example -key=id=5 or -key=a=1,b=x";
                return Err(Error::Config(text.to_owned()));
            }
        }
        Ok(LookSettings {
            range,
            format: ChangeFormat::Description,
            output_path: PathBuf::new(),
            transactions: self.sorted_transactions(),
            condition: self.condition.clone(),
            key,
            limit: u64::MAX,
        })
    }

    /// Returns the settings that write the undo as a script. `range` must pass [`require_keys`].
    pub fn undo_settings(&self, range: RangeSettings, memory: MemoryLimits) -> UndoSettings {
        UndoSettings {
            selection_text: self.describe_undo(&range.bounds),
            range,
            transactions: self.sorted_transactions(),
            condition: self.condition.clone(),
            database: None,
            script_path: PathBuf::new(),
            dry_run: false,
            overwrite_conflicts: self.undo.overwrite_conflicts,
            skip_conflicts: self.undo.skip_conflicts,
            conflicts_through: self.undo.conflicts_through,
            batch_rows: self.undo.batch_rows,
            restart: false,
            undo_id: self.undo.undo_id.clone(),
            memory,
        }
    }

    /// Describes the selected changes. The database stores this text to recognise an interrupted
    /// undo, so its format must not change.
    fn describe_undo(&self, bounds: &Bounds) -> String {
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

    fn sorted_transactions(&self) -> Vec<TransactionId> {
        let mut ids = self.transactions.clone();
        ids.sort_unstable();
        ids.dedup();
        ids
    }
}

impl Histogram {
    /// Returns the settings that count the changes of `range`, and write no files.
    pub fn settings(self, range: RangeSettings) -> ActivitySettings {
        ActivitySettings {
            range,
            interval: self.interval,
            top: self.top,
            csv_path: PathBuf::new(),
            svg_path: PathBuf::new(),
        }
    }
}

/// Checks that the source of `range` has the keys of tables, which `command` needs.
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
