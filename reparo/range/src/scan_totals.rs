//! Accumulates the bytes that the pumps read and skipped for a reader, and the changes that they
//! counted.

use std::collections::BTreeMap;

use binlog_proto::store::{IntervalCounts, ScanResponse, TableCounts};
use binlog_pump_client::ReceiveObserver;
use binlog_types::{CommitTs, NodeId};
use parking_lot::Mutex;

/// How many bytes of payload a reader needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadBytes {
    /// Bytes that were read from the disks of the pumps.
    pub read: u64,
    /// Bytes that the index excluded.
    pub skipped: u64,
}

/// The changes in an interval that were counted instead of read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CountedInterval {
    /// Transactions with a row in a selected table.
    pub transactions: u64,
    /// The changed rows by (database, table): inserted, updated and deleted.
    pub tables: BTreeMap<(String, String), [u64; 3]>,
}

#[derive(Debug, Default)]
pub(crate) struct ScanTotals(Mutex<Totals>);

#[derive(Debug, Default)]
struct Totals {
    bytes: ReadBytes,
    /// By the start of the interval in milliseconds since 1970.
    intervals: BTreeMap<u64, CountedInterval>,
}

impl ScanTotals {
    pub(crate) fn bytes(&self) -> ReadBytes {
        self.0.lock().bytes
    }

    pub(crate) fn take_intervals(&self) -> BTreeMap<u64, CountedInterval> {
        std::mem::take(&mut self.0.lock().intervals)
    }
}

impl ReceiveObserver for ScanTotals {
    fn record_received(&self, _: &NodeId, _: CommitTs, _: usize) {}

    fn response_received(&self, response: &ScanResponse) {
        let Totals { bytes, intervals } = &mut *self.0.lock();
        bytes.read += response.read_bytes;
        bytes.skipped += response.skipped_bytes;
        for IntervalCounts { start_millis, transactions, tables } in &response.counts {
            let interval = intervals.entry(*start_millis).or_default();
            interval.transactions += transactions;
            for TableCounts { database, table, inserted, updated, deleted } in tables {
                let rows = interval.tables.entry((database.clone(), table.clone())).or_default();
                for (sum, count) in rows.iter_mut().zip([inserted, updated, deleted]) {
                    *sum += count;
                }
            }
        }
    }
}
