//! Fills one table: divides it into lanes, fills them, and counts its rows.

use std::sync::Arc;

use binlog_catalog::{Column, TableRef};
use binlog_sink::bulk::replicated_columns;
use binlog_sql_client::Session;

use super::lane::Lane;
use super::progress::{FilledTable, LaneId};
use super::run::{MAX_READERS, Run};
use super::tasks::Tasks;
use crate::error::Error;
use crate::ranges::{Bound, KeyRange, Walk, count_in_steps, json_columns};
use crate::table_pair::TablePair;

/// A table whose integer handles are at least [`MIN_DIVIDED_SPAN`] apart has this many lanes. Each
/// run computes them anew from the snapshot, so both numbers belong to the format of the progress.
const LANES: i64 = 4;
const MIN_DIVIDED_SPAN: i128 = 1 << 20;
/// A query counts this many rows in a fraction of a second.
const COUNT_STEP_ROWS: u64 = 200_000;

/// Fills a table, and marks it as finished. If rows are lost and `may_repeat` is set, leaves the
/// table unmarked and ready for the next round.
pub(super) async fn fill(run: Arc<Run>, table: TablePair, may_repeat: bool) -> Result<(), Error> {
    let lanes = plan(&run, &table).await?;
    let mut tasks = Tasks::new(MAX_READERS);
    for lane in &lanes {
        tasks.spawn(Box::pin(Arc::clone(lane).fill())).await?;
    }
    tasks.finish().await?;
    match check_and_mark(&run, &table, &lanes).await {
        Err(error @ Error::CopyIncomplete { .. }) if may_repeat => {
            tracing::warn!(%error, "filling a table again");
            Ok(())
        }
        checked => checked,
    }
}

async fn plan(run: &Arc<Run>, table: &TablePair) -> Result<Vec<Arc<Lane>>, Error> {
    let mut session = run.writer().await?;
    let columns = columns_to_write(run, &mut session, &table.target).await?;
    // A fill of format 1 may have begun the table as one lane.
    let whole = LaneId::whole(table.source.table.id.0);
    let may_divide = !run.progress.has_entries(&mut session, whole).await?;
    let typed_json = json_columns(&table.source.table, |_| session.kind().has_json_type());
    session.give_back();
    let mut lanes = Vec::new();
    let mut reader = run.reader().await?;
    for walk in Walk::by_handle(&table.source, &columns) {
        let span = if may_divide { walk.integer_span(&mut reader).await? } else { None };
        for (id, range) in divide(walk.id(), span) {
            lanes.push(Arc::new(Lane {
                run: Arc::clone(run),
                id,
                walk: walk.clone().with_typed_json(&typed_json),
                range,
                target: table.target.clone(),
                columns: columns.clone(),
            }));
        }
    }
    reader.give_back();
    Ok(lanes)
}

/// Returns the lanes of a table or partition. `span` has its lowest and highest handle.
fn divide(part: i64, span: Option<[i128; 2]>) -> Vec<(LaneId, KeyRange)> {
    let Some([low, high]) = span.filter(|[low, high]| high - low >= MIN_DIVIDED_SPAN) else {
        return vec![(LaneId::whole(part), KeyRange::default())];
    };
    let end_of = |number: i64| {
        let end = low + (high - low) * i128::from(number) / i128::from(LANES);
        (1..LANES).contains(&number).then(|| Bound::of_integer(end))
    };
    let range = |number| KeyRange { after: end_of(number - 1), through: end_of(number) };
    (1..=LANES).map(|number| (LaneId { part, number }, range(number))).collect()
}

/// Returns the offsets of the columns to copy. Leaves out the columns that the destination
/// generates.
async fn columns_to_write(
    run: &Run,
    session: &mut Session,
    target: &TableRef,
) -> Result<Vec<usize>, Error> {
    let mut columns = replicated_columns(&target.table, session.kind());
    if !session.is_sqlite()
        && let Some(found) =
            session.describe(&target.schema, &target.table.name).await.map_err(Error::copy)?
    {
        let in_destination = |offset: usize| found.column(&target.table.columns.get(offset)?.name);
        columns.retain(|offset| {
            in_destination(*offset).map_or(!run.fill.skip_missing_columns, Column::is_writable)
        });
    }
    Ok(columns)
}

/// Checks that the table has each row once. Empties it if the progress does not show what is wrong.
async fn check_and_mark(run: &Run, table: &TablePair, lanes: &[Arc<Lane>]) -> Result<(), Error> {
    let mut committed = Vec::new();
    for lane in lanes {
        committed.push(lane.committed().await?);
    }
    let TablePair { source, target } = table;
    let mut session = run.writer().await?;
    let name = session.quoted_table_name(&target.schema, &target.table.name);
    let written: u64 = committed.iter().map(|lane| lane.written_rows).sum();
    let found = if run.fill.shares_destination
        && written > COUNT_STEP_ROWS
        && let Some(found) = count_in_steps(&mut session, target, COUNT_STEP_ROWS).await?
    {
        found
    } else {
        count(&mut session, &name).await?
    };
    let expected = committed.iter().map(|lane| lane.source_rows).sum();
    if found > written {
        return Err(Error::ForeignRows { table: name, expected: written, found });
    }
    let is_damaged = found < written || committed.iter().any(|lane| lane.has_overlap);
    if is_damaged {
        // The entries go last. After a crash before that, the count is wrong again.
        run.progress.unmark(&mut session, source.table.id).await?;
        let clear = if session.is_sqlite() { "DELETE FROM" } else { "TRUNCATE TABLE" };
        session.execute(&format!("{clear} {name}")).await.map_err(Error::copy)?;
        for lane in lanes {
            run.progress.clear(&mut session, lane.id).await?;
        }
    }
    // A failover loses rows together with their entries, which leaves gaps.
    if is_damaged || committed.iter().any(|lane| !lane.gaps.is_empty()) {
        session.give_back();
        return Err(Error::CopyIncomplete { table: name, expected, found });
    }
    let filled = FilledTable {
        database: target.schema.to_string(),
        table: target.table.name.clone(),
        rows: found,
        warning: committed.into_iter().find_map(|lane| lane.warning),
    };
    run.progress.mark(&mut session, source.table.id, &filled).await?;
    session.give_back();
    Ok(())
}

pub(super) async fn count(session: &mut Session, quoted_name: &str) -> Result<u64, Error> {
    let sql = format!("SELECT COUNT(*) FROM {quoted_name}");
    // Counting may take longer than the read timeout.
    let rows = session.fetch_in_transaction(&sql).await.map_err(Error::copy)?;
    let count = rows.into_iter().flatten().flatten().find_map(|text| text.parse().ok());
    let no_count = || binlog_sql_client::Error::in_statement(&sql)(sqlx::Error::RowNotFound);
    count.ok_or_else(no_count).map_err(Error::copy)
}
