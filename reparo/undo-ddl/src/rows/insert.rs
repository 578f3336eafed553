//! Moves rows from the side table into the live table, without ever modifying an existing row.
//!
//! This is the step of a DDL undo that restores the rows which a DROP or TRUNCATE removed. The
//! *side table* is the staging table that holds them, and each `u64` here is a row number in it. A
//! row that conflicts with a live row, or no longer fits its columns, stays there with a mark.

use binlog_anomaly::damage::Damage;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Column, Table};
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_row_changes::side_table::RowState;
use binlog_sql_client::names::backtick;

use super::counters::id_counter_of;
use crate::batches::{BatchWork, for_each_batch};
use crate::join::{ColumnPair, Join, is_required, zero_value};
use crate::run::{Run, TableUndo};
use crate::server::quoted;
use crate::side_table::{MAY_RETURN, among, subtract};
use crate::zone;

const ROWS_PER_MARK: usize = 2000;

struct Insert {
    /// `INSERT … SELECT`, without its condition.
    statement: String,
    /// The live table's unique indexes on old columns. The INSERT itself detects violations of the
    /// others.
    unique_indexes: Vec<Vec<ColumnPair>>,
    /// What identifies a row, if both the old and the live table have a key.
    key: Option<Vec<ColumnPair>>,
    same_value_sql: String,
    /// A new row may equal an old one by chance, if a counter assigned it the same ID.
    has_id_counter: bool,
    /// The sorted result of [`mark_reused_ids`].
    reused_ids: Vec<u64>,
    /// The condition that a changed column type would alter a value. Empty if no type change can.
    would_change: String,
}

/// Inserts the restorable rows in batches. As a step of `reparo rescue`, which reverts a whole
/// incident, it skips the *held* rows: those that the rescue has decided not to restore as they
/// are.
pub(crate) async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    if !table.entry.side.exists(&mut run.server).await? {
        return Ok(());
    }
    let live = run.server.describe(&table.lineage.table).await?;
    let pairs = ColumnPair::all(&mut run.server, table, &live).await?;
    let mut condition = MAY_RETURN.to_owned();
    if run.rescue.is_some() {
        condition += &format!(" AND NOT {}", RowState::Held.sql());
    }
    let reused_ids = mark_reused_ids(run, table, &live, &pairs, &condition).await?;
    let mut insert = Insert { reused_ids, ..Insert::new(table, &live, &pairs) };
    for_each_batch(run, table, &condition, &mut insert).await
}

/// Marks the old rows whose generated ID has been reused by a newer row. A unique index does not
/// detect this if it has additional columns, as any unique index of a partitioned table may.
async fn mark_reused_ids(
    run: &mut Run<'_>,
    table: &TableUndo,
    live: &Table,
    pairs: &[ColumnPair],
    may_return: &str,
) -> Result<Vec<u64>, Error> {
    let is_id = |pair: &&ColumnPair| {
        id_counter_of(table).is_some_and(|(id, _)| pair.side.name.is_same_name(&id.name))
    };
    let Some(id) = pairs.iter().find(is_id) else { return Ok(Vec::new()) };
    let is_enforced = live.indexes.iter().any(|index| {
        index.unique && matches!(&index.columns[..], [only] if only.offset == id.live.offset)
    });
    // The counter restarts only after a TRUNCATE, or in an *adopted* table: one that was created
    // under the dropped table's name.
    if is_enforced || !(matches!(table.damage, Damage::Truncated) || table.lineage.is_adopted) {
        return Ok(Vec::new());
    }
    let side = &table.entry.side;
    let live = quoted(&table.lineage.table);
    let mut is_reused =
        format!("{may_return} AND EXISTS (SELECT 1 FROM {live} l WHERE {})", id.equal_sql());
    // Old rows may share an ID, so once some have been restored, only the earlier marks count.
    if table.entry.returned_rows > 0 {
        is_reused += &format!(" AND {}", RowState::Conflict.sql());
    }
    let rows = side.find(&mut run.server, &is_reused, usize::MAX >> 1).await?;
    for some in rows.chunks(ROWS_PER_MARK) {
        side.mark(&mut run.server, some, RowState::Conflict).await?;
    }
    Ok(rows)
}

impl Insert {
    fn new(table: &TableUndo, live: &Table, pairs: &[ColumnPair]) -> Self {
        let pair_at = |offset| pairs.iter().find(|pair| pair.live.offset == offset).cloned();
        // `information_schema` shows a partial index as unique, but the binlogs do not.
        let known = &table.lineage.table.table.indexes;
        let is_partial = |name: &str| known.iter().any(|index| index.name == name && !index.unique);
        let unique_indexes =
            live.indexes.iter().filter(|index| index.unique && !is_partial(&index.name));
        let key = live.key_columns().filter(|_| !table.lineage.key.is_empty());
        let same_value_sql: Vec<String> = pairs.iter().map(ColumnPair::same_value_sql).collect();
        let would_change: Vec<String> = pairs.iter().filter_map(ColumnPair::would_change).collect();
        Insert {
            statement: insert_statement(table, pairs, None),
            unique_indexes: unique_indexes
                .filter_map(|index| index.columns.iter().map(|part| pair_at(part.offset)).collect())
                .collect(),
            key: key.and_then(|offsets| offsets.into_iter().map(pair_at).collect()),
            has_id_counter: id_counter_of(table).is_some(),
            reused_ids: Vec::new(),
            same_value_sql: same_value_sql.join(" AND "),
            would_change: would_change.join(" OR "),
        }
    }

    /// Returns the rows that already exist in the live table with identical values, or `None` if it
    /// has no key.
    async fn find_same(
        &self,
        run: &mut Run<'_>,
        table: &TableUndo,
        rows: &[u64],
    ) -> Result<Option<Vec<u64>>, Error> {
        let Some(key) = self.key.as_ref().filter(|_| !rows.is_empty()) else { return Ok(None) };
        let join = Join::new(&mut run.server, table, key, rows).await?;
        join.find(&mut run.server, rows, &self.same_value_sql).await.map(Some)
    }

    /// Removes from `rows` those whose key or unique value is held by a live row.
    async fn leave_conflicts(
        &self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        rows: &mut Vec<u64>,
    ) -> Result<(), Error> {
        subtract(rows, &self.reused_ids);
        if rows.is_empty() {
            return Ok(());
        }
        for index in &self.unique_indexes {
            let join = Join::new(&mut run.server, table, index, rows).await?;
            let mut taken = join.find(&mut run.server, rows, "TRUE").await?;
            subtract(rows, &taken);
            if !self.has_id_counter {
                let same = self.find_same(run, table, &taken).await?.unwrap_or_default();
                subtract(&mut taken, &same);
                table.entry.needless_rows +=
                    table.entry.side.delete(&mut run.server, &same).await?;
            }
            table.entry.side.mark(&mut run.server, &taken, RowState::Conflict).await?;
        }
        Ok(())
    }
}

impl BatchWork for Insert {
    async fn apply(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        mut rows: Vec<u64>,
    ) -> Result<(), Error> {
        self.leave_conflicts(run, table, &mut rows).await?;
        let side = &table.entry.side;
        if !self.would_change.is_empty() {
            let condition = format!("{} AND ({})", among(&rows), self.would_change);
            let unfit = side.find(&mut run.server, &condition, rows.len()).await?;
            side.mark(&mut run.server, &unfit, RowState::Refused).await?;
            subtract(&mut rows, &unfit);
        }
        let sql = format!("{} WHERE {}", self.statement, among(&rows));
        let inserted = zone::write(run, table, &sql).await?;
        let same = self.find_same(run, table, &rows).await?;
        if inserted != rows.len() as u64 || same.is_some_and(|same| same != rows) {
            return Err(DdlUndoError::ValueChanged.into());
        }
        table.entry.returned_rows += side.delete(&mut run.server, &rows).await?;
        Ok(())
    }
}

/// Builds the `INSERT … SELECT` from the side table. The server assigns the column `generated`.
pub(super) fn insert_statement(
    table: &TableUndo,
    pairs: &[ColumnPair],
    generated: Option<&Column>,
) -> String {
    let live = &table.lineage.table;
    let mut names: Vec<String> = pairs.iter().map(|pair| backtick(&pair.live.name)).collect();
    let mut values: Vec<String> = pairs.iter().map(ColumnPair::in_side).collect();
    let is_new = |column: &Column| {
        pairs.iter().map(|pair| &pair.live).chain(generated).all(|old| old.name != column.name)
    };
    for column in live.table.columns.iter().filter(|c| is_new(c) && is_required(c)) {
        names.push(backtick(&column.name));
        values.push(zero_value(&column.ty).to_owned());
    }
    format!(
        "INSERT INTO {} ({}) SELECT {} FROM {} s",
        quoted(live),
        names.join(", "),
        values.join(", "),
        table.entry.side.quoted()
    )
}
