//! Why a copy cannot be made or read.

/// An error of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request to the cluster failed. A retry may succeed.
    #[error(transparent)]
    Cluster(#[from] binlog_cluster::Error),
    /// The copies, or the pump's store, cannot be read or written.
    #[error(transparent)]
    Store(#[from] binlog_storage::Error),
    /// The schema history cannot be read.
    #[error(transparent)]
    History(#[from] binlog_index::Error),
    /// A table or a row cannot be decoded.
    #[error(transparent)]
    Undecodable(#[from] binlog_catalog::Error),
    /// TiKV's GC passed the DDL before the pump could copy the data.
    #[error("TiKV's GC has passed the DDL, and may have deleted the data")]
    Collected,
    /// The copy cannot be made or used, for the given reason.
    #[error("{0}")]
    Unusable(String),
}

impl Error {
    pub(crate) fn damaged(why: impl std::fmt::Display) -> Self {
        Error::Unusable(format!("it is damaged: {why}"))
    }
}
