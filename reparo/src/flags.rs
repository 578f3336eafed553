//! The flags of all commands in groups, with their help texts.

use binlog_cli::{Flag, Group};

/// The value of a flag that leaves the decision to the files.
pub(crate) const AUTO: &str = "auto";

pub(crate) const SOURCE: Group = Group::new(
    "Source",
    &[
        Flag::list(
            "from",
            "WHERE",
            "pd://HOST:PORT: all pumps that are registered in this PD. tikv://HOST:PORT, also with the address of PD: the last minutes from TiKV itself, \
             without any pump. A directory: the data of a stopped pump, an embedded cluster, or the binlog files of a \
             drainer. s3://BUCKET/PREFIX: the archives of pumps, or binlog files. Repeat it to add the data of a dead pump to those that run.",
        )
        .repeatable(),
        Flag::text(
            "archive-timezone",
            "ZONE",
            "The time zone of the host whose original drainer wrote the binlog files. They have TIMESTAMPs in this zone. Default: the zone of this machine.",
        ),
        Flag::text(
            "temp-dir",
            "DIR",
            "The directory for temporary files, for example of large transactions. Default: the system's.",
        ),
    ],
);

pub(crate) const RANGE: Group = Group::new(
    "Range",
    &[
        Flag::text("start", "TIME", "Start at this moment or transaction."),
        Flag::text("stop", "TIME", "Stop after this moment or transaction."),
        Flag::text("before", "TIME", "Stop before this moment or transaction. `latest`: take everything there is."),
        Flag::text(
            "time-zone",
            "ZONE",
            "The time zone of TIMEs without one, and of all times that people read: UTC, +08:00 or Europe/Berlin. Default: the zone of this machine.",
        ),
        Flag::text(
            "full-backup",
            "PATH",
            "Start where this full backup ends: a directory of `reparo backup`, Dumpling or mydumper, BR's `backupmeta`, or a dump by mysqldump --master-data. \
             `reparo restore` loads a directory first. The backup can be in a bucket: s3://BUCKET/PREFIX.",
        ),
        Flag::integer("after-tso", "TSO", "Start after this TSO, for example the one of a backup.").default("0"),
        Flag::switch("allow-gaps", "Continue if binlogs in the range are purged or missing. The summary lists the gaps."),
    ],
)
.note(
    "TIME is 12:57 (the last one), '2026-11-22 12:57:55', '2026-11-22 12:57 Europe/Berlin', 2026-11-22T12:57:55Z, seconds or milliseconds since 1970, a TSO or a commit_ts.",
);

pub(crate) const WINDOW: Group = Group::new(
    "Backups",
    &[
        Flag::list(
            "full-backup",
            "PATH,…",
            "Whether the binlogs continue this full backup, and up to which moment. A directory may contain several backups.",
        )
        .repeatable(),
        Flag::switch("allow-gaps", "Also read the stores of pumps that ended in a crash."),
        Flag::text("time-zone", "ZONE", "The time zone of all times that people read. Default: the zone of this machine."),
    ],
);

pub(crate) const DRILL: Group = Group::new(
    "Drill",
    &[
        Flag::text(
            "last",
            "DURATION",
            "Restore this time up to now, if neither a start nor a backup is given: 30m, 3h, or 2 for two days. Default: 3h.",
        ),
        Flag::text(
            "metrics",
            "FILE",
            "Write the result to this file for Prometheus, in the directory of the node exporter's textfile collector. Its name must end with .prom.",
        ),
    ],
);

pub(crate) const TABLES: Group = Group::new(
    "Tables",
    &[
        Flag::list("db", "DB,…", "Only these databases. * stands for any text, ? for any character.")
            .repeatable(),
        Flag::list("table", "DB.TABLE,…", "Only these tables, for example 'shop.*'.").repeatable(),
        Flag::list(
            "mask",
            "DB.TABLE.COLUMN,…",
            "Hide the values of these columns, for example shop.users.email or '*.*.email', in all output, errors and logs. A database still gets them.",
        )
        .repeatable(),
        Flag::in_file(
            "replicate-do-db",
            "NAMES",
            "Only these databases. A name that begins with ~ is a regular expression.",
        ),
        Flag::in_file("replicate-do-table.db-name", "NAME", "Only these tables: the database."),
        Flag::in_file("replicate-do-table.tbl-name", "NAME", "Only these tables: the table."),
        Flag::in_file("replicate-ignore-db", "NAMES", "Skip these databases."),
        Flag::in_file("replicate-ignore-table.db-name", "NAME", "Skip these tables: the database."),
        Flag::in_file("replicate-ignore-table.tbl-name", "NAME", "Skip these tables: the table."),
    ],
);

pub(crate) const CHANGES: Group = Group::new(
    "Changes",
    &[
        Flag::text(
            "where",
            "CONDITION",
            "Only rows for which this is true, before or after the change: \"id = 5 AND old.state = 'open'\".",
        ),
        Flag::text("txn", "TSO,…", "Only the transactions with one of these as commit_ts or start_ts. COMMIT_TS-START_TS names exactly one.")
            .repeatable(),
    ],
);

pub(crate) const CONFLICTS: Group = Group::new(
    "Conflicts",
    &[
        Flag::switch(
            "overwrite",
            "Also undo rows that changed again later. Those later changes are lost.",
        ),
        Flag::switch(
            "leave-conflicts",
            "In a database: skip rows that changed again later, and undo the rest. Without this flag, such rows stop the undo.",
        ),
        Flag::integer("seen-tso", "TSO", "Look for conflicting later changes up to this TSO. 0: up to now.")
            .default("0"),
    ],
)
.note("A row that changed again after the changes to undo is a conflict. The report names it.");

pub(crate) const PARTS: Group = Group::new(
    "Large undos",
    &[
        Flag::integer(
            "batch",
            "ROWS",
            "In a database: check all rows, then commit after this many. 0: all rows in one transaction, which TiDB refuses above 1 GiB (before version 6.5: 100 MiB).",
        )
        .default("0"),
        Flag::text(
            "of-undo",
            "ID",
            "Only changes that this undo made in the database. In TiDB, each undo prints the command with this flag.",
        ),
    ],
)
.note("To resume an interrupted undo, run the same command again, but without -restart. -restart starts another one instead.");

pub(crate) const ROWS: Group = Group::new(
    "Rows",
    &[
        Flag::text(
            "key",
            "KEY",
            "Only the row with this key: values separated by commas, or columns by name, as in id=5. Needs -table.",
        ),
        Flag::integer("limit", "N", "Stop after this many changes. 0: show all.").default("0"),
    ],
);

pub(crate) const HISTOGRAM: Group = Group::new(
    "Histogram",
    &[
        Flag::text("by", "DURATION", "The length of an interval: 10s, 1m, 2h, 1d.").default("1m"),
        Flag::integer("top", "N", "How many tables and transactions to show.").default("10"),
        Flag::text("csv", "FILE", "Write the histogram of all tables to this new file."),
        Flag::text("svg", "FILE", "Draw the busiest tables into this new file."),
    ],
);

pub(crate) const DESTINATION: Group = Group::new(
    "Destination",
    &[
        Flag::text(
            "into",
            "DATABASE",
            "mysql://USER@HOST:PORT (also MariaDB and TiDB) or sqlite:FILE. The password is in $Reparo_DEST_DB_PASSWORD, or in the configuration file.",
        ),
        Flag::text(
            "format",
            "FORMAT",
            "The form of the output: text, sql, json, csv, or csv-excel for spreadsheets. look and diff also write parquet, into the directory of -out. activity, check and actions write text or json. Default: text.",
        ),
        Flag::text(
            "out",
            "PATH",
            "Write to this new file, or backup directory. A directory can be s3://BUCKET/PREFIX. Default: standard output.",
        ),
        Flag::switch("dry-run", "Only show what would be done."),
        Flag::list("rename", "OLD:NEW,…", "Restore databases under other names, beside the live data."),
        Flag::text(
            "sql-dialect",
            "DIALECT",
            "The server for which -format sql writes DDL: mariadb, mysql or tidb.",
        )
        .default("mariadb"),
        Flag::integer("c", "N", "Connections that work in parallel.").key("worker-count").default("16"),
        Flag::integer("txn-batch", "ROWS", "Rows in one statement at the destination.").default("20"),
        Flag::in_file("dest-db.host", "HOST", "The database's host."),
        Flag::in_file("dest-db.port", "PORT", "The database's port."),
        Flag::in_file("dest-db.user", "NAME", "The user."),
        Flag::in_file("dest-db.password", "TEXT", "The user's password. Default: $Reparo_DEST_DB_PASSWORD."),
        Flag::in_file("dest-db.password-file", "FILE", "A file with the password, instead of `password`."),
        Flag::in_file("dest-db.security.ssl-ca", "FILE", "The CA certificate (PEM). It turns TLS on."),
        Flag::in_file("dest-db.security.ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::in_file("dest-db.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("dest-db.security.cert-allowed-cn", "NAMES", "Ignored."),
    ],
);

pub(crate) const RESTORE: Group = Group::new(
    "Restore",
    &[
        Flag::switch(
            "overwrite-live",
            "Restore even if somebody changed rows in the destination. Those changes are lost.",
        ),
        Flag::switch(
            "loaded",
            "You have loaded the backup of -full-backup yourself, so only apply the binlogs after it.",
        ),
        Flag::text(
            "backup-time-zone",
            "ZONE",
            "The time zone of the TIMESTAMPs in a backup by Dumpling, which does not save it: that of the dumped TiDB, such as +08:00.",
        ),
        Flag::text(
            "backup-escapes",
            "true|false|auto",
            "Dumpling's --escape-backslash for this backup. auto: read the files first, and take true unless they show otherwise.",
        )
        .default(AUTO),
        Flag::text("backup-null", "TEXT", "Dumpling's --csv-null-value for this backup. auto: what the files show.").default(AUTO),
        Flag::text("backup-max-row", "SIZE", "Refuse a backup with a longer row.").default("256MiB"),
        Flag::switch("allow-doubts", "End with the exit code 0 although tables are in doubt. The summary names them."),
        Flag::switch("continue", "Start where the last restore into this destination ended."),
        Flag::switch(
            "until-next-ddl",
            "Stop before the next DDL. Add -continue to the same command to apply that DDL and stop before the one after it.",
        ),
        Flag::switch("restart", "Start anew in a destination where another restore or undo was interrupted."),
        Flag::text(
            "live",
            "DATABASE",
            "A running TiDB, which is only read: mysql://USER@HOST:PORT. `restore` copies its tables as they were at -before, without a backup: to -into, or with \
             -rename into another database there. The password is in $Reparo_LIVE_DB_PASSWORD; default: that of the destination.",
        ),
        Flag::switch(
            "replay",
            "Apply every change of a row in a database. Without this flag, reparo writes each row once, as it is at the end, which is faster.",
        ),
    ],
)
.note("To resume an interrupted restore, run the same command again.");

pub(crate) const MEMORY: Group = Group::new(
    "Memory",
    &[Flag::text("memory", "SIZE", "Memory for rows. Rows that do not fit go to temporary files.")
        .default("512MiB")],
);

pub(crate) const SCHEMA: Group = Group::new(
    "Schema",
    &[
        Flag::switch(
            "old-collations",
            "Set this if the cluster was created before TiDB 6.0: it compares texts by their bytes. With pd://…, reparo finds out by itself.",
        ),
        Flag::text(
            "unknown-ddl",
            "store|skip|stop",
            "What to do with a kind of DDL that this version does not know: change the tables as the DDL job describes (store), skip it, or stop.",
        )
        .default("store"),
    ],
);

pub(crate) const TLS: Group = Group::new(
    "TLS",
    &[
        Flag::text("ssl-ca", "FILE", "The CA certificate of pumps and PD (PEM). It turns TLS on.")
            .key("security.ssl-ca"),
        Flag::text("ssl-cert", "FILE", "The client certificate (PEM).").key("security.ssl-cert"),
        Flag::text("ssl-key", "FILE", "The key of this certificate (PEM).").key("security.ssl-key"),
        Flag::in_file("security.cert-allowed-cn", "NAMES", "Ignored."),
    ],
);

/// The flags that predate `-from`, `-start`, `-stop`, `-into`, `-format` and `-out`. They still work as before.
pub(crate) const OLDER_NAMES: Group = Group::new(
    "Older names",
    &[
        Flag::text(
            "from-pump",
            "[HOST:PORT,…]",
            "Read from these pumps. Without a value: from all pumps in the registry.",
        )
        .implied_value(REGISTRY),
        Flag::list("pd-urls", "URL,…", "Addresses of PD, which has the registry of pumps."),
        Flag::text("cluster-dir", "DIR", "The directory of a cluster without PD."),
        Flag::list(
            "from-store",
            "PATH,…",
            "Read the data directories of stopped pumps, or the archives under s3://BUCKET/PREFIX; changes nothing there. Add -from-pump if other pumps still run.",
        )
        .repeatable(),
        Flag::text("data-dir", "PATH", "Read the binlog files of a drainer in this directory or bucket."),
        Flag::text("start-datetime", "TIME", "Start here, inclusive. Overrides -start-tso."),
        Flag::text("stop-datetime", "TIME", "Stop here, inclusive. Overrides -stop-tso."),
        Flag::integer("start-tso", "TSO", "Start here, inclusive. 0: at the beginning.").default("0"),
        Flag::integer("stop-tso", "TSO", "Stop here, inclusive. 0: at the end.").default("0"),
        Flag::text(
            "dest-type",
            "TYPE",
            "Text: print, sql, json or csv. A database: mysql (also for MariaDB), tidb or sqlite. memory: only read and check all binlogs. Default: print.",
        ),
        Flag::text(
            "dest-path",
            "FILE",
            "The SQLite file, or a new file for text. Default for text: standard output.",
        ),
    ],
)
.note("These still work. docs/configuration.md explains them:")
.names_only();

pub(crate) const COMPATIBILITY: Group = Group::compatibility(&[Flag::switch(
    "safe-mode",
    "Ignored: statements that a crash may repeat are always idempotent.",
)]);

/// The implied value of a bare `-from-pump`: read from all pumps in the registry.
pub(crate) const REGISTRY: &str = "registry";
/// The value of `from-pump` that `-from tikv://…` is translated to.
pub(crate) const TIKV: &str = "tikv://";
