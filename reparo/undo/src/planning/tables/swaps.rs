//! Follows the name of a table that is swapped for a shadow copy, as gh-ost and
//! pt-online-schema-change do. The application refers to the table by name, so the rows must be
//! restored into the copy.

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Column, Ddl, SchemaChange, Table, TableFilter, TableRef};

use super::{DdlSupport, FollowedTables};

impl FollowedTables {
    /// Call this after the changes of `ddl` are added.
    pub(super) fn follow_swaps(
        &mut self,
        ddl: &Ddl,
        selection: &TableFilter,
        notes: &mut Vec<String>,
    ) {
        if self.reach != DdlSupport::SameKeys {
            return;
        }
        let renames = ddl.changes.iter().filter_map(|change| match change {
            SchemaChange::RenameTable { before, after } => Some((before, after)),
            _ => None,
        });
        for (before, _) in renames.clone() {
            if self.follows(before.table.id) {
                self.retired.insert(QualifiedName::of(before).folded(), before.table.id);
            }
        }
        for (shadow, copy) in renames {
            let retired = self.retired.remove(&QualifiedName::of(copy).folded());
            let Some(retired) = retired.and_then(|id| self.present_version(id).ok()).cloned()
            else {
                continue;
            };
            let name = QualifiedName::of(&retired);
            let trade_names = name.folded() == QualifiedName::of(shadow).folded();
            if !trade_names && !self.follows(copy.table.id) && !is_named(selection, &name) {
                notes.push(self.swap(&retired, copy, ddl));
            }
        }
    }

    /// Switches from `retired` to `copy`, and returns a note for the user.
    fn swap(&mut self, retired: &TableRef, copy: &TableRef, ddl: &Ddl) -> String {
        let name = QualifiedName::of(copy);
        if may_be_copy(&retired.table, &copy.table) {
            self.alter(retired, copy, ddl);
        } else if let Some(followed) = self.tables.get_mut(&retired.table.id) {
            followed.loss_reason =
                Some(format!("{name} was swapped for a table with other columns"));
        }
        let retired = QualifiedName::of(retired);
        format!(
            "another table has taken the name {name}, and the undo follows that name. To change \
             the old table instead, give -table {name},{retired}"
        )
    }
}

fn is_named(selection: &TableFilter, name: &QualifiedName) -> bool {
    let mut named = selection.lists().do_tables.iter();
    named.any(|(database, table)| {
        database.is_same_name(&name.database) && table.is_same_name(&name.table)
    })
}

/// Whether `new` may be a copy of `old`. CREATE TABLE LIKE preserves the column IDs, on which row
/// conversion relies.
fn may_be_copy(old: &Table, new: &Table) -> bool {
    let keeps_name = |old: &Column| {
        new.columns.iter().all(|new| new.id != old.id || new.name.is_same_name(&old.name))
    };
    old.columns.iter().all(keeps_name)
}
