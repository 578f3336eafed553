//! The public items of `binlog_reparo`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_reparo::ActionsSettings as _;
    let _ = |v: &binlog_reparo::ActionsSettings| {
        let _ = (&v.database,);
    };
    use binlog_reparo::Activity as _;
    let _ = |v: &binlog_reparo::Activity| {
        let _ = (
            &v.summary,
            &v.interval,
            &v.tables,
            &v.destructive_ddls,
            &v.other_ddls,
            &v.largest_delete,
            &v.largest_transactions,
            &v.longest_transactions,
            &v.bytes,
        );
    };
    let _ = binlog_reparo::Activity::sum_rows;
    let _ = binlog_reparo::Activity::busiest_tables;
    use binlog_reparo::ActivitySettings as _;
    let _ = |v: &binlog_reparo::ActivitySettings| {
        let _ = (&v.range, &v.interval, &v.top, &v.csv_path, &v.svg_path);
    };
    use binlog_reparo::AppZone as _;
    use binlog_reparo::AppZone::{Server as _, Utc as _};
    let _ = binlog_reparo::AppZone::name;
    use binlog_reparo::BackupReport as _;
    let _ = |v: &binlog_reparo::BackupReport| {
        let _ =
            (&v.directory, &v.position, &v.tables, &v.rows, &v.bytes, &v.is_dry_run, &v.elapsed);
    };
    use binlog_reparo::BackupSettings as _;
    let _ = |v: &binlog_reparo::BackupSettings| {
        let _ = (&v.live, &v.range, &v.tables_text, &v.directory, &v.dry_run, &v.connections);
    };
    use binlog_reparo::BackupToLoad as _;
    let _ = |v: &binlog_reparo::BackupToLoad| {
        let _ = (&v.path, &v.is_loaded, &v.time_zone);
    };
    use binlog_reparo::BackupWindow as _;
    let _ = |v: &binlog_reparo::BackupWindow| {
        let _ = (&v.path, &v.backup, &v.range, &v.problem);
    };
    use binlog_reparo::BoundCondition as _;
    let _ = binlog_reparo::BoundCondition::matches;
    use binlog_reparo::ChangeFormat as _;
    use binlog_reparo::ChangeFormat::{Description as _, Parquet as _, Text as _};
    use binlog_reparo::Command as _;
    use binlog_reparo::Command::{
        Actions as _, Activity as _, Backup as _, Check as _, Diff as _, Drill as _, Look as _,
        Plan as _, Restore as _, RestoreWithBackup as _, Undo as _, Window as _,
    };
    let _ = binlog_reparo::Command::check_help;
    let _ = binlog_reparo::Command::program;
    use binlog_reparo::Condition as _;
    let _ = binlog_reparo::Condition::parse;
    let _ = binlog_reparo::Condition::text;
    let _ = binlog_reparo::Condition::bind;
    use binlog_reparo::ConditionError as _;
    use binlog_reparo::ConditionError::{NoColumn as _, NoNumber as _, Syntax as _};
    use binlog_reparo::Conflict as _;
    let _ = |v: &binlog_reparo::Conflict| {
        let _ = (&v.row, &v.history);
    };
    use binlog_reparo::CopiedTable as _;
    let _ = |v: &binlog_reparo::CopiedTable| {
        let _ = (&v.source, &v.copy, &v.rows);
    };
    use binlog_reparo::Counts as _;
    let _ = |v: &binlog_reparo::Counts| {
        let _ = (&v.transactions, &v.ddls, &v.rows, &v.skipped);
    };
    let _ = binlog_reparo::Counts::add;
    use binlog_reparo::DdlSummary as _;
    let _ = |v: &binlog_reparo::DdlSummary| {
        let _ = (&v.commit_ts, &v.statement);
    };
    use binlog_reparo::DestinationSettings as _;
    use binlog_reparo::DestinationSettings::{Database as _, Text as _};
    use binlog_reparo::DiffReport as _;
    let _ = |v: &binlog_reparo::DiffReport| {
        let _ = (&v.summary, &v.tables, &v.equal_rows, &v.losses, &v.uncompared_rows, &v.ddls);
    };
    use binlog_reparo::DiffSettings as _;
    let _ = |v: &binlog_reparo::DiffSettings| {
        let _ = (&v.range, &v.format, &v.output_path, &v.memory);
    };
    use binlog_reparo::DrillReport as _;
    let _ = |v: &binlog_reparo::DrillReport| {
        let _ = (&v.comparison, &v.rows, &v.skipped_tables, &v.elapsed);
    };
    use binlog_reparo::DrillSettings as _;
    let _ = |v: &binlog_reparo::DrillSettings| {
        let _ = (
            &v.range,
            &v.length,
            &v.backup,
            &v.server,
            &v.memory,
            &v.workers,
            &v.metrics_path,
            &v.now,
        );
    };
    use binlog_reparo::Error as _;
    use binlog_reparo::Error::{
        ActionLog as _, AlreadyRestored as _, Backup as _, BackupExists as _, BackupFailed as _,
        BackupInterrupted as _, BackupRunning as _, BackupTooOld as _, CannotLoad as _, Chart as _,
        Condition as _, Config as _, ContinueNeedsDatabase as _, CopyExists as _, CopyFailed as _,
        CopyIncomplete as _, CopyInterrupted as _, CopyNotCreated as _, DdlFailed as _,
        InPlace as _, Interrupted as _, LiveDatabase as _, LiveDestination as _,
        LiveTableDiffers as _, LoadFailed as _, LoadInterrupted as _, MissingColumns as _,
        MissingTable as _, NeedsBr as _, NewNameTaken as _, NoStop as _, NoSuchTable as _,
        NotCreated as _, NotLoaded as _, NotTakenBack as _, OldRowsDeleted as _, OtherLoad as _,
        OtherRestore as _, Output as _, Parquet as _, Range as _, ReaderPanicked as _,
        ReceiverClosed as _, RestoreInProgress as _, RestoreOnlyFlag as _, RestoreTable as _,
        RestoreTableUnreadable as _, RowConversion as _, Sink as _, SourceCluster as _,
        TableReplaced as _, TemporaryFile as _, TooManyRows as _, Undo as _, UndoDdl as _,
        UnknownStart as _, UnknownTimeZone as _, WrongRowCount as _,
    };
    use binlog_reparo::FollowedKey as _;
    let _ = binlog_reparo::FollowedKey::parse;
    let _ = binlog_reparo::FollowedKey::has_names;
    use binlog_reparo::Format as _;
    use binlog_reparo::Format::{Csv as _, Json as _, Nothing as _, Print as _, Sql as _};
    use binlog_reparo::LogSettings as _;
    let _ = |v: &binlog_reparo::LogSettings| {
        let _ = (&v.log_file, &v.log_level, &v.time_zone, &v.format, &v.out, &v.mask, &v.rename);
    };
    let _ = binlog_reparo::LogSettings::install;
    use binlog_reparo::LookSettings as _;
    let _ = |v: &binlog_reparo::LookSettings| {
        let _ =
            (&v.range, &v.format, &v.output_path, &v.transactions, &v.condition, &v.key, &v.limit);
    };
    use binlog_reparo::LookSummary as _;
    let _ = |v: &binlog_reparo::LookSummary| {
        let _ = (&v.shown, &v.read, &v.limit_reached, &v.bytes);
    };
    use binlog_reparo::Loss as _;
    let _ = |v: &binlog_reparo::Loss| {
        let _ = (&v.table, &v.cause, &v.commit_ts);
    };
    use binlog_reparo::MemoryLimits as _;
    let _ = |v: &binlog_reparo::MemoryLimits| {
        let _ = (&v.max_bytes, &v.temp_dir);
    };
    use binlog_reparo::PROGRAM as _;
    use binlog_reparo::Plan as _;
    let _ = |v: &binlog_reparo::Plan| {
        let _ = (
            &v.summary,
            &v.refusals,
            &v.tables,
            &v.ddls,
            &v.value_bytes,
            &v.largest_transaction,
            &v.backup_lines,
        );
    };
    use binlog_reparo::ProveReport as _;
    let _ = |v: &binlog_reparo::ProveReport| {
        let _ = (
            &v.summary,
            &v.digests,
            &v.comparisons,
            &v.dropped_tables,
            &v.uncompared_rows,
            &v.differences,
            &v.notes,
        );
    };
    let _ = binlog_reparo::ProveReport::matches;
    let _ = binlog_reparo::ProveReport::verdict;
    use binlog_reparo::ProveSettings as _;
    let _ = |v: &binlog_reparo::ProveSettings| {
        let _ = (&v.range, &v.destination, &v.memory);
    };
    use binlog_reparo::RestoreSettings as _;
    let _ = |v: &binlog_reparo::RestoreSettings| {
        let _ = (
            &v.range,
            &v.destination,
            &v.has_stop,
            &v.continue_last,
            &v.restart,
            &v.until_next_ddl,
            &v.overwrite_live,
            &v.old_collations,
            &v.replay,
            &v.memory,
            &v.workers,
            &v.batch_rows,
            &v.backup,
            &v.loaded_tables,
            &v.is_newly_loaded,
            &v.tables_text,
        );
    };
    let _ = binlog_reparo::RestoreSettings::new;
    let _ = binlog_reparo::RestoreSettings::database;
    let _ = binlog_reparo::RestoreSettings::check_stop;
    use binlog_reparo::RowCounts as _;
    let _ = |v: &binlog_reparo::RowCounts| {
        let _ = (&v.inserted, &v.updated, &v.deleted);
    };
    let _ = binlog_reparo::RowCounts::add;
    let _ = binlog_reparo::RowCounts::total;
    use binlog_reparo::Summary as _;
    let _ = |v: &binlog_reparo::Summary| {
        let _ = (
            &v.range,
            &v.sources,
            &v.notes,
            &v.gaps,
            &v.earlier_gaps,
            &v.resumed_after,
            &v.next_ddl,
            &v.counts,
            &v.elapsed,
        );
    };
    let _ = binlog_reparo::Summary::tables_in_doubt;
    use binlog_reparo::TableChanges as _;
    let _ = |v: &binlog_reparo::TableChanges| {
        let _ = (&v.rows, &v.value_bytes);
    };
    use binlog_reparo::TableComparison as _;
    let _ = |v: &binlog_reparo::TableComparison| {
        let _ = (
            &v.expected_rows,
            &v.deleted_rows,
            &v.different_rows,
            &v.expected_total,
            &v.found_total,
            &v.wrong_existence,
        );
    };
    use binlog_reparo::TableCopyReport as _;
    let _ = |v: &binlog_reparo::TableCopyReport| {
        let _ = (
            &v.moment,
            &v.reads_moment,
            &v.tables,
            &v.changes_to_take_back,
            &v.gaps,
            &v.is_dry_run,
            &v.elapsed,
        );
    };
    use binlog_reparo::TableCopySettings as _;
    let _ = |v: &binlog_reparo::TableCopySettings| {
        let _ = (
            &v.live,
            &v.range,
            &v.tables_text,
            &v.destination,
            &v.dry_run,
            &v.memory,
            &v.workers,
            &v.batch_rows,
        );
    };
    use binlog_reparo::TableDigest as _;
    let _ = |v: &binlog_reparo::TableDigest| {
        let _ = (&v.rows, &v.digest);
    };
    use binlog_reparo::Task as _;
    use binlog_reparo::Task::{
        Actions as _, Activity as _, Backup as _, Check as _, CopyTables as _, Diff as _,
        Drill as _, Look as _, Plan as _, Restore as _, Undo as _, Window as _,
    };
    use binlog_reparo::TransactionId as _;
    use binlog_reparo::TransactionId::{Both as _, Either as _};
    let _ = binlog_reparo::TransactionId::earliest_commit;
    use binlog_reparo::TransactionSummary as _;
    let _ = |v: &binlog_reparo::TransactionSummary| {
        let _ = (&v.commit_ts, &v.start_ts, &v.rows, &v.kinds, &v.tables);
    };
    use binlog_reparo::UndoBuilder as _;
    let _ = binlog_reparo::UndoBuilder::new;
    let _ = binlog_reparo::UndoBuilder::add_event;
    let _ = binlog_reparo::UndoBuilder::finish;
    use binlog_reparo::UndoError as _;
    use binlog_reparo::UndoError::{
        AlreadyRun as _, AmbiguousTransaction as _, Conflicts as _, ConflictsKeepComing as _,
        DoesNotFit as _, NeedsBatch as _, NothingChanged as _, OtherUndo as _, PlanChanged as _,
        RowChanged as _, Signal as _, StatementFailed as _, Stopped as _, Table as _,
        TableUnreadable as _, TakenOver as _, TooManyDependents as _, TooManyExchanges as _,
        UniqueValueTaken as _, Unknown as _, UnknownColumns as _, UnknownTransaction as _,
        UnknownZone as _, UnresolvedConflicts as _,
    };
    use binlog_reparo::UndoOptions as _;
    let _ = |v: &binlog_reparo::UndoOptions| {
        let _ = (&v.by_column, &v.with_dependents, &v.with_ddl, &v.rows_per_second, &v.app_zone);
    };
    use binlog_reparo::UndoPlan as _;
    let _ = binlog_reparo::UndoPlan::report;
    let _ = binlog_reparo::UndoPlan::size_warning;
    use binlog_reparo::UndoReport as _;
    let _ = |v: &binlog_reparo::UndoReport| {
        let _ = (
            &v.range,
            &v.gaps,
            &v.conflicts_through,
            &v.selected_changes,
            &v.first_selected,
            &v.last_selected,
            &v.tables,
            &v.skipped_before,
            &v.unchanged_rows,
            &v.conflicts,
            &v.conflict_count,
            &v.conflicts_in_other_columns,
            &v.dependents,
            &v.has_more_dependents,
            &v.included_dependents,
            &v.impossible_rows,
            &v.losses,
            &v.ddls,
            &v.notes,
            &v.restore_before,
            &v.take_back,
        );
    };
    let _ = binlog_reparo::UndoReport::left_rows;
    let _ = binlog_reparo::UndoReport::outcome;
    let _ = binlog_reparo::UndoReport::changed_rows;
    let _ = binlog_reparo::UndoReport::advice_for;
    let _ = binlog_reparo::UndoReport::is_complete;
    use binlog_reparo::UndoScope as _;
    let _ = |v: &binlog_reparo::UndoScope| {
        let _ = (
            &v.range,
            &v.filter,
            &v.transactions,
            &v.condition,
            &v.undo_id,
            &v.overwrite_conflicts,
        );
    };
    use binlog_reparo::UndoSettings as _;
    let _ = |v: &binlog_reparo::UndoSettings| {
        let _ = (
            &v.range,
            &v.transactions,
            &v.condition,
            &v.database,
            &v.script_path,
            &v.dry_run,
            &v.overwrite_conflicts,
            &v.skip_conflicts,
            &v.conflicts_through,
            &v.batch_rows,
            &v.restart,
            &v.undo_id,
            &v.selection_text,
            &v.memory,
        );
    };
    use binlog_reparo::Window as _;
    let _ = |v: &binlog_reparo::Window| {
        let _ = (
            &v.source,
            &v.holdings,
            &v.complete_ranges,
            &v.newest,
            &v.notes,
            &v.backups,
            &v.names_backups,
        );
    };
    let _ = binlog_reparo::Window::reaches_present;
    let _ = binlog_reparo::Window::verdict;
    let _ = binlog_reparo::Window::restore_command;
    let _ = binlog_reparo::Window::to_json;
    use binlog_reparo::WindowSettings as _;
    let _ = |v: &binlog_reparo::WindowSettings| {
        let _ = (&v.range, &v.backups, &v.is_json);
    };
    let _ = binlog_reparo::WindowSettings::from_values;
    use binlog_reparo::actions as _;
    use binlog_reparo::activity as _;
    use binlog_reparo::advice_for_losses as _;
    use binlog_reparo::backup as _;
    use binlog_reparo::copy_tables as _;
    use binlog_reparo::deletes_rows as _;
    use binlog_reparo::diff as _;
    use binlog_reparo::drill as _;
    use binlog_reparo::end_of_interval as _;
    use binlog_reparo::find_changes as _;
    use binlog_reparo::look as _;
    use binlog_reparo::main as _;
    use binlog_reparo::plan as _;
    use binlog_reparo::plan_undo as _;
    use binlog_reparo::plan_undo_with as _;
    use binlog_reparo::plan_with_backup as _;
    use binlog_reparo::prove as _;
    use binlog_reparo::restore as _;
    use binlog_reparo::restore_with_backup as _;
    use binlog_reparo::shown_commands as _;
    use binlog_reparo::source_arguments as _;
    use binlog_reparo::start_of_interval as _;
    use binlog_reparo::undo as _;
    use binlog_reparo::undo_with as _;
    use binlog_reparo::utc as _;
    use binlog_reparo::window as _;
    use binlog_reparo::with_progress as _;
    use binlog_reparo::write_undo_script as _;
}
