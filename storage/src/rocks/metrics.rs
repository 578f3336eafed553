//! Reads the metrics of RocksDB.

use rocksdb::properties;
use rocksdb::statistics::Ticker;

use super::Db;
use super::column_family::Cf;

const TICKERS: [(&str, Ticker); 9] = [
    ("rocksdb_wal_bytes", Ticker::WalFileBytes),
    ("rocksdb_wal_syncs", Ticker::WalFileSynced),
    ("rocksdb_bytes_written", Ticker::BytesWritten),
    ("rocksdb_flush_write_bytes", Ticker::FlushWriteBytes),
    ("rocksdb_compact_read_bytes", Ticker::CompactReadBytes),
    ("rocksdb_compact_write_bytes", Ticker::CompactWriteBytes),
    ("rocksdb_stall_micros", Ticker::StallMicros),
    ("rocksdb_iterator_bytes_read", Ticker::IterBytesRead),
    ("rocksdb_unplanned_flushes", Ticker::FlushReasonWriteBufferFull),
];

impl Db {
    /// Monotonic counters, by name.
    pub(crate) fn counters(&self) -> impl Iterator<Item = (String, u64)> {
        TICKERS
            .iter()
            .map(|(name, ticker)| ((*name).to_owned(), self.options.get_ticker_count(*ticker)))
    }

    /// Gauges, by name: sizes and states.
    pub(crate) fn gauges(&self) -> Vec<(String, u64)> {
        let mut gauges = Vec::new();
        for cf in Cf::ALL.into_iter().filter(|cf| self.has_family(*cf)) {
            let family = self.family(cf);
            let property =
                |name| self.db.property_int_value_cf(family, name).ok().flatten().unwrap_or(0);
            let name = cf.name();
            gauges.push((format!("{name}_file_bytes"), property(properties::TOTAL_SST_FILES_SIZE)));
            gauges.push((
                format!("{name}_memory_bytes"),
                property(properties::CUR_SIZE_ALL_MEM_TABLES),
            ));
            gauges.push((format!("{name}_keys"), property(properties::ESTIMATE_NUM_KEYS)));
        }
        let write_stopped =
            self.db.property_int_value(properties::IS_WRITE_STOPPED).ok().flatten().unwrap_or(0);
        gauges.push(("rocksdb_write_stopped".to_owned(), write_stopped));
        let errors =
            self.db.property_int_value(properties::BACKGROUND_ERRORS).ok().flatten().unwrap_or(0);
        gauges.push(("rocksdb_background_errors".to_owned(), errors));
        gauges
    }
}
