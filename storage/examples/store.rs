//! Opens a store, writes a transaction as TiDB does, and reads it back.
//!
//! ```console
//! $ cargo run -p binlog-storage --example store
//! ```

#![expect(clippy::print_stdout, reason = "an example shows what it reads")]

use std::error::Error;

use binlog_storage::{Commit, Options, Prewrite, Store, Write};
use binlog_types::{ClusterId, CommitTs, NodeId, Range, SchemaVersion, StartTs, SystemClock};
use bytes::Bytes;
use futures::executor::block_on;

fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let options = Options::new(ClusterId(1), NodeId::new("pump-1")?, SystemClock::handle());
    let store = Store::open(dir.path(), options)?;

    // TiDB sends the rows before it commits, and the commit_ts afterwards. Each call returns once
    // the write is durable.
    let start_ts = StartTs::new(100);
    let commit_ts = CommitTs::new(105);
    store.write(Write::Prewrite(Prewrite {
        start_ts,
        schema_version: SchemaVersion(1),
        ddl: false,
        key: Bytes::from_static(b"the key of a row in TiKV"),
        payload: Bytes::from_static(b"the rows"),
    }))?;
    store.write(Write::Commit(Commit { start_ts, commit_ts, extra: Bytes::new() }))?;

    // A pump offers the store a timestamp that it has fetched from PD. The watermark then moves
    // there, because all transactions below it have an outcome.
    store.offer_ts(CommitTs::new(110));
    // The store needs no async runtime. In async code, await this future instead.
    block_on(store.watermark_reaches(commit_ts))?;

    let mut scan = store.scan(Range { after: CommitTs::ZERO, through: store.watermark() })?;
    for record in scan.next_batch(1 << 20)? {
        println!("commit_ts {}: {}", record.commit_ts, String::from_utf8_lossy(&record.payload));
    }
    store.close()?;
    Ok(())
}
