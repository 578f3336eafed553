//! The undo commands that the report suggests.

use std::fmt::Display;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_anomaly::{Accident, AccidentKind};
use binlog_hints::common_flags::CommonFlags;
use binlog_hints::shell::{Subcommand, Target, shell_command};
use binlog_hints::suggestions::{of_selection, of_transaction, restore, undo_ddl};
use binlog_selection::changed_columns::ChangedColumns;
use binlog_selection::request::Request;
use binlog_types::{CommitTs, RecordId, TransactionId};

/// Returns the command that undoes a transaction. Returns `None` for binlog files,
/// because they lack the key definitions that undo needs.
pub(super) fn undo(common: &CommonFlags, record: RecordId) -> Option<String> {
    let request = of_transaction(common, TransactionId::Both(record));
    let subcommand = Subcommand::Undo(undo_target(common, record.commit_ts));
    (!common.is_files).then(|| shell_command(&subcommand, &request, common))
}

/// Like [`undo`], but the user fills in the transaction.
pub(super) fn undo_template(common: &CommonFlags) -> Option<String> {
    let subcommand = Subcommand::UndoTemplate(undo_target(common, "COMMIT_TS"));
    (!common.is_files).then(|| shell_command(&subcommand, &of_selection(common), common))
}

/// Like [`undo`], for the updates of `columns` from `first` to `last`. `table` is the value for
/// `-table`.
pub(super) fn undo_changed(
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

/// Returns the command that brings back what `accident` has taken.
pub(super) fn for_accident(common: &CommonFlags, accident: &Accident) -> Option<String> {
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

/// Returns the database if the user has named one, or else a script that has `name` in its name.
pub(super) fn undo_target(common: &CommonFlags, name: impl Display) -> Target {
    match &common.server {
        Some(url) => Target::Database(url.clone()),
        None => Target::Redirect(format!("undo-{name}.sql")),
    }
}

#[cfg(test)]
mod tests {
    use binlog_anomaly::Undone;
    use binlog_runner::inherited_flags::InheritedFlag;
    use binlog_types::StartTs;

    use super::*;

    fn from_directory() -> CommonFlags {
        CommonFlags { source: "-from d".to_owned(), ..CommonFlags::default() }
    }

    #[test]
    fn commands_have_the_released_texts() {
        let common = &from_directory();
        let moment = CommitTs::new(7);
        let record = RecordId { commit_ts: moment, start_ts: moment.ts().prev().into() };
        assert_eq!(undo(common, record).unwrap(), "reparo undo -from d -txn 7-6 > undo-7.sql");
        assert_eq!(
            undo_template(common).unwrap(),
            "reparo undo -from d -txn COMMIT_TS > undo-COMMIT_TS.sql"
        );
    }

    #[test]
    fn binlog_files_get_no_undo() {
        let files = CommonFlags { is_files: true, ..from_directory() };
        assert_eq!(undo(&files, RecordId::default()), None);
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
        common.inherited.push(InheritedFlag { command: "undo", name: "config", text });
        let [first, second] = ["a.b", "a.c"].map(|table| command(&common, table));
        assert_ne!(first.split('>').nth(1), second.split('>').nth(1));
        assert!(first.contains("-config f "), "{first}");

        common.file_selects_tables = true;
        assert!(!command(&common, "a.b").contains("-config"));
        common.server = Some("mysql://u@h:1".to_owned());
        assert!(command(&common, "a.b").contains("-config FILE "));
    }
}
