//! Declares the drainer's configuration options in their raw, unvalidated form.

use std::collections::BTreeMap;
use std::fmt;

use binlog_cli::declare::{in_file, integer, list, listed, section, shared, switch, text};
use binlog_cli::shared_flags::{
    HTTP_GUARD_ALL, HTTP_TOKEN_FILE, LOG, LOG_LEVEL, METRICS_ADDR, METRICS_INTERVAL, TLS,
};
use binlog_filter::{FilterRule, MigrateRule, Route};
use binlog_types::TlsConfig;
use serde::Deserialize;

use crate::settings::help_groups::{
    CHECKPOINT, COMPATIBILITY, COPY, DESTINATION, FILTER, HTTP, KAFKA, LOOPBACK, MYSQL_BINLOG,
    NODE, NOT_SUPPORTED, RELAY, ROUTES, SOURCE,
};

binlog_cli::settings! {
    /// All settings, merged from the defaults, the configuration file, the environment and the
    /// command line.
    #[derive(Clone, Debug)]
    pub struct Config {
        SOURCE => {
            /// The PD endpoints.
            pd_urls: Vec<String> = list("URL,…").default("http://127.0.0.1:2379"),
            /// Run without PD: the directory that all nodes of this machine share.
            cluster_dir: String = text("DIR"),
            /// Without a checkpoint, replicate the transactions that committed after this TSO. -1:
            /// from now on, even after a restore into the downstream.
            initial_commit_ts: Option<i64> = integer("TSO").absent_means("-1"),
            /// Continue without binlogs that a pump has lost. Copy PUMP:AFTER-THROUGH from the
            /// error message.
            accept_gap: Vec<String> = list("GAP,…"),
            /// Read from a pump even though its store has been replaced. Copy PUMP:UUID from the
            /// error message.
            accept_store: Vec<String> = list("STORE,…"),
            /// How often to look for new pumps in the registry. Capped at 5.
            detect_interval: i64 = integer("SECONDS").default("5"),
            /// Ask pumps of the Go implementation to compress what they send.
            compressor: String = text("gzip"),
            /// The memory limit for in-flight binlogs, rows and statements.
            memory_budget: binlog_types::ByteSize = text("SIZE").default("64MiB"),
        }
        DESTINATION => {
            /// The `[syncer]` section.
            syncer: Syncer = section::<Syncer>(),
        }
        COPY => {
            /// The `[source]` section.
            source: SourceConfig = section::<SourceConfig>(),
            /// If there is no checkpoint, run an initial load of the existing tables from -source.
            copy: bool = switch(),
            /// Restart an unfinished initial load at a new snapshot, keeping the finished tables.
            copy_anew: bool = switch(),
            /// How long a stalled initial load holds back TiKV's GC.
            copy_hold: String = text("DURATION").default("1h"),
            /// The maximum rows per second that table copies read in total. 0: no limit.
            copy_rate: u32 = integer("ROWS").default("0"),
            /// Check all tables for consistency with -source at this interval, for example 24h.
            /// Default: never.
            compare_every: String = text("DURATION"),
            /// The maximum rows per second that consistency checks read in total. 0: no limit.
            compare_rate: u32 = integer("ROWS").default("500000"),
            /// Repair the differences that a consistency check finds, and recopy a table whose
            /// changes the downstream rejects.
            repair: bool = switch(),
            /// How long the downstream keeps the rows and tables that a repair has replaced.
            repair_keep: String = text("DURATION").default("168h"),
            /// The drainer copies a larger table only if you run `binlogctl copy-table`. Repairs of
            /// rows have no such limit.
            repair_max_size: binlog_types::ByteSize = text("SIZE").default("10GiB"),
            /// How many times a day the drainer may recopy a table automatically. 0: no automatic
            /// repairs, not even of rows.
            repairs_per_day: u32 = integer("N").default("3"),
        }
        MYSQL_BINLOG => {
            /// Serve the MySQL binlog here. Clients log in with the user, password and TLS of
            /// `[syncer.to]`.
            mysql_addr: String = text("HOST:PORT"),
            /// Rotate to a new binlog file at this size.
            mysql_file_size: binlog_types::ByteSize = text("SIZE").default("512MiB"),
            /// The version of the GTID numbering. A second drainer needs the version that the first
            /// one logs. 0: an existing directory keeps its version, a new one gets the newest.
            mysql_numbering: u32 = integer("VERSION").default("0"),
            /// Leave virtual columns and their indexes out of definitions, snapshots and rows. TiDB
            /// logs no values for them, and only a MySQL replica computes them. Changes the UUID.
            mysql_hide_virtual_columns: bool = switch(),
            /// Give every row image all columns, as Debezium needs. A replica may then not find a
            /// row of a keyless table, and stop.
            mysql_full_images: bool = switch(),
            /// Without `[syncer.to.security]`, offer TLS with a self-signed certificate. Turn it
            /// off for clients that fail at TLS 1.2.
            mysql_own_certificate: Option<bool> = switch().absent_means("true"),
            /// End a client's snapshot, lock or query at this age, so that it holds back neither
            /// TiKV's GC nor other clients any longer.
            mysql_max_snapshot_age: String = text("DURATION").default("12h"),
            /// If a client asks for the current position, and the drainer does not catch up within
            /// 5 seconds, answer with the last written position and a warning. Without this flag,
            /// the client waits, or gets an error.
            mysql_stale_positions: bool = switch(),
            /// Continue the MySQL binlog past tables that were flagged as suspect (in doubt) up to
            /// this commit_ts. Copy it from the error message.
            accept_doubts_through: u64 = integer("TSO").default("0"),
            /// Do not exit at a suspect table or a gap. Clients get the events before it, and then
            /// an error with the reason.
            mysql_keep_serving: bool = switch(),
            /// Also halt before a DDL after which a replica may diverge from TiDB.
            mysql_strict_ddl: bool = switch(),
        }
        NODE => {
            /// The directory for this drainer's own files.
            data_dir: String = text("DIR").default("data.drainer"),
            /// The listen address. Default: this machine's first address, port 8249.
            addr: String = text("HOST:PORT"),
            /// The address that other nodes use to reach this drainer. Default: -addr.
            advertise_addr: String = text("HOST:PORT"),
            /// The node ID of this drainer. Default: HOSTNAME:PORT.
            node_id: String = text("NAME"),
        }
        HTTP => {
            /// After this time without a transaction, /status reports Synced.
            synced_check_time: i64 = integer("MINUTES").default("5"),
            /// A Prometheus Pushgateway, as `host:port`. Empty: do not push metrics.
            metrics_addr as "metricsaddr": String = shared(METRICS_ADDR),
            /// The interval between pushes, in seconds. 0: do not push.
            metrics_interval as "metricsinterval": i64 = shared(METRICS_INTERVAL),
            /// A file with the token for protected HTTP endpoints. Empty: no token is accepted.
            http_token_file: String = shared(HTTP_TOKEN_FILE),
            /// Whether to also protect the HTTP endpoints inherited from the Go version of TiDB
            /// Binlog ("the original").
            http_guard_all: bool = shared(HTTP_GUARD_ALL),
        }
        LOG => {
            /// debug, info, warn, error or fatal.
            log_level: String = shared(LOG_LEVEL),
            /// Empty: standard error.
            log_file: String = listed(),
        }
        TLS => {
            /// The `[security]` section.
            security: TlsConfig = listed(),
        }
    }

    /// The `[syncer]` section.
    #[derive(Clone, Debug)]
    #[serde(deny_unknown_fields)]
    pub struct Syncer {
        DESTINATION => {
            /// mysql (also for MariaDB), tidb, sqlite, file, kafka or mysql-binlog.
            #[serde(deserialize_with = "binlog_cli::lower_case")]
            db_type: String = text("TYPE").name("dest-db-type").default("mysql"),
            /// The `[syncer.to]` section.
            to: Destination = section::<Destination>(),
            /// The number of parallel downstream connections. With 1, readers see only whole
            /// transactions.
            worker_count: i64 = integer("N").name("c").default("16"),
            /// The maximum rows per downstream statement.
            txn_batch: i64 = integer("ROWS").default("20"),
            /// Write in parallel, as by default. If false, one connection writes everything in
            /// order.
            enable_dispatch: Option<bool> = switch().default(""),
            /// Deprecated: the opposite of -enable-dispatch.
            disable_dispatch: Option<bool> = switch().default(""),
            /// Additional SQL modes for downstream sessions.
            sql_mode: Option<String> = in_file("MODES"),
        }
        RELAY => {
            /// The `[syncer.relay]` section.
            relay: Relay = section::<Relay>(),
        }
        FILTER => {
            /// Skip these databases.
            ignore_schemas: Vec<String> =
                list("DB,…").default("INFORMATION_SCHEMA,PERFORMANCE_SCHEMA,mysql"),
            /// If false, do not replicate DDL.
            sync_ddl: bool = switch().default("true"),
            /// Replicate only these databases. A name that begins with ~ is a regular expression.
            replicate_do_db: Vec<String> = in_file("NAMES"),
            /// Tables to replicate.
            replicate_do_table: Vec<TableName> = listed(),
            /// Do not replicate these tables.
            ignore_table: Vec<TableName> = listed(),
            /// Skip the transactions with these commit_ts.
            ignore_txn_commit_ts: Vec<i64> = in_file("TSOS"),
            /// The event rules, by name.
            binlog_filter_rule: BTreeMap<String, FilterRule> = listed(),
            /// Assigns event rules to tables.
            table_migrate_rule: Vec<MigrateRule> = listed(),
            /// Match the patterns of `source` case-sensitively.
            case_sensitive: bool = in_file("BOOL").default("false"),
            /// How to handle an unknown DDL type: change the tables as the DDL job describes
            /// (store), skip it, or stop.
            unknown_ddl: String = in_file("store|skip|stop").default("store"),
            /// Keep dropped and truncated tables for this long, for example 24h, so that RECOVER
            /// TABLE and FLASHBACK can be replicated. Default: do not keep them.
            recycle_bin: String = in_file("DURATION"),
        }
        ROUTES => {
            /// Other names in the downstream.
            route: Vec<Route> = listed(),
        }
        LOOPBACK => {
            /// Mark written changes, and skip changes that carry the mark of this channel.
            loopback_control: bool = switch(),
            /// The channel of -loopback-control.
            channel_id: i64 = integer("N").default("0"),
        }
        COMPATIBILITY => {
            /// Ignored.
            enable_detect: Option<bool> = switch().default(""),
            /// Ignored.
            disable_detect: Option<bool> = switch().default(""),
            /// Ignored: statements that a crash may repeat are always idempotent.
            safe_mode: bool = switch(),
            /// Ignored: the schema comes from the pumps.
            load_schema_snapshot: bool = switch(),
        }
    }

    /// The `[source]` section.
    #[derive(Clone)]
    #[serde(deny_unknown_fields)]
    pub struct SourceConfig {
        COPY => {
            /// An upstream TiDB, as mysql://USER@HOST:PORT. The drainer only reads it, for the
            /// initial load, consistency checks and repairs.
            url: String = text("URL").name("source"),
            /// An option file of the mysql client, such as ~/.my.cnf. It supplies the default user,
            /// password, port and TLS options for -source.
            defaults_file: String = text("FILE").name("defaults-file"),
            /// The user's password.
            password: String = in_file("TEXT"),
            /// The password as `binlogctl -cmd encrypt` prints it, instead of `password`.
            encrypted_password as "encrypted_password": String = in_file("TEXT"),
            /// The `[source.security]` section.
            security: TlsConfig = listed(),
        }
    }

    /// The `[syncer.relay]` section.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct Relay {
        RELAY => {
            /// Write all changes to this directory first. If PD is unreachable at startup, the
            /// drainer applies them to make the downstream consistent, and exits with code 3.
            log_dir: String = text("DIR").name("relay-log-dir"),
            /// Rotate to a new relay log file at this size.
            max_file_size: i64 = integer("BYTES").name("relay-max-file-size").default("10485760"),
            /// Keep applied files for this long, such as 24h, so that reparo can read them. Empty:
            /// delete them at once.
            retention: String = text("DURATION").name("relay-retention"),
        }
    }

    /// The `[syncer.to]` section.
    #[derive(Clone)]
    #[serde(deny_unknown_fields)]
    pub struct Destination {
        DESTINATION => {
            /// The SQLite file, for -dest-db-type sqlite.
            path: String = text("FILE").name("dest-path"),
            /// The directory of the binlog files, or s3://BUCKET/PREFIX, for -dest-db-type file.
            /// Also the directory for mysql-binlog. Default: the data directory.
            dir: String = text("PATH").name("dest-dir"),
            /// Delete binlog files this long after their last write. Default: never.
            retention_time: i64 = in_file("DAYS"),
            /// Upload a binlog file to the bucket when it has this size.
            object_size: Option<binlog_types::ByteSize> = in_file("SIZE").empty_means("64MiB"),
            /// Upload a binlog file to the bucket when its first record is this old. The checkpoint
            /// follows the uploads.
            object_age: String = in_file("DURATION").empty_means("1m"),
            /// The downstream host. Default: $MYSQL_HOST, or localhost.
            host: String = in_file("HOST"),
            /// The downstream port. Default: $MYSQL_PORT, or 3306.
            port: i64 = in_file("PORT"),
            /// The downstream's unix socket, instead of host and port.
            socket: String = in_file("FILE"),
            /// The user. Default: $MYSQL_USER, or root.
            user: String = in_file("NAME"),
            /// The user's password. Default: $MYSQL_PSWD.
            password: String = in_file("TEXT"),
            /// The password as `binlogctl -cmd encrypt` prints it, instead of `password`.
            encrypted_password as "encrypted_password": String = in_file("TEXT"),
            /// The `[syncer.to.security]` section.
            security: TlsConfig = listed(),
            /// 1: write all columns. 2: omit the columns that are missing downstream.
            sync_mode: i64 = in_file("1|2").empty_means("1"),
            /// The timeout for DML statements.
            read_timeout: serde_json::Value = in_file("DURATION").empty_means("1m"),
            /// Session variables to set.
            params: BTreeMap<String, String> = listed(),
        }
        KAFKA => {
            /// The bootstrap brokers. Default: $KAFKA_ADDRS, or 127.0.0.1:9092.
            kafka_addrs: String = in_file("HOST:PORT,…"),
            /// The topic. Default: the cluster's id, then `_obinlog`.
            topic_name: String = in_file("NAME"),
            /// The Kafka client ID.
            kafka_client_id: String = in_file("NAME").empty_means("tidb_binlog"),
            /// A transaction with a larger message stops the drainer. Default and maximum: just
            /// under 1 GB.
            kafka_max_message_size: i64 = in_file("BYTES"),
            /// The maximum number of messages per request.
            kafka_max_messages: i64 = in_file("N").empty_means("1024"),
            /// For db-type kafka: the `[syncer.to.kafka]` section.
            kafka: binlog_kafka::Properties = listed(),
            /// Ignored: the drainer asks the brokers.
            kafka_version: String = in_file("VERSION"),
            /// Refused: set `kafka-addrs` instead.
            zookeeper_addrs: String = in_file("HOST:PORT,…"),
        }
        CHECKPOINT => {
            /// The `[syncer.to.checkpoint]` section.
            checkpoint: CheckpointConfig = section::<CheckpointConfig>(),
        }
        NOT_SUPPORTED => {
            /// For Oracle.
            oracle_service_name: String = in_file("NAME"),
            /// For Oracle.
            oracle_connect_string: String = in_file("TEXT"),
        }
        COMPATIBILITY => {
            /// Ignored: rows are always merged.
            merge: bool = in_file("BOOL"),
        }
    }

    /// The `[syncer.to.checkpoint]` section. Without `kind`, only `schema` has an effect.
    #[derive(Clone)]
    #[serde(deny_unknown_fields)]
    pub struct CheckpointConfig {
        CHECKPOINT => {
            /// Save the checkpoint on another server, which the following keys name. Default: in
            /// the downstream; for Kafka, in the data directory.
            kind as "type": String = in_file("mysql|tidb"),
            /// The checkpoint's database.
            schema: String = in_file("NAME").empty_means("tidb_binlog"),
            /// The checkpoint's table. Needs `type`.
            table: String = in_file("NAME").empty_means("checkpoint"),
            /// The server's host.
            host: String = in_file("HOST").empty_means("127.0.0.1"),
            /// The server's port.
            port: i64 = in_file("PORT").empty_means("3306"),
            /// The user.
            user: String = in_file("NAME").empty_means("root"),
            /// The user's password.
            password: String = in_file("TEXT"),
            /// The password as `binlogctl -cmd encrypt` prints it.
            encrypted_password as "encrypted_password": String = in_file("TEXT"),
            /// The TLS files for this server.
            security: TlsConfig = listed(),
        }
        NOT_SUPPORTED => {
            /// For Oracle.
            oracle_service_name: String = in_file("NAME"),
            /// For Oracle.
            oracle_connect_string: String = in_file("TEXT"),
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

impl fmt::Debug for SourceConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SourceConfig")
            .field("url", &binlog_cli::without_password(&self.url))
            .finish_non_exhaustive()
    }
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

impl fmt::Debug for CheckpointConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckpointConfig")
            .field("type", &self.kind)
            .field("schema", &self.schema)
            .finish_non_exhaustive()
    }
}
