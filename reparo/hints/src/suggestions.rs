//! The commands that reports suggest as the next step.

use std::path::Path;

use binlog_selection::request::Request;
use binlog_types::{CommitTs, TransactionId};

use crate::common_flags::{CommonFlags, UNKNOWN_SERVER, table_argument};
use crate::shell::{Subcommand, Target, shell_command};

/// Returns the command that shows when `table` changed.
pub fn activity(common: &CommonFlags, table: &str) -> String {
    shell_command(&Subcommand::Activity(None), &of_table(table), common)
}

/// Returns the command that restores `table`, or else the selected tables, as they were before the
/// timestamp `moment`. It writes a new file.
pub fn restore(common: &CommonFlags, moment: CommitTs, table: Option<&str>) -> String {
    let mut request = table.map_or_else(|| of_selection(common), of_table);
    request.bounds.before = moment.to_string();
    // SQLite needs the definition of each table, which the Go implementation's binlog files may not
    // have.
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

/// Returns the beginning of the command from [`restore_backup`], for a report that has no binlog
/// source.
pub fn restore_backup_prefix(backup: &Path) -> String {
    shell_command(
        &Subcommand::Restore(Target::Stdout),
        &after_backup(backup),
        &CommonFlags::default(),
    )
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

/// Returns the request for the report's tables.
pub fn of_selection(common: &CommonFlags) -> Request {
    Request { tables: common.selection.clone(), ..Request::default() }
}

fn of_table(full_name: &str) -> Request {
    let mut request = Request::default();
    request.tables.tables.push(table_argument(full_name));
    request
}

/// Returns the request for one transaction in the report's tables.
pub fn of_transaction(common: &CommonFlags, id: TransactionId) -> Request {
    Request { transactions: vec![id], ..of_selection(common) }
}

fn after_backup(backup: &Path) -> Request {
    let mut request = Request::default();
    request.bounds.full_backup = backup.to_owned();
    request
}

#[cfg(test)]
mod tests {
    use binlog_range::{Bounds, ClusterAccess, RangeSettings, RunningPumps, Source};
    use binlog_runner::Context;

    use super::*;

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
        assert!(!source.is_files);
        let files =
            of_report(&range(Source::Files { dir: "d".into(), decoding: Default::default() }));
        assert!(
            restore(&files, moment, None)
                .ends_with("-from d -before 7 -format sql -out before-7.sql")
        );
        assert!(files.is_files);
    }

    fn from_directory() -> CommonFlags {
        CommonFlags { source: "-from d".to_owned(), ..CommonFlags::default() }
    }

    #[test]
    fn suggestions_have_the_released_texts() {
        let common = &from_directory();
        assert_eq!(activity(common, "a.b"), "reparo activity -from d -table a.b");
        assert_eq!(restore_backup_prefix(Path::new("a b")), "reparo restore -full-backup 'a b'");
        assert_eq!(
            restore_backup(common, Path::new("b")),
            "reparo restore -from d -full-backup b -before TIME -into mysql://USER@HOST:PORT"
        );
    }

    #[test]
    fn more_tables_only_extend_a_selection() {
        let more = ["a.child".to_owned(), "b.t".to_owned(), "c.x,*".to_owned()];
        let command = |common: CommonFlags| restore(&common, CommitTs::new(7), None);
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
