//! Counts the changes of a table and hashes them, for the report of `reparo check`.

use binlog_catalog::{ChangeKind, Column, Row, RowChange, Value};
use binlog_runner::counts::RowCounts;
use binlog_types::CommitTs;
use sha2::{Digest as _, Sha256};

/// The counts and the digest of a table's changes in a range. The digest depends only on the
/// changes, not on the source they were read from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableDigest {
    /// Changed rows.
    pub rows: RowCounts,
    /// Covers all changes, in their order.
    pub digest: [u8; 32],
}

impl TableDigest {
    pub(super) fn add(&mut self, commit_ts: CommitTs, change: &RowChange) {
        let mut hash = Sha256::new();
        hash.update(self.digest);
        hash.update(commit_ts.raw().to_be_bytes());
        let columns = &change.table.table.columns;
        match &change.kind {
            ChangeKind::Insert(row) => hash_row(&mut hash, b'I', columns, row),
            ChangeKind::Update { before, after } => {
                hash_row(&mut hash, b'U', columns, before);
                hash_row(&mut hash, b'>', columns, after);
            }
            ChangeKind::Delete(row) => hash_row(&mut hash, b'D', columns, row),
        }
        self.digest = hash.finalize().into();
        self.rows.add(&change.kind);
    }
}

/// Hashes a row. Each value is hashed as text with its length, and ENUM, SET and BIT as numbers.
/// `tag` tells what happened to the row.
fn hash_row(hash: &mut Sha256, tag: u8, columns: &[Column], row: &Row) {
    hash.update([tag]);
    for (column, value) in columns.iter().zip(row) {
        let text = match value {
            None => {
                hash.update([0]);
                continue;
            }
            Some(Value::Null) => {
                hash.update([1]);
                continue;
            }
            Some(Value::Enum(v) | Value::Set(v) | Value::Bit(v)) => v.to_string().into_bytes(),
            Some(value) => value.to_text(column).unwrap_or_default(),
        };
        hash.update([2]);
        hash.update((text.len() as u64).to_be_bytes());
        hash.update(&text);
    }
}
