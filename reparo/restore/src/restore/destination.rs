//! Writes restored events to a database or as text.

use std::time::Duration;

use binlog_error::Error;
use binlog_pump_client::EventBatch;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::read_events::track_doubts;
use binlog_runner::text_output::TextWriter;
use binlog_sink::Doubts;
use binlog_types::{CommitTs, SourceGap, TableId};

use super::database::DatabaseWriter;
use super::range_start::RangeStart;
use super::settings::{DestinationSettings, RestoreSettings};
use super::state::{RestoreState, ResumePoint};

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The open destination of a restore.
pub(crate) enum RestoreOutput {
    Text(TextWriter, Doubts),
    Database(Box<DatabaseWriter>),
}

impl RestoreOutput {
    /// Opens the destination. `database` is the saved restore state, or `None` for text output.
    pub(crate) async fn open(
        settings: &RestoreSettings,
        database: Option<(RestoreState, ResumePoint)>,
        range: &CheckedRange,
        context: &Context,
    ) -> Result<Self, Error> {
        if let Some((state, resume_point)) = database {
            let writer = DatabaseWriter::open(settings, state, resume_point, range).await?;
            return Ok(RestoreOutput::Database(Box::new(writer)));
        }
        let mut writer = match &settings.destination {
            DestinationSettings::Text { format, path } => TextWriter::open(*format, path, context)?,
            DestinationSettings::Database(_) => return Err(Error::ContinueNeedsDatabase),
        };
        writer.write_header(range.range)?;
        Ok(RestoreOutput::Text(writer, Doubts::default()))
    }

    /// Returns a shared handle to the list of suspect tables. The list is complete after
    /// [`RestoreOutput::finish`].
    pub(crate) fn doubts(&self) -> Doubts {
        match self {
            RestoreOutput::Text(_, doubts) => doubts.clone(),
            RestoreOutput::Database(database) => database.doubts(),
        }
    }

    pub(crate) async fn save_gaps(&mut self, gaps: &[SourceGap]) -> Result<(), Error> {
        match self {
            RestoreOutput::Database(database) => database.save_gaps(gaps).await,
            RestoreOutput::Text(..) => Ok(()),
        }
    }

    /// Saves the commit_ts of the first event, for `-until-next-ddl`.
    pub(crate) async fn save_first_event(&mut self, commit_ts: CommitTs) -> Result<(), Error> {
        match self {
            RestoreOutput::Database(database) => database.save_first_event(commit_ts).await,
            RestoreOutput::Text(..) => Ok(()),
        }
    }

    /// Keeps the rows of tables that the range drops and recovers later.
    pub(crate) fn keep_rows_of_recovered_tables(&mut self, tables: Vec<TableId>) {
        match self {
            RestoreOutput::Database(database) if !tables.is_empty() => {
                database.keep_rows_of_recovered_tables(tables)
            }
            RestoreOutput::Database(_) | RestoreOutput::Text(..) => {}
        }
    }

    /// Adopts the rows that were collected while the destination was checked.
    pub(crate) fn add_range_start(&mut self, range_start: RangeStart) {
        if let RestoreOutput::Database(database) = self {
            database.add_range_start(range_start);
        }
    }

    /// Writes a batch. A database writes it in the background. Once it is written, everything at or
    /// below `through` is restored.
    pub(crate) async fn apply(
        &mut self,
        batch: EventBatch,
        through: CommitTs,
    ) -> Result<(), Error> {
        match self {
            RestoreOutput::Text(writer, doubts) => {
                track_doubts(doubts, &batch);
                writer.write(&batch.events)
            }
            RestoreOutput::Database(database) => database.apply(batch, through).await,
        }
    }

    /// Whether a database is still writing earlier batches.
    pub(crate) fn is_writing(&self) -> bool {
        matches!(self, RestoreOutput::Database(database) if database.is_writing())
    }

    /// Waits until a database has written more batches, and releases their memory. Cancel safe.
    pub(crate) async fn wait_for_progress(&mut self) -> Result<(), Error> {
        match self {
            RestoreOutput::Text(..) => Ok(()),
            RestoreOutput::Database(database) => database.wait_for_progress().await,
        }
    }

    /// Writes the collected last images to the database. Call this at the end of the range.
    pub(crate) async fn write_collected_rows(&mut self, position: CommitTs) -> Result<(), Error> {
        match self {
            RestoreOutput::Text(..) => Ok(()),
            RestoreOutput::Database(database) => database.write_collected_rows(position).await,
        }
    }

    /// Returns the position up to which everything is restored. `position` is the end of the last
    /// batch that was passed to `apply`.
    pub(crate) fn restored_through(&self, position: CommitTs) -> CommitTs {
        match self {
            RestoreOutput::Text(..) => position,
            RestoreOutput::Database(database) => database.restored_through().unwrap_or(position),
        }
    }

    /// Waits until everything is written, and closes.
    pub(crate) async fn finish(self, position: CommitTs) -> Result<(), Error> {
        match self {
            RestoreOutput::Text(mut writer, _) => writer.finish(),
            RestoreOutput::Database(database) => database.finish(position).await,
        }
    }

    /// Closes the destination after an error. Waits at most [`CLOSE_TIMEOUT`].
    pub(crate) async fn abandon(self) {
        let closing = async {
            match self {
                RestoreOutput::Text(mut writer, _) => {
                    if let Err(error) = writer.abandon() {
                        tracing::warn!(%error, "closing the downstream failed as well");
                    }
                }
                RestoreOutput::Database(database) => database.abandon().await,
            }
        };
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, closing).await;
    }
}
