//! Handles a DDL that needs a name which is already in use downstream.
//!
//! If the name belongs to an [outdated](DoubtCause::Outdated) table, that table is renamed out of
//! the way. If an earlier run may have applied the DDL, the conflict is harmless. Otherwise the
//! DDL's tables are flagged as suspect.

use std::sync::Arc;

use binlog_catalog::meta::job_type;
use binlog_catalog::{Ddl, Event, SchemaChange, Table, TableKind, TableRef, doubt_about};
use binlog_types::{CommitTs, Doubt, DoubtCause, JobId, StartTs};

use super::{Doubts, lock, names};
use crate::ddl::doubts::{is_rename, is_renamed_away};

const SKIPPED: &str = "a DDL was skipped, because the downstream already has its new column, \
                       index or table, or is missing an object that it drops (see the log)";

impl Doubts {
    /// Records the DDL jobs whose effects may already be in the backup, copy or restore that this
    /// run starts from.
    pub(crate) fn inherit(&self, jobs: Vec<JobId>) {
        lock(&self.0.inherited_jobs).extend(jobs);
    }

    /// Whether `ddl` may already be applied downstream, even though no record of its start (an
    /// *intent*) was saved.
    pub(crate) fn may_be_inherited(&self, ddl: &Ddl) -> bool {
        ddl.commit_ts <= self.0.repeats_through
            || lock(&self.0.inherited_jobs).contains(&ddl.job_id)
    }

    /// Flags the tables of a skipped DDL as suspect. The downstream's error implies that the DDL
    /// was already applied, but no run has started it.
    pub(crate) fn add_skipped_ddl(&self, ddl: &Ddl) {
        let old_names = names::removed(ddl);
        if old_names.is_empty() && self.may_be_inherited(ddl) {
            return;
        }
        // An empty table may be there before its CREATE. `NewTable` has looked for rows.
        let creates =
            ddl.changes.iter().all(|change| matches!(change, SchemaChange::CreateTable(_)));
        for table in names::remaining(ddl) {
            match table.table.kind {
                TableKind::Table if creates => {}
                TableKind::Table => {
                    self.add_skipped_ddl_of((&table.schema, &table.table.name), ddl.commit_ts)
                }
                TableKind::View => {
                    self.add(doubt_about(table, ddl.commit_ts, DoubtCause::View, SKIPPED))
                }
                TableKind::Sequence => self.add_omission(format!(
                    "sequence `{}`.`{}`: {SKIPPED}",
                    table.schema, table.table.name
                )),
            }
        }
        for table in old_names {
            let reason = "the upstream has renamed it, but the new name is taken in the downstream. \
                          Drop it there, and run `binlogctl trust`";
            self.add(doubt_about(table, ddl.commit_ts, DoubtCause::Outdated, reason));
        }
    }

    /// Flags one table of a skipped DDL. The existing table may belong to the user, so it is
    /// repaired only with `-repair`.
    pub(crate) fn add_skipped_ddl_of(&self, name: (&str, &str), commit_ts: CommitTs) {
        self.add(Doubt::new(name, commit_ts, DoubtCause::Differs, SKIPPED));
    }

    /// Notes that a table has left the filter of a restore, and stays under its old name. It is not
    /// suspect until a new table gets the name. The destination alone does not show the conflict:
    /// the old table may be empty, or pass for the result of an earlier restore.
    pub(crate) fn mark_outdated(&self, mut doubt: Doubt) {
        doubt.reason =
            "the downstream still has an earlier table with its name, which the upstream \
                        has renamed to a name outside the filter"
                .to_owned();
        lock(&self.0.list).mark_outdated(doubt);
    }

    /// Whether the suspect flag concerns a table that the user's event rules may keep on purpose.
    pub(crate) fn is_kept_on_purpose(&self, doubt: &Doubt) -> bool {
        doubt.cause == DoubtCause::Outdated
            && !self.0.policy.can_copy(&doubt.database, &doubt.table)
    }

    /// Before each DDL that needs the names of outdated tables, adds one that moves these away. If
    /// an earlier run has `begun` the DDL, the names may belong to the new tables already.
    pub(crate) fn free_outdated_names(&self, events: &mut Vec<Event>, begun: &[JobId]) {
        for at in (0..events.len()).rev() {
            if let Event::Ddl(ddl) = &events[at]
                && !begun.contains(&ddl.job_id)
                && let Some(removal) = self.removal_before(ddl)
            {
                events.insert(at, Event::Ddl(removal));
            }
        }
    }

    /// Builds the DDL that moves outdated tables out of the way of `ddl`. It has its own position,
    /// and so its own intent. It is a RENAME whose changes are drops, for which the planner moves
    /// the tables to the DDL's `schema`.
    fn removal_before(&self, ddl: &Ddl) -> Option<Ddl> {
        let new_tables = ddl.changes.iter().filter_map(|change| match change {
            // A table from outside the filter brings no rows. After an online schema change, the
            // outdated ones serve the readers better than none.
            SchemaChange::CreateTable(_) if is_rename(ddl) => None,
            SchemaChange::CreateTable(table)
            | SchemaChange::RecoverTable(table)
            | SchemaChange::RenameTable { after: table, .. } => Some(table),
            _ => None,
        });
        let mut changes = Vec::new();
        for new in new_tables {
            if lock(&self.0.list).is_outdated(new, ddl.commit_ts) && !is_renamed_away(ddl, new) {
                let table = Arc::new(Table { name: new.table.name.clone(), ..Table::default() });
                changes.push(SchemaChange::DropTable(TableRef { table, ..new.clone() }));
            }
        }
        (!changes.is_empty()).then(|| Ddl {
            start_ts: StartTs::new(ddl.start_ts.raw().saturating_sub(1)),
            job_id: JobId(0),
            job_type: job_type::RENAME_TABLE,
            schema: self.0.checkpoint_schema.clone(),
            changes,
            ..ddl.clone()
        })
    }
}
