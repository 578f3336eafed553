//! The flags that a command refuses because they belong to other commands, with the reasons.

/// Pairs of a comma-separated list of flags and the reason why a command refuses them.
type RefusedFlags = &'static [(&'static str, &'static str)];

const FOR_RESTORES: &str = "works only for a restore";

pub(crate) const RESTORE_ONLY: RefusedFlags = &[(
    "continue, until-next-ddl, replay, txn-batch, c, safe-mode, overwrite-live, loaded, \
     allow-doubts",
    FOR_RESTORES,
)];

pub(crate) const REFUSED_LOADING: RefusedFlags = &[(
    "backup-time-zone, backup-escapes, backup-null, backup-max-row",
    "works only for a restore, `reparo check` and `reparo undo -with-ddl`",
)];

pub(crate) const REFUSED_LIVE: RefusedFlags =
    &[("live", "works only for a restore, `reparo backup` and `reparo activity`")];

pub(crate) const REFUSED_RESTART: RefusedFlags =
    &[("restart", "works only for a restore and `reparo undo`")];

pub(crate) const REFUSED_RENAME: RefusedFlags =
    &[("rename", "works only for a restore and `reparo check`")];

const NEVER_CHANGES: &str =
    "works only for a restore and `reparo undo`: this command never changes anything";

pub(crate) const REFUSED_DRY_RUN: RefusedFlags = &[("dry-run", NEVER_CHANGES)];

/// For commands that neither write to a database nor read from it.
pub(crate) const READS_ONLY: RefusedFlags = &[("dry-run, into", NEVER_CHANGES)];

pub(crate) const REFUSED_BY_UNDO: RefusedFlags = &[
    // Undo accepts these options in a configuration file, because the commands that `activity`
    // prints reuse its file.
    ("by, top, csv, svg", "works only for `reparo activity`"),
    ("sql-dialect", "chooses the form of DDL, but undo writes none"),
    ("archive-timezone", "works only with the binlog files of a drainer, which undo does not read"),
];

pub(crate) const REFUSED_BY_ACTIVITY: RefusedFlags = &[
    (
        "dest-type, dest-path",
        "has no effect here: activity writes to stdout, or to the files of -out, -csv and -svg",
    ),
    ("sql-dialect", "chooses the form of DDL, but activity writes none"),
    ("archive-timezone", "converts values, but activity shows none"),
];

pub(crate) const REFUSED_BY_BACKUP: RefusedFlags = &[
    (
        "from, archive-timezone, temp-dir, start, full-backup, after-tso, allow-gaps, continue, \
         until-next-ddl, restart, replay, memory, old-collations, unknown-ddl, from-pump, pd-urls, \
         cluster-dir, from-store, data-dir, start-datetime, start-tso, safe-mode",
        "has no effect here: backup reads no binlogs",
    ),
    (
        "into, format, rename, sql-dialect, txn-batch, overwrite-live, dest-type",
        "has no effect here: backup writes a directory (-out)",
    ),
];

pub(crate) const REFUSED_BY_DIFF: RefusedFlags = &[(
    "archive-timezone",
    "works only with the binlog files of a drainer, which diff does not read",
)];

pub(crate) const REFUSED_BY_CHECK: RefusedFlags =
    &[("sql-dialect", "chooses the form of DDL, but check writes none")];

pub(crate) const REFUSED_BY_ACTIONS: RefusedFlags = &[(
    "from, archive-timezone, temp-dir, start, stop, before, full-backup, after-tso, allow-gaps, \
     db, table, sql-dialect, memory, old-collations, unknown-ddl, ssl-ca, ssl-cert, ssl-key, \
     from-pump, pd-urls, cluster-dir, from-store, data-dir, start-datetime, stop-datetime, \
     start-tso, stop-tso",
    "has no effect here: actions reads no binlogs",
)];

pub(crate) const REFUSED_BY_WINDOW: RefusedFlags = &[
    ("db, table", "selects rows, but window shows none"),
    ("out", "has no effect here: window writes to stdout"),
    ("sql-dialect", "chooses the form of DDL, but window writes none"),
    ("archive-timezone", "converts values, but window shows none"),
];

pub(crate) const REFUSED_BY_DRILL: RefusedFlags = &[
    (
        "continue, until-next-ddl, overwrite-live, loaded",
        "has no effect here: each drill restores into a new scratch database",
    ),
    ("replay, txn-batch, safe-mode", FOR_RESTORES),
    ("format, out", "has no effect here: drill writes a report to stdout"),
    ("sql-dialect", "chooses the form of DDL, but drill writes none"),
    (
        "archive-timezone",
        "works only with the binlog files of a drainer, which drill does not read",
    ),
];

pub(crate) const REFUSED_BY_RESCUE: RefusedFlags = &[
    (
        "txn, by-column, with-dependents, overwrite, leave-conflicts, seen-tso, of-undo, \
         allow-gaps",
        "works only for `reparo undo`: a rescue chooses what is safe",
    ),
    (
        "into, out, dest-type, dest-path, sql-dialect",
        "has no effect here: a rescue changes the database of -live",
    ),
    ("before, stop-datetime, stop-tso", "has no effect here: -stop ends the search"),
    (
        "archive-timezone, data-dir",
        "works only with the binlog files of a drainer, which a rescue does not read",
    ),
];
