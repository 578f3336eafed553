//! Tracks dropped and truncated tables, because `undo -with-ddl` may restore their rows.

use binlog_catalog::undo_marks::undone_job;
use binlog_catalog::{Column, Ddl, SchemaChange, Table, TableRef};
use binlog_types::{CommitTs, JobId};

#[derive(Debug)]
pub(super) struct LostTable {
    pub(super) commit_ts: CommitTs,
    job: JobId,
    pub(super) before: TableRef,
    /// The table into which the rows would be restored.
    successor: Option<TableRef>,
}

impl LostTable {
    pub(super) fn new(before: &TableRef, ddl: &Ddl) -> Self {
        LostTable {
            commit_ts: ddl.commit_ts,
            job: ddl.job_id,
            before: before.clone(),
            successor: None,
        }
    }

    pub(super) fn add_change(&mut self, change: &SchemaChange, ddl: &Ddl) {
        let id = self.successor.as_ref().map(|table| table.table.id);
        let concerns_successor = change.tables().iter().any(|table| Some(table.table.id) == id);
        self.successor = match change {
            SchemaChange::TruncateTable { after, .. } if ddl.job_id == self.job => Some(after),
            SchemaChange::CreateTable(table)
                if table.schema == self.before.schema
                    && table.table.name == self.before.table.name
                    && (id.is_none() || undone_job(ddl) == Some(self.job)) =>
            {
                Some(table)
            }
            _ if !concerns_successor => return,
            SchemaChange::AlterTable { after, .. } | SchemaChange::RenameTable { after, .. } => {
                Some(after)
            }
            _ => None,
        }
        .cloned();
    }

    /// Returns the successor, if old rows fit it without a conversion.
    pub(super) fn equal_successor(&self) -> Option<&TableRef> {
        self.successor.as_ref().filter(|new| has_same_rows(&self.before.table, &new.table))
    }
}

fn has_same_rows(old: &Table, new: &Table) -> bool {
    let is_same = |(old, new): (&Column, &Column)| old.name == new.name && old.ty == new.ty;
    old.columns.len() == new.columns.len()
        && old.columns.iter().zip(&new.columns).all(is_same)
        && old.key_columns() == new.key_columns()
}
