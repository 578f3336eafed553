//! The line that the pump logs every ten seconds.

use std::time::Duration;

use binlog_proto::binlog::{Pos, PullBinlogReq};
use binlog_proto::store::ScanRequest;
use binlog_testkit::{Process, free_port};

use crate::harness::{Client, Root, text};

const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn it_counts_the_readers_of_both_protocols_while_they_read() {
    let root = Root::new();
    let addr = format!("127.0.0.1:{}", free_port());
    let cluster = text(&root.cluster_dir());
    let data = text(&root.data_dir());
    let args = ["-addr", &addr, "-cluster-dir", &cluster, "-data-dir", &data];
    let mut pump = Process::start(env!("CARGO_BIN_EXE_pump"), args).unwrap();
    pump.wait_for_output("pump is online", PATIENCE).unwrap();
    let mut client = Client::connect(&addr).await;
    let (first, _) = client.transaction(1, 10).await;

    let start_from = Some(Pos { suffix: 0, offset: first });
    let pull = PullBinlogReq { cluster_id: client.hello.cluster_id, start_from };
    let _original = client.pump.pull_binlogs(pull).await.unwrap();
    let scan = ScanRequest { follow: true, ..ScanRequest::default() };
    let _ours = client.store.scan(scan.clone()).await.unwrap();
    drop(client.store.scan(scan).await.unwrap());

    pump.wait_for_output("[alivePullerCount=2]", PATIENCE).unwrap();
}
