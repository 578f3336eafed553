//! A blocking connection that stays open, because starting a client takes longer than a statement.

use anyhow::{Result, anyhow};
use binlog_testkit::Row;
use sqlx::mysql::MySqlRow;
use sqlx::{AssertSqlSafe, Connection as _, MySqlConnection, Row as _};
use tokio::runtime::{Builder, Runtime};

#[derive(Debug)]
pub(super) struct Connection {
    connection: MySqlConnection,
    runtime: Runtime,
}

impl Connection {
    pub(super) fn open(url: &str) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let connection = runtime.block_on(MySqlConnection::connect(url))?;
        Ok(Connection { connection, runtime })
    }

    pub(super) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    pub(super) fn query(&mut self, sql: &str) -> Result<Vec<Row>> {
        let rows = sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).fetch_all(&mut self.connection);
        let rows = self.runtime.block_on(rows).map_err(|error| anyhow!("{sql:.300}: {error}"))?;
        let values = |row: &MySqlRow| -> Result<Row> {
            (0..row.len()).map(|column| Ok(row.try_get_unchecked(column)?)).collect()
        };
        rows.iter().map(values).collect()
    }

    /// Returns the rows of a query as lines, with tabs between the values.
    pub(super) fn lines(&mut self, sql: &str) -> Result<String> {
        Ok(self.texts(sql)?.iter().map(|row| row.join("\t") + "\n").collect())
    }

    /// Like [`Connection::query`], with the values as a client prints them.
    pub(super) fn texts(&mut self, sql: &str) -> Result<Vec<Vec<String>>> {
        let text = |value: &Option<Vec<u8>>| {
            String::from_utf8_lossy(value.as_deref().unwrap_or(b"NULL")).into_owned()
        };
        Ok(self.query(sql)?.iter().map(|row| row.iter().map(text).collect()).collect())
    }
}
