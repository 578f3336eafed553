//! Reads ranges of the store from async code.

use binlog_archive::Snapshot;
use binlog_storage::{Error, Scan};
use binlog_types::{CommitTs, Range};
use tonic::{Code, Status};

use super::status;
use crate::context::SharedContext;

/// Reads a range with a scan. Disk work runs on the blocking pool.
#[derive(Debug)]
pub(super) struct RangeReader {
    /// `None` while `run` has moved the scan to the blocking pool. Stays `None` if that call is
    /// canceled.
    scan: Option<Scan>,
    /// The end of the range.
    pub(super) through: CommitTs,
}

/// Counts a failed read of the store in the metrics, for alerts.
pub(super) fn count_error(context: &SharedContext, error: ReadError) -> ReadError {
    if let ReadError::Other(status) = &error
        && matches!(status.code(), Code::DataLoss | Code::Internal)
    {
        context.metrics.store_errors.with_label_values(&["read_value"]).inc();
    }
    error
}

/// Why a read failed.
#[derive(Debug)]
pub(super) enum ReadError {
    /// GC has deleted binlogs that the reader has not read yet.
    Purged(CommitTs),
    /// Any other reason.
    Other(Status),
}

impl ReadError {
    /// If GC has overtaken a reader at `position`, but the archive has the records, asks the client
    /// to connect again.
    pub(super) fn unless_archived(self, context: &SharedContext, position: CommitTs) -> Self {
        match (self, context.history.safe_point()) {
            (ReadError::Purged(_), safe_point) if position < safe_point => {
                ReadError::Purged(safe_point)
            }
            (ReadError::Purged(_), _) if context.settings.archive.is_some() => ReadError::Other(
                Status::unavailable("the binlogs have moved to the archive; read again"),
            ),
            (error, _) => error,
        }
    }

    /// The status for clients of our own service.
    pub(super) fn into_status(self) -> Status {
        match self {
            ReadError::Purged(safe_point) => status::purged(safe_point),
            ReadError::Other(status) => status,
        }
    }
}

impl From<Status> for ReadError {
    fn from(status: Status) -> Self {
        ReadError::Other(status)
    }
}

impl From<Error> for ReadError {
    fn from(error: Error) -> Self {
        match error {
            Error::Purged { safe_point } => ReadError::Purged(safe_point),
            other => ReadError::Other(status::from_store_error(&other)),
        }
    }
}

impl From<binlog_archive::Error> for ReadError {
    fn from(error: binlog_archive::Error) -> Self {
        match error {
            binlog_archive::Error::Store(error) => error.into(),
            error if error.is_damage() => ReadError::Other(Status::data_loss(error.to_string())),
            error => ReadError::Other(Status::unavailable(error.to_string())),
        }
    }
}

impl RangeReader {
    /// Starts to read the first part of `range`. The range must end at or below the watermark,
    /// because later records may still arrive.
    pub(super) async fn open(snapshot: Snapshot, range: Range) -> Result<Self, ReadError> {
        let scan = run_blocking(move || snapshot.scan_first_part(range)).await??;
        Ok(RangeReader { through: scan.through(), scan: Some(scan) })
    }

    /// Runs `work` with the scan, on the blocking pool.
    pub(super) async fn run<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Scan) -> T + Send + 'static,
    ) -> Result<T, ReadError> {
        let Some(mut scan) = self.scan.take() else {
            return Err(ReadError::Other(Status::internal("the reader was used after it failed")));
        };
        let (scan, result) = run_blocking(move || {
            let result = work(&mut scan);
            (scan, result)
        })
        .await?;
        self.scan = Some(scan);
        Ok(result)
    }
}

/// Runs disk work on the blocking pool.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ReadError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| ReadError::Other(status::stopping()))
}
