//! Declares the arbiter's configuration options in their unvalidated form. The skip lists hold
//! `Value`s, because their items are numbers in a file, but strings on the command line.

use binlog_cli::declare::{dotted_section, in_file, integer, list, listed, shared, switch, text};
use binlog_cli::shared_flags::{LOG, LOG_LEVEL};
use binlog_kafka::Properties;
use binlog_types::TlsConfig;
use serde::Deserialize;
use serde_json::Value;

use crate::groups::{DESTINATION, METRICS, SKIPPING, TOPIC};

binlog_cli::settings! {
    pub(crate) struct Config {
        TOPIC => {
            up: Up = dotted_section::<Up>(),
        }
        DESTINATION => {
            down: Down = dotted_section::<Down>(),
        }
        METRICS => {
            /// Serve /metrics at this address.
            addr: String = text("HOST:PORT").default("127.0.0.1:8251"),
            metrics: Push = dotted_section::<Push>(),
        }
        LOG => {
            /// How much to log.
            log_level: String = shared(LOG_LEVEL),
            log_file: String = listed(),
        }
    }

    pub(crate) struct Push {
        METRICS => {
            /// Push metrics to this Prometheus Pushgateway.
            addr: String = text("HOST:PORT"),
            /// How often to push metrics. 0: never.
            interval: u32 = integer("SECONDS").default("15"),
        }
    }

    pub(crate) struct Up {
        TOPIC => {
            /// The topic. A drainer writes to CLUSTER-ID_obinlog by default.
            topic: String = text("NAME"),
            /// Some of the brokers.
            kafka_addrs: String = text("HOST:PORT,…").default("127.0.0.1:9092"),
            /// Without a checkpoint, apply the transactions that committed after this TSO.
            initial_commit_ts: u64 = integer("TSO").default("0"),
            /// The time zone of the drainer's machine, in which the messages have their TIMESTAMPs.
            /// Default: that of this machine.
            time_zone: String = text("ZONE"),
            /// Set this if the cluster was created before TiDB 6.0: it compares texts by their
            /// bytes.
            old_collations: bool = switch(),
            security: TlsConfig = listed(),
            kafka: Properties = listed(),
        }
        SKIPPING => {
            /// Continue without messages that Kafka has deleted. Copy AFTER-THROUGH from the error
            /// message.
            accept_gap: Vec<String> = list("GAP,…"),
            /// Skip the transactions and DDLs with these commit_ts.
            skip_commit_ts: Vec<Value> = list("TSO,…"),
            /// Skip the messages at these offsets, without decoding them.
            skip_offset: Vec<Value> = list("N,…"),
        }
    }

    pub(crate) struct Down {
        DESTINATION => {
            /// The MySQL, MariaDB or TiDB server.
            host: String = text("HOST").default("localhost"),
            /// Its port.
            port: u16 = integer("PORT").default("3306"),
            /// The account.
            user: String = text("NAME").default("root"),
            /// Its password.
            password: String = in_file("TEXT"),
            security: TlsConfig = listed(),
            /// Write to this SQLite file, not to a server.
            path: String = text("FILE"),
            /// Connections that write rows. With 1, transactions stay whole.
            worker_count: usize = integer("N").default("16"),
            /// Rows in a statement. If many rows wait, statements get longer.
            batch_size: usize = integer("N").default("64"),
            /// What to do with a unique key that the downstream has, but the upstream does not:
            /// stop, make it an ordinary index (relax), or keep it, and let a row replace those
            /// that it conflicts with.
            extra_unique_keys: ExtraUniqueKeys = text("stop|relax|keep").default("stop"),
        }
    }
}

/// What to do with a unique key that only the downstream has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExtraUniqueKeys {
    #[default]
    Stop,
    Relax,
    Keep,
}
