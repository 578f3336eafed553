//! Builds the commands that rerun the current undo with more tables, or revert it.

use binlog_hints::common_flags::CommonFlags;
use binlog_hints::flashback::full_name;
use binlog_hints::shell::{Subcommand, Target, shell_command};
use binlog_hints::suggestions::of_selection;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_selection::request::{Request, UndoRequest};
use binlog_sql_client::Destination;
use binlog_types::CommitTs;

use super::settings::UndoSettings;
use crate::planning::plan::UndoPlan;

/// Returns the command that reverts the run `id` of `plan` in the upstream cluster.
pub(crate) fn take_back_command(
    plan: &UndoPlan,
    id: &str,
    batch_rows: Option<usize>,
    database: &Destination,
) -> String {
    let Destination::MySql(server) = database else { return String::new() };
    let report = plan.report();
    // All commits of the undo come after `conflicts_through`, so the command can start there.
    let start = report.conflicts_through.ts().next().into();
    let mut request =
        UndoRequest { undo_id: Some(id.to_owned()), batch_rows, ..UndoRequest::default() };
    request.options.by_column = plan.rules.options.by_column;
    request.options.app_zone = plan.rules.options.app_zone;
    let names = plan.schedule.tables().map(|table| full_name(&table.schema, &table.table.name));
    take_undo_back(
        &report.common_flags.narrowed_to(&Vec::from_iter(names)),
        start,
        request,
        &server.url(),
    )
}

/// Returns the command that reverts the undo `undo.undo_id`, which began after `start`. `server` is
/// the URL of the undo's database.
fn take_undo_back(
    common: &CommonFlags,
    start: CommitTs,
    undo: UndoRequest,
    server: &str,
) -> String {
    let mut request = Request { undo, ..of_selection(common) };
    request.bounds.start_datetime = start.to_string();
    let target = Target::Database(server.to_owned());
    shell_command(&Subcommand::Undo(target), &request, common)
}

/// Returns the command of the current undo, extended to select `more_tables`, which are qualified
/// names. The command omits `-changed`.
pub(crate) fn undo_with_tables(
    common: &CommonFlags,
    settings: &UndoSettings,
    options: UndoOptions,
    more_tables: &[String],
) -> String {
    let common = &common.with_tables(more_tables);
    let mut request = Request {
        allow_gaps: settings.range.allow_gaps,
        transactions: settings.transactions.clone(),
        condition: settings.condition.clone(),
        undo: UndoRequest {
            options,
            overwrite_conflicts: settings.overwrite_conflicts,
            skip_conflicts: settings.skip_conflicts,
            // The new undo must see what this one has changed.
            conflicts_through: None,
            batch_rows: settings.batch_rows,
            undo_id: settings.undo_id.clone(),
        },
        ..of_selection(common)
    };
    let bounds = &settings.range.bounds;
    let start = bounds.after.ts().next();
    if bounds.after != CommitTs::ZERO {
        request.bounds.start_datetime = start.to_string();
    }
    if let Some(stop) = bounds.through {
        request.bounds.stop_datetime = stop.to_string();
    }
    let target = match &settings.database {
        Some(Destination::MySql(server)) => Target::Database(server.url()),
        _ if settings.dry_run => Target::DryRun,
        _ => Target::Redirect(format!("undo-{start}-all.sql")),
    };
    let command = shell_command(&Subcommand::Undo(target), &request, common);
    let is_dry_run_in_database = settings.dry_run && settings.database.is_some();
    if is_dry_run_in_database { format!("{command} -dry-run") } else { command }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_that_takes_back_has_the_released_text() {
        let common = &CommonFlags { source: "-from d".to_owned(), ..CommonFlags::default() };
        let moment = CommitTs::new(7);
        let mut request = UndoRequest {
            undo_id: Some("x".to_owned()),
            batch_rows: Some(5),
            ..UndoRequest::default()
        };
        request.options.by_column = true;
        assert_eq!(
            take_undo_back(common, moment, request, "mysql://u@h:1"),
            "reparo undo -from d -start 7 -of-undo x -into mysql://u@h:1 -batch 5 -by-column"
        );
    }
}
