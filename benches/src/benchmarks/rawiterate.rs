//! The baseline of readseq: reads the same data with a RocksDB iterator. It does not decompress
//! payloads of 8 KiB or more, which the store compresses itself.

use anyhow::Context as _;

use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let dir = session.store_dir()?;
    let settings = rocksdb::Options::default();
    let families = rocksdb::DB::list_cf(&settings, &dir)?;
    let db = rocksdb::DB::open_cf_for_read_only(&settings, &dir, &families, false)?;
    let log = db.cf_handle("log").context("the store has no column family `log`")?;
    let meter = Meter::start(None)?;
    let mut reading = rocksdb::ReadOptions::default();
    reading.set_readahead_size(4 << 20);
    let mut iterator = db.raw_iterator_cf_opt(log, reading);
    iterator.seek_to_first();
    while let Some(entry) = iterator.item() {
        std::hint::black_box(entry);
        iterator.next();
    }
    iterator.status()?;
    let usage = meter.usage()?;
    drop(iterator);
    drop(db);

    // An entry may be a compressed fragment, so only the store can count records and payload.
    let store = store::open(&dir)?;
    let (records, bytes) = store::scan(&store, store::readable(&store))?;
    store.close()?;
    Ok(Report::new("rawiterate", records, bytes, &usage))
}
