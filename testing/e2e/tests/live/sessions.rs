//! The connections of a scenario. One thread uses them in turn, so a scenario's statements always
//! begin in the same order.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use binlog_e2e::connect;
use binlog_testkit::SqlClient;
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::site::PATIENCE;

/// How long the other sessions wait for a DDL to get under way.
const DDL_START: Duration = Duration::from_secs(2);
/// A client that repeats a statement stops after this many successes.
const MAX_REPETITIONS: usize = 100;
/// Has a row while a DDL waits for a transaction:
/// <https://docs.pingcap.com/tidb/stable/metadata-lock/>.
const WAITING_DDL: &str = "SELECT 1 FROM mysql.tidb_mdl_info LIMIT 1";

/// `Err`: the message of the server, which has refused the statement.
pub(crate) type Answer = Result<(), String>;

type RunningDdl = JoinHandle<Result<(MySqlConnection, Answer)>>;

pub(crate) struct Sessions {
    client: SqlClient,
    idle: BTreeMap<u32, MySqlConnection>,
    /// The session whose DDL runs in the background.
    busy: Option<(u32, RunningDdl)>,
    /// The clients that repeat a statement. Each stops when its sender is dropped.
    repeaters: Vec<(oneshot::Sender<()>, JoinHandle<Result<()>>)>,
}

impl Sessions {
    pub(crate) fn new(client: SqlClient) -> Self {
        Sessions { client, idle: BTreeMap::new(), busy: None, repeaters: Vec::new() }
    }

    async fn take(&mut self, session: u32) -> Result<MySqlConnection> {
        match self.idle.remove(&session) {
            Some(connection) => Ok(connection),
            None => Ok(connect(self.client).await?),
        }
    }

    pub(crate) async fn run(&mut self, session: u32, sql: &str) -> Result<Answer> {
        let (connection, answer) = execute(self.take(session).await?, sql.to_owned()).await?;
        self.idle.insert(session, connection);
        Ok(answer)
    }

    /// Starts a DDL. Returns when it has ended, or waits for a transaction.
    pub(crate) async fn start(&mut self, session: u32, sql: &str) -> Result<()> {
        let task = tokio::spawn(execute(self.take(session).await?, sql.to_owned()));
        let started = Instant::now();
        let mut observer = self.take(u32::MAX).await?;
        let mut sightings = 0;
        // Each step of a DDL shows up for a moment, even if no transaction holds it up.
        while !task.is_finished() && sightings < 2 && started.elapsed() < DDL_START {
            sleep(Duration::from_millis(100)).await;
            let is_waiting = !sqlx::raw_sql(WAITING_DDL).fetch_all(&mut observer).await?.is_empty();
            sightings = if is_waiting { sightings + 1 } else { 0 };
        }
        self.idle.insert(u32::MAX, observer);
        self.busy = Some((session, task));
        Ok(())
    }

    /// Starts a client that tries a statement again and again, without a pause.
    pub(crate) async fn repeat(&mut self, sql: &str) -> Result<()> {
        let mut connection = connect(self.client).await?;
        sqlx::raw_sql("SET foreign_key_checks = 0").execute(&mut connection).await?;
        let (stop, mut stopped) = oneshot::channel();
        let sql = sql.to_owned();
        let task = tokio::spawn(async move {
            let mut successes = 0;
            while successes < MAX_REPETITIONS && stopped.try_recv() == Err(TryRecvError::Empty) {
                let answer;
                (connection, answer) = execute(connection, sql.clone()).await?;
                successes += usize::from(answer.is_ok());
            }
            Ok(connection.close().await?)
        });
        self.repeaters.push((stop, task));
        Ok(())
    }

    /// Stops the clients that repeat a statement, and waits for the DDL in the background. `None`:
    /// there is no such DDL.
    pub(crate) async fn wait(&mut self) -> Result<Option<Answer>> {
        for (stop, task) in self.repeaters.drain(..) {
            drop(stop);
            task.await??;
        }
        let Some((session, task)) = self.busy.take() else { return Ok(None) };
        let (connection, answer) = task.await??;
        self.idle.insert(session, connection);
        Ok(Some(answer))
    }

    pub(crate) async fn close(self) -> Result<()> {
        for connection in self.idle.into_values() {
            connection.close().await?;
        }
        Ok(())
    }
}

async fn execute(
    mut connection: MySqlConnection,
    sql: String,
) -> Result<(MySqlConnection, Answer)> {
    let result =
        timeout(PATIENCE, sqlx::raw_sql(AssertSqlSafe(sql.clone())).execute(&mut connection)).await;
    match result.with_context(|| format!("no answer to {sql}"))? {
        Ok(_) => Ok((connection, Ok(()))),
        Err(error @ sqlx::Error::Database(_)) => Ok((connection, Err(error.to_string()))),
        // TiDB puts a value into its message, also one that is no UTF-8.
        Err(sqlx::Error::Protocol(why)) if why.starts_with("invalid utf-8") => {
            Ok((connection, Err(why)))
        }
        Err(error) => Err(error).context(sql),
    }
}
