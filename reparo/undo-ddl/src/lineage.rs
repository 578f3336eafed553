//! Follows a table and its columns from the DDL to the present.
//!
//! The DDLs that an undo executes carry a marker comment. A table or column created by such a DDL
//! is the successor of the dropped one. Any other table or column merely shares its name, unless a
//! rescue *adopts* it as the successor.

use std::collections::{BTreeMap, BTreeSet};

use binlog_anomaly::damage::{Damage, lost_partitions};
use binlog_anomaly::narrowed_columns;
use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::meta::job_type;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::undo_marks::undone_job;
use binlog_catalog::{Column, ColumnType, Ddl, SchemaChange, Table, TableRef};
use binlog_types::{CommitTs, Doubt, DoubtCause, JobId, TableId};

fn undoes(ddl: &Ddl, job: JobId) -> bool {
    undone_job(ddl) == Some(job)
}

/// A column of the table before the DDL.
#[derive(Clone, Debug)]
pub(super) struct ColumnLineage {
    pub(super) old: Column,
    /// Its last version.
    pub(super) now: Column,
    /// Its IDs since it was last created, by table ID. A type change may assign a new ID, and a
    /// recreated table renumbers its columns.
    ids: BTreeMap<TableId, BTreeSet<i64>>,
    pub(super) dropped_by: Option<JobId>,
}

impl ColumnLineage {
    /// Returns its position in a version of the table.
    pub(super) fn offset_in(&self, table: &Table) -> Option<usize> {
        let ids = self.ids.get(&table.id)?;
        table.columns.iter().position(|c| c.is_visible() && ids.contains(&c.id))
    }

    fn continue_as(&mut self, column: &Column) {
        self.now = column.clone();
        self.dropped_by = None;
    }
}

/// A table's names, IDs and columns, tracked through the DDLs that follow the one to undo.
#[derive(Clone, Debug)]
pub(super) struct Lineage {
    /// The DDL to undo.
    job: JobId,
    /// The commit_ts up to which all DDLs have been applied.
    pub(super) position: CommitTs,
    /// The last version of the table.
    pub(super) table: TableRef,
    pub(super) ids: BTreeSet<TableId>,
    pub(super) names: BTreeSet<QualifiedName>,
    pub(super) columns: Vec<ColumnLineage>,
    /// The positions in `columns` of a key that survived the DDL. Empty if there is none.
    pub(super) key: Vec<usize>,
    /// Set to the reason if rows can no longer be identified from the binlogs.
    pub(super) lost_track: Option<String>,
    dropped_by: Option<JobId>,
    /// Whether another table has the name of the dropped one.
    pub(super) is_name_taken: bool,
    /// The tables that held the name in the meantime, under the names that they were renamed to.
    pub(super) renamed_namesakes: Vec<TableRef>,
    /// Whether RECOVER or FLASHBACK has undone the DDL.
    pub(super) is_recovered: bool,
    /// Whether FLASHBACK has recovered the truncated rows into another table.
    pub(super) has_recovered_copy: bool,
    /// Whether a table or column created under a dropped one's name is adopted as its successor.
    pub(super) adopts: bool,
    /// Whether the table, or the dropped column, is adopted.
    pub(super) is_adopted: bool,
    /// The dropped table and its columns, while another one is adopted in its place.
    before_adoption: Option<(TableRef, Vec<ColumnLineage>)>,
    /// The columns that the DDL narrowed rather than dropped.
    pub(super) narrowed: Vec<Column>,
    /// Whether this undo has altered the table.
    pub(super) has_own_alter: bool,
    /// The partitions that later DDLs have dropped.
    pub(super) dropped_partitions: Vec<String>,
}

impl Lineage {
    /// Starts from the table as it was `before` the DDL to undo, and applies that DDL.
    pub(super) fn new(before: &TableRef, ddl: &Ddl, damaged: &[Column]) -> Self {
        let table = &before.table;
        let begin = |old: &Column| ColumnLineage {
            old: old.clone(),
            now: old.clone(),
            ids: BTreeMap::from([(table.id, BTreeSet::from([old.id]))]),
            dropped_by: None,
        };
        let columns: Vec<_> = table.columns.iter().filter(|c| c.is_visible()).map(begin).collect();
        let narrowed = Vec::from_iter(ddl.changes.iter().flat_map(|change| match change {
            SchemaChange::AlterTable { after, .. } => narrowed_columns(table, &after.table, ddl),
            _ => Vec::new(),
        }));
        // Dropped values need a key to locate their rows, even if that key was narrowed.
        let dropped = Vec::from_iter(damaged.iter().filter(|old| !narrowed.contains(old)).cloned());
        let key = Damage::kept_key(if dropped.is_empty() { damaged } else { &dropped }, table);
        let position = |at| columns.iter().position(|column| column.offset_in(table) == Some(at));
        let mut lineage = Lineage {
            job: ddl.job_id,
            position: ddl.commit_ts,
            table: before.clone(),
            ids: BTreeSet::from([table.id]),
            names: BTreeSet::from([QualifiedName::of(before)]),
            key: key.into_iter().flatten().filter_map(position).collect(),
            columns,
            lost_track: None,
            dropped_by: None,
            is_name_taken: false,
            renamed_namesakes: Vec::new(),
            is_recovered: false,
            has_recovered_copy: false,
            has_own_alter: false,
            adopts: false,
            is_adopted: false,
            before_adoption: None,
            narrowed,
            dropped_partitions: Vec::new(),
        };
        lineage.apply(ddl);
        lineage.dropped_partitions.clear();
        lineage
    }

    pub(super) fn is_dropped_later(&self) -> bool {
        self.dropped_by.is_some_and(|job| job != self.job)
    }

    pub(super) fn key_columns(&self) -> Vec<&ColumnLineage> {
        self.key.iter().map(|at| &self.columns[*at]).collect()
    }

    pub(super) fn column(&self, old_name: &str) -> Option<&ColumnLineage> {
        self.columns.iter().find(|column| column.old.name.is_same_name(old_name))
    }

    /// Returns the name that a column has after the undo. `None`: a later DDL has dropped it.
    pub(super) fn present_name(&self, old_name: &str) -> Option<&str> {
        let column = self.column(old_name)?;
        column.dropped_by.is_none_or(|job| job == self.job).then_some(&column.now.name)
    }

    /// Returns the old columns that later DDLs have dropped.
    pub(super) fn dropped_later(&self) -> Vec<&Column> {
        let columns = self.columns.iter().map(|column| &column.old);
        columns.filter(|old| self.present_name(&old.name).is_none()).collect()
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        if ddl.commit_ts > self.position && ddl.job_id != self.job {
            self.apply(ddl);
        }
    }

    pub(super) fn add_doubt(&mut self, doubt: &Doubt) {
        // That cause only concerns the order of rows and DDL, which does not affect any key.
        if doubt.cause != DoubtCause::DdlUnderWrites
            && self.names.iter().any(|name| name.is_affected_by(doubt))
        {
            self.lose_track(&doubt.reason);
        }
    }

    fn apply(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            match self.dropped_by {
                None => self.change(change, ddl),
                Some(job) => self.change_while_dropped(change, ddl, job),
            }
        }
    }

    fn change(&mut self, change: &SchemaChange, ddl: &Ddl) {
        let id = self.table.table.id;
        let is_concerned = change.tables().iter().any(|table| table.table.id == id);
        match change {
            SchemaChange::ExchangePartition { partitioned, plain }
                if is_concerned || self.has_name_of(plain) =>
            {
                self.lose_track("it has exchanged a partition since");
                self.set_table(if self.has_name_of(plain) { plain } else { partitioned });
            }
            SchemaChange::RecoverTable(table) => {
                self.has_recovered_copy |= self.ids.contains(&table.table.id)
            }
            _ if !is_concerned => {}
            SchemaChange::DropTable(_) | SchemaChange::DropDatabase { .. } => {
                self.dropped_by = Some(ddl.job_id);
                self.end_adoption();
            }
            SchemaChange::AlterTable { after, .. } => self.alter(after, ddl),
            SchemaChange::DropPartitions { before, after } => {
                if ddl.job_type == job_type::DROP_TABLE_PARTITION {
                    self.dropped_partitions.extend(lost_partitions(&before.table, &after.table));
                }
                self.set_table(after);
            }
            SchemaChange::RenameTable { after, .. } | SchemaChange::TruncateTable { after, .. } => {
                self.set_table(after);
            }
            _ => {}
        }
    }

    fn change_while_dropped(&mut self, change: &SchemaChange, ddl: &Ddl, dropped_by: JobId) {
        match change {
            SchemaChange::RecoverTable(table) if table.table.id == self.table.table.id => {
                self.is_recovered |= dropped_by == self.job;
                self.revive(table);
            }
            SchemaChange::CreateTable(table)
                if self.has_name_of(table)
                    && (undoes(ddl, dropped_by) || self.may_adopt(table)) =>
            {
                if dropped_by == self.job && !undoes(ddl, dropped_by) {
                    self.before_adoption = Some((self.table.clone(), self.columns.clone()));
                }
                let may_continue =
                    |column: &&mut ColumnLineage| self.adopts || column.dropped_by.is_none();
                for column in self.columns.iter_mut().filter(may_continue) {
                    if let Some(created) = table.table.column(&column.now.name) {
                        column.continue_as(created);
                    } else if self.adopts {
                        column.dropped_by.get_or_insert(ddl.job_id);
                    }
                }
                self.is_adopted =
                    !undoes(ddl, dropped_by) || self.is_adopted && dropped_by != self.job;
                self.revive(table);
                // As after a TRUNCATE, the binlogs distinguish the rows of an undo from new ones.
                if !self.has_same_key() {
                    self.lose_track("it was dropped and created again since");
                }
            }
            SchemaChange::DropTable(table) | SchemaChange::RenameTable { before: table, .. }
                if self.has_name_of(table) =>
            {
                self.is_name_taken = false;
                if let SchemaChange::RenameTable { after, .. } = change {
                    self.renamed_namesakes.push(after.clone());
                }
            }
            SchemaChange::CreateTable(table)
            | SchemaChange::RecoverTable(table)
            | SchemaChange::RenameTable { after: table, .. } => {
                self.is_name_taken |= self.has_name_of(table);
            }
            _ => {}
        }
    }

    fn may_adopt(&self, table: &TableRef) -> bool {
        self.adopts && table.table.kind == self.table.table.kind
    }

    /// If the adopted table is dropped, the name is free for the old one again.
    fn end_adoption(&mut self) {
        let Some((table, columns)) = self.before_adoption.take() else { return };
        self.table = table;
        self.columns = columns;
        self.dropped_by = Some(self.job);
        self.is_adopted = false;
    }

    fn revive(&mut self, table: &TableRef) {
        self.dropped_by = None;
        self.is_name_taken = false;
        self.set_table(table);
    }

    fn alter(&mut self, after: &TableRef, ddl: &Ddl) {
        let new_ids = new_column_ids(&self.table.table, &after.table, Some(ddl));
        for column in &mut self.columns {
            let id = *new_ids.get(&column.now.id).unwrap_or(&column.now.id);
            let successor = match column.dropped_by {
                None => after.table.columns.iter().find(|new| new.id == id && new.is_visible()),
                Some(job) if self.adopts || undoes(ddl, job) => {
                    after.table.column(&column.now.name)
                }
                Some(_) => None,
            };
            if let Some(successor) = successor {
                self.is_adopted |= column.dropped_by == Some(self.job) && !undoes(ddl, self.job);
                column.continue_as(successor);
            } else {
                column.dropped_by.get_or_insert(ddl.job_id);
                column.ids.clear();
            }
        }
        self.has_own_alter |= undoes(ddl, self.job);
        self.set_table(after);
        if !self.has_same_key() {
            self.lose_track("its key has changed since");
        }
    }

    fn has_same_key(&self) -> bool {
        let table = &self.table.table;
        let key = self.key_columns();
        let is_intact = |column: &&ColumnLineage| {
            column.dropped_by.is_none() && compare_alike(&column.old.ty, &column.now.ty)
        };
        let is_in_key = |at| key.iter().any(|column| column.offset_in(table) == Some(at));
        key.iter().all(is_intact) && table.key_columns_among(is_in_key).is_some()
    }

    fn has_name_of(&self, other: &TableRef) -> bool {
        self.table.schema.is_same_name(&other.schema)
            && self.table.table.name.is_same_name(&other.table.name)
    }

    fn set_table(&mut self, table: &TableRef) {
        self.table = table.clone();
        self.ids.insert(table.table.id);
        for column in self.columns.iter_mut().filter(|column| column.dropped_by.is_none()) {
            column.ids.entry(table.table.id).or_default().insert(column.now.id);
        }
        self.names.insert(QualifiedName::of(table));
    }

    pub(super) fn lose_track(&mut self, why: &str) {
        self.lost_track.get_or_insert_with(|| why.to_owned());
    }
}

/// Whether this type change preserves the values of a key and their equality.
fn compare_alike(old: &ColumnType, new: &ColumnType) -> bool {
    let is_same_kind = old.tp == new.tp && old.collate == new.collate;
    let has_same_values = old.decimal == new.decimal && new.elems.starts_with(&old.elems);
    (old.is_integer() && new.is_integer()) || (is_same_kind && has_same_values)
}
