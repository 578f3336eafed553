//! A row change with its position in the stream, for the changes that the sink applies one by one
//! in stream order instead of merging them.

use std::sync::Arc;

use binlog_catalog::{ChangeKind, Value};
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

/// An estimate of the bytes that the key of a row or index entry adds to a transaction. An update
/// writes the key twice.
pub(crate) const KEY_BYTES: usize = 128;

/// Splits changes into parts of about `max_bytes`.
pub(crate) fn split<'c, 'a>(
    changes: &'c [OrderedChange<'a>],
    max_bytes: usize,
) -> impl Iterator<Item = &'c [OrderedChange<'a>]> {
    let size = |value: &Option<Value>| match value {
        Some(Value::Text(bytes) | Value::Bytes(bytes)) => bytes.len(),
        Some(Value::Json(json)) => json.body.len(),
        _ => 8,
    };
    let mut bytes = 0;
    changes.split_inclusive(move |change| {
        let (ChangeKind::Insert(row)
        | ChangeKind::Delete(row)
        | ChangeKind::Update { after: row, .. }) = change.kind;
        bytes += KEY_BYTES * (1 + change.layout.table.table.indexes.len())
            + row.iter().map(size).sum::<usize>();
        let is_full = bytes >= max_bytes;
        bytes %= max_bytes;
        is_full
    })
}
