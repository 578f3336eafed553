//! Checks that a pump follows the protocol. Tests run this for the real pump and for the fake ones,
//! because a fake that behaves better than the real pump would hide bugs.
//!
//! [`keeps_contract`] writes to a pump, and reads through both of its services. It panics if the
//! pump breaks a rule. `store.proto` has the rules for scans.

mod pull;
mod scan;
mod written;

use binlog_proto::binlog::{Binlog, BinlogType, PrewriteValue, TableMutation, WriteBinlogReq};
use binlog_proto::prewrite_body;
use binlog_proto::store::{HelloRequest, HelloResponse};
use bytes::Bytes;
use prost::Message as _;
use tonic::Code;

use crate::Client;
use crate::contract::written::Written;

pub use pull::keeps_pull_contract;

/// Checks a pump of an embedded cluster. The pump must host the oracle. Writes some megabytes of
/// binlogs.
///
/// # Panics
/// When the pump breaks a rule.
pub async fn keeps_contract(host: &str) {
    let mut client = Client::connect(host).await;
    check_hello(&mut client).await;
    check_oracle(&mut client).await;
    let before = client.hello.watermark;
    let written = write(&mut client).await;
    scan::check(&client, before, &written).await;
    scan::check_schema(&mut client).await;
    let binlogs: Vec<Binlog> =
        written.iter().map(|transaction| transaction.joined.clone()).collect();
    keeps_pull_contract(host, client.hello.cluster_id, before as i64, &binlogs).await;
}

async fn check_hello(client: &mut Client) {
    let HelloResponse { store_uuid, protocol, incarnation, cluster_id, .. } = client.hello.clone();
    assert_eq!(store_uuid.len(), 16, "the store's uuid has 16 bytes");
    assert!(protocol == 1 && incarnation > 0 && cluster_id > 0, "{:?}", client.hello);
    let foreign = client.store.hello(HelloRequest { cluster_id: cluster_id + 1 }).await;
    assert_eq!(foreign.expect_err("Hello to another cluster").code(), Code::FailedPrecondition);
}

async fn check_oracle(client: &mut Client) {
    let first = client.timestamps(0).await;
    let second = client.timestamps(10).await;
    assert!(second >= first + 10, "no timestamp is given out twice");
}

/// Writes small and large transactions. They commit in another order than they prewrite, and some
/// share a commit_ts.
async fn write(client: &mut Client) -> Vec<Written> {
    let foreign = WriteBinlogReq { cluster_id: client.hello.cluster_id + 1, payload: Bytes::new() };
    let refused =
        client.binlogs.write_binlog(foreign).await.expect_err("a binlog of another cluster");
    assert!(refused.message().starts_with("cluster ID are mismatch, "), "{refused}");

    let sizes = [10, 5_000_000, 10, 1_100_000, 2_300_000, 10, 10];
    let mut prewrites = Vec::new();
    for (number, bytes) in sizes.into_iter().enumerate() {
        let prewrite = prewrite(client.timestamps(1).await, number as u8, bytes);
        client.send(&prewrite).await.expect("a prewrite");
        // TiDB repeats a binlog if the response takes too long.
        if number == 0 {
            client.send(&prewrite).await.expect("the same prewrite");
        }
        prewrites.push(prewrite);
    }
    let undone = prewrite(client.timestamps(1).await, 0, 10);
    client.send(&undone).await.expect("a prewrite");
    let rollback = Binlog { tp: BinlogType::Rollback as i32, prewrite_value: None, ..undone };
    client.send(&rollback).await.expect("a rollback");

    let mut written = Vec::new();
    let mut commit_ts = 0;
    for (at, shares) in
        [(1, false), (0, false), (2, true), (4, true), (3, false), (5, false), (6, true)]
    {
        let prewrite: &Binlog = &prewrites[at];
        if !shares {
            commit_ts = client.timestamps(1).await;
        }
        let tp = BinlogType::Commit as i32;
        written.push(Written {
            commit_ts: commit_ts as u64,
            start_ts: prewrite.start_ts as u64,
            body: prewrite_body(prewrite).encode_to_vec(),
            joined: Binlog { tp, commit_ts, prewrite_key: None, ..prewrite.clone() },
        });
    }
    // Send the commits in reverse order.
    for transaction in written.iter().rev() {
        let commit = Binlog { prewrite_value: None, ..transaction.joined.clone() };
        client.send(&commit).await.expect("a commit");
    }
    written
}

fn prewrite(start_ts: i64, content: u8, bytes: usize) -> Binlog {
    let row = (0..bytes).map(|at| content.wrapping_add((at % 251) as u8)).collect::<Vec<u8>>();
    let mutation =
        TableMutation { table_id: 1, inserted_rows: vec![row.into()], ..TableMutation::default() };
    let value = PrewriteValue { schema_version: 3, mutations: vec![mutation] };
    Binlog {
        tp: BinlogType::Prewrite as i32,
        start_ts,
        prewrite_key: Some(Bytes::from_static(b"key")),
        prewrite_value: Some(value.encode_to_vec().into()),
        ..Binlog::default()
    }
}
