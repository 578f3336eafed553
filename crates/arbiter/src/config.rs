//! The arbiter's settings as the user writes them. The help texts in `flags` describe them, and have their defaults.

use binlog_kafka::Properties;
use binlog_types::TlsConfig;
use serde::Deserialize;
use serde_json::Value;

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct Config {
    pub(crate) addr: String,
    pub(crate) log_level: String,
    pub(crate) log_file: String,
    pub(crate) metrics: Push,
    pub(crate) up: Up,
    pub(crate) down: Down,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Push {
    pub(crate) addr: String,
    pub(crate) interval: u32,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct Up {
    pub(crate) topic: String,
    pub(crate) kafka_addrs: String,
    pub(crate) initial_commit_ts: u64,
    pub(crate) time_zone: String,
    pub(crate) old_collations: bool,
    pub(crate) security: TlsConfig,
    pub(crate) kafka: Properties,
    pub(crate) accept_gap: Vec<String>,
    /// Numbers in a file, texts on the command line.
    pub(crate) skip_commit_ts: Vec<Value>,
    pub(crate) skip_offset: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub(crate) struct Down {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) security: TlsConfig,
    pub(crate) path: String,
    pub(crate) worker_count: usize,
    pub(crate) batch_size: usize,
    pub(crate) extra_unique_keys: ExtraUniqueKeys,
}

/// What to do with a unique key that only the destination has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExtraUniqueKeys {
    #[default]
    Stop,
    Relax,
    Keep,
}
