//! Changes of single keys, as the change feed returns them.

use binlog_types::RecordId;

/// The per-change memory overhead, in addition to the key and images.
const ENTRY_BYTES: usize = 128;

/// A committed change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The commit_ts and start_ts of its transaction.
    pub transaction: RecordId,
    /// The key, as TiDB wrote it.
    pub key: Box<[u8]>,
    /// The values before and after.
    pub images: Images,
}

/// The images of a key, as TiKV stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Images {
    /// The value after the change; `None` if the key was deleted.
    pub new: Option<Box<[u8]>>,
    /// The value before the change; `None` if there was none.
    pub old: Option<Box<[u8]>>,
    /// Orders the versions of a key within one transaction. Pipelined DML flushes its writes while
    /// the statement runs, and can write a key in several flushes. TiKV 8.4 to 8.5.3 sends the
    /// number of the flush. Otherwise this is 0 if the order is unknown, and 1 if it is the order of
    /// arrival.
    pub generation: u64,
}

impl Images {
    /// The generation of a version that is at least as new as all that arrived before it.
    pub(crate) const LATEST: u64 = 1;
    /// The generation that results from merging different values in an unknown order. It survives
    /// all further merges.
    pub(crate) const AMBIGUOUS: u64 = u64::MAX;

    /// Combines two prewrites of one key and transaction, in whichever order they arrived. The new
    /// value is that of the higher generation, or of `self` on a tie.
    ///
    /// The old value is from before the transaction, but TiKV omits it if a flush inserts a key
    /// that an earlier flush has deleted: see `MutationType::Insert` in
    /// <https://github.com/tikv/tikv/blob/v8.5.0/src/storage/txn/actions/prewrite.rs#L170>.
    pub(crate) fn merge(&mut self, mut other: Images) {
        if self.generation == 0 && other.generation == 0 && self.new != other.new {
            self.generation = Self::AMBIGUOUS;
        }
        if other.generation > self.generation {
            std::mem::swap(self, &mut other);
        }
        if self.old.is_none() {
            self.old = other.old;
        }
    }

    /// Whether the key had no value before, and has none now. This happens if a transaction deletes
    /// a row that it has inserted.
    pub(crate) fn is_no_change(&self) -> bool {
        self.new.is_none() && self.old.is_none()
    }

    /// How much memory a change with these images takes.
    pub(crate) fn memory(&self, key: &[u8]) -> usize {
        let images = [&self.new, &self.old].into_iter().flatten();
        ENTRY_BYTES + key.len() + images.map(|image| image.len()).sum::<usize>()
    }
}
