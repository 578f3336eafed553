//! Deduplicates messages that have already been applied.
//!
//! After a crash, a drainer resends everything after its checkpoint, byte for byte. A message below
//! the highest commit_ts seen is therefore a duplicate. At the highest commit_ts, the message bytes
//! are compared, because several transactions can share a commit_ts.

use binlog_types::CommitTs;
use sha2::{Digest as _, Sha256};

use crate::bookmark::Bookmark;

#[derive(Debug)]
pub(crate) struct Repeats {
    checkpoint: CommitTs,
    /// Transactions at the checkpoint's commit_ts are new from this offset on.
    first_new_offset: i64,
    highest: CommitTs,
    /// The digests of the messages at `highest`.
    digests: Vec<Vec<u8>>,
}

impl Repeats {
    pub(crate) fn new(checkpoint: CommitTs, bookmark: Option<Bookmark>) -> Self {
        // Only a bookmark at the checkpoint is usable. The two differ if the Go implementation or
        // an operator has set the checkpoint, or if a later message was applied.
        let bookmark = bookmark.filter(|bookmark| bookmark.commit_ts == checkpoint);
        let first_new_offset = bookmark.map_or(i64::MAX, |bookmark| bookmark.offset);
        Repeats { checkpoint, first_new_offset, highest: checkpoint, digests: Vec::new() }
    }

    /// The highest commit_ts so far, or the checkpoint.
    pub(crate) fn highest(&self) -> CommitTs {
        self.highest
    }

    /// Whether a message at or above the checkpoint has come.
    pub(crate) fn has_reached_checkpoint(&self) -> bool {
        !self.digests.is_empty()
    }

    /// Records a message. Returns its index among the distinct messages with its commit_ts, or
    /// `None` if it is a repeat or already applied.
    pub(crate) fn admit(
        &mut self,
        offset: i64,
        commit_ts: CommitTs,
        is_ddl: bool,
        bytes: &[u8],
    ) -> Option<u64> {
        if commit_ts < self.highest {
            return None;
        }
        if commit_ts > self.highest {
            self.highest = commit_ts;
            self.digests.clear();
        }
        let digest = Sha256::digest(bytes).to_vec();
        if self.digests.contains(&digest) {
            return None;
        }
        self.digests.push(digest);
        let is_applied = commit_ts == self.checkpoint && (is_ddl || offset < self.first_new_offset);
        (!is_applied).then_some(self.digests.len() as u64 - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The offsets and numbers of the new messages.
    fn new_messages(checkpoint: u64, bookmark: Option<(u64, i64)>) -> Vec<(i64, u64)> {
        let topic =
            [(4, "a"), (5, "b"), (4, "a"), (5, "b"), (5, "c"), (5, "b"), (5, "c"), (6, "d")];
        let bookmark =
            bookmark.map(|(ts, offset)| Bookmark { commit_ts: CommitTs::new(ts), offset });
        let mut repeats = Repeats::new(CommitTs::new(checkpoint), bookmark);
        let number = |(offset, (ts, text)): (i64, (u64, &str))| {
            Some((offset, repeats.admit(offset, CommitTs::new(ts), false, text.as_bytes())?))
        };
        (0..).zip(topic).filter_map(number).collect()
    }

    #[test]
    fn each_transaction_comes_once_although_some_share_a_commit_ts() {
        assert_eq!(new_messages(0, None), [(0, 0), (1, 0), (4, 1), (7, 0)]);
    }

    #[test]
    fn only_a_bookmark_at_the_checkpoint_lets_more_of_its_commit_ts_pass() {
        assert_eq!(new_messages(5, Some((5, 2))), [(4, 1), (7, 0)]);
        for bookmark in [None, Some((4, 1)), Some((6, 8)), Some((5, 5))] {
            assert_eq!(new_messages(5, bookmark), [(7, 0)], "{bookmark:?}");
        }
    }
}
