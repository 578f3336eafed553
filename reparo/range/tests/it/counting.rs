//! Counts from the indexes of several pumps.

use binlog_catalog::Event;
use binlog_range::{CheckedRange, Counting, RangeReader};
use binlog_types::{CommitTs, Ts};

use crate::stores::{Insert, insert, settings_through, store_through};

const MINUTES: u64 = 300;
/// In each of these minutes, both pumps have the transaction.
const DUPLICATES: [u64; 3] = [20, 21, 250];

pub(crate) fn ts(minute: u64, millis: u64) -> u64 {
    Ts::compose(1_700_000_000_000 + minute * 60_000 + millis, 0).raw()
}

/// A transaction with two rows in each minute. The pumps take turns.
fn transactions(pump: u64) -> Vec<Insert> {
    let transaction = |minute: u64| {
        let has_commit = minute % 2 == pump;
        let mut insert = insert(ts(minute, 0), ts(minute, 10), minute as i64 * 10, 2);
        insert.has_commit = has_commit;
        (has_commit || DUPLICATES.contains(&minute)).then_some(insert)
    };
    (0..MINUTES).filter_map(transaction).collect()
}

/// Reads to the end. Returns the numbers of transactions and rows, whether read or counted.
pub(crate) async fn count(reader: &mut RangeReader) -> (u64, u64) {
    let mut transactions = 0;
    let mut rows = 0;
    loop {
        let batch = reader.next().await.unwrap();
        for event in &batch.events {
            let Event::Transaction(txn) = event else { panic!("{event:?}") };
            transactions += 1;
            rows += txn.changes.len() as u64;
        }
        if batch.is_last {
            break;
        }
    }
    for interval in reader.take_counted_intervals().values() {
        transactions += interval.transactions;
        rows += interval.tables.values().flatten().sum::<u64>();
    }
    (transactions, rows)
}

#[tokio::test]
async fn a_transaction_that_two_pumps_have_counts_once() {
    let end = CommitTs::new(ts(MINUTES, 0));
    let stores =
        [0, 1].map(|pump| store_through(&format!("pump-{pump}"), &transactions(pump), end));
    let range = CheckedRange::open(&settings_through(&stores.each_ref(), end)).await.unwrap();
    let counting = Counting { interval_millis: 3_600_000, top: 3, ..Counting::default() };
    let mut reader =
        range.open_selective_reader(range.range, Vec::new(), Some(counting)).await.unwrap();
    assert_eq!(count(&mut reader).await, (MINUTES, 2 * MINUTES));
    let bytes = reader.read_bytes();
    assert!(bytes.read * 5 < bytes.skipped, "{bytes:?}");
}
