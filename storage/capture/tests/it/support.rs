//! What several tests need to read a change feed.

use std::collections::BTreeMap;

use binlog_capture::{ChangeFeed, Images, MemoryLimit};
use binlog_types::{CommitTs, RecordId};

/// What transactions have changed, by key.
pub(crate) type Transactions = BTreeMap<RecordId, BTreeMap<Box<[u8]>, Images>>;

/// Takes all transactions at or below `resolved`, and checks their order.
pub(crate) fn take(client: &mut ChangeFeed, resolved: CommitTs) -> Transactions {
    let mut transactions = Transactions::new();
    let mut last = None;
    while let Some(change) = client.next_change(resolved).unwrap() {
        let order = (change.transaction, change.key.clone());
        assert!(
            last.replace(order.clone()).is_none_or(|last| last < order),
            "{change:?} is out of order"
        );
        transactions.entry(change.transaction).or_default().insert(change.key, change.images);
    }
    transactions
}

pub(crate) fn limit(max_bytes: usize) -> MemoryLimit {
    MemoryLimit { max_bytes, directory: std::env::temp_dir() }
}
