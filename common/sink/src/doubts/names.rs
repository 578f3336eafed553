//! Determines which table names a DDL claims, keeps and releases, so that suspect flags (*doubts*)
//! and quarantines stay with the right table.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableRef};

/// Returns a renamed table under its last name. One DDL may rename it several times.
pub(super) fn after_renames<'a>(ddl: &'a Ddl, renamed: &'a TableRef) -> &'a TableRef {
    let last = ddl.changes.iter().rev().find_map(|change| match change {
        SchemaChange::RenameTable { after, .. } if after.table.id == renamed.table.id => {
            Some(after)
        }
        _ => None,
    });
    last.unwrap_or(renamed)
}

/// The objects that a DDL has created or changed, as they are afterwards.
pub(super) fn remaining(ddl: &Ddl) -> Vec<&TableRef> {
    let mut tables = Vec::new();
    for change in &ddl.changes {
        match change {
            SchemaChange::DropTable(_) | SchemaChange::DropDatabase { .. } => {}
            SchemaChange::RenameTable { after, .. } => tables.push(after_renames(ddl, after)),
            SchemaChange::ExchangePartition { .. } => tables.extend(change.tables()),
            _ => tables.extend(change.tables().pop()),
        }
    }
    tables
}

/// The objects whose names are free after a DDL, as they were before it.
pub(super) fn removed(ddl: &Ddl) -> Vec<&TableRef> {
    let key = |table: &TableRef| [&*table.schema, &table.table.name].map(str::folded);
    let taken: Vec<_> = remaining(ddl).into_iter().map(key).collect();
    let mut tables: Vec<&TableRef> = Vec::new();
    for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
        if tables.iter().all(|earlier| earlier.table.id != table.table.id) {
            tables.push(table);
        }
    }
    tables.retain(|table| !taken.contains(&key(table)));
    tables
}
