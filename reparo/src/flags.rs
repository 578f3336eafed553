//! Declares the flags of all commands, with their help texts.

use std::path::PathBuf;

use binlog_cli::declare::{in_file, integer, list, listed, section, switch, text};
use binlog_types::TlsConfig;
use serde::Deserialize;

use crate::groups::{
    CHANGES, CONFLICTS, DDL, DESTINATION, DRILL, HISTOGRAM, INCIDENT, MEMORY, OLDER_NAMES, PARTS,
    RANGE, RESTORE, ROWS, SCHEMA, SEARCH, SOURCE, TABLES, TLS, UPDATES,
};

/// The flag value that makes reparo detect a setting from the backup's files.
pub(crate) const AUTO: &str = "auto";

/// The value of `-from-pump` for all pumps of the registry.
pub(crate) const REGISTRY: &str = "registry";
binlog_cli::settings! {
    /// The flags of all commands, as the user has given them. Each command has some of their
    /// groups.
    ///
    /// This is for the console. Other programs should use [`Task::load`](crate::Task::load): fields
    /// come and go.
    #[doc(hidden)]
    #[derive(Clone, Debug)]
    pub struct Flags {
        SOURCE => {
            /// pd://HOST:PORT: all pumps that are registered in this PD. tikv://HOST:PORT, also
            /// PD's address: recent changes directly from TiKV, without a pump. A directory: the
            /// data of a stopped pump, an embedded cluster, or the binlog files of a drainer.
            /// s3://BUCKET/PREFIX: the archives of pumps, or binlog files. Repeat it to add the
            /// data of a dead pump to the running ones.
            from: Vec<String> = list("WHERE").repeatable(),
            /// Read directly from these pumps, as in -from-pump=HOST:PORT. Without a value: from
            /// all pumps registered in -pd-urls or -cluster-dir.
            from_pump: String = text("[HOST:PORT,…]").implied_value(REGISTRY),
            /// The time zone of the TIMESTAMPs in binlog files written by the Go drainer, which is
            /// that of its host. Default: the zone of this machine.
            archive_timezone: String = text("ZONE"),
            /// The directory for temporary files, for example of large transactions. Default: the
            /// system's.
            temp_dir: PathBuf = text("DIR"),
        }
        RANGE => {
            /// Start at this point in time or transaction.
            start: String = text("TIME"),
            /// Stop after this point in time or transaction.
            stop: String = text("TIME"),
            /// Stop before this point in time or transaction. `latest`: read all available binlogs.
            before: String = text("TIME"),
            /// The time zone of TIMEs without one, and of displayed times: UTC, +08:00 or
            /// Europe/Berlin. Default: the zone of this machine.
            time_zone: String = text("ZONE"),
            /// Start where this full backup ends: a directory of `reparo backup`, Dumpling or
            /// mydumper, BR's `backupmeta`, or a dump by mysqldump --master-data. `reparo restore`
            /// loads a directory first. The backup can be in a bucket: s3://BUCKET/PREFIX. For
            /// `undo -with-ddl`, it has the lost data, and does not set the start.
            full_backup: PathBuf = text("PATH"),
            /// Start after this TSO, for example the one of a backup.
            after_tso: i64 = integer("TSO").default("0"),
            /// Continue if binlogs in the range are purged or missing. The summary lists the gaps.
            allow_gaps: bool = switch(),
        }
        SEARCH => {
            /// Only the changes whose old or new values contain this text, ignoring case. Masked
            /// columns are not searched.
            find: String = text("TEXT"),
        }
        INCIDENT => {
            /// Show the plan for these incidents, and ask whether to run it.
            incident: String = text("ID,…"),
            /// These groups of the plan are mistakes, too.
            also: Vec<String> = list("GROUP,…").repeatable(),
            /// Keep these groups of the plan. `others` answers all open questions: it undoes the
            /// incident as listed, and keeps the rest. A commit_ts keeps that transaction, even if
            /// the rest of its group is reverted.
            except: Vec<String> = list("GROUP,…").repeatable(),
            /// Build the groups from the binlogs up to this TSO. A plan prints this flag so that
            /// its groups stay the same when you rerun it.
            as_of: i64 = integer("TSO").default("0"),
            /// How many ordinary groups to show. 0: ten in a list, and three in a plan.
            groups: i64 = integer("N").default("0"),
            /// Show every group, table and step of a plan, and a command for each answer.
            v: bool = switch(),
            /// Close the incident although its verdict has findings. Check each one first. The
            /// verdict prints this flag, and its value covers only those findings.
            dismiss: String = text("DIGEST"),
            /// Revert the row changes of these incidents' rescue, after confirmation. This drops no
            /// table or column.
            revert: String = text("ID,…"),
            /// Run the plan without confirmation.
            yes: bool = switch(),
            /// Treat these columns as counters: reverse the incident's delta and keep later
            /// increments.
            counters: Vec<String> = list("DB.TABLE.COLUMN,…").repeatable(),
            /// Keep the values written to these columns since the incident, and restore the other
            /// columns of those rows.
            keep_newer: Vec<String> = list("DB.TABLE.COLUMN,…").repeatable(),
            /// Assign new IDs to restored rows of these tables if their old IDs have been reused.
            new_ids: Vec<String> = list("DB.TABLE,…").repeatable(),
        }
        DRILL => {
            /// How far back the drill starts, if neither a start nor a backup is given: 30m, 3h, or
            /// 2 for two days. Default: 3h.
            last: String = text("DURATION"),
            /// Write the result to this file for Prometheus, in the directory of the node
            /// exporter's textfile collector. Its name must end with .prom.
            metrics: PathBuf = text("FILE"),
        }
        TABLES => {
            /// Only these databases. * matches any text, ? any character.
            db: Vec<String> = list("DB,…").repeatable(),
            /// Only these tables, for example 'shop.*'.
            table: Vec<String> = list("DB.TABLE,…").repeatable(),
            /// Only these databases. A name that begins with ~ is a regular expression.
            replicate_do_db: Vec<String> = in_file("NAMES"),
            /// Only these tables.
            replicate_do_table: Vec<TableName> = listed(),
            /// Skip these databases.
            replicate_ignore_db: Vec<String> = in_file("NAMES"),
            /// Skip these tables.
            replicate_ignore_table: Vec<TableName> = listed(),
        }
        CHANGES => {
            /// Only rows for which this is true, before or after the change: "id = 5 AND
            /// old.state = 'open'".
            condition as "where": String = text("CONDITION"),
            /// Only the transactions with one of these as commit_ts or start_ts. COMMIT_TS-START_TS
            /// names exactly one.
            txn: String = text("TSO,…").repeatable(),
        }
        UPDATES => {
            /// Only the updates that changed exactly these columns. `reparo activity -table` shows
            /// which sets of columns have changed.
            changed: String = text("COLUMN,…"),
        }
        DDL => {
            /// Undo the DDL of -txn in the database of -into: DROP COLUMN, TRUNCATE, DROP TABLE,
            /// DROP DATABASE or DROP PARTITION. Later writes are kept. The data comes from TiKV's
            /// MVCC history, or from -full-backup and the binlogs after it.
            with_ddl: bool = switch(),
        }
        CONFLICTS => {
            /// Undo only the columns that an UPDATE changed. Later changes to other columns are
            /// kept and do not conflict.
            by_column: bool = switch(),
            /// Also undo, in full, the later transactions that changed the same rows, and those
            /// that depend on them. With -by-column: the same values.
            with_dependents: bool = switch(),
            /// Also undo rows that changed again later. Those later changes are lost.
            overwrite: bool = switch(),
            /// Skip rows that changed again, also while the undo or its script runs, and undo the
            /// others. Without this flag, such rows stop an undo in a database.
            leave_conflicts: bool = switch(),
            /// Look for conflicting later changes up to this TSO. 0: up to now.
            seen_tso: i64 = integer("TSO").default("0"),
            /// The time zone of your application's sessions: `server` or `utc`. Without it, a row
            /// is a conflict if an index depends on the zone, and the binlogs do not show it.
            app_zone: String = text("ZONE"),
        }
        PARTS => {
            /// In a database: check all rows, then commit after this many. 0: all rows in one
            /// transaction, which TiDB refuses above 1 GiB (before version 6.5: 100 MiB).
            batch: i64 = integer("ROWS").default("0"),
            /// With -batch: change at most this many rows per second. 0: no limit.
            rate: i64 = integer("ROWS").default("0"),
            /// Revert an earlier undo: select only the changes that it made. In TiDB, each undo
            /// prints the command with this flag.
            of_undo: String = text("ID"),
        }
        ROWS => {
            /// Only the row with this key: values separated by commas, or columns by name, as in
            /// id=5. Needs -table.
            key: String = text("KEY"),
            /// Stop after this many changes. 0: show all.
            limit: i64 = integer("N").default("0"),
        }
        HISTOGRAM => {
            /// The length of an interval: 10s, 1m, 2h, 1d.
            by: String = text("DURATION").default("1m"),
            /// How many tables and transactions to show.
            top: i64 = integer("N").default("10"),
            /// Write the histogram of all tables to this new file.
            csv: PathBuf = text("FILE"),
            /// Draw the busiest tables into this new file.
            svg: PathBuf = text("FILE"),
        }
        DESTINATION => {
            /// mysql://USER@HOST:PORT (also MariaDB and TiDB) or sqlite:FILE. The password is in
            /// $Reparo_DEST_DB_PASSWORD, or in the configuration file.
            into: String = text("DATABASE"),
            /// An option file of the mysql client, such as ~/.my.cnf. It supplies the default user,
            /// password, port and TLS options for -live and -into.
            defaults_file: String = text("FILE"),
            /// The output format: text, sql, json, csv, or csv-excel for spreadsheets. look and
            /// diff also write parquet, into the directory of -out. activity, check and actions
            /// write text or json. Default: text.
            format: String = text("FORMAT"),
            /// Write to this new file, or backup directory. A directory can be s3://BUCKET/PREFIX.
            /// Default: standard output.
            out: PathBuf = text("PATH"),
            /// Only show what would be done.
            dry_run: bool = switch(),
            /// Restore databases under other names, alongside the live data.
            rename: Vec<String> = list("OLD:NEW,…"),
            /// The server for which -format sql writes DDL: mariadb, mysql or tidb.
            sql_dialect: String = text("DIALECT").default("mariadb"),
            /// The number of parallel connections.
            worker_count: i64 = integer("N").name("c").default("16"),
            /// The maximum rows per downstream statement.
            txn_batch: i64 = integer("ROWS").default("20"),
            /// The `[dest-db]` section.
            dest_db: Option<DestDb> = section::<DestDb>(),
            /// The `[live-db]` section.
            live_db: Option<LiveDb> = section::<LiveDb>(),
        }
        RESTORE => {
            /// Restore even if rows were modified in the downstream. Those changes are lost.
            overwrite_live: bool = switch(),
            /// The backup in -full-backup is already loaded: only apply the binlogs after it.
            /// `backup` ignores it.
            loaded: bool = switch(),
            /// The time zone of the TIMESTAMPs in a backup by Dumpling, which does not save it:
            /// that of the dumped TiDB, such as +08:00. `backup` ignores it.
            backup_time_zone: String = text("ZONE"),
            /// Dumpling's --escape-backslash for this backup. auto: read the files first, and take
            /// true unless they show otherwise.
            backup_escapes: String = text("true|false|auto").default(AUTO),
            /// Dumpling's --csv-null-value for this backup. auto: detect it from the files.
            backup_null: String = text("TEXT").default(AUTO),
            /// Refuse a backup with a longer row.
            backup_max_row: String = text("SIZE").default("256MiB"),
            /// Exit with code 0 even if tables are suspect (IN DOUBT). The summary lists them.
            allow_doubts: bool = switch(),
            /// Start where the last restore into this downstream ended.
            continue_last as "continue": bool = switch(),
            /// Stop before the next DDL. Add -continue to the same command to apply that DDL and
            /// stop before the one after it.
            until_next_ddl: bool = switch(),
            /// Start over in a downstream where another restore or undo was interrupted.
            restart: bool = switch(),
            /// A running TiDB: mysql://USER@HOST:PORT. `rescue` changes it. `restore` copies its
            /// tables as they were at -before, without a backup: to -into, or with -rename into
            /// another database there. `activity` and the console look up who ran a statement in
            /// its slow log, and include it in the commands that they print. The password is in
            /// $Reparo_LIVE_DB_PASSWORD; default: that of the downstream.
            live: String = text("DATABASE"),
            /// Replay every row change into the database. By default, reparo writes only each row's
            /// final state, which is faster.
            replay: bool = switch(),
        }
        MEMORY => {
            /// The memory limit for rows. The excess is spilled to temporary files.
            memory: String = text("SIZE").default("512MiB"),
        }
        SCHEMA => {
            /// Set this if the cluster was created before TiDB 6.0: it compares strings bytewise.
            /// With pd://…, reparo detects this.
            old_collations: bool = switch(),
            /// How to handle an unknown DDL type: change the tables as the DDL job describes
            /// (store), skip it, or stop.
            unknown_ddl: String = text("store|skip|stop").default("store"),
        }
        TLS => {
            /// The files for TLS to pumps and PD.
            security: TlsConfig = listed(),
        }
        OLDER_NAMES => {
            /// Addresses of PD, which has the registry of pumps.
            pd_urls: Vec<String> = list("URL,…"),
            /// The directory of a cluster without PD.
            cluster_dir: PathBuf = text("DIR"),
            /// Read the data directories of stopped pumps, or the archives under
            /// s3://BUCKET/PREFIX; changes nothing there. Add -from-pump if other pumps still run.
            from_store: Vec<PathBuf> = list("PATH,…").repeatable(),
            /// Read the binlog files of a drainer in this directory or bucket.
            data_dir: String = text("PATH"),
            /// Start here, inclusive. Overrides -start-tso.
            start_datetime: String = text("TIME"),
            /// Stop here, inclusive. Overrides -stop-tso.
            stop_datetime: String = text("TIME"),
            /// Start here, inclusive. 0: at the beginning.
            start_tso: i64 = integer("TSO").default("0"),
            /// Stop here, inclusive. 0: at the end.
            stop_tso: i64 = integer("TSO").default("0"),
            /// Text: print, sql, json or csv. A database: mysql (also for MariaDB), tidb or sqlite.
            /// memory: only read and check all binlogs. Default: print.
            #[serde(deserialize_with = "binlog_cli::lower_case")]
            dest_type: String = text("TYPE"),
            /// The SQLite file, or a new file for text. Default for text: standard output.
            dest_path: PathBuf = text("FILE"),
        }
    }

    /// `[live-db]`.
    #[derive(Clone, Debug)]
    #[serde(deny_unknown_fields)]
    pub struct LiveDb {
        DESTINATION => {
            /// The files for TLS to the database of `-live`.
            security: TlsConfig = listed(),
        }
    }

    /// `[dest-db]`.
    #[derive(Clone)]
    #[serde(deny_unknown_fields)]
    pub struct DestDb {
        DESTINATION => {
            /// The database's host.
            host: String = in_file("HOST"),
            /// The database's port.
            port: u16 = in_file("PORT"),
            /// The user.
            user: String = in_file("NAME"),
            /// The user's password. Default: $Reparo_DEST_DB_PASSWORD.
            password: String = in_file("TEXT"),
            /// A file with the password, instead of `password`.
            password_file: PathBuf = in_file("FILE"),
            /// The files for TLS.
            security: TlsConfig = listed(),
        }
    }
}

impl std::fmt::Debug for DestDb {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}:{}", self.user, self.host, self.port)
    }
}

/// An entry of `[[replicate-do-table]]`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct TableName {
    pub(crate) db_name: String,
    pub(crate) tbl_name: String,
}
