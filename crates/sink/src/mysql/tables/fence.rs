//! Keeps the rows of an earlier sink from committing in a cluster, where nobody can end its sessions.
//!
//! Each connection has a row with the id of its [`Writer`], and updates it in its transactions. A
//! later sink replaces all these rows. So a transaction of the earlier one commits before that,
//! conflicts at its COMMIT, or finds no row and is rolled back.

use binlog_database::literal;
use binlog_database::writer::Writer;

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
