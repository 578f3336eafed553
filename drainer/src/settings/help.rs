//! The drainer's help text.

use binlog_cli::Program;
use binlog_cli::declare::Section as _;
use binlog_cli::shared_flags::{LOG, TLS};

use crate::settings::config::Config;
use crate::settings::help_groups::{
    CHECKPOINT, COMPATIBILITY, COPY, DESTINATION, FILTER, HTTP, KAFKA, LOOPBACK, MYSQL_BINLOG,
    NODE, NOT_SUPPORTED, RELAY, ROUTES, SOURCE,
};

/// All settings of `drainer`, for the command line, the environment and the configuration file.
pub const PROGRAM: Program = Program {
    name: "drainer",
    usage: "drainer [FLAGS]",
    about: "Replicates the binlogs of a TiDB cluster from its pumps to another database, to files \
            or to Kafka.",
    main_flags: &[
        ("-pd-urls URL", "The PD of your cluster."),
        ("-config FILE", "Configures the downstream and table filters."),
        ("-source URL", "The upstream TiDB, for loads and checks."),
        ("-copy", "Run an initial load of the existing rows."),
        ("-c 1", "Apply each transaction atomically."),
        ("-repair", "Repair tables that differ."),
    ],
    examples: &[
        (
            "Replicate to the MySQL, MariaDB or TiDB that [syncer.to] in drainer.toml names:",
            "drainer -pd-urls http://pd:2379 -data-dir /data/drainer -config drainer.toml",
        ),
        (
            "Run an initial load, then a daily consistency check:",
            "drainer -pd-urls http://pd:2379 -source mysql://reader@tidb:4000 -copy \\\n  \
             -compare-every 24h -config drainer.toml",
        ),
        (
            "Replicate to an SQLite file, and start after a full backup:",
            "drainer -pd-urls http://pd:2379 -dest-db-type sqlite -dest-path copy.db \\\n  \
             -initial-commit-ts 443852055297916932",
        ),
    ],
    commands: &[],
    env_prefix: "BINLOG_SERVER_",
    settings: Config::flags,
    groups: &[
        SOURCE,
        DESTINATION,
        COPY,
        MYSQL_BINLOG,
        KAFKA,
        CHECKPOINT,
        RELAY,
        FILTER,
        ROUTES,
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

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use binlog_cli::EarlyExit;

    use super::*;
    use crate::settings::config::Syncer;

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
        binlog_testkit::docs::check_generated("reference/configuration.md", "drainer", &text);
    }

    #[test]
    fn the_command_line_reaches_the_settings() {
        let config =
            load(&["-c", "4", "-dest-db-type=SQLite", "--dest-path=/x.db", "-L", "debug"]).unwrap();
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
                "component drainer's config file {path} contained unknown configuration options: \
                 {prefix}strange"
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
        let Syncer {
            to, ignore_table, ignore_schemas, table_migrate_rule, binlog_filter_rule, ..
        } = config.syncer;
        assert_eq!((to.host.as_str(), to.security.ssl_cert.as_str()), ("127.0.0.1", "c"));
        assert_eq!(
            (to.checkpoint.kind.as_str(), to.checkpoint.security.ssl_key.as_str()),
            ("mysql", "k")
        );
        assert_eq!(to.params.get("Time_Zone").map(String::as_str), Some("UTC"));
        assert_eq!((ignore_table[0].db_name.as_str(), ignore_schemas.len()), ("test", 2));
        assert_eq!(table_migrate_rule[0].source.table, "b");
        assert_eq!(binlog_filter_rule["One"].ignore_event, ["insert"]);
        assert_eq!(config.security.cert_allowed_cn, ["a"]);
    }
}
