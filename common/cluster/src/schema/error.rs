//! Why the follower cannot read or store the schema.

/// Why a poll failed. The next poll tries again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FollowError {
    /// PD or TiKV failed.
    #[error(transparent)]
    Cluster(#[from] crate::Error),
    /// TiKV contains an invalid database, table, DDL job or schema diff.
    #[error("cannot read {object} from TiKV: {cause}")]
    InvalidObject {
        /// What was read.
        object: String,
        /// What is wrong with the object.
        cause: binlog_catalog::Error,
    },
    /// TiKV contains an invalid version or key.
    #[error("{0}")]
    Malformed(String),
    /// The schema history cannot be stored.
    #[error("cannot store the schema history: {0}")]
    StorageFailed(#[from] SchemaStorageError),
}

/// An error of a `SchemaStorage`.
pub type SchemaStorageError = Box<dyn std::error::Error + Send + Sync>;
