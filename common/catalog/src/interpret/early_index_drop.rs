//! Drops a unique index in the stream as soon as TiDB stops enforcing it, before the DDL's own
//! binlog arrives.
//!
//! TiDB drops an index in several steps and sends the DDL's binlog with the last one. It stops
//! enforcing the index earlier, so rows in between may violate it. Before the first such row, the
//! [`Interpreter`] returns a DDL that drops only this index. The DDL's own binlog then changes only
//! what is left. This is safe, because TiDB never cancels an index drop once it has begun.

use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};

use super::Interpreter;
use crate::meta::job_type;
use crate::sql::backtick;
use crate::{Ddl, Error, SchemaChange, TableRef};

impl Interpreter {
    /// Returns the index drop to apply before rows of `tables` that were written under `version`,
    /// if any.
    pub(super) fn index_drop_before_rows(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        version: SchemaVersion,
        tables: impl IntoIterator<Item = TableId>,
    ) -> Result<Option<Ddl>, Error> {
        if !self.history.has_running_drops() {
            return Ok(None);
        }
        let mut changes = Vec::new();
        for id in tables {
            let Some(table) = self.current_table(commit_ts, id, version)? else { continue };
            if !self.selection.includes(&table) {
                continue;
            }
            let unconfirmed_drop =
                self.state.as_ref().and_then(|state| state.unconfirmed_drop(table.table.id));
            let through = unconfirmed_drop.map_or(version, |step| step.max(version));
            changes.extend(self.drop_unenforced(table, through));
        }
        Ok(self.early_drop(start_ts, commit_ts, changes))
    }

    /// Returns the index drop to apply before another DDL on `tables`, if any. A drop that was in
    /// progress when the stream started is repeated, because the downstream may have missed it.
    pub(super) fn index_drop_before_ddl(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        tables: impl IntoIterator<Item = TableId>,
    ) -> Option<Ddl> {
        let mut changes = Vec::new();
        for id in tables {
            let Some(state) = &self.state else { continue };
            let Some(step) = state.unconfirmed_drop(id) else { continue };
            let Some(table) = state.table(id) else { continue };
            if self.selection.includes(&table) {
                changes.extend(self.drop_unenforced(table, step));
            }
        }
        self.early_drop(start_ts, commit_ts, changes)
    }

    /// Removes the indexes that TiDB no longer enforces at version `through` from the tracked
    /// table.
    fn drop_unenforced(
        &mut self,
        before: TableRef,
        through: SchemaVersion,
    ) -> Option<SchemaChange> {
        let (step, indexes) =
            self.history.unenforced(&before.table, |version, _| version <= through)?;
        let after = self.state.as_mut()?.drop_indexes(before.table.id, step, &indexes)?;
        Some(SchemaChange::AlterTable { before, after })
    }

    fn early_drop(
        &self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        changes: Vec<SchemaChange>,
    ) -> Option<Ddl> {
        let statements: Vec<String> = changes.iter().filter_map(statement).collect();
        let schema = changes.iter().find_map(|change| match change {
            SchemaChange::AlterTable { after, .. } => Some(after.schema.to_string()),
            _ => None,
        })?;
        let query = statements.join("; ");
        tracing::info!(%commit_ts, query, "dropping a unique index before its DDL arrives, because \
            TiDB no longer enforces it");
        Some(Ddl {
            start_ts: StartTs::new(start_ts.raw().saturating_sub(1)),
            commit_ts,
            job_id: JobId(0),
            job_type: job_type::DROP_INDEX,
            schema,
            schema_version: self.schema_version(),
            query,
            user_query: String::new(),
            zone: None,
            changes,
            early_index_drop: true,
        })
    }
}

/// The ALTER TABLE statement that drops the indexes.
fn statement(change: &SchemaChange) -> Option<String> {
    let SchemaChange::AlterTable { before, after } = change else { return None };
    let dropped = before
        .table
        .indexes
        .iter()
        .filter(|old| !after.table.indexes.iter().any(|new| new.id == old.id));
    let clauses: Vec<String> = dropped
        .map(|index| {
            if index.primary {
                "DROP PRIMARY KEY".to_owned()
            } else {
                format!("DROP INDEX {}", backtick(&index.name))
            }
        })
        .collect();
    Some(format!(
        "ALTER TABLE {}.{} {}",
        backtick(&after.schema),
        backtick(&after.table.name),
        clauses.join(", ")
    ))
}
