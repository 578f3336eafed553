//! Pipelined DML writes each row in several flushes, while the pumps subscribe again and again.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::TidbVersion;

use crate::node::Node;
use crate::runner::Needs;
use crate::site::{Site, Target};

pub(crate) const NEEDS: Needs = Needs { version: TidbVersion(8, 1), program: None };

/// TiDB flushes when it has 10,000 keys and 16 MiB: see `MinFlushKeys` in
/// <https://github.com/tikv/client-go/blob/tidb-8.5/internal/unionstore/pipelined_memdb.go>.
const ROWS: u32 = 12_000;
const ROW_BYTES: u32 = 1600;
const ROUNDS: u32 = 3;
const OLD_ROWS: u32 = 1000;

pub(crate) fn across_new_subscriptions(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    site.start_drainers(&[Target::Mysql], site.source.now()?)?;
    let writes = Vec::from_iter((0..ROUNDS * ROWS).map(|n| format!("({n})"))).join(",");
    source.sql(&format!(
        "CREATE DATABASE bulk; USE bulk; CREATE TABLE writes (n INT PRIMARY KEY);
         CREATE TABLE t (id INT PRIMARY KEY, round INT, pad TEXT);
         INSERT INTO writes VALUES {writes};
         INSERT INTO t SELECT n, -1, '' FROM writes WHERE n < {OLD_ROWS}"
    ))?;
    let start = format!("-start={}", site.source.now()?);
    // The pause in the last round keeps the flushed rows locked across at least one restart.
    let statement = format!(
        "USE bulk; SET tidb_dml_type = 'bulk';
         INSERT INTO t SELECT n % {ROWS}, n DIV {ROWS} + SLEEP(20 * (n = {})), REPEAT('x', {ROW_BYTES})
             FROM writes ORDER BY n ON DUPLICATE KEY UPDATE round = VALUES(round), pad = VALUES(pad);
         SELECT @@tidb_last_txn_info",
        ROUNDS * ROWS - ROWS / 2
    );
    let writer = std::thread::spawn(move || source.sql(&statement));
    let mut restarts = 0;
    while !writer.is_finished() {
        site.pumps.iter_mut().try_for_each(Node::restart)?;
        restarts += 1;
        std::thread::sleep(Duration::from_secs(8));
    }
    let info = writer.join().ok().context("the writer panicked")??;
    ensure!(info.contains(r#""pipelined":true"#) && restarts > 1, "{restarts} restarts: {info}");
    site.expect_replicas()?;

    let stop = format!("-stop={}", site.source.now()?);
    let changes = site.reparo("look", &[&start, &stop, "-table=bulk.t", "-format=json"])?;
    let count = |kind: &str| changes.matches(&format!(r#""type":"{kind}""#)).count() as u32;
    let counts = [count("update"), count("insert")];
    ensure!(counts == [OLD_ROWS, ROWS - OLD_ROWS], "updates and inserts: {counts:?}");
    Ok(())
}
