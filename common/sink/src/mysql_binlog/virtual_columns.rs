//! Hides virtual columns from clients that require a value for every column.

use std::sync::Arc;

use binlog_catalog::{Column, SchemaChange, TableRef};

use crate::sql::generated::with_inputs;

/// Whether clients see virtual generated columns. TiDB logs no values for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VirtualColumns {
    /// Tables include them. Their values are NULL in row events, and a MySQL replica computes them.
    #[default]
    Shown,
    /// The columns and their indexes are omitted.
    Hidden,
}

pub(super) fn is_virtual(column: &Column) -> bool {
    column.is_visible() && column.is_generated() && !column.generated_stored
}

impl VirtualColumns {
    /// Returns the table as clients see it. Each column keeps its position, so the same rows fit
    /// both definitions.
    pub fn apply(self, table: &TableRef) -> TableRef {
        let source = &table.table;
        let mut served = table.clone();
        if self == VirtualColumns::Shown {
            return served;
        }
        for (offset, column) in source.columns.iter().enumerate() {
            if is_virtual(column) {
                Arc::make_mut(&mut served.table).columns[offset].hidden = true;
            } else if column.generated_stored
                && with_inputs(source, column).into_iter().any(is_virtual)
            {
                // Its expression names a hidden column. The rows have its values.
                let plain = &mut Arc::make_mut(&mut served.table).columns[offset];
                plain.generated_expr.clear();
                plain.generated_stored = false;
            }
        }
        served
    }

    /// Applies the setting to the tables whose columns can appear in the plan of `change`.
    pub(super) fn apply_to_change(self, change: &mut SchemaChange) {
        match change {
            SchemaChange::CreateTable(table)
            | SchemaChange::RecoverTable(table)
            | SchemaChange::TruncateTable { after: table, .. }
            | SchemaChange::ExchangePartition { plain: table, .. } => *table = self.apply(table),
            SchemaChange::AlterTable { before, after } => {
                *before = self.apply(before);
                *after = self.apply(after);
            }
            SchemaChange::CreateDatabase(_)
            | SchemaChange::AlterDatabase { .. }
            | SchemaChange::DropDatabase { .. }
            | SchemaChange::RenameTable { .. }
            | SchemaChange::DropTable(_)
            | SchemaChange::DropPartitions { .. } => {}
        }
    }
}
