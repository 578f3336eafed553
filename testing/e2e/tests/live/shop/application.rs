//! The shop's application. It goes on after any error, and notes only what has committed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use binlog_e2e::connect;
use binlog_testkit::SqlClient;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use sqlx::mysql::MySqlQueryResult;
use sqlx::{AssertSqlSafe, MySqlConnection};

use super::ledger::{Action, Ledger, Row, TABLES, Write, insert_of};

const PAUSE: Duration = Duration::from_millis(40);
/// An innocent job replaces so many sessions, so often.
const JOB_ROWS: usize = 12;
const JOB_PAUSE: Duration = Duration::from_millis(700);

pub(super) struct Application {
    pub(super) ledger: Ledger,
    rng: SmallRng,
    last_token: u64,
}

impl Application {
    pub(super) fn install(client: &SqlClient, seed: u64) -> Result<Self> {
        let mut shop = Application {
            ledger: Ledger::default(),
            rng: SmallRng::seed_from_u64(seed),
            last_token: 7_000_000,
        };
        for id in 1..=shop.rng.random_range(300..1500) {
            let number = || id.to_string();
            let customer = shop.insert(
                "customers",
                [
                    ("mail", format!("{id}@example.org")),
                    ("balance", number()),
                    ("city", number()),
                    ("prefs", format!("[{id}]")),
                ],
            );
            let writes = [
                shop.insert(
                    "products",
                    [
                        ("price", format!("{id}.49")),
                        ("stock", number()),
                        ("added", "2026-01-02 03:04:05".to_owned()),
                    ],
                ),
                shop.insert(
                    "orders",
                    [
                        ("id", number()),
                        ("customer", customer.token.to_string()),
                        ("note", number()),
                    ],
                ),
                shop.insert("items", [("order_id", (id / 2 + 1).to_string())]),
                shop.insert("reviews", [("stars", number())]),
                shop.insert("log", [("what", number())]),
                shop.insert("sessions", []),
                customer,
            ];
            writes.into_iter().for_each(|write| shop.ledger.apply(write));
        }
        let rows: String =
            shop.ledger.tables.iter().map(|(table, rows)| insert_of(table, rows)).collect();
        client.run_script(&format!(
            "CREATE DATABASE shop; USE shop; {TABLES} SET foreign_key_checks = 0; {rows}"
        ))?;
        Ok(shop)
    }

    /// Writes until `work` has ended.
    pub(super) fn beside<T>(
        &mut self,
        client: SqlClient,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let stops = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let running = scope.spawn(|| self.run(client, &stops));
            let result = work();
            stops.store(true, Ordering::Relaxed);
            running.join().expect("the application does not panic").and(result)
        })
    }

    fn run(&mut self, client: SqlClient, stops: &AtomicBool) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut connection = runtime.block_on(connect(client))?;
        runtime.block_on(execute(&mut connection, "USE shop"))?;
        let mut last_job = Instant::now();
        while !stops.load(Ordering::Relaxed) {
            let mut writes = self.request();
            if last_job.elapsed() > JOB_PAUSE {
                last_job = Instant::now();
                writes = self.job();
            }
            match runtime.block_on(commit(&mut connection, &mut writes)) {
                Ok(()) => writes.into_iter().for_each(|write| self.ledger.apply(write)),
                Err(sqlx::Error::Database(_) | sqlx::Error::RowNotFound) => {
                    runtime.block_on(execute(&mut connection, "ROLLBACK"))?;
                }
                Err(error) => return Err(error.into()),
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    fn insert<const N: usize>(
        &mut self,
        table: &'static str,
        row: [(&'static str, String); N],
    ) -> Write {
        self.last_token += 1;
        Write { table, token: self.last_token, action: Action::Insert(Row::from(row)) }
    }

    fn any_row(&mut self, table: &'static str, action: Action) -> Write {
        let token = *self.ledger.tables[table].keys().choose(&mut self.rng).expect("a row");
        Write { table, token, action }
    }

    fn request(&mut self) -> Vec<Write> {
        let number = self.rng.random_range(10_000..900_000);
        match self.rng.random_range(0..10) {
            0..5 => {
                let payment =
                    self.any_row("customers", Action::Add("balance", -50 * (1 + number % 3)));
                vec![
                    self.insert(
                        "orders",
                        [("customer", payment.token.to_string()), ("note", number.to_string())],
                    ),
                    self.insert("items", []),
                    self.any_row("products", Action::Add("stock", -1)),
                    self.insert("log", [("what", "order".to_owned())]),
                    payment,
                ]
            }
            5 => self.cancellation(),
            6 => vec![self.any_row("customers", Action::Set("city", number.to_string()))],
            7 => vec![self.any_row("products", Action::Set("price", format!("{number}.00")))],
            _ => vec![self.insert("reviews", [("stars", number.to_string())])],
        }
    }

    fn cancellation(&mut self) -> Vec<Write> {
        let order = self.any_row("orders", Action::Delete);
        let id = &self.ledger.tables["orders"][&order.token]["id"];
        let items = self.ledger.tables["items"].iter().filter(|(_, item)| item["order_id"] == *id);
        let mut writes: Vec<Write> = items
            .map(|(&token, _)| Write { table: "items", token, action: Action::Delete })
            .collect();
        writes.extend([order, self.insert("log", [("what", "cancel".to_owned())])]);
        writes
    }

    fn job(&mut self) -> Vec<Write> {
        let oldest = self.ledger.tables["sessions"].keys().take(JOB_ROWS);
        let mut writes: Vec<Write> = oldest
            .map(|&token| Write { table: "sessions", token, action: Action::Delete })
            .collect();
        writes.extend((0..JOB_ROWS).map(|_| self.insert("sessions", [])));
        writes
    }
}

async fn execute(connection: &mut MySqlConnection, sql: &str) -> sqlx::Result<MySqlQueryResult> {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(connection).await
}

/// Fails if a row is missing. Adds the id of a new order to the writes.
async fn commit(connection: &mut MySqlConnection, writes: &mut [Write]) -> sqlx::Result<()> {
    execute(connection, "BEGIN").await?;
    let mut order_id = String::new();
    for write in writes {
        if let ("items", Action::Insert(row)) = (write.table, &mut write.action) {
            row.insert("order_id", order_id.clone());
        }
        let result = execute(connection, &write.sql()).await?;
        if result.rows_affected() != 1 {
            return Err(sqlx::Error::RowNotFound);
        }
        if let ("orders", Action::Insert(row)) = (write.table, &mut write.action) {
            order_id = result.last_insert_id().to_string();
            row.insert("id", order_id.clone());
        }
    }
    execute(connection, "COMMIT").await.map(drop)
}
