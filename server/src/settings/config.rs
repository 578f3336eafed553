//! Declares the pump's configuration options in their raw, unvalidated form.

use std::path::PathBuf;

use binlog_cli::declare::{in_file, integer, list, listed, section, shared, switch, text};
use binlog_cli::shared_flags::{
    HTTP_GUARD_ALL, HTTP_TOKEN_FILE, METRICS_ADDR, METRICS_INTERVAL, TLS,
};
use binlog_types::{ByteSize, CommitTs, TlsConfig};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use super::groups::{ARCHIVE, CAPTURE, CLUSTER, COMPATIBILITY, HTTP, LOG, SERVING, STORE};
use crate::retention::free_space::SpaceProbe;

/// How to answer a drainer that asks for binlogs which GC has deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PurgedPull {
    /// With an error that says up to which commit_ts binlogs are deleted.
    #[default]
    Error,
    /// With the binlogs that are left, as the Go version of TiDB Binlog does. The pump logs an
    /// error.
    Clamp,
}

binlog_cli::settings! {
    /// The pump's settings as the user wrote them.
    #[derive(Clone, Debug)]
    pub struct Config {
        CLUSTER => {
            /// The PD endpoints.
            pd_urls: Vec<String> = list("URL,…").default("http://127.0.0.1:2379"),
            /// Run without PD: the directory that all nodes of this machine share.
            cluster_dir: String = text("DIR"),
            /// The listen address. Default: this machine's IP address, port 8250.
            addr: String = text("HOST:PORT"),
            /// The address that other nodes use to reach this pump. Default: -addr.
            advertise_addr: String = text("HOST:PORT"),
            /// Also listen on this unix socket, without TLS: unix:///PATH.
            socket: String = text("URL"),
            /// The node ID of this pump. Default: HOST:PORT. The first start writes it to
            /// DATA-DIR/.node; later starts read it there.
            node_id: String = text("NAME"),
            /// How often the pump updates its entry in the registry.
            heartbeat_interval: i64 = integer("SECONDS").default("2"),
            /// Roll back a transaction whose lock has been expired for this long. Until then, its
            /// TiDB may still be running, and consumers wait. A shorter time can make a slow COMMIT
            /// fail.
            #[serde(deserialize_with = "text_or_number")]
            rollback_after: String = text("DURATION").default("200s"),
            /// Start even though the binlogs of an earlier pump with this node ID are lost. Copy
            /// the commit_ts from the error message. The pump records the loss as a gap.
            #[serde(deserialize_with = "text_or_number")]
            accept_loss: String = text("COMMIT_TS"),
        }
        CAPTURE => {
            /// Capture mode: read changes from TiKV 6.5 or later (CDC), instead of receiving
            /// binlogs from TiDB. The first start needs an empty data directory.
            capture: bool = switch(),
            /// Capture only these databases. * matches any text, ? any character.
            db: Vec<String> = list("DB,…").repeatable(),
            /// Capture only these tables, for example 'crm.*'.
            table: Vec<String> = list("DB.TABLE,…").repeatable(),
            /// Do not capture these tables, for example 'logs.*'. Without -db and -table, the pump
            /// captures all others.
            except: Vec<String> = list("DB.TABLE,…").repeatable(),
            /// If the capture is stuck on tables that are no longer selected, discard their
            /// remaining changes. Copy the commit_ts from the error message.
            #[serde(deserialize_with = "text_or_number")]
            abandon_old_tables: String = text("COMMIT_TS"),
            /// The first start captures the transactions after this date or TSO. Default: the
            /// lowest checkpoint of the drainers, or else now.
            #[serde(deserialize_with = "text_or_number")]
            capture_after: String = text("TIME"),
            /// The maximum capture lag. Beyond it, TiKV's GC may delete versions that the capture
            /// still needs. The pump then records a gap.
            #[serde(deserialize_with = "text_or_number")]
            capture_gc_ttl: String = text("DURATION").default("24h"),
        }
        STORE => {
            /// The data directory, where binlogs are stored.
            data_dir: PathBuf = text("DIR").default("data.pump"),
            /// The binlog retention period: days, or a duration such as 8h or 30m.
            #[serde(deserialize_with = "text_or_number")]
            gc: String = text("DAYS").default("7"),
            /// Delete binlogs of this age even if a drainer has not read them. Default: twice -gc.
            /// 0: never.
            #[serde(deserialize_with = "text_or_number")]
            gc_hard_cap: String = text("DAYS"),
            /// Disk space for copies of the data that DROP, TRUNCATE and ALTER remove, such as
            /// 50GiB. Reparo can then undo them as long as the pump has their binlogs. 0: off.
            save_dropped: ByteSize = text("SIZE").default("0"),
            /// The maximum bytes per second that the pump reads from TiKV for these copies. 0: no
            /// limit.
            save_dropped_rate: ByteSize = in_file("SIZE").default("20MiB"),
            /// How long a copy, or a stopped pump, holds back TiKV's GC. A copy is abandoned after
            /// three quarters of this time.
            #[serde(deserialize_with = "text_or_number")]
            save_dropped_gc_ttl: String = in_file("DURATION").default("1h"),
            /// The `[storage]` section.
            storage: StorageConfig = section::<StorageConfig>(),
        }
        ARCHIVE => {
            /// Upload the binlogs to s3://BUCKET/PREFIX. Readers find them there after GC. All
            /// pumps can use the same URL.
            archive: String = text("URL"),
            /// How long the archive keeps binlogs: days, or a duration. 0: forever.
            #[serde(deserialize_with = "text_or_number")]
            archive_days: String = text("DAYS").default("90"),
            /// How often the pump uploads. If its disk is lost, so are the binlogs since the last
            /// upload.
            archive_interval: String = text("DURATION").default("5m"),
        }
        SERVING => {
            /// While no transactions commit, send drainers a fake binlog (a heartbeat) at this
            /// interval.
            gen_binlog_interval: i64 = integer("SECONDS").name("fake-binlog-interval").default("3"),
            /// If a drainer asks for purged binlogs: refuse it (error), or send only the binlogs
            /// that are left (clamp), as the Go implementation does.
            purged_pull: PurgedPull = text("error|clamp").default("error"),
            /// How long offline-pump waits for drainers to read all binlogs, for example 30m. After
            /// that, the pump stops as paused and keeps its binlogs. 0: no limit.
            #[serde(deserialize_with = "text_or_number")]
            drain_timeout: String = text("DURATION").default("0"),
            /// The number of threads that serve connections. 0: half of the CPUs.
            service_threads: i64 = integer("N").default("0"),
            /// The maximum size of a gRPC request. The default means unlimited.
            max_message_size: i64 = integer("BYTES").not_in_file().default("9223372036850581503"),
        }
        LOG => {
            /// debug, info, warn, error or fatal.
            log_level: String = text("LEVEL").name("L").default("info"),
            /// Write the log to this file. Default: standard output.
            log_file: String = text("FILE"),
        }
        HTTP => {
            /// The `host:port` of a pushgateway. Empty: do not push.
            #[serde(alias = "MetricsAddr")]
            metrics_addr as "metricsaddr": String = shared(METRICS_ADDR),
            /// The interval between pushes, in seconds. 0: do not push.
            #[serde(alias = "MetricsInterval")]
            metrics_interval as "metricsinterval": i64 = shared(METRICS_INTERVAL),
            /// A file with the token for protected HTTP endpoints. Empty: no token is accepted.
            http_token_file: String = shared(HTTP_TOKEN_FILE),
            /// Whether the original's HTTP endpoints are protected, too.
            http_guard_all: bool = shared(HTTP_GUARD_ALL),
        }
        TLS => {
            /// The `[security]` section.
            security: TlsConfig = listed(),
        }
        COMPATIBILITY => {
            /// Measures the free disk space. Tests replace it.
            #[serde(skip)]
            space_probe: SpaceProbe = listed(),
            /// For benchmarks that make their own timestamps: see
            /// [`binlog_storage::Options::oracle_ts`].
            #[serde(skip)]
            oracle_ts: CommitTs = listed(),
        }
    }

    /// The `[storage]` section.
    #[derive(Clone, Debug, PartialEq)]
    #[serde(deny_unknown_fields)]
    pub struct StorageConfig {
        STORE => {
            /// Fsync each write before acknowledging it. Without it, a power failure loses binlogs.
            sync_log: bool = in_file("BOOL").default("true"),
            /// Refuse prewrites when the disk has less free space than this. 0: no limit.
            stop_write_at_available_space: ByteSize = in_file("SIZE").default("10GiB"),
            /// Build an index of the binlogs in the background, so that reparo finds single rows
            /// and tables fast. Also detect accidents.
            index: bool = in_file("BOOL").default("true"),
            /// Log writes that take longer than this.
            slow_write_threshold as "slow_write_threshold": f64 = in_file("SECONDS").default("1"),
        }
        COMPATIBILITY => {
            /// Ignored.
            kv_chan_cap as "kv_chan_cap": i64 = in_file("N"),
            /// Has no effect. The settings of the original's key-value store.
            kv: Option<IgnoredAny> = listed(),
        }
    }
}

/// Deserializes a setting that the configuration file may give as a string or as an integer.
fn text_or_number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum TextOrNumber {
        Number(i64),
        Text(String),
    }
    Ok(match TextOrNumber::deserialize(deserializer)? {
        TextOrNumber::Number(number) => number.to_string(),
        TextOrNumber::Text(text) => text,
    })
}
