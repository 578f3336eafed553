//! Helpers for tests: captured traffic, fake servers, and real servers that can be killed. Only
//! tests use this crate, so its code may panic.
//!
//! This crate is internal: its items may change in any release.
//!
//! Captured traffic of a real TiDB:
//!
//! - [`fixtures`] reads the captures in `testdata/`. [`Replayer`] sends a capture to pumps as TiDB
//!   did.
//! - [`decoded`] turns a capture into transactions and events.
//! - [`change_feed`] plays recordings of TiKV's change feed. [`Recording`] writes new captures of
//!   both kinds.
//! - [`DatabaseContents`] holds the tables of a database. [`assert_same`] compares two of them.
//!
//! Fake servers, which speak the real protocols:
//!
//! - [`FakeCluster`] is PD, TiKV and etcd at one URL. It can show the schema of a capture as it was
//!   at any time.
//! - [`FakePump`] is a pump that can lose binlogs, break connections and refuse writes.
//!   [`OriginalPump`] responds like a pump of the original. [`leave_value_log`] writes the files
//!   that an original pump leaves behind.
//! - [`job_value`], [`ddl_binlog`] and [`schema_of`] encode DDLs as TiDB does.
//! - [`keeps_contract`] checks that a pump, fake or real, follows the protocol.
//!
//! Real servers and clients:
//!
//! - [`SqlServer`], [`Etcd`], [`KafkaBroker`], [`S3Server`] and [`Process`] run real servers and
//!   our own programs. [`Launch`] starts a pump or a drainer.
//! - [`Client`] writes to a pump, as TiDB does.
//! - [`console`] runs `binlogctl console`, and a browser for it.
//! - [`TidbCluster`] runs a real PD, TiKV and TiDB, for the live tests.
//! - [`TidbSnapshots`] makes several MariaDBs look like one TiDB that reads snapshots.
//! - [`relay_from_outside`] connects as if from another machine.
//! - [`FarServer`] puts a database server a round trip away.
//! - [`Authority`] makes certificates.
//! - [`missing_metrics`] finds metrics of the original that our programs lack.

mod balancer;
mod binlog_server;
pub mod change_feed;
mod client;
mod compare;
pub mod console;
mod contents;
mod contract;
mod ddl;
pub mod decoded;
pub mod docs;
mod etcd;
mod fake_cluster;
mod fake_pump;
mod far_server;
pub mod fixtures;
mod follower;
pub mod http;
mod kafka_broker;
mod launch;
mod metrics;
mod original_pump;
mod panic_text;
mod process;
mod recording;
mod relay;
mod replay;
mod replica;
mod s3_phantoms;
mod s3_server;
mod servers;
mod sql_client;
mod sql_server;
mod tidb_cluster;
mod tidb_snapshots;
mod tls;
mod zstd;

pub use balancer::{Balancer, BalancerFault};
pub use binlog_server::{BinlogServer, mysql_client};
pub use client::Client;
pub use compare::{Comparison, assert_same};
pub use contents::{DatabaseContents, Row, TableContents};
pub use contract::{keeps_contract, keeps_pull_contract};
pub use ddl::{ddl_binlog, job_value, schema_of};
pub use etcd::Etcd;
pub use fake_cluster::{FakeCluster, Outcome, RegionFault};
pub use fake_pump::{CLUSTER, FakeIndex, FakePump, PumpState};
pub use far_server::FarServer;
pub use follower::Follower;
pub use kafka_broker::KafkaBroker;
pub use launch::Launch;
pub use metrics::missing_metrics;
pub use original_pump::{OriginalPump, leave_value_log};
pub use process::{Process, eventually, free_port, wait_for_port, wait_until};
pub use recording::{FeedMessage, Recording};
pub use relay::relay_from_outside;
pub use replay::Replayer;
pub use replica::Replica;
pub use s3_server::{S3Fault, S3Server};
pub use sql_client::SqlClient;
pub use sql_server::{Mariadb, Mysql, ServerKind, SqlServer};
pub use tidb_cluster::{LoneTidb, TidbCluster, TidbPart, TidbPrograms, TidbVersion};
pub use tidb_snapshots::TidbSnapshots;
pub use tls::{Authority, CertFiles};
pub use zstd::{unzstd, zstd};
