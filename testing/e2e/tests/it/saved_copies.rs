//! Real pumps save what a DDL has removed from the fake TiKV, under faults. Reparo then undoes the
//! DDL from that copy.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Shell, StandIn, program};
use binlog_proto::kvrpcpb::LockInfo;
use binlog_testdisk::SmallDisk;
use binlog_testkit::{Mariadb, Outcome, SqlServer, http, wait_until};
use binlog_types::Ts;
use bytes::Bytes;

const PATIENCE: Duration = Duration::from_secs(120);
const ROWS: u64 = 1000;
/// The rate is also the size of a page, so that a copy has about four.
const SETTINGS: &str = "save-dropped = '10MiB'\nsave-dropped-rate = '16KiB'\nrollback-after = '1s'\n\
    [storage]\nstop-write-at-available-space = '1MiB'\n";
/// A key begins with `t` and the table's id.
const TABLE_PREFIX_BYTES: usize = 9;

struct Site {
    tidb: StandIn,
    /// Gets the same statements, and the undo. The stand-in cannot follow the DDLs of an undo.
    replica: SqlServer,
    shell: Shell,
}

/// A table of the database `shop`, before its accident.
struct Table {
    name: &'static str,
    rows: String,
    keys_in_tikv: Vec<Bytes>,
}

/// A DDL, and the pump that has its binlog.
#[derive(Clone, Copy)]
struct Ddl {
    commit_ts: Ts,
    pump: usize,
}

impl Site {
    fn start(pumps: usize, flags: &[&str]) -> Result<Self> {
        let shell = Shell::new()?;
        std::fs::write(shell.path("pump.toml"), SETTINGS)?;
        let config = format!("-config={}", shell.path("pump.toml").display());
        let tidb = StandIn::with_pump_flags(pumps, &[&[&*config], flags].concat())?;
        let replica = Mariadb::start_with(&["--collation-server=utf8mb4_bin"])?;
        let site = Site { tidb, replica, shell };
        site.sql("CREATE DATABASE shop")?;
        Ok(site)
    }

    fn sql(&self, statements: &str) -> Result<()> {
        self.replica.sql(statements)?;
        self.tidb.sql(statements).map(drop)
    }

    fn create(&self, name: &'static str) -> Result<Table> {
        self.sql(&format!(
            "CREATE TABLE shop.{name} (id INT PRIMARY KEY, note VARCHAR(40), total DECIMAL(8, 2));
             INSERT INTO shop.{name} SELECT seq, MD5(CONCAT('{name}', seq)), NULLIF(seq % 7, 0) / 4
             FROM shop.seq_1_to_{ROWS}"
        ))?;
        let keys_in_tikv = self.tidb.store_rows_in_tikv("shop", name)?;
        Ok(Table { name, rows: self.rows(name)?, keys_in_tikv })
    }

    fn rows(&self, table: &str) -> Result<String> {
        self.replica.sql(&format!("SELECT id, note, total FROM shop.{table} ORDER BY id"))
    }

    fn run(&self, ddl: &str) -> Result<Ddl> {
        self.sql(ddl)?;
        let pump = self.tidb.committed().pop().context("no commit")?.pump;
        Ok(Ddl { commit_ts: self.tidb.last_commit(), pump })
    }

    /// The copy's line in `GET /saved`. It is empty before the pump has seen the DDL.
    fn state(&self, ddl: Ddl) -> String {
        let list = http::fetch(self.tidb.pump_port(ddl.pump), "GET", "/saved").unwrap();
        list.lines().filter(|line| line.starts_with(&ddl.commit_ts.to_string())).collect()
    }

    fn wait_for(&self, ddl: Ddl, is_wanted: impl Fn(&str) -> bool) -> Result<()> {
        let is_reached = wait_until(PATIENCE, || is_wanted(&self.state(ddl)));
        ensure!(is_reached, "{}\nthe copy: {}", self.tidb.pump_log(ddl.pump), self.state(ddl));
        Ok(())
    }

    /// Runs a DDL, and waits for the first page of its copy. A lock keeps the copy from its last
    /// rows, so that no fault comes too late.
    fn run_and_hold_up(&self, ddl: &str, table: &Table) -> Result<Ddl> {
        self.lock_late_row(table, None);
        let ddl = self.run(ddl)?;
        self.wait_for(ddl, |state| state.ends_with("so far") && !state.contains("has 0 rows"))?;
        Ok(ddl)
    }

    fn let_go_on(&self, table: &Table) {
        self.lock_late_row(table, Some(1));
    }

    fn lock_late_row(&self, table: &Table, reads: Option<u32>) {
        self.tidb.cluster().lock(table.keys_in_tikv[700].clone(), Ts::new(1).into(), reads);
    }

    /// Waits until the copy is no longer running, and checks how it has ended.
    fn expect_end(&self, ddl: Ddl, end: &str) -> Result<()> {
        self.wait_for(ddl, |state| !state.is_empty() && !state.ends_with("so far"))?;
        ensure!(self.state(ddl).ends_with(end), "{}", self.state(ddl));
        Ok(())
    }

    fn expect_complete(&self, ddl: Ddl) -> Result<()> {
        self.expect_end(ddl, &format!("has {ROWS} rows"))
    }

    /// The holds of single copies on TiKV's GC.
    fn holds(&self) -> Vec<Ts> {
        let all = self.tidb.service_safe_points().into_iter();
        all.filter(|(service, _)| service.contains("-job-")).map(|(_, ts)| ts).collect()
    }

    fn destroy_in_tikv(&self, table: &Table) {
        self.tidb.cluster().destroy_range(&table.keys_in_tikv[0][..TABLE_PREFIX_BYTES]);
    }

    /// Lets GC pass the DDL, undoes it, and compares the rows. Returns reparo's report.
    fn undo_after_gc(&self, ddl: Ddl, table: &Table) -> Result<String> {
        self.destroy_in_tikv(table);
        let now = self.tidb.now();
        self.tidb.cluster().set_gc_safe_point(now);
        let pd = self.tidb.pd_url().replace("http://", "pd://");
        let into = self.replica.url();
        let undo = format!("reparo undo -with-ddl -from {pd} -into {into} -txn {}", ddl.commit_ts);
        let report = self.shell.run(&undo, 0)?;
        ensure!(self.rows(table.name)? == table.rows, "the rows differ:\n{report}");
        Ok(report)
    }

    fn undo_from_copy(&self, ddl: Ddl, table: &Table) -> Result<()> {
        self.expect_complete(ddl)?;
        ensure!(wait_until(PATIENCE, || self.holds().is_empty()), "a complete copy holds GC");
        let report = self.undo_after_gc(ddl, table)?;
        let names_copy =
            |line: &str| line.contains("copy") && line.contains(&format!("has {ROWS} rows"));
        ensure!(report.lines().any(names_copy), "{report}");
        Ok(())
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_killed_pump_holds_gc_and_goes_on_after_its_last_page() -> Result<()> {
    let site = Site::start(1, &[])?;
    let orders = site.create("orders")?;
    let ddl = site.run_and_hold_up("DROP TABLE shop.orders", &orders)?;
    site.tidb.kill_pump(0)?;
    let holds = site.holds();
    assert!(matches!(holds[..], [held] if held < ddl.commit_ts), "{holds:?}");

    // A copy that began again would never get past this row.
    site.tidb.cluster().lock(orders.keys_in_tikv[0].clone(), Ts::new(1).into(), None);
    site.let_go_on(&orders);
    site.tidb.start_pump(0, &program("pump"))?;
    site.undo_from_copy(ddl, &orders)?;
    assert!(site.tidb.pump_log(0).contains("a copy is complete"), "the kill came too late");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn regions_split_and_move_during_the_copy_of_a_column() -> Result<()> {
    let site = Site::start(1, &[])?;
    let orders = site.create("orders")?;
    let ddl = site.run_and_hold_up("ALTER TABLE shop.orders DROP COLUMN note", &orders)?;
    let cuts = Vec::from_iter(orders.keys_in_tikv.iter().step_by(97).map(|key| &key[..]));
    site.tidb.cluster().cut_regions(&cuts);
    site.tidb.cluster().move_leaders();
    site.let_go_on(&orders);
    site.undo_from_copy(ddl, &orders)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn abandoned_locks_get_their_true_outcome() -> Result<()> {
    let site = Site::start(1, &[])?;
    let a_minute_ago = site.tidb.now().minus_millis(60_000);
    let [committed, expired] = [a_minute_ago, a_minute_ago.next()];
    let orders = site.create("orders")?;
    let commit_ts = site.tidb.last_commit();
    let locks = [
        (&orders.keys_in_tikv[10], committed, Outcome::Committed(commit_ts.into())),
        (&orders.keys_in_tikv[900], expired, Outcome::Locked { ttl_ms: 1 }),
    ];
    for (key, start_ts, outcome) in locks {
        let primary_lock = Bytes::from(format!("primary of {start_ts}"));
        let cluster = site.tidb.cluster();
        cluster.set_txn(primary_lock.clone(), start_ts.into(), outcome);
        cluster.add_prewrite_lock(LockInfo {
            key: key.clone(),
            primary_lock,
            lock_version: start_ts.raw(),
            lock_ttl: 1,
            ..LockInfo::default()
        });
    }
    site.undo_from_copy(site.run("TRUNCATE shop.orders")?, &orders)?;
    let outcomes = Vec::from_iter(site.tidb.cluster().resolved_locks().into_values());
    assert_eq!(outcomes, [commit_ts.raw(), 0]);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_range_that_gc_destroys_during_the_scan_gives_no_copy() -> Result<()> {
    let site = Site::start(1, &[])?;
    let orders = site.create("orders")?;
    let ddl = site.run_and_hold_up("DROP TABLE shop.orders", &orders)?;
    site.destroy_in_tikv(&orders);
    site.let_go_on(&orders);
    site.expect_end(ddl, "TiKV's GC has passed the DDL, and may have deleted the data")?;
    // Here the binlogs reach back to the CREATE TABLE.
    let report = site.undo_after_gc(ddl, &orders)?;
    assert!(report.contains("was given up"), "{report}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn two_pumps_save_at_once_and_the_undo_finds_each_copy() -> Result<()> {
    let site = Site::start(2, &[])?;
    let [orders, items] = [site.create("orders")?, site.create("items")?];
    let first = site.run_and_hold_up("DROP TABLE shop.orders", &orders)?;
    let second = site.run_and_hold_up("TRUNCATE shop.items", &items)?;
    assert_ne!(first.pump, second.pump);
    assert_eq!(site.holds().len(), 2);
    site.let_go_on(&orders);
    site.let_go_on(&items);
    site.expect_complete(first)?;
    site.undo_from_copy(second, &items)?;
    site.undo_from_copy(first, &orders)?;
    assert_eq!(site.state(Ddl { pump: second.pump, ..first }), "", "both pumps have saved it");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_short_disk_ends_the_running_copy_and_spares_binlogs_and_complete_copies() -> Result<()> {
    // Copies leave the last GiB to the binlogs.
    const GIB: u64 = 1 << 30;
    let disk = SmallDisk::mount(2 * GIB);
    let site = Site::start(1, &[&format!("-data-dir={}/pump", disk.path().display())])?;
    let [orders, items] = [site.create("orders")?, site.create("items")?];
    let saved = site.run("DROP TABLE shop.orders")?;
    site.expect_complete(saved)?;

    let unsaved = site.run_and_hold_up("DROP TABLE shop.items", &items)?;
    let space = rustix::fs::statvfs(disk.path())?;
    disk.take(space.f_bavail * space.f_frsize - GIB * 9 / 10);
    site.expect_end(unsaved, "the binlogs need the rest of the disk")?;
    assert_eq!(site.holds().len(), 1, "TiKV must keep the rows for a rescue");
    site.create("later")?;

    site.tidb.cluster().expire_service_safe_points();
    site.undo_from_copy(saved, &orders)
}
