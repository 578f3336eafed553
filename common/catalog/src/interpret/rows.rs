//! Decodes the rows of a record.

use std::sync::Arc;

use binlog_proto::binlog::PrewriteValue;
use binlog_types::{CommitTs, SchemaVersion, TableId};
use bytes::Bytes;

use super::Interpreter;
use super::mutation::{DecodedRows, InvalidRows, decode_rows};
use super::speculative::DecodedAhead;
use crate::meta::MAX_GLOBAL_ID;
use crate::row::Plan;
use crate::{ChangeKind, Error, RowChange, TableRef};

impl Interpreter {
    /// Starts decoding the rows of the next records on worker threads. This speeds up
    /// [`Interpreter::interpret`], and never changes its results. The rows stay in memory until
    /// their record is interpreted, or until the next call.
    pub fn decode_ahead<'a>(&mut self, payloads: impl IntoIterator<Item = &'a Bytes>) {
        self.ahead = DecodedAhead::start_if_worthwhile(&self.plans, payloads.into_iter())
            .unwrap_or_default();
    }

    pub(super) fn row_changes(
        &mut self,
        commit_ts: CommitTs,
        value: &PrewriteValue,
        mut decoded: Vec<Option<DecodedRows>>,
    ) -> Result<Vec<RowChange>, Error> {
        let version = SchemaVersion(value.schema_version);
        let mut changes: Vec<RowChange> =
            Vec::with_capacity(value.mutations.iter().map(|m| m.sequence.len()).sum());
        for (at, mutation) in value.mutations.iter().enumerate() {
            let id = TableId(mutation.table_id);
            let rows = mutation.sequence.len() as u64;
            let Some((table, plan)) = self.plan(commit_ts, id, version, rows)? else { continue };
            let first = changes.len();
            let mut mirrors = self.mirror_filter(&table.table, &plan, commit_ts);
            let (mut updated, mut deleted) =
                (mutation.updated_rows.iter(), mutation.deleted_rows.iter());
            let add = |kind: ChangeKind| {
                let encoded = match kind {
                    ChangeKind::Insert(_) => None,
                    ChangeKind::Update { .. } => updated.next(),
                    ChangeKind::Delete(_) => deleted.next(),
                };
                let preceding = changes[first..].iter().rev().map(|change| &change.kind);
                let Some(kind) = mirrors.apply(&plan, kind, encoded, preceding) else { return };
                self.report_lost_values(&table, &plan, commit_ts, &kind);
                if let Some(kind) = self.discard_lost_rows(&table, &plan, commit_ts, kind) {
                    changes.push(RowChange { table: table.clone(), kind });
                }
            };
            let decoded_ahead = decoded.get_mut(at).and_then(Option::take);
            match decoded_ahead.filter(|rows| Arc::ptr_eq(&rows.plan, &plan)) {
                Some(rows) => rows.changes.into_iter().for_each(add),
                None => {
                    if let Err(InvalidRows { what, source }) = decode_rows(&plan, mutation, add) {
                        let error = record_error(commit_ts, id, &table, what, source);
                        self.pass_rows(table.table.id, error)?;
                    }
                }
            }
        }
        Ok(changes)
    }

    /// Returns the current table for the table ID `id`, and the plan for decoding its rows. Returns
    /// `None` if the rows are skipped or filtered out. `rows` is added to `skipped_rows` if a user
    /// table was dropped or truncated.
    pub(super) fn plan(
        &mut self,
        commit_ts: CommitTs,
        id: TableId,
        version: SchemaVersion,
        rows: u64,
    ) -> Result<Option<(TableRef, Arc<Plan>)>, Error> {
        match self.find_plan(commit_ts, id, version, rows) {
            Err(error) => self.pass_rows(id, error).map(|()| None),
            found => found,
        }
    }

    fn find_plan(
        &mut self,
        commit_ts: CommitTs,
        id: TableId,
        version: SchemaVersion,
        rows: u64,
    ) -> Result<Option<(TableRef, Arc<Plan>)>, Error> {
        let Some(table) = self.current_table(commit_ts, id, version)? else {
            if id.0 <= MAX_GLOBAL_ID && !self.omitted.has_table(id.0) {
                self.skipped_rows += rows;
                tracing::warn!(table_id = %id, %commit_ts, rows, "skipped rows that were committed \
                    after their table was dropped or truncated");
            }
            return Ok(None);
        };
        if !self.selection.includes(&table) {
            return Ok(None);
        }
        self.partition_writes.note_write(id, commit_ts);
        let source =
            self.history.table_of_rows(id, version).unwrap_or_else(|| Arc::clone(&table.table));
        let plan = self.plans.get_or_build(id, source, &table.table, &self.history);
        let plan = plan.map_err(|e| record_error(commit_ts, id, &table, "schema".into(), e))?;
        self.check_write_during_reorganization(id, &table, commit_ts);
        Ok(Some((table, plan)))
    }

    /// Resolves the table ID of a row to the current table; `None` for dropped and internal tables.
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
        if state.is_removed(id) {
            let Some(new) = self.history.successor(id, state.version) else { return Ok(None) };
            // A caller that loads tables lazily may not have loaded the new ID yet.
            if !state.knows(new) {
                let position = state.version;
                state.add_table(&self.history, new, |version, _| version <= position);
            }
            return Ok(state.table(new));
        }
        if id.0 > MAX_GLOBAL_ID || self.omitted.has_table(id.0) {
            return Ok(None);
        }
        // No DDL of the stream has created this table. Use its definition from the schema history.
        let entry = self.history.table_entry_at(id, version);
        let Some((parent_id, table)) = entry.and_then(|v| Some((v.parent_id, v.value.clone()?)))
        else {
            return Err(Error::UnknownTable { commit_ts, table: id, version });
        };
        tracing::info!(table_id = %id, name = &*table.name, %version, %commit_ts, "using the \
            schema history's definition of a table that no DDL of the stream has created");
        state.put_table(parent_id, table);
        Ok(state.table(id))
    }
}

fn record_error(
    commit_ts: CommitTs,
    id: TableId,
    table: &TableRef,
    what: String,
    source: Error,
) -> Error {
    let table = format!("{id} ({}.{})", table.schema, table.table.name);
    Error::Record { commit_ts, table, what, source: Box::new(source) }
}
