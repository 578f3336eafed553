//! Fences off an earlier sink in a clustered downstream, where its sessions cannot be killed.
//!
//! Each connection has a row that holds the ID of its [`Writer`], and updates that row in its
//! transactions. A new sink replaces all of these rows. A transaction of the earlier sink therefore
//! either commits before the replacement, conflicts at COMMIT, or finds no row and is rolled back.

use binlog_sql_client::literal;
use binlog_sql_client::writer::Writer;

use crate::Error;
use crate::mysql::session::sink_connection::Connection;
use crate::mysql::tables::sink_tables::SinkTables;

/// Replaces the rows of earlier sinks. Returns the statement of each worker, or none for a single
/// server.
pub(super) async fn take_over(
    connection: &mut Connection,
    tables: &SinkTables,
    writer: &Writer,
    workers: usize,
) -> Result<Vec<String>, Error> {
    if !connection.has_peers() {
        return Ok(Vec::new());
    }
    let SinkTables { fence_table, cluster, .. } = tables;
    let id = literal::text(writer.id());
    let rows = Vec::from_iter((0..workers).map(|worker| format!("({cluster}, {worker}, {id}, 0)")));
    for sql in [
        format!(
            "create table if not exists {fence_table}(clusterID bigint unsigned not null, worker \
             int not null, writer varchar(64) not null, commits bigint unsigned not null, primary \
             key(clusterID, worker))"
        ),
        // An optimistic transaction could lose to a busy earlier sink again and again.
        format!(
            "begin /*T! pessimistic */; delete from {fence_table} where clusterID = {cluster}; \
             replace into {fence_table} values {}; commit",
            rows.join(", ")
        ),
    ] {
        let result = connection.execute(&sql).await;
        result.map_err(Error::cannot("lock out the transactions of an earlier run"))?;
    }
    let update = |worker| {
        format!(
            "update {fence_table} set commits = commits + 1 where clusterID = {cluster} and worker \
             = {worker} and writer = {id}"
        )
    };
    Ok((0..workers).map(update).collect())
}
