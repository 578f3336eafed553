//! Why a copy cannot be made or read.

/// An error of this crate.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A later attempt may succeed.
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
    /// The pump came too late.
    #[error("TiKV's GC has passed the DDL, and may have deleted the data")]
    Collected,
    /// The text says why.
    #[error("{0}")]
    Unusable(String),
}

impl Error {
    pub(crate) fn damaged(why: impl std::fmt::Display) -> Self {
        Error::Unusable(format!("it is damaged: {why}"))
    }
}
