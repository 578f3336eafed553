//! Orders the renames of a DDL so that each new name is free.

use std::sync::Arc;

use binlog_catalog::{Table, TableRef};

use crate::sql::names::TableName;

#[derive(Clone, Debug)]
pub(super) struct Rename {
    /// The definition of the table after the rename.
    pub(super) table: Arc<Table>,
    pub(super) from: TableName,
    pub(super) to: TableName,
}

/// Orders the renames of one DDL, given as (before, after) pairs, so that each target name is free
/// when it is needed. Breaks cycles with a temporary name. Merges multiple renames of the same
/// table.
pub(super) fn order_renames(renames: &[(&TableRef, &TableRef)]) -> Vec<Rename> {
    let mut waiting: Vec<Rename> = Vec::new();
    for (before, after) in renames {
        match waiting.iter_mut().find(|r| r.table.id == after.table.id) {
            Some(earlier) => {
                earlier.to = TableName::of(after);
                earlier.table = after.table.clone();
            }
            None => waiting.push(Rename {
                table: after.table.clone(),
                from: TableName::of(before),
                to: TableName::of(after),
            }),
        }
    }
    waiting.retain(|r| r.from != r.to);
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let next_index = (0..waiting.len()).find(|index| {
            waiting.get(*index).is_some_and(|r| !waiting.iter().any(|other| other.from == r.to))
        });
        match next_index {
            Some(index) => ordered.push(waiting.remove(index)),
            None => {
                let Some(first) = waiting.first_mut() else { break };
                let table = Arc::from(format!("_binlog_rename_{}", first.table.id));
                let temporary_name = TableName { schema: first.from.schema.clone(), table };
                ordered.push(Rename { to: temporary_name.clone(), ..first.clone() });
                first.from = temporary_name;
            }
        }
    }
    ordered
}

#[cfg(test)]
mod tests {
    use binlog_types::TableId;

    use super::*;

    fn table(id: i64, name: &str) -> TableRef {
        let table = Table { id: TableId(id), name: name.into(), ..Table::default() };
        TableRef { schema: "d".into(), table: Arc::new(table) }
    }

    fn moves(renames: &[(TableRef, TableRef)]) -> Vec<String> {
        let renames: Vec<_> = renames.iter().map(|(a, b)| (a, b)).collect();
        order_renames(&renames).iter().map(|r| format!("{}>{}", r.from.table, r.to.table)).collect()
    }

    #[test]
    fn a_swap_uses_a_temporary_name() {
        let swap = [(table(1, "a"), table(1, "b")), (table(2, "b"), table(2, "a"))];
        assert_eq!(moves(&swap), ["a>_binlog_rename_1", "b>a", "_binlog_rename_1>b"]);
    }

    #[test]
    fn several_renames_of_a_table_become_one() {
        let chain = [
            (table(1, "a"), table(1, "t")),
            (table(2, "b"), table(2, "a")),
            (table(1, "t"), table(1, "b")),
        ];
        assert_eq!(moves(&chain), ["a>_binlog_rename_1", "b>a", "_binlog_rename_1>b"]);
        let shift = [(table(1, "a"), table(1, "b")), (table(2, "b"), table(2, "c"))];
        assert_eq!(moves(&shift), ["b>c", "a>b"]);
    }
}
