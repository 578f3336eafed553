//! The point in the schema history at which a reader starts.

use binlog_catalog::Start;
use binlog_types::{CommitTs, SchemaVersion, Ts};

/// The point in the schema history from which a reader needs every version. Before that point, the
/// reader gets only the newest version of each object, and no dropped objects or DDL jobs. If both
/// fields are zero, it gets the whole history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchemaStart {
    /// The reader starts after this version.
    pub version: SchemaVersion,
    /// The reader starts after this time.
    pub ts: CommitTs,
}

impl SchemaStart {
    /// Returns the position from which a reader needs every schema version: 1024 versions or one
    /// hour before its start. Rows may be written under versions older than the start, and a DDL
    /// job may end before its binlog commits.
    pub fn of(start: Start) -> Self {
        const VERSIONS_BEFORE_START: i64 = 1024;
        const MILLIS_BEFORE_START: u64 = 60 * 60 * 1000;
        match start {
            Start::Version(version) => SchemaStart {
                version: SchemaVersion((version.0 - VERSIONS_BEFORE_START).max(0)),
                ts: CommitTs::ZERO,
            },
            Start::At(ts) => {
                let physical = ts.ts().physical().saturating_sub(MILLIS_BEFORE_START);
                SchemaStart {
                    version: SchemaVersion(0),
                    ts: CommitTs::from(Ts::compose(physical, 0)),
                }
            }
        }
    }
}
