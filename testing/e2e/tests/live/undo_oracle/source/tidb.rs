//! A real TiDB with its pumps.

use std::time::Duration;

use anyhow::{Context as _, Result};
use binlog_e2e::Connection;
use binlog_proto::store::HelloRequest;
use binlog_proto::store::store_client::StoreClient;
use tokio::time::{sleep, timeout};

use super::{Source, open_database};
use crate::node::Node;
use crate::site::{PATIENCE, Site};
use crate::undo_oracle::model::{Changes, Definition};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Tidb {
    connection: Connection,
    pd_address: String,
    pump_ports: Vec<u16>,
}

impl Tidb {
    pub(crate) fn connect(site: &Site) -> Result<Self> {
        Ok(Tidb {
            connection: open_database(site.source.client())?,
            pd_address: site.source.pd_address(),
            pump_ports: site.pumps.iter().map(Node::port).collect(),
        })
    }
}

impl Source for Tidb {
    fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    fn reset(&mut self) -> Result<()> {
        Ok(())
    }

    fn define(&mut self, sql: &str, _: &str, _: &Definition) -> Result<()> {
        self.connection.run(sql)
    }

    fn commit(&mut self, sql: &str, _: &Changes) -> Result<u64> {
        let sql = format!("BEGIN OPTIMISTIC; {sql} SELECT @@tidb_current_ts; COMMIT");
        Ok(self.connection.first_row(&sql)?.concat().parse()?)
    }

    /// With async commit, its start_ts may also be the commit_ts of another one.
    fn last_transaction(&mut self, start_ts: u64) -> Result<String> {
        let sql = "SELECT JSON_EXTRACT(@@tidb_last_txn_info, '$.commit_ts')";
        let commit_ts: u64 = self.connection.first_row(sql)?.concat().parse()?;
        Ok(format!("{commit_ts}-{start_ts}"))
    }

    fn now(&mut self) -> Result<u64> {
        self.commit("", &Changes::new())
    }

    fn flags_to_read(&mut self, seen: u64) -> Result<Vec<String>> {
        for port in &self.pump_ports {
            let waiting = async { timeout(PATIENCE, wait_for_watermark(*port, seen)).await };
            self.connection.block_on(waiting).context("a pump does not advance")??;
        }
        Ok(vec![format!("-from=pd://{}", self.pd_address), format!("-seen-tso={seen}")])
    }
}

async fn wait_for_watermark(port: u16, through: u64) -> Result<()> {
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://127.0.0.1:{port}"))?;
    let mut pump = StoreClient::new(endpoint.connect().await?);
    while pump.hello(HelloRequest::default()).await?.into_inner().watermark < through {
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
