//! The example in the documentation of `storage/src/lib.rs`.

use binlog_storage::{Commit, Options, Prewrite, Store, Write};
use binlog_types::{ClusterId, CommitTs, NodeId, Range, SchemaVersion, StartTs, SystemClock};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let (key, payload, extra) = ("key".into(), "rows".into(), "".into());
    let options = Options::new(ClusterId(1), NodeId::new("pump-1")?, SystemClock::handle());
    let store = Store::open(dir.path(), options)?;

    let (start_ts, commit_ts) = (StartTs::new(100), CommitTs::new(105));
    store.write(Write::Prewrite(Prewrite {
        start_ts,
        schema_version: SchemaVersion(1),
        ddl: false,
        key,
        payload,
    }))?;
    store.write(Write::Commit(Commit { start_ts, commit_ts, extra }))?;

    // The watermark moves to a timestamp of the oracle if all earlier transactions have an outcome.
    store.offer_ts(CommitTs::new(110));
    while store.watermark() < commit_ts {
        std::thread::yield_now();
    }
    let records = store.scan(Range { after: CommitTs::ZERO, through: commit_ts })?.next_batch(1 << 20)?;
    assert_eq!(records[0].payload, "rows");
    Ok(())
}
