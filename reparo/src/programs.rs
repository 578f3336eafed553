//! The definition of each reparo command: its help text, its flags, and the flags that it rejects.

use binlog_cli::Program;
use binlog_cli::declare::Section as _;
use binlog_cli::shared_flags::LOG;

use crate::flags::Flags;
use crate::groups::{
    CHANGES, COMPATIBILITY, CONFLICTS, DDL, DESTINATION, DRILL, HISTOGRAM, INCIDENT, MEMORY,
    OLDER_NAMES, PARTS, RANGE, RESTORE, ROWS, SCHEMA, SEARCH, SOURCE, TABLES, TLS, UPDATES, WINDOW,
};
use crate::main_flags;
use crate::refused_flags::{
    READS_ONLY, REFUSED_BY_ACTIONS, REFUSED_BY_ACTIVITY, REFUSED_BY_BACKUP, REFUSED_BY_CHECK,
    REFUSED_BY_DIFF, REFUSED_BY_DRILL, REFUSED_BY_RESCUE, REFUSED_BY_UNDO, REFUSED_BY_WINDOW,
    REFUSED_DRY_RUN, REFUSED_LIVE, REFUSED_LOADING, REFUSED_RENAME, REFUSED_RESTART, RESTORE_ONLY,
};

/// `reparo` without a command, which runs a restore as the Go implementation does. Its help lists
/// all commands.
pub const PROGRAM: Program = Program {
    name: "reparo",
    usage: "reparo COMMAND [FLAGS]",
    about: "Inspects, undoes and restores the row changes of a TiDB cluster, using the binlogs in \
            its pumps.",
    main_flags: main_flags::WITHOUT_COMMAND,
    examples: &[
        ("After an accident, begin here:", "reparo rescue -live mysql://root@tidb:4000"),
        ("When did it happen?", "reparo activity -from pd://pd:2379"),
        ("Which rows?", "reparo look -from pd://pd:2379 -table shop.orders -key 4711"),
        (
            "Undo one transaction, and keep all other changes:",
            "reparo undo -from pd://pd:2379 -txn COMMIT_TS > undo.sql",
        ),
        (
            "Restore to just before the mistake, on top of a full backup:",
            "reparo restore -from pd://pd:2379 -full-backup backup.sql \\\n  -before '2026-11-22 \
             12:30 Europe/Berlin' -into mysql://root@db2:3306",
        ),
        (
            "Check the result:",
            "reparo check -from pd://pd:2379 -full-backup backup.sql \\\n  -before '2026-11-22 \
             12:30 Europe/Berlin' -into mysql://root@db2:3306",
        ),
    ],
    commands: &[
        ("rescue", "Find an accident, and recover the data."),
        ("activity", "Show what changed when, to locate a mistake."),
        ("look", "Show the changes of rows."),
        ("diff", "Show how rows differ between two points in time."),
        ("undo", "Undo selected changes, and keep all others."),
        ("restore", "Point-in-time recovery (PITR), or export changes as text."),
        ("check", "Compare a database with the binlogs."),
        ("actions", "Show who ran which undo, restore or drill in a database."),
        ("window", "Show what can be restored: binlogs, gaps and backups."),
        ("drill", "Rehearse a restore, for cron."),
        ("backup", "Copy a running database into files, as a full backup."),
        ("help COMMAND", "List the flags of a command."),
    ],
    env_prefix: "Reparo_",
    settings: Flags::flags,
    groups: &[
        SOURCE,
        RANGE,
        TABLES,
        DESTINATION,
        RESTORE,
        MEMORY,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[],
};

pub(crate) const RESTORE_PROGRAM: Program = Program {
    name: "reparo restore",
    usage: "reparo restore [FLAGS]",
    about: "Restores a database to a point in time (PITR): applies the binlogs since a full \
            backup, or since the start of the range. Without -into, writes the changes as text. \
            With -dry-run, shows the range and its gaps, rows, bytes, tables, DDL, and how long it \
            may take.",
    main_flags: main_flags::RESTORE,
    examples: &[
        (
            "Restore to just before a mistake:",
            "reparo restore -from pd://pd:2379 -full-backup backup.sql \\\n  -before COMMIT_TS \
             -into mysql://root@db2:3306",
        ),
        (
            "Restore alongside the live data:",
            "reparo restore -from pd://pd:2379 -full-backup backup.sql \\\n  -before COMMIT_TS \
             -into mysql://root@db:4000 \\\n  -db shop -rename shop:shop_restored",
        ),
        (
            "One table as it was, without a backup:",
            "reparo restore -from pd://pd:2379 -live mysql://root@db:4000 \\\n  -table shop.orders \
             -before COMMIT_TS -rename shop:shop_restored",
        ),
    ],
    commands: &[],
    ..PROGRAM
};

pub(crate) const RESCUE: Program = Program {
    name: "reparo rescue",
    usage: "reparo rescue -live mysql://USER@HOST:PORT [FLAGS]",
    about: "Lists the incidents of the last day, each with a command that undoes it while your \
            application is running. That command shows its plan and asks for confirmation.",
    main_flags: main_flags::RESCUE,
    examples: &[
        ("What has happened?", "reparo rescue -live mysql://root@tidb:4000"),
        (
            "A customer is gone:",
            "reparo rescue -live mysql://root@tidb:4000 -find alice@example.com",
        ),
        ("All changes of a table:", "reparo rescue -live mysql://root@tidb:4000 -table shop.users"),
    ],
    commands: &[],
    groups: &[
        SEARCH,
        INCIDENT,
        RESTORE.note("").own_help(&[
            ("live", "The TiDB to rescue. The password is in $Reparo_LIVE_DB_PASSWORD."),
            ("backup-time-zone", "For a backup by Dumpling: the time zone of the dumped TiDB."),
        ]),
        RANGE.own_help(&[("full-backup", "A backup with the rows that a DDL has removed.")]),
        TABLES,
        CHANGES,
        CONFLICTS,
        PARTS.note("To resume an interrupted rescue, run the same command again.").own_help(&[
            ("batch", "Commit after this many rows. Default: 2000."),
            ("rate", "Change at most this many rows per second. 0: no limit."),
        ]),
        SOURCE,
        DESTINATION.own_help(&[("format", "text or json. Default: text.")]),
        MEMORY,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[RESTORE_ONLY, REFUSED_RESTART, REFUSED_RENAME, REFUSED_BY_RESCUE],
    ..PROGRAM
};

pub(crate) const UNDO: Program = Program {
    name: "reparo undo",
    usage: "reparo undo [FLAGS]",
    about: "Undoes the changes of a range. Writes SQL that commits only if all rows are as the \
            binlogs say. With -into, changes the database itself. The report on standard error \
            names conflicts with later changes, and what cannot be undone.",
    main_flags: main_flags::UNDO,
    examples: &[
        ("Undo one transaction:", "reparo undo -from pd://pd:2379 -txn COMMIT_TS > undo.sql"),
        (
            "Undo a wrong UPDATE in a busy table:",
            "reparo undo -from pd://pd:2379 -txn COMMIT_TS -by-column \\\n  -leave-conflicts -into \
             mysql://root@tidb:4000",
        ),
        (
            "Undo a DROP or a TRUNCATE:",
            "reparo undo -from pd://pd:2379 -txn COMMIT_TS -with-ddl \\\n  -into \
             mysql://root@tidb:4000",
        ),
        (
            "Undo the deletes of five minutes in one table:",
            "reparo undo -from pd://pd:2379 -table shop.orders \\\n  -start '2026-11-22 12:00' \
             -stop '2026-11-22 12:05' \\\n  -where \"old.state = 'open'\" > undo.sql",
        ),
    ],
    commands: &[],
    groups: &[
        SOURCE,
        RANGE,
        TABLES,
        CHANGES,
        UPDATES,
        DDL,
        CONFLICTS,
        PARTS,
        HISTOGRAM,
        DESTINATION,
        RESTORE,
        MEMORY,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[RESTORE_ONLY, REFUSED_LIVE, REFUSED_RENAME, REFUSED_BY_UNDO],
    ..PROGRAM
};

pub(crate) const LOOK: Program = Program {
    name: "reparo look",
    usage: "reparo look [FLAGS]",
    about: "Shows the changes of rows in commit order.",
    main_flags: main_flags::LOOK,
    examples: &[
        (
            "The history of a row, even if its key changes:",
            "reparo look -from pd://pd:2379 -table shop.orders -key 4711",
        ),
        (
            "All orders that left a state, as JSON:",
            "reparo look -from pd://pd:2379 -table shop.orders \\\n  -where \"old.state = 'open'\" \
             -format json",
        ),
        (
            "All changes of a database, for DuckDB, Spark or Trino:",
            "reparo look -from pd://pd:2379 -db shop -format parquet -out history",
        ),
    ],
    commands: &[],
    groups: &[
        SOURCE,
        RANGE,
        TABLES,
        CHANGES,
        UPDATES,
        SEARCH,
        ROWS,
        DESTINATION,
        RESTORE,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[
        RESTORE_ONLY,
        REFUSED_LOADING,
        REFUSED_LIVE,
        REFUSED_RESTART,
        REFUSED_RENAME,
        READS_ONLY,
    ],
    ..PROGRAM
};

pub(crate) const ACTIVITY: Program = Program {
    name: "reparo activity",
    usage: "reparo activity [FLAGS]",
    about: "Shows what changed when: DROP and TRUNCATE statements, the rows of each table over \
            time, and the largest and the longest transactions.",
    main_flags: main_flags::ACTIVITY,
    examples: &[
        ("Everything that the pumps have:", "reparo activity -from pd://pd:2379"),
        (
            "Which columns of a table changed, and who ran the statements:",
            "reparo activity -from pd://pd:2379 -table shop.orders \\\n  -live \
             mysql://root@tidb:4000",
        ),
        (
            "One hour, in steps of ten seconds, with a chart:",
            "reparo activity -from pd://pd:2379 -by 10s -svg deletes.svg \\\n  -start '2026-11-22 \
             12:00' -stop '2026-11-22 13:00'",
        ),
    ],
    commands: &[],
    groups: &[
        SOURCE,
        RANGE,
        TABLES,
        HISTOGRAM,
        DESTINATION,
        RESTORE,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[
        RESTORE_ONLY,
        REFUSED_LOADING,
        REFUSED_RESTART,
        REFUSED_RENAME,
        READS_ONLY,
        REFUSED_BY_ACTIVITY,
    ],
    ..PROGRAM
};

pub(crate) const DIFF: Program = Program {
    name: "reparo diff",
    usage: "reparo diff [FLAGS]",
    about: "Shows how rows differ between the start and the end of a range, whatever happened to \
            them in between. Counts them by table on standard error. -format sql writes statements \
            that change the first state into the last one.",
    main_flags: main_flags::DIFF,
    examples: &[
        (
            "What did the deployment change?",
            "reparo diff -from pd://pd:2379 -db shop \\\n  -start '2026-11-22 12:00' -stop \
             '2026-11-22 13:00'",
        ),
        (
            "Deleted orders, as JSON:",
            "reparo diff -from pd://pd:2379 -table shop.orders -format json \\\n  -start \
             '2026-11-22 12:00' | jq 'select(.type == \"delete\").old'",
        ),
    ],
    commands: &[],
    groups: &[
        SOURCE,
        RANGE,
        TABLES,
        UPDATES,
        DESTINATION,
        RESTORE,
        MEMORY,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[
        RESTORE_ONLY,
        REFUSED_LOADING,
        REFUSED_LIVE,
        REFUSED_RESTART,
        REFUSED_RENAME,
        READS_ONLY,
        REFUSED_BY_DIFF,
    ],
    ..PROGRAM
};

pub(crate) const CHECK: Program = Program {
    name: "reparo check",
    usage: "reparo check [FLAGS]",
    about: "Compares a database with the binlogs: every row that the range changed, and all rows \
            of tables that it created. Tables that it dropped must not exist. The exit code is 0 \
            if nothing differs. Without -into, prints counts and digests of the range.",
    main_flags: main_flags::CHECK,
    examples: &[(
        "Check a restore. Use the flags of the restore:",
        "reparo check -from pd://pd:2379 -full-backup backup.sql \\\n  -before COMMIT_TS -into \
         mysql://root@db2:3306",
    )],
    commands: &[],
    flags_of_other_commands: &[
        RESTORE_ONLY,
        REFUSED_LIVE,
        REFUSED_RESTART,
        REFUSED_DRY_RUN,
        REFUSED_BY_CHECK,
    ],
    ..PROGRAM
};

pub(crate) const ACTIONS: Program = Program {
    name: "reparo actions",
    usage: "reparo actions -into DATABASE [FLAGS]",
    about: "Shows who ran which undo, restore or drill in a database, when, and how it ended. \
            `binlogctl actions` shows who changed the cluster.",
    main_flags: main_flags::ACTIONS,
    examples: &[("What has reparo done there?", "reparo actions -into mysql://root@db2:3306")],
    commands: &[],
    flags_of_other_commands: &[
        RESTORE_ONLY,
        REFUSED_LOADING,
        REFUSED_LIVE,
        REFUSED_RESTART,
        REFUSED_RENAME,
        REFUSED_DRY_RUN,
        REFUSED_BY_ACTIONS,
    ],
    ..PROGRAM
};

pub(crate) const WINDOW_PROGRAM: Program = Program {
    name: "reparo window",
    usage: "reparo window [FLAGS]",
    about: "Shows what can be restored: the binlogs of each pump, their gaps, and the full backups \
            that they continue. The exit code is 0 if a restore up to the present is possible.",
    main_flags: main_flags::WINDOW,
    examples: &[
        ("How far back can I go?", "reparo window -from pd://pd:2379"),
        ("Which backups can I use?", "reparo window -from pd://pd:2379 -full-backup /backups"),
    ],
    commands: &[],
    groups: &[
        SOURCE,
        WINDOW,
        TABLES,
        DESTINATION,
        RESTORE,
        MEMORY,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[
        RESTORE_ONLY,
        REFUSED_LOADING,
        REFUSED_LIVE,
        REFUSED_RESTART,
        REFUSED_RENAME,
        READS_ONLY,
        REFUSED_BY_WINDOW,
    ],
    ..PROGRAM
};

pub(crate) const DRILL_PROGRAM: Program = Program {
    name: "reparo drill",
    usage: "reparo drill [FLAGS]",
    about: "Rehearses a restore into a scratch database, compares the result with the binlogs, and \
            deletes it. The scratch database is a temporary SQLite file. With -into, it consists \
            of new databases on a server. The exit code is 0 only if everything was restored \
            correctly.",
    main_flags: main_flags::DRILL,
    examples: &[
        (
            "Every night, with an alert if it fails:",
            "reparo drill -from pd://pd:2379 \\\n  -metrics /var/lib/node_exporter/reparo.prom",
        ),
        (
            "With the full backup:",
            "reparo drill -from pd://pd:2379 -full-backup /backups/monday \\\n  -into \
             mysql://root@scratch:3306",
        ),
    ],
    commands: &[],
    groups: &[
        SOURCE,
        DRILL,
        RANGE,
        TABLES,
        DESTINATION,
        RESTORE,
        MEMORY,
        SCHEMA,
        TLS,
        LOG,
        OLDER_NAMES,
        COMPATIBILITY,
    ],
    flags_of_other_commands: &[REFUSED_RESTART, REFUSED_DRY_RUN, REFUSED_BY_DRILL],
    ..PROGRAM
};

pub(crate) const BACKUP: Program = Program {
    name: "reparo backup",
    usage: "reparo backup [FLAGS]",
    about: "Copies a running TiDB into a new directory, as a consistent snapshot. The files are in \
            Dumpling's format, compressed with zstd, so Dumpling's loaders accept them. `restore \
            -full-backup` continues with the binlogs. The database is only read.",
    main_flags: main_flags::BACKUP,
    examples: &[(
        "Back up everything, then restore to a later point in time:",
        "reparo backup -live mysql://root@db:4000 -out monday\nreparo restore -from pd://pd:2379 \
         -full-backup monday \\\n  -before COMMIT_TS -into mysql://root@db2:3306",
    )],
    commands: &[],
    flags_of_other_commands: &[REFUSED_BY_BACKUP],
    ..PROGRAM
};
