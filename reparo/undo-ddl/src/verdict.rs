//! The last step of a DDL undo: reports for each table what was restored and what was not. It
//! accounts for every row that was copied into the *side table*, which stages the old rows.

use binlog_anomaly::damage::Damage;
use binlog_cli::text::{counted, counted_as};
use binlog_error::Error;
use binlog_row_changes::side_table::RowState;
use binlog_sql_client::shown_table::{Kind, ShownTable};

use super::columns::{definition_of, is_only_wider};
use super::described;
use super::journal::Stage;
use super::run::{Run, TableUndo};
use super::server::quoted;

/// Adds the result for `table` to the report. Drops the side table if it is empty.
pub(super) async fn conclude(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let waiting = account_for_rows(run, table).await?;
    if table.lineage.is_adopted && table.has_side_table() && !table.is_blocked {
        compare_definitions(run, table).await?;
    }
    if matches!(table.damage, Damage::Dropped) && !table.is_blocked {
        let live = &table.lineage.table;
        match run.server.has_table(&live.schema, &live.table.name).await? {
            true => name_omissions(run, table).await?,
            false => table.problems.push("it existed before the DDL, but is missing".to_owned()),
        }
    }
    name_narrowed_columns(table)?;
    let name = table.name();
    for problem in &table.problems {
        run.report.problem(format!("{name}: {problem}"));
    }
    let entry = &mut table.entry;
    if waiting == 0 {
        entry.side.remove(&mut run.server).await?;
    }
    // Rows that someone else removed count as resolved, so they are reported only once.
    if waiting == 0 && (table.problems.is_empty() || entry.unsettled_rows() > 0) {
        entry.stage = Stage::Complete;
    }
    entry.reported_rows = entry.returned_rows;
    entry.save(&mut run.server).await
}

/// Compares the definitions of an adopted table or column, which another client created. The rescue
/// adds missing indexes later.
async fn compare_definitions(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    // The old definition may use the syntax of `described`, which needs the current table.
    run.catch_up(std::slice::from_mut(table)).await?;
    let live = run.server.show_create(&table.lineage.table).await?;
    let Some((old, live)) =
        ShownTable::parse(&table.entry.definition).zip(ShownTable::parse(&live))
    else {
        return Ok(());
    };
    let columns = table.damage.columns();
    for part in old
        .parts
        .iter()
        .filter(|part| columns.is_empty() || columns.iter().any(|column| column.name == part.name))
    {
        let is_missing =
            || part.kind == Kind::Column && table.lineage.present_name(&part.name).is_none();
        if live.find(part.kind, &part.name).map_or_else(is_missing, |now| now.text != part.text)
            && !described::has_part(&table.lineage.table, &part.text)
        {
            let column = table.lineage.column(&part.name).filter(|_| part.kind == Kind::Column);
            if column
                .is_some_and(|one| one.dropped_by.is_none() && is_only_wider(&one.now, &one.old))
            {
                let name = table.name();
                run.report.warn(format!("NOTE: {name} keeps a wider column. It had {}", part.text));
            } else {
                table.problems.push(format!("its definition differs. It had {}", part.text));
            }
        }
    }
    Ok(())
}

/// Reports the parts that a definition reconstructed from the binlogs omits. An earlier run may
/// have used such a definition.
async fn name_omissions(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    for omission in described::describe(&table.before, 0).omissions {
        let live = run.server.show_create(&table.lineage.table).await?;
        table.problems.extend(omission.missing_in(&live).map(|part| {
            format!("it returns without {part}, whose kind reparo does not know. Add that by hand")
        }));
    }
    Ok(())
}

/// See [`TableUndo::leave_narrow`].
fn name_narrowed_columns(table: &mut TableUndo) -> Result<(), Error> {
    for column in &table.lineage.narrowed {
        if !table.damage.columns().contains(column) {
            let widening = definition_of(table, column)?.map(|text| {
                let name = quoted(&table.lineage.table);
                format!(". This restores its type: ALTER TABLE {name} MODIFY COLUMN {text}")
            });
            table.problems.push(format!(
                "the same ALTER has narrowed {}. If that has rounded values, `reparo restore -live` \
                 copies the table with the old ones{}",
                column.name,
                widening.unwrap_or_default()
            ));
        }
    }
    Ok(())
}

/// Returns the number of rows in the side table.
async fn account_for_rows(run: &mut Run<'_>, table: &mut TableUndo) -> Result<u64, Error> {
    let name = table.name();
    let entry = &table.entry;
    let side = &entry.side;
    let returned = entry.returned_rows.saturating_sub(entry.reported_rows);
    run.report.returned_rows += returned;
    if table.has_side_table() {
        run.report.say(format!("{name}: {returned} of {} old rows came back", entry.copied_rows));
    }
    if entry.needless_rows > 0 {
        let fate = match table.damage {
            Damage::Columns(_) => counted_as(
                entry.needless_rows,
                "row was deleted since, or has a newer value. It needs no old value",
                "rows were deleted since, or have newer values. They need no old value",
            ),
            _ => counted_as(
                entry.needless_rows,
                "row was there already, with all its values",
                "rows were there already, with all their values",
            ),
        };
        run.report.warn(format!("{name}: {fate}"));
    }
    let mut waiting = 0;
    for (state, count) in side.count_by_state(&mut run.server).await? {
        waiting += count;
        let reason = match state {
            RowState::Waiting if table.is_blocked => "see below",
            state => state.reason(),
        };
        let verb = if count == 1 { "is" } else { "are" };
        run.report.leave(format!("{} of {name} {verb} in {side}: {reason}", counted(count, "row")));
    }
    let removed = entry.unsettled_rows().saturating_sub(waiting);
    if removed > 0 {
        table.problems.push(format!("somebody has removed {removed} old rows from {side}"));
    }
    run.report.left_rows += waiting + removed;
    Ok(waiting)
}
