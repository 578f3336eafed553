//! The sections of the help text, and the flags that have no field in [`Flags`](crate::Flags).

use binlog_cli::{Flag, Group};

pub(crate) const SOURCE: Group = Group::new("Source", &[]);

pub(crate) const RANGE: Group = Group::new("Range", &[]).note(
    "TIME is 2h (ago), 'yesterday 14:00', 12:57 (the last one), '2026-11-22 12:57:55', \
     '2026-11-22 12:57 Europe/Berlin', 2026-11-22T12:57:55Z, seconds or milliseconds since 1970, \
     a TSO or a commit_ts.",
);

pub(crate) const WINDOW: Group = Group::new(
    "Backups",
    &[
        Flag::list(
            "full-backup",
            "PATH,…",
            "Show whether the binlogs continue this full backup, and up to which point in time. A \
             directory may contain several backups.",
        )
        .repeatable(),
        Flag::switch("allow-gaps", "Also read the stores of pumps that crashed."),
        Flag::text(
            "time-zone",
            "ZONE",
            "The time zone of displayed times. Default: the zone of this machine.",
        ),
    ],
);

pub(crate) const SEARCH: Group = Group::new("Search", &[]);

pub(crate) const INCIDENT: Group = Group::new("Incident", &[]);

pub(crate) const DRILL: Group = Group::new("Drill", &[]);

pub(crate) const TABLES: Group = Group::new(
    "Tables",
    &[
        Flag::list(
            "mask",
            "DB.TABLE.COLUMN,…",
            "Hide the values of these columns, for example shop.users.email or '*.*.email', in all \
             output, errors and logs. They are still written to a database.",
        )
        .repeatable(),
        Flag::in_file("replicate-do-table.db-name", "NAME", "Only these tables: the database."),
        Flag::in_file("replicate-do-table.tbl-name", "NAME", "Only these tables: the table."),
        Flag::in_file("replicate-ignore-table.db-name", "NAME", "Skip these tables: the database."),
        Flag::in_file("replicate-ignore-table.tbl-name", "NAME", "Skip these tables: the table."),
    ],
);

pub(crate) const CHANGES: Group = Group::new("Changes", &[]);

pub(crate) const UPDATES: Group = Group::new("Updates", &[]);

pub(crate) const DDL: Group = Group::new("DDL", &[]);

pub(crate) const CONFLICTS: Group = Group::new("Conflicts", &[])
    .note("A row that changed again after the changes to undo is a conflict. The report names it.");

pub(crate) const PARTS: Group = Group::new("Large undos", &[]).note(
    "To resume an interrupted undo, run the same command again, but without -restart. -restart \
     starts another one instead.",
);

pub(crate) const ROWS: Group = Group::new("Rows", &[]);

pub(crate) const HISTOGRAM: Group = Group::new("Histogram", &[]);

pub(crate) const DESTINATION: Group = Group::new(
    "Destination",
    &[
        Flag::in_file(
            "dest-db.security.ssl-ca",
            "FILE",
            "The CA certificate (PEM). It turns TLS on.",
        ),
        Flag::in_file("dest-db.security.ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::in_file("dest-db.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("dest-db.security.cert-allowed-cn", "NAMES", "Ignored."),
        Flag::in_file(
            "live-db.security.ssl-ca",
            "FILE",
            "The CA certificate for -live; empty: none. Without this section: as in dest-db.",
        ),
        Flag::in_file("live-db.security.ssl-cert", "FILE", "The client certificate (PEM)."),
        Flag::in_file("live-db.security.ssl-key", "FILE", "The key of this certificate (PEM)."),
        Flag::in_file("live-db.security.cert-allowed-cn", "NAMES", "Ignored."),
    ],
);

pub(crate) const RESTORE: Group = Group::new("Restore", &[])
    .note("To resume an interrupted restore, run the same command again.");

pub(crate) const MEMORY: Group = Group::new("Memory", &[]);

pub(crate) const SCHEMA: Group = Group::new("Schema", &[]);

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

/// The flags that predate `-from`, `-start`, `-stop`, `-into`, `-format` and `-out`. They still
/// work as before.
pub(crate) const OLDER_NAMES: Group = Group::new("Older names", &[])
    .note("These work, too. docs/reference/configuration.md explains them:")
    .names_only();

pub(crate) const COMPATIBILITY: Group = Group::compatibility(&[Flag::switch(
    "safe-mode",
    "Ignored: statements that a crash may repeat are always idempotent.",
)]);
