//! Runs the steps of an undo in order, and describes them for `-dry-run`.

use binlog_anomaly::damage::Damage;
use binlog_catalog::Column;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::undo_marks::DDL_UNDO_FINISHED;
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::Grants;

use super::journal::{self, Stage};
use super::old_rows::OldRows;
use super::report::OldRowCount;
use super::rescue_step::Goal;
use super::run::{Run, TableUndo};
use super::server::failed;
use super::{columns, rows, verdict};

const ON_OWN_TABLES: [&str; 6] = ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP"];
const ON_USER_TABLES: [&str; 8] =
    ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "INDEX"];

/// Checks the privileges before the first change.
pub(super) async fn check_account(
    run: &mut Run<'_>,
    tables: &[TableUndo],
    old_rows: &OldRows,
) -> Result<(), Error> {
    let mut grants = Grants::of(&mut run.server.session).await.map_err(failed)?;
    grants.require(&ON_OWN_TABLES, SCHEMA, None);
    for table in tables {
        grants.require(&ON_USER_TABLES, &table.entry.side.schema, None);
    }
    for database in old_rows.scratch_databases() {
        grants.require(&ON_USER_TABLES, database, None);
    }
    let grants = grants.missing().join(" ");
    if grants.is_empty() { Ok(()) } else { Err(DdlUndoError::MissingGrants { grants }.into()) }
}

/// Adds to the report what [`undo`] would do.
pub(super) async fn show_plan(
    run: &mut Run<'_>,
    tables: &[TableUndo],
    mut old_rows: OldRows,
) -> Result<(), Error> {
    for table in tables {
        let name = table.name();
        let side = &table.entry.side;
        let mut rows = Some(0);
        if table.entry.stage >= Stage::Copied {
            let count = side.count(&mut run.server).await?;
            rows = Some(count);
            run.report
                .say(format!("{name}: an earlier run left {} in {side}", counted(count, "row")));
        } else if table.has_side_table() {
            rows = old_rows.count(table).await?;
            let count = rows.map_or("the".to_owned(), |count| count.to_string());
            run.report.say(format!("{name}: would copy {count} old rows into {side}"));
        }
        let obstacle = obstacle(run, table).await?;
        let obstacle = obstacle.or_else(|| columns::why_values_stay(table));
        run.report.old_rows.extend(obstacle.is_none().then(|| OldRowCount {
            table: QualifiedName::of(&table.lineage.table),
            rows,
            are_columns: !table.damage.columns().is_empty(),
        }));
        match obstacle {
            Some(why) => run.report.problem(format!("{name}: {why}")),
            None if !table.damage.columns().is_empty() => {
                column_plan(table).into_iter().for_each(|line| run.report.say(line))
            }
            None if table.lineage.is_adopted => {
                run.report.say(format!("{name}: would {}", Damage::Truncated.remedy()))
            }
            None => run.report.say(format!("{name}: would {}", table.damage.remedy())),
        }
    }
    Ok(())
}

/// Returns one line for the missing columns, and one for the columns that are narrowed or have
/// already been re-added.
pub(super) fn column_plan(table: &TableUndo) -> Vec<String> {
    let exists =
        |old: &Column| table.lineage.column(&old.name).is_some_and(|c| c.dropped_by.is_none());
    let (present, missing): (Vec<_>, Vec<_>) =
        table.damage.columns().iter().cloned().partition(exists);
    let mut lines = Vec::new();
    if !missing.is_empty() {
        lines.push(format!("{}: would {}", table.name(), Damage::Columns(missing).remedy()));
    }
    if !present.is_empty() {
        lines.push(filling_plan(table, &present));
    }
    lines
}

fn filling_plan(table: &TableUndo, columns: &[Column]) -> String {
    let columns = Vec::from_iter(columns.iter().map(|old| old.name.as_str()));
    let width = if table.widens() { "the old type and " } else { "" };
    format!(
        "{}: would give {} {width}the old values. A row that was deleted since stays \
         deleted, and a value that was written since stays",
        table.name(),
        columns.join(", ")
    )
}

/// Performs all work that earlier runs have not completed.
pub(super) async fn undo(
    run: &mut Run<'_>,
    tables: &mut [TableUndo],
    old_rows: OldRows,
) -> Result<(), Error> {
    journal::create_tables(&mut run.server).await?;
    rows::create_databases(run, tables).await?;
    for table in tables.iter_mut() {
        table.entry.insert(&mut run.server).await?;
    }
    old_rows.copy(run, tables).await?;
    let goal = run.rescue.map_or(Goal::Rows, |step| step.goal);
    if goal == Goal::Copy {
        return rows::report_next_ids(run, tables).await;
    }
    run.catch_up(tables).await?;
    rows::sort_for_creation(tables);
    for table in tables.iter_mut() {
        create(run, table).await?;
    }
    if goal == Goal::Definitions {
        for table in tables.iter() {
            table
                .problems
                .iter()
                .for_each(|why| run.report.problem(format!("{}: {why}", table.name())));
        }
        return Ok(());
    }
    run.catch_up(tables).await?;
    for table in tables.iter_mut() {
        put_back(run, table).await?;
    }
    rows::advance_sequences(run, tables).await?;
    for table in tables.iter_mut() {
        rows::check_foreign_keys(run, table).await?;
        verdict::conclude(run, table).await?;
    }
    if run.report.is_complete() && run.unselected_tables() == 0 {
        journal::write_mark(&mut run.server, run.ddl.commit_ts, DDL_UNDO_FINISHED).await?;
    }
    Ok(())
}

/// Returns the reason why nothing can be restored to the live table, if there is one.
async fn obstacle(run: &mut Run<'_>, table: &TableUndo) -> Result<Option<String>, Error> {
    if table.lineage.is_dropped_later() {
        return Ok(Some("a later DDL has dropped the table: undo that one first".to_owned()));
    }
    match &table.damage {
        Damage::Columns(_) => columns::obstacle(run, table).await,
        _ => rows::obstacle(run, table).await,
    }
}

/// Creates the missing table, partitions or columns.
async fn create(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    if let Some(why) = obstacle(run, table).await? {
        table.block(why);
        return Ok(());
    }
    table.entry.set_stage(&mut run.server, Stage::Returning).await?;
    table.check_defaults()?;
    match &table.damage {
        Damage::Columns(_) => columns::create(run, table).await,
        _ => rows::create(run, table).await,
    }
}

async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    if table.is_blocked {
        return Ok(());
    }
    if let Some(why) = obstacle(run, table).await? {
        table.block(why);
        return Ok(());
    }
    let ids = run.server.storage_ids(&table.lineage.table).await?;
    match &table.damage {
        Damage::Columns(_) => columns::put_back(run, table).await?,
        _ => rows::put_back(run, table).await?,
    }
    if !ids.is_subset(&run.server.storage_ids(&table.lineage.table).await?) {
        let text = "a DDL has replaced the table or a partition during the undo, and may have \
                    removed rows again: see `reparo activity`";
        table.problems.push(text.to_owned());
    }
    Ok(())
}
