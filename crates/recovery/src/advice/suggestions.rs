//! The commands that reports suggest as the next step.

use std::path::Path;

use binlog_catalog::accidents::{Accident, AccidentKind};
use binlog_types::CommitTs;

use crate::advice::common_flags::CommonFlags;
use crate::advice::shell::{Subcommand, Target, shell_command};
use crate::request::{Request, UndoRequest};
use crate::selection::transaction_id::TransactionId;

/// Returns the command that shows when `table` changed.
pub(crate) fn activity(common: &CommonFlags, table: &str) -> String {
    let mut request = Request::default();
    request.tables.tables.push(table.to_owned());
    shell_command(&Subcommand::Activity(None), &request, common)
}

/// Returns the command that restores `table`, or else all tables, as they were before `moment`.
/// It writes a new file.
pub(crate) fn restore(common: &CommonFlags, moment: CommitTs, table: Option<&str>) -> String {
    let mut request = Request::default();
    request.tables.tables.extend(table.map(str::to_owned));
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
pub(crate) fn restore_backup(common: &CommonFlags, backup: &Path) -> String {
    let mut request = after_backup(backup);
    request.bounds.before = "TIME".to_owned();
    let target = Target::Database("mysql://USER@HOST:PORT".to_owned());
    shell_command(&Subcommand::Restore(target), &request, common)
}

/// Returns the first words of [`restore_backup`], for a report that knows no source of binlogs.
pub(crate) fn restore_backup_prefix(backup: &Path) -> String {
    shell_command(
        &Subcommand::Restore(Target::Stdout),
        &after_backup(backup),
        &CommonFlags::default(),
    )
}

/// Returns the command that undoes the transaction at `commit_ts`. Returns `None` for binlog files,
/// because they lack the key definitions that undo needs.
pub(crate) fn undo(common: &CommonFlags, commit_ts: CommitTs) -> Option<String> {
    let request = of_transaction(TransactionId::Either(commit_ts.raw()));
    let subcommand = Subcommand::Undo(undo_script(commit_ts));
    (!common.is_files).then(|| shell_command(&subcommand, &request, common))
}

/// Like [`undo`], but the user fills in the transaction.
pub(crate) fn undo_template(common: &CommonFlags) -> Option<String> {
    let subcommand = Subcommand::UndoTemplate(Target::Redirect("undo-COMMIT_TS.sql".to_owned()));
    (!common.is_files).then(|| shell_command(&subcommand, &Request::default(), common))
}

/// Returns the command that shows the FLASHBACK statement for the DDL at `commit_ts`.
pub(crate) fn show_flashback(common: &CommonFlags, commit_ts: CommitTs) -> String {
    let request = of_transaction(TransactionId::Either(commit_ts.raw()));
    shell_command(&Subcommand::Undo(Target::Stdout), &request, common)
}

/// Returns the first command to run after `accident`. Returns `None` if the accident needs a
/// restore, and the source is TiKV.
pub(crate) fn for_accident(common: &CommonFlags, accident: &Accident) -> Option<String> {
    let commit_ts = accident.record.commit_ts;
    if common.is_files || accident.kind == AccidentKind::DropColumn {
        return (!common.is_tikv).then(|| restore(common, commit_ts, None));
    }
    let mut request = of_transaction(TransactionId::Both(accident.record));
    request.bounds.start_datetime = commit_ts.to_string();
    request.undo.options.by_column = accident.kind == AccidentKind::Update;
    let target =
        if accident.kind.can_be_undone() { undo_script(commit_ts) } else { Target::DryRun };
    Some(shell_command(&Subcommand::Undo(target), &request, common))
}

/// Returns the command that reverts the undo `undo.undo_id`, which began after `start`. `server` is
/// the undo's database, as `USER@HOST:PORT`.
pub(crate) fn take_undo_back(
    common: &CommonFlags,
    start: CommitTs,
    undo: UndoRequest,
    server: &str,
) -> String {
    let mut request = Request { undo, ..Request::default() };
    request.bounds.start_datetime = start.to_string();
    let target = Target::Database(format!("mysql://{server}"));
    shell_command(&Subcommand::Undo(target), &request, common)
}

fn of_transaction(id: TransactionId) -> Request {
    Request { transactions: vec![id], ..Request::default() }
}

fn after_backup(backup: &Path) -> Request {
    let mut request = Request::default();
    request.bounds.full_backup = backup.to_owned();
    request
}

fn undo_script(commit_ts: CommitTs) -> Target {
    Target::Redirect(format!("undo-{commit_ts}.sql"))
}

#[cfg(test)]
mod tests {
    use binlog_catalog::accidents::Undone;
    use binlog_range::{Bounds, ClusterAccess, RangeSettings, RunningPumps, Source};
    use binlog_types::{RecordId, StartTs};

    use super::*;

    #[test]
    fn commands_name_the_same_source() {
        let range =
            |source| RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
        let pumps = |running, stores| range(Source::Pumps { running, stores });
        let mut embedded = pumps(RunningPumps::Registered, Vec::new());
        embedded.cluster.cluster_dir = "play ground/it's".into();
        assert_eq!(CommonFlags::of_report(&embedded).source, r"-from 'play ground/it'\''s'");
        let mut registered = pumps(RunningPumps::Registered, vec!["dead".into()]);
        registered.cluster.pd_urls = vec!["https://a:1".into(), "https://b:2".into()];
        registered.cluster.tls.ssl_ca = "ca.pem".into();
        let source = CommonFlags::of_report(&registered);
        assert_eq!(source.source, "-from pd://a:1,b:2 -from dead -ssl-ca ca.pem");
        let named = pumps(RunningPumps::Addresses(vec!["a:1".into()]), vec!["dead".into()]);
        assert_eq!(CommonFlags::of_report(&named).source, "-from-pump a:1 -from-store dead");
        let moment = CommitTs::new(7);
        assert!(
            restore(&source, moment, Some("a.b"))
                .ends_with("-before 7 -table a.b -into sqlite:before-7.db")
        );
        assert!(undo(&source, moment).is_some());
        let files = CommonFlags::of_report(&range(Source::Files {
            dir: "d".into(),
            decoding: Default::default(),
        }));
        assert!(
            restore(&files, moment, None)
                .ends_with("-from d -before 7 -format sql -out before-7.sql")
        );
        assert_eq!(undo(&files, moment), None);
    }

    fn from_directory() -> CommonFlags {
        CommonFlags { source: "-from d".to_owned(), ..CommonFlags::default() }
    }

    #[test]
    fn suggestions_have_the_released_texts() {
        let common = &from_directory();
        let moment = CommitTs::new(7);
        assert_eq!(activity(common, "a.*"), "reparo activity -from d -table 'a.*'");
        assert_eq!(show_flashback(common, moment), "reparo undo -from d -txn 7");
        assert_eq!(undo(common, moment).unwrap(), "reparo undo -from d -txn 7 > undo-7.sql");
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
            assert_eq!(
                for_accident(&from_directory(), &accident),
                Some(accident.command("-from d"))
            );
        }
    }
}
