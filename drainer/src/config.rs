//! The drainer's settings as the user writes them. The help texts in [`crate::PROGRAM`] describe them.

use std::collections::BTreeMap;
use std::fmt;

use binlog_types::TlsConfig;
use serde::Deserialize;

/// All settings, merged from the defaults, the configuration file, the environment and the command line.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct Config {
    /// The drainer's name. Empty: `HOSTNAME:PORT`.
    pub node_id: String,
    /// Where to listen, as `host:port` without a scheme.
    pub addr: String,
    /// Where other nodes reach the drainer, as `host:port` without a scheme.
    pub advertise_addr: String,
    /// Directory for the drainer's own files.
    pub data_dir: String,
    /// How often to look for new pumps in the registry, in seconds.
    pub detect_interval: i64,
    /// Ignored if `cluster_dir` is set.
    pub pd_urls: Vec<String>,
    /// The embedded cluster's directory. Empty: the cluster has a PD.
    pub cluster_dir: String,
    /// debug, info, warn, error or fatal.
    pub log_level: String,
    /// Empty: standard error.
    pub log_file: String,
    /// A Prometheus Pushgateway, as `host:port`. Empty: do not push metrics.
    #[serde(rename = "metricsaddr")]
    pub metrics_addr: String,
    /// The interval between pushes, in seconds. 0: do not push.
    #[serde(rename = "metricsinterval")]
    pub metrics_interval: i64,
    /// Without a checkpoint, start after this commit_ts. -1: start now.
    pub initial_commit_ts: i64,
    /// `gzip`: ask pumps of TiDB Binlog's Go version to compress what they send. Empty: do not.
    pub compressor: String,
    /// After this many minutes without a transaction, `/status` reports `Synced`.
    pub synced_check_time: i64,
    /// Memory for binlogs that are received and not applied yet.
    pub memory_budget: binlog_types::ByteSize,
    /// Gaps that the operator accepts, as `PUMP:AFTER-THROUGH`.
    pub accept_gap: Vec<String>,
    /// New stores of pumps that the operator accepts, as `PUMP:UUID`.
    pub accept_store: Vec<String>,
    /// A file with the token for protected HTTP endpoints. Empty: no token is accepted.
    pub http_token_file: String,
    /// Whether to also protect the HTTP endpoints inherited from the Go version of TiDB Binlog ("the original").
    pub http_guard_all: bool,
    /// The `[security]` section.
    pub security: TlsConfig,
    /// The `[syncer]` section.
    pub syncer: Syncer,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            node_id: String::new(),
            addr: String::new(),
            advertise_addr: String::new(),
            data_dir: "data.drainer".to_owned(),
            detect_interval: 5,
            pd_urls: vec!["http://127.0.0.1:2379".to_owned()],
            cluster_dir: String::new(),
            log_level: "info".to_owned(),
            log_file: String::new(),
            metrics_addr: String::new(),
            metrics_interval: 15,
            initial_commit_ts: -1,
            compressor: String::new(),
            synced_check_time: 5,
            memory_budget: binlog_types::ByteSize::mib(64),
            accept_gap: Vec::new(),
            accept_store: Vec::new(),
            http_token_file: String::new(),
            http_guard_all: false,
            security: TlsConfig::default(),
            syncer: Syncer::default(),
        }
    }
}

/// The `[syncer]` section.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Syncer {
    /// SQL modes for the destination's sessions, in addition to those that the drainer needs.
    pub sql_mode: Option<String>,
    /// Skip the transactions and DDLs with these commit_ts.
    pub ignore_txn_commit_ts: Vec<i64>,
    /// Do not replicate these databases.
    pub ignore_schemas: Vec<String>,
    /// The maximum number of rows in one statement.
    pub txn_batch: i64,
    /// For bidirectional replication: mark all written changes, and skip changes that carry the mark of `channel_id`.
    pub loopback_control: bool,
    /// Replicate DDLs.
    pub sync_ddl: bool,
    /// How long dropped and truncated tables are kept for RECOVER and FLASHBACK, e.g. `24h`. Empty: they are
    /// deleted at once.
    pub recycle_bin: String,
    /// How to treat DDLs of an unknown kind: `store`, `skip` or `stop`.
    pub unknown_ddl: String,
    /// The channel of `loopback_control`.
    pub channel_id: i64,
    /// The number of connections that write in parallel.
    pub worker_count: i64,
    /// Databases to replicate. If this and `replicate_do_table` are empty: all.
    pub replicate_do_db: Vec<String>,
    /// Tables to replicate.
    pub replicate_do_table: Vec<TableName>,
    /// Do not replicate these tables.
    pub ignore_table: Vec<TableName>,
    /// mysql, tidb or sqlite.
    #[serde(deserialize_with = "binlog_cli::lower_case")]
    pub db_type: String,
    /// The opposite of `enable_dispatch`. Takes precedence if both are set.
    pub disable_dispatch: Option<bool>,
    /// With false, one connection applies all transactions one after the other.
    pub enable_dispatch: Option<bool>,
    /// Has no effect.
    pub disable_detect: Option<bool>,
    /// Has no effect.
    pub enable_detect: Option<bool>,
    /// Has no effect.
    pub safe_mode: bool,
    /// Has no effect.
    pub load_schema_snapshot: bool,
    /// Whether the name patterns in `table_migrate_rule` are case-sensitive.
    pub case_sensitive: bool,
    /// The `[syncer.relay]` section.
    pub relay: Relay,
    /// Assigns event rules to tables.
    pub table_migrate_rule: Vec<MigrateRule>,
    /// The event rules, by name.
    pub binlog_filter_rule: BTreeMap<String, FilterRule>,
    /// The `[syncer.to]` section.
    pub to: Destination,
}

impl Default for Syncer {
    fn default() -> Self {
        Syncer {
            sql_mode: None,
            ignore_txn_commit_ts: Vec::new(),
            ignore_schemas: ["INFORMATION_SCHEMA", "PERFORMANCE_SCHEMA", "mysql"].map(str::to_owned).to_vec(),
            txn_batch: 20,
            loopback_control: false,
            sync_ddl: true,
            recycle_bin: String::new(),
            unknown_ddl: "store".to_owned(),
            channel_id: 0,
            worker_count: 16,
            replicate_do_db: Vec::new(),
            replicate_do_table: Vec::new(),
            ignore_table: Vec::new(),
            db_type: "mysql".to_owned(),
            disable_dispatch: None,
            enable_dispatch: None,
            disable_detect: None,
            enable_detect: None,
            safe_mode: false,
            load_schema_snapshot: false,
            case_sensitive: false,
            relay: Relay::default(),
            table_migrate_rule: Vec::new(),
            binlog_filter_rule: BTreeMap::new(),
            to: Destination::default(),
        }
    }
}

/// Selects tables. A value that starts with `~` is a regular expression, any other value is a name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct TableName {
    /// The database.
    pub db_name: String,
    /// The table.
    pub tbl_name: String,
}

/// A `[[syncer.table-migrate-rule]]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct MigrateRule {
    /// Names of event rules.
    pub binlog_filter_rule: Vec<String>,
    /// The tables to which the rules apply.
    pub source: SourceName,
    /// Has no effect, as in the original.
    pub target: SourceName,
}

/// Selects tables by names with wildcards. If `table` is empty: all tables of the database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct SourceName {
    /// The database.
    pub schema: String,
    /// The table.
    pub table: String,
}

/// A `[syncer.binlog-filter-rule.NAME]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct FilterRule {
    /// Skip these kinds of events.
    pub ignore_event: Vec<String>,
    /// Skip DDLs that match one of these regular expressions.
    pub ignore_sql: Vec<String>,
}

/// The `[syncer.relay]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Relay {
    /// Empty: there is no relay log.
    pub log_dir: String,
    /// In bytes. 0 or less: 10 MiB.
    pub max_file_size: i64,
}

/// The `[syncer.to]` section.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct Destination {
    /// Empty: the value of MYSQL_HOST, or localhost.
    pub host: String,
    /// Empty: the value of MYSQL_USER, or root.
    pub user: String,
    /// Empty: the value of MYSQL_PSWD.
    pub password: String,
    /// Used instead of `password`.
    #[serde(rename = "encrypted_password")]
    pub encrypted_password: String,
    /// 0: the value of MYSQL_PORT, or 3306.
    pub port: i64,
    /// A unix socket, used instead of host and port.
    pub socket: String,
    /// The SQLite file.
    pub path: String,
    /// 0 or 1: write all columns. 2: write only columns that the destination has.
    pub sync_mode: i64,
    /// For db-type file.
    pub dir: String,
    /// For db-type file.
    pub retention_time: i64,
    /// For db-type file with a bucket: the size at which a file is uploaded.
    pub object_size: Option<binlog_types::ByteSize>,
    /// For db-type file with a bucket: the age at which a file is uploaded, such as `1m`.
    pub object_age: String,
    /// A duration such as `1m`, or a number of days, as in the original. Default: 1m.
    pub read_timeout: serde_json::Value,
    /// Has no effect: changes of a row are always combined.
    pub merge: bool,
    /// For db-type kafka.
    pub zookeeper_addrs: String,
    /// For db-type kafka.
    pub kafka_addrs: String,
    /// For db-type kafka.
    pub kafka_version: String,
    /// For db-type kafka.
    pub kafka_max_messages: i64,
    /// For db-type kafka.
    pub kafka_client_id: String,
    /// For db-type kafka.
    pub kafka_max_message_size: i64,
    /// For db-type kafka.
    pub topic_name: String,
    /// For db-type kafka: the `[syncer.to.kafka]` section.
    pub kafka: binlog_kafka::Properties,
    /// For db-type oracle.
    pub oracle_service_name: String,
    /// For db-type oracle.
    pub oracle_connect_string: String,
    /// Session variables to set.
    pub params: BTreeMap<String, String>,
    /// The `[syncer.to.security]` section.
    pub security: TlsConfig,
    /// The `[syncer.to.checkpoint]` section.
    pub checkpoint: CheckpointConfig,
}

impl fmt::Debug for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Destination")
            .field("host", &self.host)
            .field("port", &self.port)
            .field("socket", &self.socket)
            .field("user", &self.user)
            .field("path", &self.path)
            .field("checkpoint", &self.checkpoint)
            .finish_non_exhaustive()
    }
}

/// The `[syncer.to.checkpoint]` section. Without `kind`, only `schema` has an effect.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "kebab-case", default, deny_unknown_fields)]
pub struct CheckpointConfig {
    /// mysql or tidb: save the checkpoint on the server that this section describes. Empty: save it in the
    /// destination.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the database. Empty: `tidb_binlog`.
    pub schema: String,
    /// The name of the table.
    pub table: String,
    /// The server.
    pub host: String,
    /// The account on the server.
    pub user: String,
    /// The account's password.
    pub password: String,
    /// Used instead of `password`.
    #[serde(rename = "encrypted_password")]
    pub encrypted_password: String,
    /// 0: 3306.
    pub port: i64,
    /// Has no effect.
    pub oracle_service_name: String,
    /// Has no effect.
    pub oracle_connect_string: String,
    /// The TLS files for this server.
    pub security: TlsConfig,
}

impl fmt::Debug for CheckpointConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckpointConfig")
            .field("type", &self.kind)
            .field("schema", &self.schema)
            .finish_non_exhaustive()
    }
}
