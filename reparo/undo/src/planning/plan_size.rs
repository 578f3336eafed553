//! Counts the row changes and bytes of an undo's plan, and warns if they may exceed TiDB's limit
//! for one transaction.

use binlog_row_changes::guarded_change::{GuardedChange, Phase};
use binlog_types::ByteSize;

use super::rows::change_size;

/// Warn above this many changes in one transaction.
const LARGE_CHANGES: u64 = 1_000_000;
/// Warn above this many bytes in one transaction, which is TiDB's default limit before version 6.5.
const LARGE_BYTES: u64 = 100 << 20;

/// The number and the total size of an undo's row changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PlanSize {
    pub(crate) deletes: u64,
    pub(crate) updates: u64,
    pub(crate) inserts: u64,
    bytes: u64,
}

impl PlanSize {
    pub(crate) fn add(&mut self, change: &GuardedChange) {
        match change.phase() {
            Phase::Delete => self.deletes += change.copies,
            Phase::Update => self.updates += change.copies,
            Phase::Insert => self.inserts += change.copies,
        }
        self.bytes += change_size(change) as u64;
    }

    /// The number of changes.
    fn changes(&self) -> u64 {
        self.deletes + self.updates + self.inserts
    }

    /// Returns a warning if the undo may be too large for one transaction.
    pub(crate) fn warning(&self) -> Option<String> {
        (self.changes() > LARGE_CHANGES || self.bytes > LARGE_BYTES).then(|| {
            format!(
                "the undo changes {} rows (about {}) in one transaction, which may be too large: \
                 by default, TiDB refuses more than 1 GiB, and before version 6.5 more than 100 \
                 MiB. With -into mysql://… and -batch 5000, reparo commits it in parts",
                self.changes(),
                ByteSize(self.bytes)
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_undos_get_a_warning() {
        let size = |inserts, bytes| PlanSize { inserts, bytes, ..PlanSize::default() };
        assert_eq!(size(LARGE_CHANGES, LARGE_BYTES).warning(), None);
        let warning = size(LARGE_CHANGES + 1, 0).warning().unwrap();
        assert!(warning.contains("1000001 rows") && warning.contains("-batch"), "{warning}");
        assert!(size(1, LARGE_BYTES + 1).warning().unwrap().contains("100.0 MiB"));
    }
}
