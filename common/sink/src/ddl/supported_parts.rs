//! Selects which columns and indexes of a table are created downstream.

use binlog_catalog::{Column, Index, Table, tp};

use crate::warn_once::WarnOnce;

/// Returns the columns to create in the destination. The remaining columns are internal to TiDB.
pub(super) fn visible_columns(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|c| c.is_visible())
}

/// Returns the indexes to create in the destination. Skips expression and vector indexes, with a
/// warning for each.
pub(super) fn supported_indexes<'a>(
    table: &'a Table,
    label: &str,
    warnings: &mut WarnOnce,
) -> impl Iterator<Item = &'a Index> + use<'a> {
    let mut supported = Vec::new();
    for index in table.indexes.iter().filter(|i| i.public) {
        if is_over_columns(table, index) {
            supported.push(index);
        } else {
            warnings.report_omission(format!(
                "{label}: index `{}` is not created, because it is over an expression or a vector",
                index.name
            ));
        }
    }
    supported.into_iter()
}

/// Whether the index is over columns, and not over expressions or vectors.
pub(super) fn is_over_columns(table: &Table, index: &Index) -> bool {
    let is_plain = |column: &Column| column.is_visible() && column.ty.tp != tp::VECTOR_FLOAT32;
    !index.columns.is_empty()
        && index.columns.iter().all(|part| table.columns.get(part.offset).is_some_and(is_plain))
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{ColumnType, TableBuilder};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn a_vector_index_is_left_out_with_a_warning() {
        let vector = ColumnType { tp: tp::VECTOR_FLOAT32, ..ColumnType::default() };
        assert_eq!(vector.name(), "vector");
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("e", vector)
            .unique("near", &["e"])
            .build();
        let mut warnings = WarnOnce::default();
        assert_eq!(supported_indexes(&table, "d.t", &mut warnings).count(), 0);
        assert!(warnings.logged()[0].contains("index `near` is not created"));
    }
}
