//! Keeps a copy of the checkpoint downstream when the checkpoint table is on another server.
//!
//! Either server can lose its latest commits in a failover. The copy is lost together with the
//! rows, so it reflects what the downstream actually contains. The sink writes it before each
//! checkpoint.

use binlog_sql_client::literal;
use binlog_sql_client::names::mysql_table;
use binlog_types::ClusterId;
use sqlx::Row as _;

use crate::checkpoint::{TsMap, checkpoint_json, parse_checkpoint};
use crate::mysql::session::sink_connection::Connection;
use crate::{Checkpoint, Error};

#[derive(Debug)]
pub(super) struct CheckpointCopy {
    /// Quoted, with the schema.
    table: String,
    cluster: ClusterId,
}

impl CheckpointCopy {
    /// `checkpoint_id` is the ID of the checkpoint table.
    pub(super) fn new(schema: &str, cluster: ClusterId, checkpoint_id: &str) -> Self {
        CheckpointCopy {
            table: mysql_table(schema, &format!("checkpoint_copy_{checkpoint_id}")),
            cluster,
        }
    }

    /// Creates the table, and reads the copy. `None`: there is none yet.
    pub(super) async fn load(
        &self,
        destination: &mut Connection,
    ) -> Result<Option<(Checkpoint, TsMap)>, Error> {
        let table = &self.table;
        let cluster = self.cluster;
        let sink_error = Error::cannot("read the copy of the checkpoint");
        let sql = format!(
            "create table if not exists {table}(clusterID bigint unsigned primary key, checkPoint \
             mediumtext not null)"
        );
        destination.execute(&sql).await.map_err(&sink_error)?;
        let sql = format!("select checkPoint from {table} where clusterID = {cluster}");
        let rows = destination.fetch(&sql).await.map_err(&sink_error)?;
        let Some(row) = rows.first() else { return Ok(None) };
        let text: String = row.try_get(0).map_err(&sink_error)?;
        let (checkpoint, ts_map) = parse_checkpoint(&text)
            .map_err(|reason| sink_error(sqlx::Error::Decode(reason.into())))?;
        Ok(checkpoint.map(|checkpoint| (checkpoint, ts_map)))
    }

    pub(super) async fn save(
        &self,
        destination: &mut Connection,
        checkpoint: &Checkpoint,
        ts_map: &TsMap,
    ) -> Result<(), Error> {
        let text = literal::text(&checkpoint_json(checkpoint, ts_map));
        let sql = format!("replace into {} values({}, {text})", self.table, self.cluster);
        destination
            .execute(&sql)
            .await
            .map(drop)
            .map_err(Error::cannot("save the copy of the checkpoint"))
    }
}
