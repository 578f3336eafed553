//! Recognizes the transactions of `undo -with-ddl`. A row undo treats an undone DDL as if it had
//! never happened, so it ignores these transactions unless `-txn` names them.

use binlog_catalog::Transaction;
use binlog_catalog::undo_marks::{DDL_UNDO_PREFIX, UndoMark};

/// Detects whether the chunks of a stream belong to a DDL undo.
#[derive(Debug, Default)]
pub(crate) struct DdlUndoChunks {
    is_inside: bool,
}

impl DdlUndoChunks {
    /// Returns whether this chunk belongs to a DDL undo. Call this for every chunk, in order.
    pub(crate) fn include(&mut self, txn: &Transaction) -> bool {
        if txn.chunk.before == 0 {
            self.is_inside = UndoMark::of(txn).any(|mark| mark.id.starts_with(DDL_UNDO_PREFIX));
        }
        self.is_inside
    }
}
