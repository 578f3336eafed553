//! A row change with its position in the stream.

use std::sync::Arc;

use binlog_catalog::ChangeKind;
use binlog_types::CommitTs;

use crate::position::RowProgress;
use crate::sql::layout::Layout;

/// A row change that must be applied in the order of the stream.
#[derive(Debug)]
pub(crate) struct OrderedChange<'a> {
    pub(crate) layout: Arc<Layout>,
    pub(crate) kind: &'a ChangeKind,
    pub(crate) commit_ts: CommitTs,
    /// The row progress to save in the transaction that applies this change.
    pub(crate) progress_after: RowProgress,
}
