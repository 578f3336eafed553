//! The option groups in the help text. They also declare the options that have no field in
//! `Config`.

use binlog_cli::shared_flags::{HTTP_GUARD_ALL, HTTP_TOKEN_FILE, METRICS_ADDR, METRICS_INTERVAL};
use binlog_cli::{Flag, FlagKind, Group};

pub(crate) const SOURCE: Group = Group::new("Source", &[]);

pub(crate) const DESTINATION: Group = Group::new(
    "Destination",
    &[
        Flag::in_file(
            "syncer.to.security.ssl-ca",
            "FILE",
            "The CA certificate (PEM). It turns TLS on.",
        ),
        Flag::in_file(
            "syncer.to.security.ssl-cert",
            "FILE",
            "The client certificate (PEM). For mysql-binlog: the certificate of the MySQL port.",
        ),
        Flag::in_file("syncer.to.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file(
            "syncer.to.security.cert-allowed-cn",
            "NAMES",
            "Only for mysql-binlog: the common names that a client's certificate may have.",
        ),
        Flag::in_file(
            "syncer.to.params.*",
            "TEXT",
            "Session variables. `time_zone` is the zone for DDL that does not name one.",
        ),
    ],
);

pub(crate) const COPY: Group = Group::new(
    "Copy, compare, repair",
    &[
        Flag::in_file(
            "source.security.ssl-ca",
            "FILE",
            "The CA certificate (PEM). It turns TLS on.",
        ),
        Flag::in_file("source.security.ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::in_file("source.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("source.security.cert-allowed-cn", "NAMES", "Ignored."),
    ],
);

pub(crate) const MYSQL_BINLOG: Group = Group::new("MySQL's binlog", &[]);

pub(crate) const ROUTES: Group = Group::new(
    "Routes",
    &[
        Flag::in_file(
            "syncer.route.source.schema",
            "NAME",
            "The upstream database to rename downstream.",
        ),
        Flag::in_file("syncer.route.source.table", "NAME", "Rename only this table. Default: all."),
        Flag::in_file("syncer.route.target.schema", "NAME", "The downstream database."),
        Flag::in_file(
            "syncer.route.target.table",
            "NAME",
            "The downstream table. Default: the same name.",
        ),
    ],
);

pub(crate) const KAFKA: Group = Group::new(
    "Kafka",
    &[Flag::in_file(
        "syncer.to.kafka.*",
        "VALUE",
        "Properties of librdkafka, such as `compression.type` or `sasl.username`.",
    )],
);

pub(crate) const CHECKPOINT: Group = Group::new(
    "Checkpoint",
    &[
        Flag::in_file(
            "syncer.to.checkpoint.security.ssl-ca",
            "FILE",
            "The CA certificate (PEM). It turns TLS on.",
        ),
        Flag::in_file(
            "syncer.to.checkpoint.security.ssl-cert",
            "FILE",
            "The client certificate (PEM).",
        ),
        Flag::in_file(
            "syncer.to.checkpoint.security.ssl-key",
            "FILE",
            "The key of this certificate (PEM).",
        ),
        Flag::in_file("syncer.to.checkpoint.security.cert-allowed-cn", "NAMES", "Ignored."),
    ],
);

pub(crate) const RELAY: Group = Group::new("Relay log", &[]);

pub(crate) const FILTER: Group = Group::new(
    "Filter",
    &[
        Flag::in_file(
            "syncer.replicate-do-table.db-name",
            "NAME",
            "Replicate only the tables in this list. This is a table's database.",
        ),
        Flag::in_file(
            "syncer.replicate-do-table.tbl-name",
            "NAME",
            "Replicate only the tables in this list. This is a table's name.",
        ),
        Flag::in_file(
            "syncer.ignore-table.db-name",
            "NAME",
            "Skip the tables in this list. This is a table's database.",
        ),
        Flag::in_file(
            "syncer.ignore-table.tbl-name",
            "NAME",
            "Skip the tables in this list. This is a table's name.",
        ),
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
        Flag::in_file(
            "syncer.table-migrate-rule.source.table",
            "PATTERN",
            "The tables. Default: all.",
        ),
        Flag::in_file("syncer.table-migrate-rule.target.schema", "NAME", "Ignored."),
        Flag::in_file("syncer.table-migrate-rule.target.table", "NAME", "Ignored."),
    ],
);

pub(crate) const LOOPBACK: Group = Group::new("Replication in both directions", &[]);

pub(crate) const NODE: Group = Group::new("This drainer", &[]);

pub(crate) const HTTP: Group =
    Group::new("HTTP", &[HTTP_TOKEN_FILE, HTTP_GUARD_ALL, METRICS_ADDR, METRICS_INTERVAL]);

pub(crate) const NOT_SUPPORTED: Group = Group {
    title: "Not supported",
    note: "Oracle. The drainer refuses settings that ask for it:",
    names_only: true,
    flags: &[],
    own_help: &[],
};

pub(crate) const COMPATIBILITY: Group = Group::compatibility(&[
    Flag::integer("cache-binlog-count", "N", "Ignored: -memory-budget limits the memory.")
        .key("")
        .default("8"),
    Flag::ignored("log-rotate", FlagKind::IgnoredValue),
    Flag::in_file("EtcdTimeout", "DURATION", "Ignored."),
]);
