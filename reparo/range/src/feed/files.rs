//! Reads what a drainer has written into a directory: its binlog files, or its relay log.

use std::collections::BTreeSet;
use std::path::Path;

use binlog_catalog::TableFilter;
use binlog_formats::files::Archive;
use binlog_formats::relay::OpenLog;
use binlog_types::{ClusterId, CommitTs, Range, TableId};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use super::binlog_files::BinlogFiles;
use super::relay_log::RelayLog;
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::CompletenessCheck;
use crate::names::TableName;
use crate::reader::{RangeReader, send_messages};
use crate::settings::{FileDecoding, RangeSettings};

/// The capacity of the channel to the receiver, in batches.
const MAX_QUEUED_BATCHES: usize = 4;

/// A directory of binlog files, or a relay log.
#[derive(Debug)]
pub struct Files(Kind);

#[derive(Clone, Debug)]
enum Kind {
    Binlogs(BinlogFiles),
    Relay(RelayLog),
}

impl Files {
    /// Lists the files in the directory, and finds the last record.
    ///
    /// # Errors
    /// When there is no file, or the last one is corrupt, unless the settings allow gaps.
    pub async fn open(
        dir: &Path,
        decoding: FileDecoding,
        settings: &RangeSettings,
    ) -> Result<Self, Error> {
        let dir = dir.to_owned();
        let spool_dir = settings.spool_dir.clone();
        let allow_corrupt = settings.allow_gaps;
        let open = move || {
            if OpenLog::is_in(&dir) {
                return Ok(Kind::Relay(RelayLog { log: OpenLog::open(&dir)?, decoding }));
            }
            let archive = Archive::open_with_spool(&dir, spool_dir)?;
            BinlogFiles::open(archive, decoding, allow_corrupt).map(Kind::Binlogs)
        };
        run_blocking(CommitTs::ZERO, open).await.map(Files)
    }

    pub(super) fn is_relay_log(&self) -> bool {
        matches!(self.0, Kind::Relay(_))
    }

    pub(super) fn are_of_the_original(&self) -> bool {
        matches!(&self.0, Kind::Binlogs(files) if !files.has_details)
    }

    /// The cluster of a relay log, if it names one.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        match &self.0 {
            Kind::Binlogs(_) => None,
            Kind::Relay(relay) => relay.log.cluster(),
        }
    }

    /// See [`RangeFeed::cluster_after`](crate::RangeFeed::cluster_after).
    pub(super) async fn cluster_after(&self, after: CommitTs) -> Result<Option<ClusterId>, Error> {
        let Kind::Binlogs(files) = self.0.clone() else { return Ok(self.cluster()) };
        run_blocking(after, move || files.cluster_after(after)).await
    }

    /// A string that identifies the files, even if they are moved.
    pub(super) fn source_name(&self) -> String {
        match &self.0 {
            Kind::Binlogs(files) => {
                format!("binlog files that begin at {}", files.first_commit_ts())
            }
            // The start cannot identify a relay log, because it moves while the drainer runs.
            Kind::Relay(_) => {
                format!("a relay log of cluster {}", self.cluster().unwrap_or(ClusterId(0)))
            }
        }
    }

    pub(super) fn part_names(&self) -> Vec<String> {
        match &self.0 {
            Kind::Binlogs(files) => files.part_names(),
            Kind::Relay(relay) => vec![relay.name()],
        }
    }

    /// Returns notes for the user on where the files start and end.
    pub(super) fn notes(&self, range: Range) -> Vec<String> {
        match &self.0 {
            Kind::Binlogs(files) => files.notes(range),
            // A relay log needs no note, because `completeness` checks both of its ends.
            Kind::Relay(_) => Vec::new(),
        }
    }

    /// Returns the range and the gaps of the files.
    pub(crate) fn holding(&self) -> Holding {
        match &self.0 {
            Kind::Binlogs(files) => files.holding(),
            Kind::Relay(relay) => relay.holding(),
        }
    }

    /// Where the files end.
    pub(super) fn last_commit_ts(&self) -> CommitTs {
        match &self.0 {
            Kind::Binlogs(files) => files.last_commit_ts(),
            Kind::Relay(relay) => relay.log.range().through,
        }
    }

    /// Finds missing binlogs of `range`.
    pub(super) fn completeness(&self, range: Range) -> CompletenessCheck {
        match &self.0 {
            Kind::Binlogs(files) => files.completeness(range),
            Kind::Relay(relay) => relay.completeness(range),
        }
    }

    /// The names of all databases and tables in `range`.
    pub(super) async fn table_names(&self, range: Range) -> Result<BTreeSet<TableName>, Error> {
        let kind = self.0.clone();
        let read = move || match kind {
            Kind::Binlogs(files) => files.table_names(range),
            Kind::Relay(relay) => relay.table_names(range),
        };
        run_blocking(range.after, read).await
    }

    /// The tables that a RECOVER or FLASHBACK in `range` restores. This reads the whole range,
    /// unless the files were written by the Go implementation, which does not record this
    /// information.
    ///
    /// # Errors
    /// When the files cannot be read. Corrupt records in binlog files are skipped here, and
    /// reported by the reader of the range.
    pub async fn recovered_tables(&self, range: Range) -> Result<Vec<TableId>, Error> {
        let kind = self.0.clone();
        let find = move || match kind {
            Kind::Binlogs(files) => files.recovered_tables(range),
            Kind::Relay(relay) => relay.recovered_tables(range),
        };
        run_blocking(range.after, find).await
    }

    /// Starts a thread that reads and decodes the range.
    pub(super) fn open_reader(&self, range: Range, filter: TableFilter) -> RangeReader {
        let kind = self.0.clone();
        let (sender, receiver) = mpsc::channel(MAX_QUEUED_BATCHES);
        spawn_blocking(move || match kind {
            Kind::Binlogs(files) => {
                let mut reader = files.reader(range, filter);
                send_messages(&sender, || reader.next_message());
                let duplicates = reader.records.duplicates();
                if duplicates > 0 {
                    tracing::info!(
                        records = duplicates,
                        "skipped records that a restarted drainer wrote twice"
                    );
                }
            }
            Kind::Relay(relay) => {
                let mut reader = relay.reader(range, filter);
                send_messages(&sender, || reader.next_message());
            }
        });
        RangeReader::of_files(receiver, range.after)
    }
}

/// Runs `work`, which reads the files above `position`, on a thread that may block.
async fn run_blocking<T: Send + 'static>(
    position: CommitTs,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    spawn_blocking(work).await.unwrap_or(Err(Error::ReaderPanicked { position }))
}
