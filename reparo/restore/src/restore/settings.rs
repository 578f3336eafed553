//! The settings of a restore and of its plan.

use std::collections::BTreeSet;
use std::path::PathBuf;

use binlog_error::Error;
use binlog_net_changes::MemoryLimits;
use binlog_range::RangeSettings;
use binlog_runner::backup_to_load::BackupToLoad;
use binlog_runner::text_output::Format;
use binlog_sql_client::Destination;
use binlog_types::CommitTs;

/// What to restore, and where to.
#[derive(Clone, Debug)]
pub struct RestoreSettings {
    /// The binlogs to restore.
    pub range: RangeSettings,
    /// Where their changes go.
    pub destination: DestinationSettings,
    /// Whether the user specified the end of the range.
    pub has_stop: bool,
    /// Start where the last restore into this downstream ended, instead of at the start of the
    /// range.
    pub continue_last: bool,
    /// Start from the beginning, even if an earlier restore into this downstream was interrupted.
    pub restart: bool,
    /// Stop before the next DDL.
    pub until_next_ddl: bool,
    /// Restore even if downstream rows have been modified by someone else.
    pub overwrite_live: bool,
    /// Whether the upstream ignores collations and compares strings byte by byte. If this is false
    /// and PD's address is known, reparo queries the cluster.
    pub old_collations: bool,
    /// Apply every change in stream order. Otherwise, only the last image of each row is written to
    /// a database.
    pub replay: bool,
    /// The memory limit for buffered rows, and the directory to which the rest spill.
    pub memory: MemoryLimits,
    /// Connections that write in parallel.
    pub workers: usize,
    /// Rows per downstream statement.
    pub batch_rows: usize,
    /// The full backup to load before the restore, or `None` if it is already loaded.
    pub backup: Option<BackupToLoad>,
    /// The downstream tables that come from this backup, as `db.table` in lowercase.
    pub loaded_tables: BTreeSet<String>,
    /// Whether this run has just loaded `loaded_tables`. If so, no earlier restore has changed
    /// them.
    pub is_newly_loaded: bool,
    /// Describes the table filter and the renames. An interrupted restore only resumes if this text
    /// is the same.
    pub tables_text: String,
}

/// Where restored changes go.
#[derive(Clone, Debug)]
pub enum DestinationSettings {
    /// Text.
    Text {
        /// How events are written.
        format: Format,
        /// A new file. Empty: stdout.
        path: PathBuf,
    },
    /// A database.
    Database(Box<Destination>),
}

impl RestoreSettings {
    /// Returns the default settings for restoring `range` into `destination`.
    pub fn new(range: RangeSettings, destination: DestinationSettings) -> Self {
        RestoreSettings {
            has_stop: range.bounds.through.is_some(),
            range,
            destination,
            continue_last: false,
            restart: false,
            until_next_ddl: false,
            overwrite_live: false,
            old_collations: false,
            replay: false,
            memory: MemoryLimits::default(),
            workers: 16,
            batch_rows: 20,
            backup: None,
            loaded_tables: BTreeSet::new(),
            is_newly_loaded: false,
            tables_text: String::new(),
        }
    }

    /// Whether a database gets only the last image of each row. This needs the keys of the tables,
    /// which binlog files do not have.
    pub(crate) fn writes_net_changes(&self) -> bool {
        !self.replay && !self.until_next_ddl && !self.range.source.is_files()
    }

    /// Returns the limits for collected rows. Reading and writing need the other half of the
    /// memory.
    pub(crate) fn row_memory(&self) -> MemoryLimits {
        MemoryLimits { max_bytes: self.memory.max_bytes / 2, ..self.memory.clone() }
    }

    /// Returns the database to restore into, or `None` for text output.
    pub fn database(&self) -> Option<&Destination> {
        match &self.destination {
            DestinationSettings::Database(destination) => Some(destination),
            DestinationSettings::Text { .. } => None,
        }
    }

    /// Checks that a restore into a database has an end position. Without one, the restore would
    /// replay the mistake that it is meant to repair. As in the Go implementation, restores from
    /// binlog files need none.
    ///
    /// # Errors
    /// [`Error::NoStop`] if the user gave no end position.
    pub fn check_stop(&self) -> Result<(), Error> {
        let needs_stop = self.database().is_some() && !self.range.source.is_files();
        if needs_stop && !self.has_stop && !self.until_next_ddl {
            Err(Error::NoStop)
        } else {
            Ok(())
        }
    }

    /// Whether the source cluster ignores collations, and compares strings byte by byte.
    pub(crate) async fn source_compares_bytes(&self) -> Result<bool, Error> {
        let cluster = &self.range.cluster;
        Ok(self.old_collations
            || (!cluster.pd_urls.is_empty()
                && binlog_cluster::compares_bytes(cluster.pd().await?).await))
    }

    /// Returns the range to read. `start` replaces the start of the range.
    pub(crate) fn range_after(&self, start: Option<CommitTs>) -> Result<RangeSettings, Error> {
        let mut range = self.range.clone();
        if let Some(start) = start {
            range.bounds = range.bounds.starting_after(start)?;
        }
        Ok(range)
    }
}
