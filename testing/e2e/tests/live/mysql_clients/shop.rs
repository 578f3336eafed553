//! The tables that the clients read, and a session that keeps changing their rows.

use std::time::Duration;

use anyhow::Result;
use binlog_e2e::connect;
use binlog_testkit::SqlClient;
use sqlx::AssertSqlSafe;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Three of Flink's chunks, one for each reader.
const ORDERS: u32 = 17_000;

/// Flink cuts `orders` by arithmetic, and asks the server where to cut `parcels`.
pub(super) const TABLES: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, old INT DEFAULT 7, user_id INT, note VARCHAR(40));
    CREATE TABLE parcels (code VARCHAR(20) PRIMARY KEY, weight INT,
        twice INT AS (weight * 2) VIRTUAL, place VARCHAR(20), KEY (twice))";

/// TiDB logs too little of such a table for a client that needs whole rows.
pub(super) const KEYLESS_TABLE: &str = "CREATE TABLE shop.visits
    (page INT, old INT DEFAULT 7, twice INT AS (page * 2) VIRTUAL, hits INT)";

pub(super) struct Writer {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<()>>,
    runtime: Runtime,
}

impl Writer {
    /// Fills the tables, and then writes until [`Writer::stop`].
    pub(super) fn start(source: SqlClient, has_keyless_table: bool) -> Result<Self> {
        let orders = Vec::from_iter((0..ORDERS).map(|id| format!("({id}, {id}, 'first')")));
        let parcels = Vec::from_iter((0..ORDERS / 2).map(|id| format!("('first-{id}', {id})")));
        source.run_script(&format!(
            "INSERT INTO shop.orders (id, user_id, note) VALUES {};
             INSERT INTO shop.parcels (code, weight) VALUES {};",
            orders.join(", "),
            parcels.join(", ")
        ))?;
        let (stop, mut stopped) = oneshot::channel();
        let runtime = Runtime::new()?;
        let task = runtime.spawn(async move {
            let mut session = connect(source).await?;
            let mut round = 0;
            while stopped.try_recv().is_err() {
                round += 1;
                let sql = AssertSqlSafe(transaction(round, has_keyless_table));
                match sqlx::raw_sql(sql).execute(&mut session).await {
                    Err(error) if is_caused_by_a_ddl(&error) => session = connect(source).await?,
                    result => _ = result?,
                }
                tokio::time::sleep(Duration::from_millis(40)).await;
            }
            Ok(())
        });
        Ok(Writer { stop, task, runtime })
    }

    pub(super) fn stop(self) -> Result<()> {
        // If the task has ended already, its result says why.
        _ = self.stop.send(());
        self.runtime.block_on(self.task)?
    }
}

/// During a DDL, TiDB may refuse a COMMIT, or fail to make the binlog of a row.
fn is_caused_by_a_ddl(error: &sqlx::Error) -> bool {
    ["schema is changed", "EncodeRow error"].iter().any(|text| error.to_string().contains(text))
}

fn transaction(round: u32, has_keyless_table: bool) -> String {
    // Large primes spread the changes over all chunks.
    let [changed, deleted] = [7919, 5003].map(|step| round * step % ORDERS);
    let new = ORDERS + round;
    let keyless = format!(
        "INSERT INTO visits (page, hits) VALUES ({round}, 0);
         UPDATE visits SET hits = hits + 1 WHERE page = {round} - 1;"
    );
    format!(
        "USE shop; BEGIN;
         INSERT INTO orders (id, user_id, note) VALUES ({new}, {round}, '中文 {round}');
         UPDATE orders SET user_id = user_id + 1, note = NULL WHERE id = {changed};
         DELETE FROM orders WHERE id = {deleted} AND {round} % 3 = 0;
         INSERT INTO parcels (code, weight, place) VALUES ('new-{round}', {round}, 'Malmö');
         UPDATE parcels SET weight = weight + 1 WHERE code = 'first-{changed}';
         {} COMMIT",
        if has_keyless_table { keyless.as_str() } else { "" }
    )
}
