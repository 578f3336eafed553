//! The commands that reports suggest as the next step.

use std::fmt::Display;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

use binlog_accidents::{Accident, AccidentKind};
use binlog_types::{CommitTs, RecordId};

use crate::advice::common_flags::{CommonFlags, UNKNOWN_SERVER, table_argument};
use crate::advice::shell::{Subcommand, Target, shell_command};
use crate::request::{Request, UndoRequest};
use crate::selection::changed_columns::ChangedColumns;
use crate::selection::transaction_id::TransactionId;

/// Returns the command that shows when `table` changed.
pub fn activity(common: &CommonFlags, table: &str) -> String {
    shell_command(&Subcommand::Activity(None), &of_table(table), common)
}

/// Returns the command that restores `table`, or else the selected tables, as they were before
/// `moment`. It writes a new file.
pub fn restore(common: &CommonFlags, moment: CommitTs, table: Option<&str>) -> String {
    let mut request = table.map_or_else(|| of_selection(common), of_table);
    request.bounds.before = moment.to_string();
    // SQLite needs the definition of each table, which the original's binlog files may not have.
    let target = if common.is_files {
        Target::SqlFile(format!("before-{moment}.sql"))
    } else {
        Target::Database(format!("sqlite:before-{moment}.db"))
    };
    shell_command(&Subcommand::Restore(target), &request, common)
}

/// Returns the command that restores from `backup`. The user fills in the time and the server.
pub fn restore_backup(common: &CommonFlags, backup: &Path) -> String {
    let mut request = after_backup(backup);
    request.bounds.before = "TIME".to_owned();
    let target = Target::Database(UNKNOWN_SERVER.to_owned());
    shell_command(&Subcommand::Restore(target), &request, common)
}

/// Returns the first words of [`restore_backup`], for a report that knows no source of binlogs.
pub fn restore_backup_prefix(backup: &Path) -> String {
    shell_command(
        &Subcommand::Restore(Target::Stdout),
        &after_backup(backup),
        &CommonFlags::default(),
    )
}

/// Returns the command that undoes a transaction. Returns `None` for binlog files,
/// because they lack the key definitions that undo needs.
pub fn undo(common: &CommonFlags, record: RecordId) -> Option<String> {
    let request = of_transaction(common, TransactionId::Both(record));
    let subcommand = Subcommand::Undo(undo_target(common, record.commit_ts));
    (!common.is_files).then(|| shell_command(&subcommand, &request, common))
}

/// Like [`undo`], but the user fills in the transaction.
pub fn undo_template(common: &CommonFlags) -> Option<String> {
    let subcommand = Subcommand::UndoTemplate(undo_target(common, "COMMIT_TS"));
    (!common.is_files).then(|| shell_command(&subcommand, &of_selection(common), common))
}

/// Like [`undo`], for the updates of `columns` from `first` to `last`. `table` is the value for
/// `-table`.
pub fn undo_changed(
    common: &CommonFlags,
    table: &str,
    columns: &ChangedColumns,
    first: CommitTs,
    last: CommitTs,
) -> Option<String> {
    let mut request = Request { changed: Some(columns.clone()), ..Request::default() };
    request.tables.tables.push(table.to_owned());
    request.bounds.start_datetime = first.to_string();
    request.bounds.stop_datetime = last.to_string();
    request.undo.options.by_column = true;
    // Several groups can begin in one transaction. Their scripts must not overwrite each other.
    let mut hasher = DefaultHasher::new();
    (table, columns.to_string()).hash(&mut hasher);
    let script_name = format!("{first}-{:08x}", hasher.finish() >> 32);
    let common = &common.without_file_filters();
    let subcommand = Subcommand::Undo(undo_target(common, script_name));
    (!common.is_files).then(|| shell_command(&subcommand, &request, common))
}

/// Returns the command that undoes the DDL at `commit_ts`. If no database is known, the user fills
/// it in.
pub fn undo_ddl(common: &CommonFlags, commit_ts: CommitTs) -> String {
    let mut request = of_transaction(common, TransactionId::Either(commit_ts.raw()));
    request.undo.options.with_ddl = true;
    if let Some(backup) = &common.full_backup {
        request.bounds.full_backup.clone_from(&backup.path);
    }
    shell_command(&Subcommand::Undo(common.database_target()), &request, common)
}

/// Returns the command that brings back what `accident` has taken.
pub fn for_accident(common: &CommonFlags, accident: &Accident) -> Option<String> {
    let commit_ts = accident.record.commit_ts;
    if common.is_files {
        return Some(restore(common, commit_ts, None));
    }
    if !matches!(accident.kind, AccidentKind::Delete | AccidentKind::Update) {
        return Some(undo_ddl(common, commit_ts));
    }
    let mut request = of_transaction(common, TransactionId::Both(accident.record));
    request.bounds.start_datetime = commit_ts.to_string();
    request.undo.options.by_column = accident.kind == AccidentKind::Update;
    Some(shell_command(&Subcommand::Undo(undo_target(common, commit_ts)), &request, common))
}

/// Returns the command that reverts the undo `undo.undo_id`, which began after `start`. `server` is
/// the undo's database, as `USER@HOST:PORT`.
pub fn take_undo_back(
    common: &CommonFlags,
    start: CommitTs,
    undo: UndoRequest,
    server: &str,
) -> String {
    let mut request = Request { undo, ..of_selection(common) };
    request.bounds.start_datetime = start.to_string();
    let target = Target::Database(format!("mysql://{server}"));
    shell_command(&Subcommand::Undo(target), &request, common)
}

/// Returns the request for the report's tables.
pub fn of_selection(common: &CommonFlags) -> Request {
    Request { tables: common.selection.clone(), ..Request::default() }
}

fn of_table(full_name: &str) -> Request {
    let mut request = Request::default();
    request.tables.tables.push(table_argument(full_name));
    request
}

fn of_transaction(common: &CommonFlags, id: TransactionId) -> Request {
    Request { transactions: vec![id], ..of_selection(common) }
}

fn after_backup(backup: &Path) -> Request {
    let mut request = Request::default();
    request.bounds.full_backup = backup.to_owned();
    request
}

/// Returns the database if the user has named one, or else a script that has `name` in its name.
pub fn undo_target(common: &CommonFlags, name: impl Display) -> Target {
    match &common.server {
        Some(url) => Target::Database(url.clone()),
        None => Target::Redirect(format!("undo-{name}.sql")),
    }
}

#[cfg(test)]
mod tests {
    use binlog_accidents::Undone;
    use binlog_range::{Bounds, ClusterAccess, RangeSettings, RunningPumps, Source};
    use binlog_types::{RecordId, StartTs};

    use super::*;
    use crate::context::Context;

    #[test]
    fn commands_name_the_same_source() {
        let of_report = |range: &RangeSettings| CommonFlags::of_report(range, &Context::default());
        let range =
            |source| RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
        let pumps = |running, stores| range(Source::Pumps { running, stores });
        let mut embedded = pumps(RunningPumps::Registered, Vec::new());
        embedded.cluster.cluster_dir = "play ground/it's".into();
        assert_eq!(of_report(&embedded).source, r"-from 'play ground/it'\''s'");
        let mut registered = pumps(RunningPumps::Registered, vec!["dead".into()]);
        registered.cluster.pd_urls = vec!["https://a:1".into(), "https://me:secret@b:2".into()];
        registered.cluster.tls.ssl_ca = "ca.pem".into();
        let source = of_report(&registered);
        assert_eq!(source.source, "-from pd://a:1,b:2 -from dead -ssl-ca ca.pem");
        let named = pumps(RunningPumps::Addresses(vec!["a:1".into()]), vec!["dead".into()]);
        assert_eq!(of_report(&named).source, "-from-pump a:1 -from-store dead");
        let moment = CommitTs::new(7);
        assert!(
            restore(&source, moment, Some("a.b"))
                .ends_with("-before 7 -table a.b -into sqlite:before-7.db")
        );
        assert!(undo(&source, RecordId::default()).is_some());
        let files =
            of_report(&range(Source::Files { dir: "d".into(), decoding: Default::default() }));
        assert!(
            restore(&files, moment, None)
                .ends_with("-from d -before 7 -format sql -out before-7.sql")
        );
        assert_eq!(undo(&files, RecordId::default()), None);
    }

    fn from_directory() -> CommonFlags {
        CommonFlags { source: "-from d".to_owned(), ..CommonFlags::default() }
    }

    #[test]
    fn suggestions_have_the_released_texts() {
        let common = &from_directory();
        let moment = CommitTs::new(7);
        assert_eq!(activity(common, "a.b"), "reparo activity -from d -table a.b");
        let record = RecordId { commit_ts: moment, start_ts: moment.ts().prev().into() };
        assert_eq!(undo(common, record).unwrap(), "reparo undo -from d -txn 7-6 > undo-7.sql");
        assert_eq!(
            undo_template(common).unwrap(),
            "reparo undo -from d -txn COMMIT_TS > undo-COMMIT_TS.sql"
        );
        assert_eq!(restore_backup_prefix(Path::new("a b")), "reparo restore -full-backup 'a b'");
        assert_eq!(
            restore_backup(common, Path::new("b")),
            "reparo restore -from d -full-backup b -before TIME -into mysql://USER@HOST:PORT"
        );
        let mut request = UndoRequest {
            undo_id: Some("x".to_owned()),
            batch_rows: Some(5),
            ..UndoRequest::default()
        };
        request.options.by_column = true;
        assert_eq!(
            take_undo_back(common, moment, request, "u@h:1"),
            "reparo undo -from d -start 7 -of-undo x -into mysql://u@h:1 -batch 5 -by-column"
        );
    }

    /// Programs that do not link this crate print [`Accident::command`].
    #[test]
    fn all_programs_suggest_the_same_for_an_accident() {
        for kind in [
            AccidentKind::Delete,
            AccidentKind::Update,
            AccidentKind::Drop,
            AccidentKind::Truncate,
            AccidentKind::DropColumn,
            AccidentKind::DropPartition,
        ] {
            let accident = Accident {
                record: RecordId { commit_ts: CommitTs::new(7), start_ts: StartTs::new(5) },
                kind,
                table: "a.b".to_owned(),
                rows: 0,
                usual_rows: 0,
                statement: String::new(),
                undone: Undone::No,
            };
            let suggested = for_accident(&from_directory(), &accident).unwrap();
            let in_alert = accident.command("-from d");
            if matches!(kind, AccidentKind::Delete | AccidentKind::Update) {
                assert_eq!(suggested, in_alert);
            } else {
                // A pump knows no database. Its dry run prints the command with `-with-ddl`.
                assert_eq!(in_alert, "reparo undo -from d -start 7 -txn 7-5 -dry-run");
                assert_eq!(
                    suggested,
                    "reparo undo -from d -txn 7 -with-ddl -into mysql://USER@HOST:PORT"
                );
            }
        }
    }

    #[test]
    fn the_undo_of_a_group_has_its_own_script_and_no_other_tables() {
        let columns = ChangedColumns::parse("price").unwrap().unwrap();
        let moment = CommitTs::new(7);
        let command = |common: &CommonFlags, table| {
            undo_changed(common, table, &columns, moment, moment).unwrap()
        };
        let mut common = from_directory();
        let text = "-config f".to_owned();
        common.inherited.push(crate::advice::inherited_flags::InheritedFlag {
            command: "undo",
            name: "config",
            text,
        });
        let [first, second] = ["a.b", "a.c"].map(|table| command(&common, table));
        assert_ne!(first.split('>').nth(1), second.split('>').nth(1));
        assert!(first.contains("-config f "), "{first}");

        common.file_selects_tables = true;
        assert!(!command(&common, "a.b").contains("-config"));
        common.server = Some("mysql://u@h:1".to_owned());
        assert!(command(&common, "a.b").contains("-config FILE "));
    }

    #[test]
    fn more_tables_only_extend_a_selection() {
        let more = ["a.child".to_owned(), "b.t".to_owned(), "c.x,*".to_owned()];
        let command = |common: CommonFlags| undo_template(&common).unwrap();
        let mut common = from_directory();
        assert!(!command(common.with_tables(&more)).contains("-table"));
        assert!(!command(common.narrowed_to(&more)).contains("-table"));

        common.selection.databases.push("b".to_owned());
        common.selection.tables.push("a.parent".to_owned());
        let extended = command(common.with_tables(&more));
        assert!(extended.contains("-db b -table 'a.parent,a.child,c.`x,*`' "), "{extended}");
        let narrowed = command(common.narrowed_to(&more));
        assert!(narrowed.contains("-db b -table 'a.child,c.`x,*`' "), "{narrowed}");
    }
}
