//! Decodes the rows of a record.

use std::sync::Arc;

use binlog_proto::binlog::{MutationType, PrewriteValue, TableMutation};
use binlog_types::{CommitTs, DoubtCause, SchemaVersion, TableId};

use super::Interpreter;
use super::remarks::doubt_about;
use super::state::RemovedTable;
use crate::meta::MAX_GLOBAL_ID;
use crate::row::Plan;
use crate::{ChangeKind, Error, RowChange, TableRef};

impl Interpreter {
    pub(super) fn row_changes(
        &mut self,
        commit_ts: CommitTs,
        value: &PrewriteValue,
    ) -> Result<Vec<RowChange>, Error> {
        let version = SchemaVersion(value.schema_version);
        let mut changes = Vec::with_capacity(value.mutations.iter().map(|m| m.sequence.len()).sum());
        for mutation in &value.mutations {
            let id = TableId(mutation.table_id);
            let rows = mutation.sequence.len() as u64;
            let Some((table, plan)) = self.plan(commit_ts, id, version, rows)? else { continue };
            let add = |kind| {
                changes.extend(plan.remains_of(kind).map(|kind| RowChange { table: table.clone(), kind }))
            };
            decode_rows(&plan, mutation, add)
                .map_err(|(what, source)| record_error(commit_ts, id, &table, what, source))?;
        }
        Ok(changes)
    }

    /// Returns the current table for the table id `id`, and the plan for decoding its rows. Returns `None` if the rows
    /// are skipped or filtered out. `rows` is added to `skipped_rows` if a user table was dropped or truncated.
    pub(super) fn plan(
        &mut self,
        commit_ts: CommitTs,
        id: TableId,
        version: SchemaVersion,
        rows: u64,
    ) -> Result<Option<(TableRef, Arc<Plan>)>, Error> {
        let Some(table) = self.current_table(commit_ts, id, version)? else {
            if id.0 <= MAX_GLOBAL_ID && !self.omitted.has_table(id.0) {
                self.skipped_rows += rows;
                tracing::warn!(table_id = %id, %commit_ts, rows, "skipped rows that were committed after their table was dropped or truncated");
            }
            return Ok(None);
        };
        if !self.selection.includes(&table) {
            return Ok(None);
        }
        self.partition_writes.note_write(id, commit_ts);
        let source = self.history.table_of_rows(id, version).unwrap_or_else(|| Arc::clone(&table.table));
        let plan = self.plans.get(id, source, &table.table, &self.history);
        let plan = plan.map_err(|e| record_error(commit_ts, id, &table, "schema".into(), e))?;
        if plan.is_doubtful {
            let reason = "a transaction committed during a DDL on partitions, and its binlog does not name its partition";
            self.doubt(doubt_about(&table, commit_ts, DoubtCause::DdlUnderWrites, reason));
        }
        Ok(Some((table, plan)))
    }

    /// Resolves the table id of a row to the current table; `None` for dropped and internal tables.
    pub(super) fn current_table(
        &mut self,
        commit_ts: CommitTs,
        id: TableId,
        version: SchemaVersion,
    ) -> Result<Option<TableRef>, Error> {
        let Some(state) = &mut self.state else { return Ok(None) };
        if let Some(table) = state.table(id) {
            return Ok(Some(table));
        }
        match state.removed(id) {
            Some(RemovedTable::Renumbered(new)) => return Ok(state.table(new)),
            Some(RemovedTable::Dropped) => return Ok(None),
            None if id.0 > MAX_GLOBAL_ID || self.omitted.has_table(id.0) => return Ok(None),
            None => {}
        }
        // No DDL of the stream has created this table. Use its definition from the schema history.
        let entry = self.history.table_entry_at(id, version);
        let Some((parent_id, table)) = entry.and_then(|v| Some((v.parent_id, v.value.clone()?))) else {
            return Err(Error::UnknownTable { commit_ts, table: id, version });
        };
        tracing::info!(table_id = %id, name = &*table.name, %version, %commit_ts, "using the schema history's definition of a table that no DDL of the stream has created");
        state.put_table(parent_id, table);
        Ok(state.table(id))
    }
}

fn record_error(commit_ts: CommitTs, id: TableId, table: &TableRef, what: String, source: Error) -> Error {
    let table = format!("{id} ({}.{})", table.schema, table.table.name);
    Error::Record { commit_ts, table, what, source: Box::new(source) }
}

/// Decodes the rows in the order in which they were written.
fn decode_rows(
    plan: &Plan,
    mutation: &TableMutation,
    mut each: impl FnMut(ChangeKind),
) -> Result<(), (String, Error)> {
    let mut inserted = mutation.inserted_rows.iter();
    let mut updated = mutation.updated_rows.iter();
    let mut deleted = mutation.deleted_rows.iter();
    for (at, kind) in mutation.sequence.iter().enumerate() {
        let wrap = |e: Error| (format!("change {at}"), e);
        let missing =
            |what: &str| wrap(Error::row(format!("the sequence lists more {what} rows than the record has")));
        each(match MutationType::try_from(*kind) {
            Ok(MutationType::Insert) => {
                plan.insert(inserted.next().ok_or_else(|| missing("inserted"))?).map_err(wrap)?
            }
            Ok(MutationType::Update) => {
                plan.update(updated.next().ok_or_else(|| missing("updated"))?).map_err(wrap)?
            }
            Ok(MutationType::DeleteRow) => {
                plan.delete(deleted.next().ok_or_else(|| missing("deleted"))?).map_err(wrap)?
            }
            Ok(MutationType::DeleteId | MutationType::DeletePk) | Err(_) => {
                return Err(wrap(Error::row(format!("unsupported kind of change: {kind}"))));
            }
        });
    }
    let left = inserted.len()
        + updated.len()
        + deleted.len()
        + mutation.deleted_ids.len()
        + mutation.deleted_pks.len();
    if left > 0 {
        return Err((
            format!("{} changes", mutation.sequence.len()),
            Error::row(format!("{left} rows are missing in the sequence")),
        ));
    }
    Ok(())
}
