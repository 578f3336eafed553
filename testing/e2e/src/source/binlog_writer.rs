//! Sends schema objects and binlogs to the pumps of an embedded cluster. Tries nothing twice.

use std::path::Path;

use anyhow::{Context as _, ensure};
use binlog_catalog::Table;
use binlog_catalog::meta::{enforced_indexes_object, objects_of_job, table_key, table_object};
use binlog_cluster::{EmbeddedCluster, NodeKind, NodeState, Oracle};
use binlog_proto::binlog::pump_client::PumpClient;
use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
use binlog_proto::store::store_client::StoreClient;
use binlog_proto::store::{PutSchemaRequest, SchemaObject};
use binlog_types::SchemaVersion;
use bytes::Bytes;
use futures::future::try_join_all;
use prost::Message as _;
use tonic::transport::Channel;

use super::job::Job;

/// How parallel transactions get their commit_ts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CommitTsChoice {
    /// Each gets its own.
    Distinct,
    /// All get the same one. In TiDB, this can happen with async commit.
    Shared,
}

#[derive(Debug)]
pub(super) struct BinlogWriter {
    cluster: u64,
    oracle: Oracle,
    pumps: Vec<Channel>,
    next: usize,
}

impl BinlogWriter {
    pub(super) async fn connect(directory: &Path) -> anyhow::Result<Self> {
        let cluster = EmbeddedCluster::open(directory)?;
        let mut pumps = Vec::new();
        for node in cluster.registry().list_readable(NodeKind::Pump).await? {
            if node.state == NodeState::Offline {
                continue;
            }
            ensure!(node.state == NodeState::Online, "pump {} is {}", node.host, node.state);
            let host = format!("http://{}", node.host);
            pumps.push(tonic::transport::Endpoint::from_shared(host)?.connect().await?);
        }
        ensure!(!pumps.is_empty(), "no pump");
        Ok(BinlogWriter {
            cluster: cluster.cluster_id().0,
            oracle: Oracle::embedded(&cluster),
            pumps,
            next: 0,
        })
    }

    /// The next pump. All pumps take turns.
    fn pump(&mut self) -> Option<Channel> {
        self.next += 1;
        self.pumps.get(self.next % self.pumps.len()).cloned()
    }

    async fn write(&self, pump: Channel, binlog: &Binlog) -> anyhow::Result<()> {
        let payload = Bytes::from(binlog.encode_to_vec());
        let mut client = PumpClient::new(pump).max_encoding_message_size(usize::MAX);
        let answer = client
            .write_binlog(WriteBinlogReq { cluster_id: self.cluster, payload })
            .await?
            .into_inner();
        ensure!(answer.errmsg.is_empty(), "{}", answer.errmsg);
        Ok(())
    }

    /// Runs transactions in parallel. They commit in the given order, or all at the same commit_ts.
    /// Returns the last commit_ts.
    pub(super) async fn transactions(
        &mut self,
        values: Vec<Bytes>,
        commit_ts_choice: CommitTsChoice,
    ) -> anyhow::Result<Option<u64>> {
        let mut binlogs = Vec::with_capacity(values.len());
        for value in values {
            let binlog = Binlog {
                tp: BinlogType::Prewrite as i32,
                start_ts: self.oracle.now().await?.as_i64(),
                prewrite_key: Some(Bytes::from_static(b"t")),
                prewrite_value: Some(value),
                ..Binlog::default()
            };
            binlogs.push((self.pump().context("no pump")?, binlog));
        }
        try_join_all(binlogs.iter().rev().map(|(pump, binlog)| self.write(pump.clone(), binlog)))
            .await?;
        let mut last = None;
        for (_, binlog) in &mut binlogs {
            // Fetch the commit_ts only now, after the pumps have acknowledged the prewrites. Their
            // watermarks rely on this order.
            let commit_ts = match (last, commit_ts_choice) {
                (Some(commit_ts), CommitTsChoice::Shared) => commit_ts,
                _ => self.oracle.now().await?.raw(),
            };
            binlog.commit_ts = commit_ts as i64;
            binlog.tp = BinlogType::Commit as i32;
            binlog.prewrite_value = None;
            last = Some(commit_ts);
        }
        try_join_all(binlogs.iter().rev().map(|(pump, binlog)| self.write(pump.clone(), binlog)))
            .await?;
        Ok(last)
    }

    /// Sends schema objects to all pumps.
    async fn schema(
        &self,
        objects: Vec<SchemaObject>,
        version: SchemaVersion,
    ) -> anyhow::Result<()> {
        for pump in &self.pumps {
            let request = PutSchemaRequest {
                cluster_id: self.cluster,
                objects: objects.clone(),
                complete_version: version.0,
            };
            StoreClient::new(pump.clone()).put_schema(request).await?;
        }
        Ok(())
    }

    /// Sends the schema of a step of a running index drop.
    pub(super) async fn index_drop_step(&self, database: i64, table: &Table) -> anyhow::Result<()> {
        let key = table_key(database, table.id);
        let object =
            table_object(&key, database, &table.json, table.version)?.context("no table")?;
        self.schema(vec![enforced_indexes_object(&object)?], table.version).await
    }

    /// Sends the schema objects of a DDL to all pumps, and then its binlogs. Returns its commit_ts.
    pub(super) async fn ddl(
        &mut self,
        id: i64,
        version: SchemaVersion,
        job: &Job<'_>,
    ) -> anyhow::Result<u64> {
        let start_ts = self.oracle.now().await?.raw();
        self.schema(objects_of_job(&job.json(id, version, start_ts)?)?, version).await?;
        let mut binlog = Binlog { start_ts: start_ts as i64, ..job.prewrite(id) };
        let pump = self.pump().context("no pump")?;
        self.write(pump.clone(), &binlog).await?;
        let commit_ts = self.oracle.now().await?;
        binlog.tp = BinlogType::Commit as i32;
        binlog.commit_ts = commit_ts.as_i64();
        self.write(pump, &binlog).await?;
        Ok(commit_ts.raw())
    }
}
