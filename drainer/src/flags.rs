//! The drainer's settings: those of the Go version of TiDB Binlog, and new ones.

use binlog_cli::shared_flags::{HTTP_GUARD_ALL, HTTP_TOKEN_FILE, LOG, METRICS_ADDR, METRICS_INTERVAL, TLS};
use binlog_cli::{Flag, FlagKind, Group, Program};

/// All settings of `drainer`, for the command line, the environment and the configuration file.
pub const PROGRAM: Program = Program {
    name: "drainer",
    usage: "drainer [FLAGS]",
    about: "Replicates the binlogs of a TiDB cluster from its pumps to another database, to files or to Kafka.",
    examples: &[
        (
            "Replicate to the MySQL, MariaDB or TiDB that [syncer.to] in drainer.toml names:",
            "drainer -pd-urls http://pd:2379 -data-dir /data/drainer -config drainer.toml",
        ),
        (
            "Replicate to an SQLite file, and start after a full backup:",
            "drainer -pd-urls http://pd:2379 -dest-db-type sqlite -dest-path copy.db \\\n  -initial-commit-ts 443852055297916932",
        ),
    ],
    commands: &[],
    env_prefix: "BINLOG_SERVER_",
    groups: &[
        SOURCE,
        DESTINATION,
        crate::kafka::FLAGS,
        CHECKPOINT,
        RELAY,
        FILTER,
        LOOPBACK,
        NODE,
        HTTP,
        TLS,
        LOG,
        NOT_SUPPORTED,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[],
};

const SOURCE: Group = Group::new(
    "Source",
    &[
        Flag::list("pd-urls", "URL,…", "Addresses of PD.").default("http://127.0.0.1:2379"),
        Flag::text(
            "cluster-dir",
            "DIR",
            "Run without PD: the directory that all nodes of this machine share.",
        ),
        Flag::integer(
            "initial-commit-ts",
            "TSO",
            "Without a checkpoint, replicate the transactions that committed after this TSO. -1: from now on.",
        )
        .default("-1"),
        Flag::list(
            "accept-gap",
            "GAP,…",
            "Continue without binlogs that a pump has lost. Copy PUMP:AFTER-THROUGH from the error message.",
        ),
        Flag::list(
            "accept-store",
            "STORE,…",
            "Read a pump although it has another store than before. Copy PUMP:UUID from the error message.",
        ),
        Flag::integer("detect-interval", "SECONDS", "How often to look for new pumps in the registry. More than 5 counts as 5.")
            .default("5"),
        Flag::text("compressor", "gzip", "Ask pumps of TiDB Binlog's Go version to compress what they send."),
        Flag::text(
            "memory-budget",
            "SIZE",
            "Memory for binlogs, rows and statements on their way to the destination.",
        )
        .default("64MiB"),
    ],
);

const DESTINATION: Group = Group::new(
    "Destination",
    &[
        Flag::text("dest-db-type", "TYPE", "mysql (also for MariaDB), tidb, sqlite, file or kafka.")
            .key("syncer.db-type")
            .default("mysql"),
        Flag::text("dest-path", "FILE", "The SQLite file, for -dest-db-type sqlite.").key("syncer.to.path"),
        Flag::text(
            "dest-dir",
            "PATH",
            "The directory of the binlog files, or s3://BUCKET/PREFIX, for -dest-db-type file. Default: the data directory.",
        )
        .key("syncer.to.dir"),
        Flag::in_file(
            "syncer.to.retention-time",
            "DAYS",
            "Delete binlog files this long after their last write. Default: never.",
        ),
        Flag::in_file("syncer.to.object-size", "SIZE", "Upload a binlog file to the bucket when it has this size.")
            .default("64MiB"),
        Flag::in_file(
            "syncer.to.object-age",
            "DURATION",
            "Upload a binlog file to the bucket when its first record is this old. The checkpoint follows the uploads.",
        )
        .default("1m"),
        Flag::integer("c", "N", "Connections that write in parallel.")
            .key("syncer.worker-count")
            .default("16"),
        Flag::integer("txn-batch", "ROWS", "Rows in one statement at the destination.")
            .key("syncer.txn-batch")
            .default("20"),
        Flag::switch(
            "enable-dispatch",
            "Write in parallel, as by default. If false, one connection writes everything in order.",
        )
        .key("syncer.enable-dispatch")
        .default(""),
        Flag::switch("disable-dispatch", "Deprecated: the opposite of -enable-dispatch.")
            .key("syncer.disable-dispatch")
            .default(""),
        Flag::in_file(
            "syncer.to.host",
            "HOST",
            "The destination's host. Default: $MYSQL_HOST, or localhost.",
        ),
        Flag::in_file("syncer.to.port", "PORT", "The destination's port. Default: $MYSQL_PORT, or 3306."),
        Flag::in_file("syncer.to.socket", "FILE", "The destination's unix socket, instead of host and port."),
        Flag::in_file("syncer.to.user", "NAME", "The user. Default: $MYSQL_USER, or root."),
        Flag::in_file("syncer.to.password", "TEXT", "The user's password. Default: $MYSQL_PSWD."),
        Flag::in_file(
            "syncer.to.encrypted_password",
            "TEXT",
            "The password as `binlogctl -cmd encrypt` prints it, instead of `password`.",
        ),
        Flag::in_file("syncer.to.security.ssl-ca", "FILE", "The CA certificate (PEM). It turns TLS on."),
        Flag::in_file("syncer.to.security.ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::in_file("syncer.to.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("syncer.to.security.cert-allowed-cn", "NAMES", "Ignored."),
        Flag::in_file(
            "syncer.to.sync-mode",
            "1|2",
            "1: write all columns. 2: omit the columns that the destination's table lacks.",
        )
        .default("1"),
        Flag::in_file(
            "syncer.to.read-timeout",
            "DURATION",
            "How long to wait for the answer to a statement that writes rows.",
        )
        .default("1m"),
        Flag::in_file(
            "syncer.to.params.*",
            "TEXT",
            "Session variables. `time_zone` is the zone for DDL that does not name one.",
        ),
        Flag::in_file(
            "syncer.sql-mode",
            "MODES",
            "Additional SQL modes for the sessions at the destination.",
        ),
    ],
);

const CHECKPOINT: Group = Group::new(
    "Checkpoint",
    &[
        Flag::in_file(
            "syncer.to.checkpoint.type",
            "mysql|tidb",
            "Save the checkpoint on another server, which the following keys name. Default: in the destination; for Kafka, in the data directory.",
        ),
        Flag::in_file("syncer.to.checkpoint.schema", "NAME", "The checkpoint's database.")
            .default("tidb_binlog"),
        Flag::in_file("syncer.to.checkpoint.table", "NAME", "The checkpoint's table. Needs `type`.")
            .default("checkpoint"),
        Flag::in_file("syncer.to.checkpoint.host", "HOST", "The server's host.").default("127.0.0.1"),
        Flag::in_file("syncer.to.checkpoint.port", "PORT", "The server's port.").default("3306"),
        Flag::in_file("syncer.to.checkpoint.user", "NAME", "The user.").default("root"),
        Flag::in_file("syncer.to.checkpoint.password", "TEXT", "The user's password."),
        Flag::in_file(
            "syncer.to.checkpoint.encrypted_password",
            "TEXT",
            "The password as `binlogctl -cmd encrypt` prints it.",
        ),
        Flag::in_file(
            "syncer.to.checkpoint.security.ssl-ca",
            "FILE",
            "The CA certificate (PEM). It turns TLS on.",
        ),
        Flag::in_file("syncer.to.checkpoint.security.ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::in_file("syncer.to.checkpoint.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("syncer.to.checkpoint.security.cert-allowed-cn", "NAMES", "Ignored."),
    ],
);

const RELAY: Group = Group::new(
    "Relay log",
    &[
        Flag::text(
            "relay-log-dir",
            "DIR",
            "Write all changes to this directory first. If PD is gone at a start, the drainer applies them, so that the destination is consistent, and exits with code 3.",
        )
        .key("syncer.relay.log-dir"),
        Flag::integer("relay-max-file-size", "BYTES", "A new file of the relay log begins after this size.")
            .key("syncer.relay.max-file-size")
            .default("10485760"),
    ],
);

const FILTER: Group = Group::new(
    "Filter",
    &[
        Flag::list("ignore-schemas", "DB,…", "Skip these databases.")
            .key("syncer.ignore-schemas")
            .default("INFORMATION_SCHEMA,PERFORMANCE_SCHEMA,mysql"),
        Flag::switch("sync-ddl", "If false, do not replicate DDL.").key("syncer.sync-ddl").default("true"),
        Flag::in_file(
            "syncer.replicate-do-db",
            "NAMES",
            "Replicate only these databases. A name that begins with ~ is a regular expression.",
        ),
        Flag::in_file("syncer.replicate-do-table.db-name", "NAME", "Replicate only the tables in this list. This is a table's database."),
        Flag::in_file("syncer.replicate-do-table.tbl-name", "NAME", "Replicate only the tables in this list. This is a table's name."),
        Flag::in_file("syncer.ignore-table.db-name", "NAME", "Skip the tables in this list. This is a table's database."),
        Flag::in_file("syncer.ignore-table.tbl-name", "NAME", "Skip the tables in this list. This is a table's name."),
        Flag::in_file("syncer.ignore-txn-commit-ts", "TSOS", "Skip the transactions with these commit_ts."),
        Flag::in_file(
            "syncer.binlog-filter-rule.*.ignore-event",
            "EVENTS",
            "A named rule: skip these kinds of events, for example `delete` or `truncate table`.",
        ),
        Flag::in_file(
            "syncer.binlog-filter-rule.*.ignore-sql",
            "REGEXPS",
            "A named rule: skip DDL that matches one of these regular expressions.",
        ),
        Flag::in_file(
            "syncer.table-migrate-rule.binlog-filter-rule",
            "NAMES",
            "Apply these filter rules to the tables of `source`.",
        ),
        Flag::in_file(
            "syncer.table-migrate-rule.source.schema",
            "PATTERN",
            "The databases. `*` at the end, `?` and `[a-z]` are wildcards.",
        ),
        Flag::in_file("syncer.table-migrate-rule.source.table", "PATTERN", "The tables. Default: all."),
        Flag::in_file("syncer.table-migrate-rule.target.schema", "NAME", "Ignored."),
        Flag::in_file("syncer.table-migrate-rule.target.table", "NAME", "Ignored."),
        Flag::in_file("syncer.case-sensitive", "BOOL", "Distinguish upper and lower case in the patterns of `source`.")
            .default("false"),
        Flag::in_file(
            "syncer.unknown-ddl",
            "store|skip|stop",
            "What to do with a kind of DDL that this version does not know: change the tables as the DDL job describes (store), skip it, or stop.",
        )
        .default("store"),
        Flag::in_file(
            "syncer.recycle-bin",
            "DURATION",
            "Keep dropped and truncated tables for this long, for example 24h, so that RECOVER TABLE and FLASHBACK can be replicated. Default: do not keep them.",
        ),
    ],
);

const LOOPBACK: Group = Group::new(
    "Replication in both directions",
    &[
        Flag::switch(
            "loopback-control",
            "Mark written changes, and skip changes that carry the mark of this channel.",
        )
        .key("syncer.loopback-control"),
        Flag::integer("channel-id", "N", "The channel of -loopback-control.")
            .key("syncer.channel-id")
            .default("0"),
    ],
);

const NODE: Group = Group::new(
    "This drainer",
    &[
        Flag::text("data-dir", "DIR", "The directory for this drainer's own files.").default("data.drainer"),
        Flag::text("addr", "HOST:PORT", "Listen here. Default: this machine's first address, port 8249."),
        Flag::text(
            "advertise-addr",
            "HOST:PORT",
            "The address under which others reach this drainer. Default: -addr.",
        ),
        Flag::text("node-id", "NAME", "The name of this drainer. Default: HOSTNAME:PORT."),
    ],
);

const HTTP: Group = Group::new(
    "HTTP",
    &[
        Flag::integer(
            "synced-check-time",
            "MINUTES",
            "After this time without a transaction, /status reports Synced.",
        )
        .default("5"),
        HTTP_TOKEN_FILE,
        HTTP_GUARD_ALL,
        METRICS_ADDR,
        METRICS_INTERVAL,
    ],
);

const NOT_SUPPORTED: Group = Group {
    title: "Not supported yet",
    note: "Oracle. The drainer refuses settings that ask for it:",
    names_only: true,
    flags: &[
        Flag::in_file("syncer.to.oracle-service-name", "NAME", "For Oracle."),
        Flag::in_file("syncer.to.oracle-connect-string", "TEXT", "For Oracle."),
        Flag::in_file("syncer.to.checkpoint.oracle-service-name", "NAME", "For Oracle."),
        Flag::in_file("syncer.to.checkpoint.oracle-connect-string", "TEXT", "For Oracle."),
    ],
};

const COMPATIBILITY: Group = Group::compatibility(&[
    Flag::switch("enable-detect", "Ignored.").key("syncer.enable-detect").default(""),
    Flag::switch("disable-detect", "Ignored.").key("syncer.disable-detect").default(""),
    Flag::switch("safe-mode", "Ignored: statements that a crash may repeat are always idempotent.")
        .key("syncer.safe-mode"),
    Flag::switch("load-schema-snapshot", "Ignored: the schema comes from the pumps.")
        .key("syncer.load-schema-snapshot"),
    Flag::integer("cache-binlog-count", "N", "Ignored: -memory-budget limits the memory.")
        .key("")
        .default("8"),
    Flag::ignored("log-rotate", FlagKind::IgnoredValue),
    Flag::in_file("EtcdTimeout", "DURATION", "Ignored."),
    Flag::in_file("syncer.to.merge", "BOOL", "Ignored: rows are always merged."),
]);

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use binlog_cli::EarlyExit;

    use super::*;
    use crate::{Config, config::Syncer};

    fn load(args: &[&str]) -> Result<Config, EarlyExit> {
        PROGRAM.load(args.iter().map(OsString::from), |_| None)
    }

    #[test]
    fn the_help_fits_a_terminal() {
        let help = PROGRAM.help();
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    }

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&[("drainer", &PROGRAM)]);
        binlog_testkit::docs::check_generated("configuration.md", "drainer", &text);
    }

    #[test]
    fn the_command_line_reaches_the_settings() {
        let config = load(&["-c", "4", "-dest-db-type=SQLite", "--dest-path=/x.db", "-L", "debug"]).unwrap();
        assert_eq!((config.syncer.worker_count, config.syncer.db_type.as_str()), (4, "sqlite"));
        assert_eq!((config.syncer.to.path.as_str(), config.log_level.as_str()), ("/x.db", "debug"));
        assert_eq!(config.syncer.ignore_schemas.len(), 3);
    }

    #[test]
    fn a_file_of_the_original_is_read_and_strange_keys_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("drainer.toml");
        let text = r#"
            addr = "127.0.0.1:8249"
            detect-interval = 10
            pd-urls = "http://127.0.0.1:2379"
            compressor = ""
            [syncer]
            ignore-schemas = "INFORMATION_SCHEMA,PERFORMANCE_SCHEMA,mysql"
            txn-batch = 20
            worker-count = 16
            disable-dispatch = false
            db-type = "mysql"
            replicate-do-db = ["~^b.*", "s1"]
            ignore-txn-commit-ts = [5, 6]
            [[syncer.ignore-table]]
            db-name = "test"
            tbl-name = "~^a.*"
            [syncer.to]
            host = "127.0.0.1"
            user = "root"
            password = "secret"
            port = 3306
            [syncer.to.checkpoint]
            schema = "my_binlog"
        "#;
        std::fs::write(&path, text).unwrap();
        let config = load(&["-config", path.to_str().unwrap(), "-c=3"]).unwrap();
        assert_eq!((config.syncer.worker_count, config.detect_interval), (3, 10));
        assert_eq!(config.syncer.ignore_table[0].tbl_name, "~^a.*");
        assert_eq!(config.syncer.to.checkpoint.schema, "my_binlog");
        assert!(!format!("{config:?}").contains("secret"), "passwords are not to be logged");

        for table in [
            "",
            "syncer",
            "syncer.to",
            "syncer.to.security",
            "syncer.to.checkpoint.security",
            "syncer.relay",
            "syncer.binlog-filter-rule.x",
            "security",
        ] {
            let (header, prefix) = match table {
                "" => (String::new(), String::new()),
                table => (format!("[{table}]"), format!("{table}.")),
            };
            let path = path.to_str().unwrap();
            std::fs::write(path, format!("{header}\nstrange = 1")).unwrap();
            let expected = format!(
                "component drainer's config file {path} contained unknown configuration options: {prefix}strange"
            );
            let EarlyExit::Fatal { error, .. } = load(&["-config", path]).unwrap_err() else {
                panic!("{table}")
            };
            assert_eq!(error, expected);
        }
    }

    #[test]
    fn every_key_of_the_original_is_known_in_any_case() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("drainer.toml");
        let text = r#"
            ETCDTIMEOUT = "5s"
            [SECURITY]
            SSL-ca = ""
            CERT-allowed-CN = ["a"]
            [Syncer]
            SQL-mode = ""
            Ignore-Schemas = "a,b"
            [[Syncer.Ignore-Table]]
            DB-Name = "test"
            TBL-name = "~^a.*"
            [[Syncer.Table-Migrate-Rule]]
            Binlog-Filter-Rule = ["One"]
            Source = { Schema = "a", TABLE = "b" }
            [Syncer.Binlog-Filter-Rule.One]
            Ignore-Event = ["insert"]
            [Syncer.TO]
            Host = "127.0.0.1"
            Encrypted_Password = ""
            Read-Timeout = 5
            Kafka-Max-Message-Size = 1
            [Syncer.TO.Params]
            Time_Zone = "UTC"
            [Syncer.TO.Security]
            SSL-CA = "a"
            SSL-Cert = "c"
            [Syncer.TO.Checkpoint]
            Type = "mysql"
            [Syncer.TO.Checkpoint.Security]
            SSL-CA = "a"
            SSL-Key = "k"
        "#;
        std::fs::write(&path, text).unwrap();
        let config = load(&["-config", path.to_str().unwrap()]).unwrap();
        let Syncer { to, ignore_table, ignore_schemas, table_migrate_rule, binlog_filter_rule, .. } =
            config.syncer;
        assert_eq!((to.host.as_str(), to.security.ssl_cert.as_str()), ("127.0.0.1", "c"));
        assert_eq!((to.checkpoint.kind.as_str(), to.checkpoint.security.ssl_key.as_str()), ("mysql", "k"));
        assert_eq!(to.params.get("Time_Zone").map(String::as_str), Some("UTC"));
        assert_eq!((ignore_table[0].db_name.as_str(), ignore_schemas.len()), ("test", 2));
        assert_eq!(table_migrate_rule[0].source.table, "b");
        assert_eq!(binlog_filter_rule["One"].ignore_event, ["insert"]);
        assert_eq!(config.security.cert_allowed_cn, ["a"]);
    }
}
