//! Opens a store after a crash: a copy of the directory of a running store, whose write-ahead log
//! is not flushed.

use std::fs;
use std::path::Path;

use anyhow::ensure;

use crate::fill::{run_writers, write_transactions};
use crate::latency::Latencies;
use crate::load::Oracle;
use crate::process::Meter;
use crate::report::Report;
use crate::session::Session;
use crate::store;

const ATTEMPTS: usize = 50;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let dir = session.store_dir()?;
    let store = store::open(&dir)?;
    let oracle = Oracle::above(&store);
    let written = run_writers(session, &store, &oracle, &Latencies::new(), write_transactions)?;
    store::wait_for_watermark(&store, oracle.last())?;
    let copy = session.create_dir("reopen")?;
    let copied = (0..ATTEMPTS).any(|_| copy_store(&dir, &copy).is_ok());
    ensure!(copied, "the files in {} changed during each attempt to copy them", dir.display());
    store.close()?;
    let log_bytes = bytes_of(&copy, "log")?;
    let meter = Meter::start(None)?;
    let store = store::open(&copy)?;
    let usage = meter.usage()?;
    let recovered = store.watermark();
    store.close()?;
    fs::remove_dir_all(&copy)?;
    ensure!(
        recovered >= oracle.last(),
        "the store recovered only up to {recovered}, not {}",
        oracle.last()
    );
    Ok(Report::new("reopen", 1, 0, &usage)
        .with("WAL MB", log_bytes as f64 / 1e6)
        .with("payload MB", written.bytes as f64 / 1e6))
}

/// Copies the directory of a running store: links finished files, and copies the others. Fails if
/// the store deletes a file meanwhile.
fn copy_store(from: &Path, to: &Path) -> std::io::Result<()> {
    for old in fs::read_dir(to)? {
        fs::remove_file(old?.path())?;
    }
    for entry in fs::read_dir(from)? {
        let path = entry?.path();
        let Some(name) = path.file_name() else { continue };
        if path.extension().is_some_and(|extension| extension == "sst") {
            fs::hard_link(&path, to.join(name))?;
        } else {
            fs::copy(&path, to.join(name))?;
        }
    }
    Ok(())
}

fn bytes_of(dir: &Path, extension: &str) -> std::io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|e| e == extension) {
            bytes += path.metadata()?.len();
        }
    }
    Ok(bytes)
}
