//! How many transactions, DDL statements and rows were read.

use std::fmt;

use binlog_catalog::{ChangeKind, Chunk, Event};
use binlog_cli::text::counted;
use binlog_types::RecordId;

/// Numbers of changed rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowCounts {
    /// Inserted rows.
    pub inserted: u64,
    /// Updated rows.
    pub updated: u64,
    /// Deleted rows.
    pub deleted: u64,
}

impl RowCounts {
    /// Counts one change.
    pub fn add(&mut self, change: &ChangeKind) {
        match change {
            ChangeKind::Insert(_) => self.inserted += 1,
            ChangeKind::Update { .. } => self.updated += 1,
            ChangeKind::Delete(_) => self.deleted += 1,
        }
    }

    /// All changed rows.
    pub fn total(&self) -> u64 {
        self.inserted + self.updated + self.deleted
    }
}

impl fmt::Display for RowCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} inserted, {} updated, {} deleted", self.inserted, self.updated, self.deleted)
    }
}

/// Numbers of transactions, DDL statements and rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Transactions with at least one row left after the filter.
    pub transactions: u64,
    /// DDL statements.
    pub ddls: u64,
    /// Changed rows.
    pub rows: RowCounts,
    /// Records that the filter skipped or that change nothing.
    pub skipped: u64,
    /// The last transaction counted. Ensures that a transaction with several chunks is counted only
    /// once.
    last_transaction: Option<RecordId>,
}

impl Counts {
    /// Counts one event.
    pub fn add(&mut self, event: &Event) {
        match event {
            Event::Ddl(ddl) => self.ddls += u64::from(!ddl.early_index_drop),
            Event::Transaction(txn) => {
                let id = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
                let continues = txn.chunk != Chunk::WHOLE && self.last_transaction == Some(id);
                self.transactions += u64::from(!continues);
                self.last_transaction = Some(id);
                txn.changes.iter().for_each(|change| self.rows.add(&change.kind));
            }
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} with {} ({}), {}",
            counted(self.transactions, "transaction"),
            counted(self.rows.total(), "row"),
            self.rows,
            counted(self.ddls, "DDL statement")
        )
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::Transaction;
    use binlog_types::{CommitTs, SchemaVersion, StartTs};

    use super::*;

    #[test]
    fn a_count_of_one_is_singular() {
        let mut counts = Counts { transactions: 1, ddls: 1, ..Counts::default() };
        counts.rows.deleted = 1;
        assert_eq!(
            counts.to_string(),
            "1 transaction with 1 row (0 inserted, 0 updated, 1 deleted), 1 DDL statement"
        );
    }

    #[test]
    fn a_transaction_in_chunks_counts_once() {
        let mut counts = Counts::default();
        let chunk = |start_ts, before, through| {
            Event::Transaction(Transaction {
                start_ts: StartTs::new(start_ts),
                commit_ts: CommitTs::new(9),
                schema_version: SchemaVersion(1),
                chunk: Chunk { before, through },
                changes: Vec::new(),
            })
        };
        for event in
            [chunk(1, 0, Some(5)), chunk(1, 5, Some(8)), chunk(1, 8, None), chunk(2, 0, None)]
        {
            counts.add(&event);
        }
        // Binlog files do not tell start_ts, and several transactions can share a commit_ts.
        counts.add(&chunk(0, 0, None));
        counts.add(&chunk(0, 0, None));
        assert_eq!(counts.transactions, 4);
    }
}
