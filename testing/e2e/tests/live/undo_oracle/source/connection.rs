//! A connection that stays open, because starting a client takes longer than its statements.

use anyhow::{Context as _, Result};
use binlog_testkit::SqlClient;
use sqlx::mysql::MySqlRow;
use sqlx::{AssertSqlSafe, MySqlConnection, Row as _};
use tokio::runtime::{Builder, Runtime};

use crate::sessions::connect;
use crate::undo_oracle::model::Row;

/// It has the tables of all scenarios.
pub(crate) const DATABASE: &str = "shop";

pub(crate) struct Connection {
    pub(crate) client: SqlClient,
    connection: MySqlConnection,
    pub(super) runtime: Runtime,
}

impl Connection {
    pub(super) fn open(client: SqlClient) -> Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let connection = runtime.block_on(connect(client))?;
        let mut connection = Connection { client, connection, runtime };
        // Only without the strict mode can an ENUM get its error value.
        connection.query(&format!(
            "SET sql_mode = ''; CREATE DATABASE IF NOT EXISTS {DATABASE} COLLATE utf8mb4_bin; USE \
             {DATABASE}"
        ))?;
        Ok(connection)
    }

    pub(crate) fn query(&mut self, sql: &str) -> Result<Vec<Row>> {
        let rows = sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).fetch_all(&mut self.connection);
        let rows = self.runtime.block_on(rows).with_context(|| sql.to_owned())?;
        let texts = |row: &MySqlRow| -> Result<Row> {
            (0..row.len()).map(|column| Ok(row.try_get_unchecked(column)?)).collect()
        };
        rows.iter().map(texts).collect()
    }

    /// The values of the first row, without NULLs. Empty if there is no row.
    pub(crate) fn first_row(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.query(sql)?.into_iter().take(1).flatten().flatten().collect())
    }
}
