//! Clients move money between accounts, while each program and each server of the source is killed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_e2e::connect;
use binlog_testkit::{SqlClient, TidbPart, wait_until};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use sqlx::AssertSqlSafe;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::replicate::restore;
use crate::site::{PATIENCE, Site, Target};

const ACCOUNTS: u32 = 100;
const BALANCE: u32 = 1000;
const CLIENTS: u64 = 4;

/// `transfers` has no key, so a transaction that is applied twice shows there.
const TABLES: &str = "CREATE DATABASE bank;
    CREATE TABLE bank.accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL, changed TIMESTAMP(6) \
    NULL);
    CREATE TABLE bank.transfers (payer INT, payee INT, amount INT);";

/// The clients of a bank. They write until [`Bank::close`], and connect again after an error.
pub(crate) struct Bank {
    state: Arc<State>,
    clients: Vec<JoinHandle<()>>,
    runtime: Runtime,
}

#[derive(Default)]
struct State {
    commits: AtomicU64,
    is_closed: AtomicBool,
}

impl Bank {
    pub(crate) fn open(source: SqlClient) -> anyhow::Result<Self> {
        let accounts: Vec<String> =
            (0..ACCOUNTS).map(|id| format!("({id}, {BALANCE}, NULL)")).collect();
        source
            .sql(&format!("{TABLES} INSERT INTO bank.accounts VALUES {}", accounts.join(", ")))?;
        let seed = std::env::var("BINLOG_SEED").ok().and_then(|seed| seed.parse().ok());
        let seed: u32 = seed.unwrap_or_else(rand::random);
        eprintln!("to repeat the transfers: BINLOG_SEED={seed}");
        let state = Arc::<State>::default();
        let runtime = Runtime::new()?;
        let start = |number| {
            let random = SmallRng::seed_from_u64(u64::from(seed) + number);
            runtime.spawn(transfer_money(source, Arc::clone(&state), random))
        };
        let clients = (0..CLIENTS).map(start).collect();
        Ok(Bank { state, clients, runtime })
    }

    /// Waits until some more transfers have committed.
    pub(crate) fn work(&self) -> anyhow::Result<()> {
        let commits = || self.state.commits.load(Ordering::Relaxed);
        let goal = commits() + 50;
        ensure!(wait_until(PATIENCE, || commits() >= goal), "the source commits no transfers");
        Ok(())
    }

    /// Waits for the last transactions. Returns the number of commits that TiDB has acknowledged.
    pub(crate) fn close(self) -> anyhow::Result<u64> {
        self.state.is_closed.store(true, Ordering::Relaxed);
        self.runtime.block_on(futures::future::try_join_all(self.clients))?;
        Ok(self.state.commits.load(Ordering::Relaxed))
    }
}

async fn transfer_money(source: SqlClient, state: Arc<State>, mut random: SmallRng) {
    let mut session = None;
    while !state.is_closed.load(Ordering::Relaxed) {
        let Some(connection) = &mut session else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            session = connect(source).await.ok();
            continue;
        };
        let payer = random.random_range(0..ACCOUNTS);
        let payee = random.random_range(0..ACCOUNTS);
        let amount = random.random_range(1..50);
        let commits = random.random_ratio(9, 10);
        let statements = [
            format!("BEGIN {}", if random.random() { "OPTIMISTIC" } else { "PESSIMISTIC" }),
            format!(
                "UPDATE bank.accounts SET balance = balance - {amount}, changed = NOW(6) WHERE id \
                 = {payer}"
            ),
            format!(
                "UPDATE bank.accounts SET balance = balance + {amount}, changed = NOW(6) WHERE id \
                 = {payee}"
            ),
            format!("INSERT INTO bank.transfers VALUES ({payer}, {payee}, {amount})"),
            (if commits { "COMMIT" } else { "ROLLBACK" }).to_owned(),
        ];
        // TiDB runs no statement after one that fails, and the end of the session rolls the
        // transaction back.
        match sqlx::raw_sql(AssertSqlSafe(statements.join(";"))).execute(connection).await {
            Ok(_) => _ = state.commits.fetch_add(u64::from(commits), Ordering::Relaxed),
            Err(_) => session = None,
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) fn survives_kills(site: &mut Site) -> anyhow::Result<()> {
    let start = site.source.now()?;
    site.start_drainers(&Target::ALL, start)?;
    let bank = Bank::open(site.source.client())?;
    let mut moments = Vec::new();
    for pump in 0..site.pumps.len() {
        bank.work()?;
        eprintln!("kill -9 of pump {pump}, and then of both drainers");
        site.pumps[pump].process.kill9();
        bank.work()?;
        site.pumps[pump].restart()?;
        bank.work()?;
        for (_, drainer) in &mut site.drainers {
            drainer.ensure_running()?;
            drainer.restart()?;
        }
        moments.push(site.source.now()?);
    }
    for part in [TidbPart::Tidb, TidbPart::Tikv, TidbPart::Pd] {
        bank.work()?;
        eprintln!("kill -9 of {part:?}");
        site.source.start(part)?;
        bank.work()?;
        moments.push(site.source.now()?);
    }
    let commits = bank.close()?;
    site.expect_replicas()?;
    let totals = format!(
        "SELECT SUM(balance) = {} AND (SELECT COUNT(*) FROM bank.transfers) >= {commits} FROM \
         bank.accounts",
        ACCOUNTS * BALANCE
    );
    ensure!(site.client(Target::Mysql).sql(&totals)?.trim() == "1", "this is false: {totals}");
    site.drainers.clear();
    for at in moments {
        restore(site, Target::Mysql, start, at).with_context(|| format!("the restore of {at}"))?;
    }
    Ok(())
}
