//! Fault injection: lets tests fail a step of the write path, or kill the process at that step.

use std::fmt;
use std::sync::Arc;

/// A point between two steps of the write path. All but the last two are in order of execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum FailPoint {
    /// After a fragment of a large prewrite is written to the write-ahead log. Not hit for the last
    /// fragment.
    AfterFragment,
    /// Before a batch of writes is stored.
    BeforeBatch,
    /// After a batch is synced, before its writes are acknowledged.
    AfterBatch,
    /// Before records are written into the column family `log`.
    BeforeLogWrite,
    /// After records are written into `log`, before readers can see them.
    AfterLogWrite,
    /// Before `log` is flushed.
    BeforeLogFlush,
    /// After `log` is flushed, before the prewrites of its records are deleted.
    AfterLogFlush,
    /// Between the deletion of large prewrites and the deletion of bundle entries (small prewrites
    /// and commits).
    BeforeBundleDeletions,
    /// Between the deletion of bundle entries and the deletion of markers in the column family
    /// `commit`.
    BeforeMarkerDeletions,
    /// After all deletions, before the other column families are flushed.
    BeforeOtherFlushes,
    /// After the other column families are flushed.
    AfterOtherFlushes,
    /// After the safe point is stored, before records at or below it are deleted.
    AfterSafePoint,
    /// Between two batches of deletions, if a flush has covered many records.
    BetweenDeletions,
    /// Before a fragment of a large prewrite is compressed, on the thread that does so.
    BeforePacking,
}

/// A function that the store calls at every point. If it returns a reason, the step fails with this
/// reason.
pub type FailHook = dyn Fn(FailPoint) -> Option<String> + Send + Sync;

/// The failpoints of one store.
#[derive(Clone, Default)]
pub struct FailPoints(Option<Arc<FailHook>>);

impl FailPoints {
    /// Calls `hook` at every point.
    pub fn new(hook: impl Fn(FailPoint) -> Option<String> + Send + Sync + 'static) -> Self {
        FailPoints(Some(Arc::new(hook)))
    }

    pub(crate) fn hit(&self, point: FailPoint) -> Result<(), crate::Error> {
        match self.0.as_ref().and_then(|hook| hook(point)) {
            None => Ok(()),
            Some(message) => Err(crate::Error::Internal { action: "pass a failpoint", message }),
        }
    }
}

impl fmt::Debug for FailPoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "FailPoints(hooked)" } else { "FailPoints(none)" })
    }
}
