//! Lets another task hold the replication at an exact position.

use binlog_types::CommitTs;
use tokio::sync::{oneshot, watch};

pub(crate) type PauseRequest = oneshot::Sender<Pause>;

/// While this exists, the checkpoint is at `position`, and this run has applied nothing above it.
#[derive(Debug)]
pub(crate) struct Pause {
    pub(crate) position: CommitTs,
    tables: watch::Sender<Tables>,
}

/// What a pause has done to the destination's tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tables {
    Untouched,
    /// A swap may be half done. The replication must not go on.
    Unknown,
    Swapped,
}

impl Pause {
    /// Answers a request, and waits until the pause is dropped.
    pub(crate) async fn grant(request: PauseRequest, position: CommitTs) -> Tables {
        let (tables, mut changes) = watch::channel(Tables::Untouched);
        drop(request.send(Pause { position, tables }));
        while changes.changed().await.is_ok() {}
        *changes.borrow()
    }

    pub(crate) fn set(&self, tables: Tables) {
        self.tables.send_replace(tables);
    }
}
