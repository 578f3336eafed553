//! Backfills the old values into their rows while the application continues to write.
//!
//! The side table knows the keys as of its position P. Each batch therefore locks its live rows,
//! and writes only those that still equal TiDB's snapshot at P. The others wait for the next round,
//! which has a later P. Once the rounds stop making progress, each batch locks its rows first, and
//! then follows the binlogs up to the time of the lock.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::Column;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_row_changes::side_table::{ROW, RowState};
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::names::backtick;

use super::follow::{Commits, follow, note_as_written, unwritten_sql};
use crate::batches::{BatchWork, for_each_batch};
use crate::join::{ColumnPair, Join, zero_value};
use crate::run::{Run, TableUndo};
use crate::server::{parse, quoted, text_rows};
use crate::side_table::{IS_DELETED, MAY_RETURN, among, subtract};
use crate::zone;

/// After this many lock-first rounds, only rows whose keys keep changing remain.
const MAX_LOCKING_ROUNDS: u32 = 3;

pub(super) async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let mut last_changed = u64::MAX;
    let mut locking_rounds = 0;
    while locking_rounds <= MAX_LOCKING_ROUNDS && table.lineage.lost_track.is_none() {
        table.entry.begin(&mut run.server).await?;
        follow(run, table, Commits::Allowed).await?;
        table.entry.commit(&mut run.server).await?;
        let mut round = BackfillPass::open(run, table, locking_rounds > 0).await?;
        for_each_batch(run, table, MAY_RETURN, &mut round).await?;
        let changed = round.changed_rows;
        if changed == 0 {
            break;
        }
        tracing::info!("{} changed meanwhile: reading the newer binlogs", counted(changed, "row"));
        if locking_rounds > 0 || changed >= last_changed - last_changed / 10 {
            locking_rounds += 1;
        }
        last_changed = changed;
        run.catch_up(std::slice::from_mut(table)).await?;
    }
    if table.lineage.lost_track.is_some() {
        return Ok(());
    }
    for_each_batch(run, table, IS_DELETED, &mut Discard).await
}

/// Removes the values of deleted rows from the side table.
struct Discard;

impl BatchWork for Discard {
    async fn apply(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        rows: Vec<u64>,
    ) -> Result<(), Error> {
        table.entry.needless_rows += table.entry.side.delete(&mut run.server, &rows).await?;
        Ok(())
    }
}

struct ReturnedColumn {
    pair: ColumnPair,
    /// The column ID before the DDL.
    id: i64,
    /// The condition that neither another client nor this undo has written the column.
    unwritten_sql: String,
    /// Detects a newer value by comparing with the default, for when the binlogs do not show the
    /// re-added column.
    other_value_sql: Option<String>,
}

impl ReturnedColumn {
    /// The condition that another client wrote the column before its old value was restored.
    fn newer_value_sql(&self) -> String {
        format!("NOT ({}) AND {}", self.unwritten_sql, not_back_sql(self.id))
    }
}

/// One pass over the side table.
struct BackfillPass {
    key: Vec<ColumnPair>,
    columns: Vec<ReturnedColumn>,
    /// The assignments that keep ON UPDATE columns as they are, by the columns' names.
    kept_times: BTreeMap<String, String>,
    /// The expression for a hash of a live row.
    digest: String,
    /// `None` if the server is not the upstream TiDB, or the binlogs do not reach the present.
    snapshot: Option<SnapshotReader>,
    locks_first: bool,
    changed_rows: u64,
}

impl BackfillPass {
    async fn open(run: &mut Run<'_>, table: &TableUndo, locks_first: bool) -> Result<Self, Error> {
        let live = run.server.describe(&table.lineage.table).await?;
        let pairs = ColumnPair::all(&mut run.server, table, &live).await?;
        let mut snapshot = None;
        if run.server.is_source && run.binlogs_end.is_none() {
            snapshot = Some(open_snapshot(run, table).await?);
        }
        let pair_of = |old: &Column| {
            let pair = pairs.iter().find(|pair| pair.side.name.is_same_name(&old.name));
            let gone = || Error::Config(format!("a DDL has dropped the column {}", old.name));
            pair.cloned().ok_or_else(gone)
        };
        let mut columns = Vec::new();
        for old in table.damage.columns().iter().filter(|old| old.is_writable()) {
            let pair = pair_of(old)?;
            let is_unseen = table.lineage.column(&old.name).is_some_and(|c| c.dropped_by.is_some());
            let other_value_sql = other_value_sql(&pair, old).filter(|_| is_unseen);
            columns.push(ReturnedColumn {
                pair,
                id: old.id,
                unwritten_sql: format!("{} AND {}", unwritten_sql(old.id), not_back_sql(old.id)),
                other_value_sql,
            });
        }
        let key = table.lineage.key_columns().into_iter().map(|column| pair_of(&column.old));
        let keep = |c: &Column| (c.name.clone(), format!("l.{0} = l.{0}", backtick(&c.name)));
        Ok(BackfillPass {
            key: key.collect::<Result<_, _>>()?,
            columns,
            kept_times: live.columns.iter().filter(|c| c.updates_itself()).map(keep).collect(),
            digest: digest_of(&live.columns),
            snapshot,
            locks_first,
            changed_rows: 0,
        })
    }

    /// Locks the live rows, and follows the binlogs up to the time of the lock.
    async fn lock_and_follow(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        rows: &[u64],
    ) -> Result<(), Error> {
        let join = Join::new(&mut run.server, table, &self.key, rows).await?;
        if !join.find(&mut run.server, rows, "TRUE").await?.is_empty() {
            run.catch_up(std::slice::from_mut(table)).await?;
            follow(run, table, Commits::Forbidden).await?;
        }
        self.snapshot = Some(open_snapshot(run, table).await?);
        Ok(())
    }

    /// Locks the live rows, and returns those that are unchanged since the side table's position.
    async fn lock_unchanged(
        &mut self,
        run: &mut Run<'_>,
        join: &Join,
        rows: &[u64],
    ) -> Result<Vec<u64>, Error> {
        let Some(snapshot) = &mut self.snapshot else {
            return join.find(&mut run.server, rows, MAY_RETURN).await;
        };
        let sql = join.select(&format!("{ROW}, {} AS digest", self.digest), rows, MAY_RETURN);
        let earlier = digests(snapshot.fetch(&sql).await?)?;
        let mut present = digests(run.server.fetch(&format!("{sql} FOR UPDATE")).await?)?;
        let changed = rows.iter().filter(|row| earlier.get(row) != present.get(row));
        self.changed_rows += changed.count() as u64;
        present.retain(|row, digest| earlier.get(row) == Some(digest));
        Ok(present.into_keys().collect())
    }

    /// Returns the rows with a newer value that `-keep-newer` does not confirm, and reports their
    /// columns to the user. Such a value may be derived from the damaged one, or come from the same
    /// migration.
    async fn ask_about_newer_values(
        &self,
        run: &mut Run<'_>,
        table: &TableUndo,
        rows: &[u64],
    ) -> Result<Vec<u64>, Error> {
        let mut unconfirmed = BTreeSet::new();
        for column in &self.columns {
            let is_narrowed = table.lineage.narrowed.iter().any(|old| old.id == column.id);
            if !is_narrowed && !table.lineage.is_adopted {
                continue;
            }
            // The flag takes the names from before the DDL.
            let name = format!("{}.{}", QualifiedName::of(&table.before), column.pair.side.name);
            let mut kept = run.rescue.iter().flat_map(|rules| &rules.keep_newer);
            if kept.any(|given| given.is_same_name(&name)) {
                continue;
            }
            let is_written = format!("{} AND {}", among(rows), column.newer_value_sql());
            let written = table.entry.side.find(&mut run.server, &is_written, rows.len()).await?;
            if !written.is_empty() {
                run.report.newer_columns.insert(name);
            }
            unconfirmed.extend(written);
        }
        let advice = self.comparison_advice(table);
        if !unconfirmed.is_empty() && !run.report.warnings.contains(&advice) {
            run.report.warn(advice);
        }
        Ok(Vec::from_iter(unconfirmed))
    }

    /// Keeps rows in the side table, and records that their other columns have been restored,
    /// because the undo of an older DDL may write those columns next.
    async fn hold_back(
        &self,
        run: &mut Run<'_>,
        table: &TableUndo,
        rows: &[u64],
    ) -> Result<(), Error> {
        if rows.is_empty() {
            return Ok(());
        }
        let side = &table.entry.side;
        for ReturnedColumn { id, unwritten_sql, .. } in &self.columns {
            let condition = format!("{} AND {unwritten_sql}", among(rows));
            side.update(&mut run.server, &note_as_written(-id), &condition).await?;
        }
        side.mark(&mut run.server, rows, RowState::Conflict).await
    }

    fn comparison_advice(&self, table: &TableUndo) -> String {
        let mut shown = Vec::from_iter(self.key.iter().map(ColumnPair::in_live));
        for ReturnedColumn { pair, .. } in &self.columns {
            shown.extend([pair.in_side(), pair.in_live()]);
        }
        format!(
            "This shows each old value, and then the newer one: SELECT {} FROM {} s JOIN {} l \
             ON {}",
            shown.join(", "),
            table.entry.side.quoted(),
            quoted(&table.lineage.table),
            Vec::from_iter(self.key.iter().map(ColumnPair::equal_sql)).join(" AND ")
        )
    }

    /// Writes the values, and reads them back to verify them.
    async fn write(
        &mut self,
        run: &mut Run<'_>,
        table: &TableUndo,
        join: &Join,
        rows: &[u64],
    ) -> Result<(), Error> {
        let Join { hint, tables } = join;
        let mut checks = Vec::new();
        for ReturnedColumn { pair, unwritten_sql, .. } in &self.columns {
            let mut assignments = self.kept_times.clone();
            let assignment = format!("{} = {}", pair.in_live(), pair.in_side());
            assignments.insert(pair.live.name.clone(), assignment);
            let assignments = Vec::from_iter(assignments.into_values()).join(", ");
            let condition = format!("{} AND {unwritten_sql}", among(rows));
            let sql = format!("UPDATE {hint} {tables} SET {assignments} WHERE {condition}");
            zone::write(run, table, &sql).await?;
            checks.push(format!("(NOT ({unwritten_sql}) OR {})", pair.same_value_sql()));
        }
        let correct = join.find(&mut run.server, rows, &checks.join(" AND ")).await?;
        if correct == rows { Ok(()) } else { Err(DdlUndoError::ValueChanged.into()) }
    }
}

impl BatchWork for BackfillPass {
    async fn apply(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        rows: Vec<u64>,
    ) -> Result<(), Error> {
        if self.locks_first {
            self.lock_and_follow(run, table, &rows).await?;
        }
        if table.lineage.lost_track.is_some() {
            return Ok(());
        }
        let join = Join::new(&mut run.server, table, &self.key, &rows).await?;
        let mut rows = self.lock_unchanged(run, &join, &rows).await?;
        let side = &table.entry.side;
        let mut is_superseded = among(&rows);
        for column in &self.columns {
            is_superseded += &format!(" AND {}", column.newer_value_sql());
            if let Some(condition) = &column.other_value_sql {
                let conflicts = join.find(&mut run.server, &rows, condition).await?;
                side.mark(&mut run.server, &conflicts, RowState::Conflict).await?;
                subtract(&mut rows, &conflicts);
            }
        }
        let mut superseded = side.find(&mut run.server, &is_superseded, rows.len()).await?;
        let unconfirmed = self.ask_about_newer_values(run, table, &rows).await?;
        subtract(&mut rows, &superseded);
        if !rows.is_empty() {
            self.write(run, table, &join, &rows).await?;
        }
        self.hold_back(run, table, &unconfirmed).await?;
        subtract(&mut superseded, &unconfirmed);
        subtract(&mut rows, &unconfirmed);
        table.entry.needless_rows += side.delete(&mut run.server, &superseded).await?;
        table.entry.returned_rows += side.delete(&mut run.server, &rows).await?;
        Ok(())
    }
}

fn not_back_sql(column: i64) -> String {
    unwritten_sql(-column)
}

async fn open_snapshot(run: &mut Run<'_>, table: &TableUndo) -> Result<SnapshotReader, Error> {
    let connecting = SnapshotReader::connect_at(&run.server.address, table.entry.followed);
    let mut reader = connecting.await?;
    // The hint of a `Join` needs the default database.
    reader.fetch(&format!("USE {}", backtick(&table.lineage.table.schema))).await?;
    Ok(reader)
}

fn digest_of(columns: &[Column]) -> String {
    let hash = |column: &Column| format!("COALESCE(MD5(l.{}), '-')", backtick(&column.name));
    let hashes: Vec<String> = columns.iter().filter(|c| c.is_writable()).map(hash).collect();
    format!("MD5(CONCAT({}))", hashes.join(", "))
}

fn digests(rows: Vec<Vec<Option<String>>>) -> Result<BTreeMap<u64, String>, Error> {
    text_rows(rows)?.into_iter().map(|[row, digest]| Ok((parse(&row)?, digest))).collect()
}

/// Returns the condition that a live value is neither the old one nor the default. `None`: the
/// default is not constant.
fn other_value_sql(pair: &ColumnPair, old: &Column) -> Option<String> {
    let value = pair.in_live();
    let default = match &old.default {
        Some(text) if old.default_is_expr || old.time_default(text).is_some() => return None,
        None if old.ty.is_not_null() => zero_value(&old.ty).to_owned(),
        _ => format!("DEFAULT({value})"),
    };
    Some(format!("NOT ({value} <=> {default} OR {})", pair.same_value_sql()))
}
