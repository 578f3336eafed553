//! SQL connections that stay open, because starting a client takes longer than a statement.

use anyhow::{Result, anyhow};
use binlog_testkit::SqlClient;
use sqlx::mysql::{MySqlConnectOptions, MySqlRow};
use sqlx::{AssertSqlSafe, Connection as _, Decode, MySql, MySqlConnection, Row as _};
use tokio::runtime::{Builder, Runtime};

/// Connects as `root`, and keeps the server's SQL mode and time zone, as the `mysql` client does.
///
/// # Errors
/// When the server refuses the connection.
pub async fn connect(client: SqlClient) -> sqlx::Result<MySqlConnection> {
    let options = MySqlConnectOptions::new().host("127.0.0.1").port(client.port()).username("root");
    let options = options.pipes_as_concat(false).no_engine_substitution(false).timezone(None);
    MySqlConnection::connect_with(&options).await
}

/// A blocking connection. Its queries fail with the statement and the server's error.
#[derive(Debug)]
pub struct Connection {
    /// The server.
    pub client: SqlClient,
    connection: MySqlConnection,
    runtime: Runtime,
}

impl Connection {
    /// Opens a connection with [`connect`].
    pub fn open(client: SqlClient) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let connection = runtime.block_on(connect(client))?;
        Ok(Connection { client, connection, runtime })
    }

    /// Runs `work` on the connection's runtime, which keeps running the tasks that it spawns.
    pub fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    /// Runs statements, and discards their rows.
    pub fn run(&mut self, sql: &str) -> Result<()> {
        self.rows::<Vec<u8>>(sql).map(drop)
    }

    /// Returns the rows of all statements, as bytes or as strings. NULL is `None`.
    pub fn rows<T: for<'r> Decode<'r, MySql>>(&mut self, sql: &str) -> Result<Vec<Vec<Option<T>>>> {
        let rows = sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).fetch_all(&mut self.connection);
        let rows = self.runtime.block_on(rows).map_err(|error| anyhow!("{sql:.300}: {error}"))?;
        let values = |row: &MySqlRow| -> Result<Vec<Option<T>>> {
            (0..row.len()).map(|column| Ok(row.try_get_unchecked(column)?)).collect()
        };
        rows.iter().map(values).collect()
    }

    /// The values of the first row, without NULLs. Empty if there is no row.
    pub fn first_row(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.rows(sql)?.into_iter().take(1).flatten().flatten().collect())
    }

    /// Returns the rows with the values as a client prints them.
    pub fn texts(&mut self, sql: &str) -> Result<Vec<Vec<String>>> {
        let text = |value: &Option<Vec<u8>>| {
            String::from_utf8_lossy(value.as_deref().unwrap_or(b"NULL")).into_owned()
        };
        Ok(self.rows(sql)?.iter().map(|row| row.iter().map(text).collect()).collect())
    }

    /// Returns the rows as lines, with tabs between the values.
    pub fn lines(&mut self, sql: &str) -> Result<String> {
        Ok(self.texts(sql)?.iter().map(|row| row.join("\t") + "\n").collect())
    }
}
