//! Tests of the clients with a fake PD and TiKV, which speak the real protocol, and with a real
//! etcd.
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod collations;
mod conversations;
mod fuzz;
mod oracle;
mod pd;
mod registry;
mod running_node;
mod schema;
mod tikv;
mod tls;

use binlog_cluster::PdClient;
use binlog_testkit::FakeCluster;
use binlog_types::TlsConfig;

async fn connect(cluster: &FakeCluster) -> PdClient {
    PdClient::connect(&[cluster.url()], &TlsConfig::default()).await.unwrap()
}
