//! Where the tables and the binlogs of a scenario are: in a real TiDB, or in a stand-in.

mod binlogs;
mod real_index;
mod stand_in;
mod tidb;
mod tidb_json;

use anyhow::Result;
use binlog_e2e::Connection;
use binlog_testkit::SqlClient;

pub(super) use self::stand_in::StandIn;
pub(super) use self::tidb::Tidb;
use super::model::{Changes, Definition};

/// It has the tables of all scenarios.
pub(super) const DATABASE: &str = "shop";

fn open_database(client: SqlClient) -> Result<Connection> {
    let mut connection = Connection::open(client)?;
    // Only without the strict mode can an ENUM get its error value.
    connection.run(&format!(
        "SET sql_mode = ''; CREATE DATABASE IF NOT EXISTS {DATABASE} COLLATE utf8mb4_bin; USE \
         {DATABASE}"
    ))?;
    Ok(connection)
}

pub(super) trait Source {
    fn connection(&mut self) -> &mut Connection;

    /// Forgets the last scenario, where that makes the next one faster.
    fn reset(&mut self) -> Result<()>;

    /// Runs a DDL that gives a table this definition.
    fn define(&mut self, sql: &str, table: &str, definition: &Definition) -> Result<()>;

    /// Runs statements that make these changes, in one transaction. Returns its start_ts.
    fn commit(&mut self, sql: &str, changes: &Changes) -> Result<u64>;

    /// Returns the value of `-txn` for the transaction that has just committed.
    fn last_transaction(&mut self, start_ts: u64) -> Result<String> {
        Ok(start_ts.to_string())
    }

    /// A TSO at or above all commits so far, including those of reparo.
    fn now(&mut self) -> Result<u64>;

    /// Waits until the pumps are complete through `seen`. Returns the flags that make reparo read
    /// them that far. The first one names the pumps.
    fn flags_to_read(&mut self, seen: u64) -> Result<Vec<String>>;
}
