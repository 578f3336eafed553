//! Marks the sink's transactions, for bidirectional replication.
//!
//! The first statement of each transaction updates a row of the mark table. The drainer in the
//! other direction sees this row change in the downstream binlogs, and skips the transaction. DDL
//! has no mark.

use crate::mysql::session::sink_connection::Connection;
use crate::{Error, LoopbackMarks};

/// The database of the mark table.
pub const LOOPBACK_MARK_SCHEMA: &str = "retl";
/// The mark table. Its columns are `id`, `channel_id`, `val` and `channel_info`.
pub const LOOPBACK_MARK_TABLE: &str = "_drainer_repl_mark";

fn mark_table() -> String {
    format!("{LOOPBACK_MARK_SCHEMA}.{LOOPBACK_MARK_TABLE}")
}

/// Returns the statement that marks the transactions of one connection. Each connection has its own
/// row.
pub(crate) fn update_mark_statement(marks: LoopbackMarks, id: usize) -> String {
    let table = mark_table();
    let channel = marks.channel;
    format!("update {table} set val=val+1 where id={id} and channel_id={channel} limit 1")
}

/// Creates the mark table, and inserts `rows` rows for this channel.
pub(crate) async fn create_mark_table(
    connection: &mut Connection,
    marks: LoopbackMarks,
    rows: usize,
) -> Result<(), Error> {
    let table = mark_table();
    let rows: Vec<String> = (0..rows).map(|id| format!("({id},{},1,'')", marks.channel)).collect();
    for sql in [
        format!("create database IF NOT EXISTS {LOOPBACK_MARK_SCHEMA}"),
        format!(
            "CREATE TABLE If Not Exists {table}(id bigint not null, channel_id bigint not null \
             DEFAULT 0, val bigint DEFAULT 0, channel_info varchar(64), PRIMARY KEY \
             (id,channel_id))"
        ),
        format!("REPLACE INTO {table}(id,channel_id,val,channel_info) VALUES {}", rows.join(",")),
    ] {
        let result = connection.execute(&sql).await;
        result.map_err(Error::cannot("create the mark table of loopback-control"))?;
    }
    Ok(())
}

/// Deletes the rows of this channel.
pub(crate) async fn delete_marks(connection: &mut Connection, marks: LoopbackMarks) {
    let sql = format!("delete from {} where channel_id = {}", mark_table(), marks.channel);
    if let Err(error) = connection.execute(&sql).await {
        tracing::warn!(
            %error,
            "cannot delete this channel's rows from the mark table of loopback-control"
        );
    }
}
