//! Tracks the upstream table definitions for a SQLite downstream, which can neither run MySQL's DDL
//! nor store its types.
//!
//! The table `ddl_log` stores the text of every DDL. Each start replays these texts to rebuild the
//! definitions.

use binlog_catalog::ddl::TextSchema;
use binlog_catalog::{Ddl, SchemaChange};
use binlog_sql_client::Session;
use binlog_types::{ClusterId, CommitTs};

use super::error::MapperError as Error;
use crate::SinkOptions;

#[derive(Debug)]
pub(super) struct DdlLog {
    pub(super) definitions: TextSchema,
    /// The quoted name of the table `ddl_log`.
    table: String,
    cluster: ClusterId,
}

impl DdlLog {
    /// Reads the definitions as they were at the checkpoint.
    pub(super) async fn open(
        session: &mut Session,
        options: &SinkOptions,
        checkpoint: CommitTs,
    ) -> Result<Self, Error> {
        let sink_error = |source: binlog_sql_client::Error| Error::Sink {
            position: checkpoint,
            source: source.into(),
        };
        let table = session.quoted_table_name(&options.checkpoint_schema, "ddl_log");
        let cluster = options.cluster_id;
        let sql = format!(
            "CREATE TABLE IF NOT EXISTS {table} (clusterID TEXT, commit_ts INTEGER, query TEXT NOT \
             NULL, PRIMARY KEY (clusterID, commit_ts)); DELETE FROM {table} WHERE clusterID = \
             '{cluster}' AND commit_ts > {checkpoint}"
        );
        session.execute(&sql).await.map_err(sink_error)?;
        let sql =
            format!("SELECT query FROM {table} WHERE clusterID = '{cluster}' ORDER BY commit_ts");
        let mut definitions = TextSchema::default();
        for query in
            session.fetch_texts(&sql).await.map_err(sink_error)?.into_iter().flatten().flatten()
        {
            if let Err(why) = definitions.apply_text(&query, checkpoint) {
                return Err(Error::DdlFailed { commit_ts: checkpoint, statement: query, why });
            }
        }
        Ok(DdlLog { definitions, table, cluster })
    }

    /// Saves a DDL, and returns its changes.
    pub(super) async fn add(
        &mut self,
        session: &mut Session,
        ddl: &Ddl,
    ) -> Result<Vec<SchemaChange>, Error> {
        let commit_ts = ddl.commit_ts;
        let changes = self.definitions.apply_text(&ddl.query, commit_ts);
        let changes = changes.map_err(|why| Error::DdlFailed {
            commit_ts,
            statement: ddl.query.clone(),
            why,
        })?;
        let query = session.text_literal(&ddl.query);
        let sql = format!(
            "REPLACE INTO {} VALUES ('{}', {commit_ts}, {query})",
            self.table, self.cluster
        );
        let position = commit_ts.ts().prev().into();
        session
            .execute(&sql)
            .await
            .map_err(|source| Error::Sink { position, source: source.into() })?;
        Ok(changes)
    }
}
