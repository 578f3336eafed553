//! The most important flags, which each command's help text lists first.

type Entry = (&'static str, &'static str);

const FROM: Entry = ("-from pd://HOST:PORT", "Read from the pumps registered in this PD.");
const FROM_PUMP: Entry = ("-from-pump", "Read directly from the pumps of -pd-urls.");
const START: Entry = ("-start TIME", "Start here, for example at 12:30.");
const BEFORE: Entry = ("-before TIME", "End before this time or commit_ts.");
const TABLE: Entry = ("-table DB.TABLE", "Only this table.");
const DRY_RUN: Entry = ("-dry-run", "Only show what would be done.");

pub(crate) const WITHOUT_COMMAND: &[Entry] = &[FROM, FROM_PUMP];

pub(crate) const RESCUE: &[Entry] = &[
    ("-live mysql://…", "Your TiDB, as mysql://USER@HOST:4000."),
    ("-find TEXT", "Search for changes with this text in a value."),
    ("-table DB.TABLE", "All changes of this table."),
    ("-start TIME", "Search from here, instead of the last day."),
    ("-incident ID,…", "Undo these incidents, after confirmation."),
    ("-yes", "Skip the confirmation."),
];

pub(crate) const RESTORE: &[Entry] = &[
    FROM,
    FROM_PUMP,
    ("-full-backup PATH", "The backup to start from."),
    BEFORE,
    ("-into mysql://…", "The server to restore into."),
    ("-rename OLD:NEW", "Restore a database under another name."),
];

pub(crate) const UNDO: &[Entry] = &[
    FROM,
    ("-txn COMMIT_TS", "The transaction, as `reparo activity` shows it."),
    ("-into mysql://…", "Change this database, instead of writing SQL."),
    ("-by-column", "Keep later changes of other columns."),
    ("-with-ddl", "Undo a DROP or a TRUNCATE."),
    DRY_RUN,
];

pub(crate) const LOOK: &[Entry] =
    &[FROM, TABLE, ("-key KEY", "Only the row with this key."), START];

pub(crate) const ACTIVITY: &[Entry] =
    &[FROM, START, ("-table DB.TABLE", "Only this table, with its updates in groups.")];

pub(crate) const DIFF: &[Entry] =
    &[FROM, TABLE, START, ("-stop TIME", "Compare with the rows at this time.")];

pub(crate) const CHECK: &[Entry] = &[
    FROM,
    ("-full-backup PATH", "The backup that the restore started from."),
    BEFORE,
    ("-into mysql://…", "The server to check."),
];

pub(crate) const ACTIONS: &[Entry] = &[("-into mysql://…", "The server that reparo has changed.")];

pub(crate) const WINDOW: &[Entry] =
    &[FROM, ("-full-backup PATH", "A backup, or a directory of backups.")];

pub(crate) const DRILL: &[Entry] = &[
    FROM,
    ("-last DURATION", "How much of the binlogs to restore."),
    ("-metrics FILE", "The result, for Prometheus' node exporter."),
];

pub(crate) const BACKUP: &[Entry] = &[
    ("-live mysql://…", "Your TiDB, as mysql://USER@HOST:4000."),
    ("-out DIR", "The new backup."),
    ("-db DB", "Only this database."),
];
