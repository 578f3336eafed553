//! The message of each [`Error`].

use std::fmt;

use crate::Error;

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Range(error) => fmt::Display::fmt(error, f),
            Error::Config(text) => write!(f, "{text}"),
            Error::NoStop => write!(
                f,
                "a restore into a database needs a stop. Without one, it would repeat the \
                 mistake. Add -before with the time or the commit_ts of the mistake, which \
                 `reparo activity` shows. -before latest restores everything there is"
            ),
            Error::SourceCluster { databases } => write!(
                f,
                "the downstream is the cluster that the binlogs come from: a restore would \
                 replace live rows with old ones in {databases}. Restore into new databases \
                 (-rename shop:shop_restored), or undo only the mistake (`reparo undo`). In this \
                 cluster, reparo restores only tables that were dropped after the stop, and that \
                 you have recreated from a backup"
            ),
            Error::AlreadyRestored { why } => write!(
                f,
                "this restore was completed before, and a second run may double rows. Reparo \
                 cannot check all of its result: {why}. If you have emptied these tables or \
                 loaded them again since, add -restart. For later changes, give -continue in \
                 place of -full-backup and the start"
            ),
            Error::InPlace(error) => fmt::Display::fmt(error, f),
            Error::NewNameTaken { table } => write!(
                f,
                "the downstream already has the table {table}. Choose another new name with \
                 -rename, or drop that database first. -overwrite-live restores into it"
            ),
            Error::LiveDestination { rows } => write!(
                f,
                "the downstream is in use: somebody has changed its rows, or the range is \
                 already restored there. A restore would overwrite or duplicate rows: {rows}. \
                 Restore into new databases (-rename shop:shop_restored) or another downstream, \
                 undo only the mistake (`reparo undo`), or overwrite the rows (-overwrite-live)"
            ),
            Error::RestoreOnlyFlag(flag) => write!(f, "{flag} works only for a restore"),
            Error::ReaderPanicked { position } => write!(
                f,
                "a panic ended reading after {position}. This is a bug: please report it with the \
                 panic message"
            ),
            Error::Sink { position, .. } => {
                write!(f, "the downstream failed at position {position}")
            }
            Error::Output { path, .. } => write!(f, "cannot write to {path}"),
            Error::Parquet(error) => fmt::Display::fmt(error, f),
            Error::Condition(error) => fmt::Display::fmt(error, f),
            Error::TemporaryFile { directory, .. } => write!(
                f,
                "cannot use temporary files in {directory}. Free space there, or use another \
                 -temp-dir",
                directory = directory.display()
            ),
            Error::TooManyRows { max_bytes, files } => write!(
                f,
                "the changed rows need more than {files} times the memory that they may use \
                 ({max_bytes} bytes). Raise -memory, or choose a smaller range or fewer tables"
            ),
            Error::RowConversion { table, .. } => {
                write!(f, "table {table}: cannot convert a row to the table's present columns")
            }
            Error::RestoreTable { .. } => write!(
                f,
                "cannot read or save the state of the restore in the downstream (schema \
                 tidb_binlog_reparo)"
            ),
            Error::RestoreTableUnreadable { row } => write!(
                f,
                "cannot understand the state of the last restore in the downstream (table \
                 tidb_binlog_reparo.restore): {row}. Add -restart to start over. This duplicates \
                 rows of keyless tables that are already restored"
            ),
            Error::RestoreInProgress => write!(
                f,
                "another reparo is changing this downstream (it holds the lock \
                 tidb_binlog_reparo). Wait until it ends"
            ),
            Error::OtherRestore { interrupted, requested } => write!(
                f,
                "another restore into this downstream was interrupted: {interrupted}. This \
                 restore is: {requested}. To finish the other one, run its command again (if it \
                 has a time without a date, add the date of that day). To leave it incomplete and \
                 start this one, add -restart. A rescue has no such flag, so drop the table \
                 tidb_binlog_reparo.restore instead"
            ),
            Error::ContinueNeedsDatabase => write!(
                f,
                "-continue needs a database as destination: only a database knows where the last \
                 restore ended"
            ),
            Error::UnknownStart { interrupted } => write!(
                f,
                "the last restore into this downstream was interrupted, and an earlier version \
                 of reparo did not save its start: {interrupted}. To finish it, run its command \
                 again, with its start instead of -continue"
            ),
            Error::MissingTable { table, commit_ts } => write!(
                f,
                "table {table} does not exist in the downstream, but the range changes it at \
                 commit_ts {commit_ts}, and the binlogs do not have its earlier rows. Add \
                 -full-backup with a backup that has the table, or copy it from the running TiDB \
                 with -live URL and -table. To restore without it, select the other tables with \
                 -db or -table"
            ),
            Error::MissingDatabase { database } => write!(
                f,
                "database {database} does not exist in the downstream, but the range creates a \
                 table in it. Create the database, or add -full-backup"
            ),
            Error::MissingColumns { table, columns, commit_ts } => write!(
                f,
                "table {table} in the downstream is missing columns that a row has at commit_ts \
                 {commit_ts}: {}. Add them, and run the command again. Or start the range where \
                 the table has the same columns as in the downstream",
                columns.join(", ")
            ),
            Error::DdlFailed { commit_ts, statement, why } => write!(
                f,
                "cannot execute the DDL at commit_ts {commit_ts} in the downstream: {why}. \
                 Execute an equivalent statement by hand, then restore the rest with -restart \
                 -after-tso={commit_ts}; statement: {statement}"
            ),
            Error::UndoDdl(error) => fmt::Display::fmt(error, f),
            Error::Undo(error) => fmt::Display::fmt(error, f),
            Error::ActionLog { .. } => {
                write!(
                    f,
                    "cannot read the action log of the database (table tidb_binlog_reparo.actions)"
                )
            }
            Error::LiveDatabase { .. } => write!(f, "cannot read the live database"),
            Error::Backup(error) => fmt::Display::fmt(error, f),
            Error::UnknownTimeZone { backup, table } => write!(
                f,
                "{backup}: the table {table} has TIMESTAMPs, but the backup does not say in which \
                 time zone, as Dumpling never does. Add -backup-time-zone with the zone of the \
                 TiDB that was dumped (SELECT @@time_zone, @@system_time_zone), as an offset such \
                 as +08:00, or as a name that the downstream knows",
                backup = backup.display()
            ),
            Error::NotLoaded { why } => write!(
                f,
                "cannot load the full backup: {why}. Reparo loads it only if the downstream has \
                 none of its tables, and overwrites nothing. Drop them or use another downstream \
                 (-rename shop:shop_restored), or add -loaded if you have loaded the backup \
                 yourself"
            ),
            Error::CannotLoad { why } => write!(f, "cannot load the full backup: {why}"),
            Error::OtherLoad { interrupted, requested } => write!(
                f,
                "loading a backup into this downstream was interrupted: {interrupted}. This \
                 command has another one{}{requested}. To finish the interrupted load, run its \
                 command again, without -restart. To give it up, drop the databases that it has \
                 created, and run this command with -restart",
                if requested.is_empty() { "" } else { ": " }
            ),
            Error::NeedsBr { command } => write!(
                f,
                "the downstream does not have the full backup yet. Only BR can load it. Run this \
                 command first, and then the same reparo command again:\n  {command}"
            ),
            Error::NotCreated { object, why, statement } => write!(
                f,
                "cannot create {object} of the full backup in the downstream: {why}. Create it \
                 by hand, and run the command again; statement: {statement}"
            ),
            Error::LoadFailed { object, .. } => write!(
                f,
                "cannot load {object} of the full backup. After you have corrected the cause, run \
                 the same command again: it resumes"
            ),
            Error::NoSuchTable { tables } => {
                write!(f, "the live database has no such table: {tables}")
            }
            Error::OldRowsDeleted { moment, time } => write!(
                f,
                "the live database no longer has its rows of {time} ({moment}). Add -from \
                 pd://HOST:PORT: then reparo undoes the later changes in the copy"
            ),
            Error::TableReplaced { table, cause, commit_ts, time, advice } => write!(
                f,
                "{table} {cause} at {commit_ts} ({time}), after the moment. No binlog has the \
                 rows that it had before. {advice}"
            ),
            Error::NotTakenBack { reasons } => write!(
                f,
                "the later changes cannot be undone: {reasons}. Restore a full backup and the \
                 binlogs after it (reparo restore -full-backup)"
            ),
            Error::LiveTableDiffers { rows } => write!(
                f,
                "the live table differs from the binlogs: {rows}. Somebody changed these rows \
                 without binlogs, for example by an import, a TTL or TRUNCATE PARTITION. So the \
                 earlier state of the table is not known. Restore a full backup and the binlogs \
                 after it (reparo restore -full-backup)"
            ),
            Error::CopyExists { table } => write!(
                f,
                "the downstream already has the table {table}. Choose another database with \
                 -rename OLD:NEW, or drop or rename that table first"
            ),
            Error::CopyNotCreated { statement, why } => {
                write!(f, "the downstream cannot create the copy: {why}; statement: {statement}")
            }
            Error::CopyFailed { .. } => write!(
                f,
                "cannot write the copy. Nothing has its final name yet: to start over, run the \
                 same command again"
            ),
            Error::LoadInterrupted => {
                write!(
                    f,
                    "interrupted while loading the full backup. To resume, run the same command \
                     again"
                )
            }
            Error::WrongRowCount { why } => write!(
                f,
                "the full backup is not loaded correctly: {why}. Drop its databases in the \
                 downstream, and run the command again with -restart"
            ),
            Error::CopyIncomplete { table, expected, found } => write!(
                f,
                "the copy of {table} has {found} rows, but should have {expected}. This is a bug: \
                 please report it"
            ),
            Error::BackupFailed { path, .. } => write!(
                f,
                "the backup failed, and {path} is incomplete (run the same command again to start \
                 over, or delete this directory)",
                path = path.display()
            ),
            Error::CopyInterrupted => write!(
                f,
                "interrupted. Nothing has its final name yet: to start over, run the same command \
                 again"
            ),
            Error::BackupExists { path } => {
                write!(
                    f,
                    "{path} exists. Choose another -out, or delete it first",
                    path = path.display()
                )
            }
            Error::BackupRunning { path } => write!(
                f,
                "another reparo is writing {path}. Wait until it ends, or choose another -out",
                path = path.display()
            ),
            Error::BackupTooOld { time } => {
                write!(
                    f,
                    "TiDB no longer has all rows of {time}. Back up the present rows (without \
                     -before)"
                )
            }
            Error::BackupInterrupted => write!(
                f,
                "interrupted. The backup is incomplete, and a local directory has the suffix \
                 .incomplete: to start over, run the same command again"
            ),
            Error::Chart { path, why } => {
                write!(f, "cannot draw {path}: {why}", path = path.display())
            }
            Error::ReceiverClosed => write!(f, "stopped after another error"),
            Error::Interrupted { position, through } => write!(
                f,
                "interrupted at {position}, before the end of the range ({through}). To resume a \
                 restore into a database, run the same command again"
            ),
        }
    }
}
