//! The source's tables, and an application that writes to them all the time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use binlog_e2e::StandIn;
use binlog_testkit::{DatabaseContents, SqlClient, wait_until};

pub(super) const PATIENCE: Duration = Duration::from_secs(120);
/// A copy needs three batches for each of these. The second has no key.
pub(super) const LARGE_TABLES: [&str; 2] = ["articles", "scans"];
pub(super) const LARGE_ROWS: u64 = 2200;
/// The application leaves these to the accident and its undo. The second has no key.
pub(super) const QUIET_TABLES: [&str; 2] = ["customers", "notes"];

pub(super) fn create(source: &StandIn) -> Result<()> {
    source.sql(&format!(
        "CREATE DATABASE shop; USE shop;
         CREATE TABLE accounts (id INT PRIMARY KEY, balance BIGINT);
         INSERT INTO accounts SELECT seq, 0 FROM seq_0_to_19;
         CREATE TABLE ledger (n INT);
         CREATE TABLE articles (n INT PRIMARY KEY, edits INT, body TEXT);
         INSERT INTO articles SELECT seq, 0, REPEAT('a', 1000) FROM seq_1_to_{LARGE_ROWS};
         CREATE TABLE scans (n INT, edits INT, body TEXT);
         INSERT INTO scans SELECT seq, 0, REPEAT('s', 1000) FROM seq_1_to_{LARGE_ROWS};
         CREATE TABLE customers (id INT PRIMARY KEY, mail VARCHAR(20) UNIQUE, points INT);
         INSERT INTO customers SELECT seq, CONCAT('c', seq), seq FROM seq_1_to_300;
         CREATE TABLE notes (n INT);
         INSERT INTO notes SELECT seq % 50 FROM seq_1_to_100"
    ))?;
    Ok(())
}

/// Runs a DDL, and changes the first and the last rows of the large tables.
pub(super) fn migrate(source: &StandIn, number: usize) -> Result<()> {
    let table = ["accounts", "ledger"][number % 2];
    source.sql(&format!(
        "USE shop; ALTER TABLE {table} ADD added_{number} INT DEFAULT {number}; BEGIN;
         UPDATE articles SET edits = edits + 1 WHERE n IN (1, {LARGE_ROWS});
         UPDATE scans SET edits = edits + 1 WHERE n IN (1, {LARGE_ROWS}); COMMIT"
    ))?;
    Ok(())
}

/// Each transaction leaves one of two equal rows in the keyless `ledger` for good. So a transaction
/// that is lost or repeated shows in every later comparison.
fn transaction(n: u64) -> String {
    format!(
        "USE shop; BEGIN;
         UPDATE accounts SET balance = balance + {n} WHERE id = {n} % 20;
         INSERT INTO ledger (n) VALUES ({n}), ({n});
         DELETE FROM ledger WHERE n = {n} - 1 LIMIT 1; COMMIT"
    )
}

/// Dropping it stops the writes.
pub(super) struct Application {
    is_stopped: Arc<AtomicBool>,
    /// The thread returns the number of the next transaction.
    thread: Option<JoinHandle<Result<u64>>>,
    next: u64,
    source: Arc<StandIn>,
}

impl Application {
    pub(super) fn new(source: &Arc<StandIn>) -> Self {
        let source = Arc::clone(source);
        Application { is_stopped: Arc::default(), thread: None, next: 1, source }
    }

    pub(super) fn start(&mut self) {
        self.is_stopped.store(false, Ordering::Relaxed);
        let is_stopped = Arc::clone(&self.is_stopped);
        let source = Arc::clone(&self.source);
        let mut next = self.next;
        self.thread = Some(thread::spawn(move || {
            while !is_stopped.load(Ordering::Relaxed) {
                source.sql(&transaction(next))?;
                next += 1;
                thread::sleep(Duration::from_millis(100));
            }
            Ok(next)
        }));
    }

    pub(super) fn stop(&mut self) -> Result<()> {
        self.is_stopped.store(true, Ordering::Relaxed);
        let thread = self.thread.take().context("the application does not run")?;
        self.next = thread.join().map_err(|_| anyhow!("the application has panicked"))??;
        Ok(())
    }

    /// Waits until each of these pumps has taken some further transactions.
    pub(super) fn wait_for_writes_to(&self, pumps: &[usize]) -> Result<()> {
        let before = self.source.committed().len();
        let have_come = wait_until(PATIENCE, || {
            let new = self.source.committed().split_off(before);
            pumps.iter().all(|pump| new.iter().filter(|txn| txn.pump == *pump).count() >= 5)
        });
        ensure!(have_come, "the pumps {pumps:?} take no transactions");
        Ok(())
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}

pub(super) fn contents(server: &SqlClient) -> Result<DatabaseContents> {
    server.dump(&["shop"])
}

/// Fails with the names of the tables that differ, are missing, or are too many.
pub(super) fn expect_contents(expected: &DatabaseContents, server: &SqlClient) -> Result<()> {
    let found = contents(server)?;
    let names = expected.tables.keys().chain(found.tables.keys());
    let wrong = names.filter(|name| expected.tables.get(*name) != found.tables.get(*name));
    let wrong = BTreeSet::from_iter(wrong.map(|(_, table)| table));
    ensure!(wrong.is_empty(), "these tables differ: {wrong:?}");
    Ok(())
}
