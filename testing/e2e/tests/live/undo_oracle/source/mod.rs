//! Where the tables and the binlogs of a scenario are: in a real TiDB, or in a stand-in.

mod binlogs;
mod connection;
mod real_index;
mod stand_in;
mod tidb;
mod tidb_json;

use anyhow::Result;

pub(super) use self::connection::{Connection, DATABASE};
pub(super) use self::stand_in::StandIn;
pub(super) use self::tidb::Tidb;
use super::model::{Changes, Definition};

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
