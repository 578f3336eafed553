//! A snapshot timestamp, together with the hold on TiKV's GC that keeps the snapshot readable.

use std::sync::Arc;

use binlog_catalog::meta::JobStep;
use binlog_formats::mysql_binlog::Point;
use binlog_mysql_query::{SqlError, SqlResult};
use binlog_types::CommitTs;
use binlog_upstream::GcHold;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::expiring::Expiring;
use crate::catalog::Catalog;

/// The cells are filled on first use. A failure leaves them empty, so the next statement tries
/// again.
pub(crate) struct Moment {
    pub(crate) at: CommitTs,
    /// When it reaches the maximum age.
    pub(crate) deadline: Instant,
    /// Why it lacks earlier commits, if it may. Each statement that uses it gets this warning.
    pub(crate) staleness: Option<String>,
    /// A point at or before its own, where the search for that begins.
    pub(crate) earlier_point: Point,
    pub(crate) point: OnceCell<Point>,
    pub(crate) hold: OnceCell<Expiring<GcHold>>,
    pub(crate) catalog: OnceCell<Arc<Catalog>>,
    /// The DDLs that were running. `None` stands for one that cannot be parsed.
    pub(crate) jobs: OnceCell<Vec<Option<JobStep>>>,
}

impl Moment {
    pub(crate) fn new(at: CommitTs, earlier_point: Point, deadline: Instant) -> Self {
        Moment {
            at,
            deadline,
            staleness: None,
            earlier_point,
            point: OnceCell::new(),
            hold: OnceCell::new(),
            catalog: OnceCell::new(),
            jobs: OnceCell::new(),
        }
    }

    pub(crate) fn check_age(&self) -> SqlResult<()> {
        if Instant::now() < self.deadline { Ok(()) } else { Err(expired()) }
    }
}

pub(crate) fn expired() -> SqlError {
    SqlError::new(
        1105,
        "the snapshot or lock has reached the drainer's -mysql-max-snapshot-age. End it with \
         ROLLBACK and UNLOCK TABLES, and begin again",
    )
}
