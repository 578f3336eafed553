//! The two ways in which the source's changes reach the pumps.

use binlog_catalog::Table;
use binlog_types::SchemaVersion;
use bytes::Bytes;

use super::binlog_writer::{BinlogWriter, CommitTsChoice};
use super::job::Job;
use super::tidb::Tidb;

#[derive(Debug)]
pub(super) enum Writer {
    Embedded(BinlogWriter),
    Tidb(Tidb),
}

impl Writer {
    /// Runs transactions in parallel. Returns the last commit_ts.
    pub(super) async fn transactions(
        &mut self,
        values: Vec<Bytes>,
        choice: CommitTsChoice,
    ) -> anyhow::Result<Option<u64>> {
        match self {
            Writer::Embedded(writer) => writer.transactions(values, choice).await,
            Writer::Tidb(tidb) => Ok(tidb.transactions(values, choice).await),
        }
    }

    /// Publishes a step of a running index drop. `table` no longer has the index.
    pub(super) async fn index_drop_step(&self, database: i64, table: &Table) -> anyhow::Result<()> {
        match self {
            Writer::Embedded(writer) => writer.index_drop_step(database, table).await,
            Writer::Tidb(tidb) => tidb.index_drop_step(database, table).await,
        }
    }

    /// Runs a DDL. Returns its commit_ts.
    pub(super) async fn ddl(
        &mut self,
        id: i64,
        version: SchemaVersion,
        job: &Job<'_>,
    ) -> anyhow::Result<u64> {
        match self {
            Writer::Embedded(writer) => writer.ddl(id, version, job).await,
            Writer::Tidb(tidb) => tidb.ddl(id, version, job).await,
        }
    }
}
