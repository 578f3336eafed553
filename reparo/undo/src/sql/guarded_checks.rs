//! Queries that check whether the changes of a group can be applied, or have been applied.

use binlog_catalog::{Index, Row, Value};
use binlog_sink::row_sql::{self, Layout, computed, depends_on_zone, quoted_column};

use super::guarded_group::{GuardedGroup, RowState};

impl GuardedGroup {
    /// Builds a query that returns one row with the number of copies of each image in `state`.
    /// There must be at least one such image.
    pub(crate) fn copies_query(&self, state: RowState) -> String {
        let rows = self.rows(state).into_iter();
        let conditions: Vec<String> =
            rows.map(|row| row_sql::equal_row_condition(&self.layout, row)).collect();
        if let [condition] = &conditions[..] {
            return count_query(&self.layout, condition);
        }
        // Without an alias, TiDB names a result column after its expression, and truncates that
        // name at 256 bytes, even inside a character. The driver then rejects the result. See
        // `Info.Dump` in
        // <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/server/internal/column/column.go#L64>.
        let counts: Vec<String> = conditions
            .iter()
            .map(|is_copy| format!("COUNT(IF({is_copy}, 1, NULL)) AS n"))
            .collect();
        let table = row_sql::quoted_table(&self.layout);
        format!("SELECT {} FROM {table} WHERE {}", counts.join(", "), conditions.join(" OR "))
    }

    /// Builds a query that returns 1 if the table has a copy of each desired image whose bit is set
    /// in `bits`, and 0 otherwise. It reads nothing if no bit is set.
    pub(crate) fn presence_query(&self, bits: &str) -> String {
        let rows = self.rows(RowState::Wanted).into_iter();
        let conditions: Vec<String> =
            rows.map(|row| row_sql::equal_row_condition(&self.layout, row)).collect();
        let bit =
            |(index, is_copy): (usize, &String)| format!("IF({is_copy}, {}, 0)", 1_u64 << index);
        let found: Vec<String> = conditions.iter().enumerate().map(bit).collect();
        format!(
            "SELECT ({bits} & ~BIT_OR({})) = 0 AS n FROM {} WHERE (SELECT {bits} > 0) AND ({})",
            found.join(" | "),
            row_sql::quoted_table(&self.layout),
            conditions.join(" OR ")
        )
    }

    /// Builds a query that counts the other rows holding the value in `index` that the change at
    /// position `change` needs. Returns `None` if that value is unknown.
    pub(crate) fn holders_query(&self, change: usize, index: &Index) -> Option<String> {
        let layout = &*self.layout;
        let row = self.changes().get(change)?.wanted.as_ref()?;
        let mut conditions = Vec::new();
        for column in &index.columns {
            let prefix = column.prefix.map(|length| length as usize);
            conditions.push(same_value(layout, column.offset, prefix, row)?);
        }
        if layout.key_offsets.is_some() {
            conditions.push(format!("NOT ({})", row_sql::key_condition(layout, row)));
        }
        Some(count_query(layout, &conditions.join(" AND ")))
    }

    /// Whether strict mode may reject the statement, although its rows were in this table before.
    /// It rejects the error value of an ENUM, and a generated column whose expression raises a
    /// warning.
    pub(crate) fn may_need_lax_mode(&self) -> bool {
        let rows = self.rows(RowState::Wanted);
        let mut values = rows.into_iter().flatten().flatten();
        values.any(|value| matches!(value, Value::Enum(0)))
            || self.layout.table.table.columns.iter().any(|column| column.is_generated())
    }
}

fn count_query(layout: &Layout, condition: &str) -> String {
    format!("SELECT COUNT(*) FROM {} WHERE {condition}", row_sql::quoted_table(layout))
}

/// Builds the condition that a column has the same index entry as its value in `row`.
fn same_value(layout: &Layout, offset: usize, prefix: Option<usize>, row: &Row) -> Option<String> {
    let column = layout.column(offset).filter(|column| column.public && !column.ty.array)?;
    let name = match column.hidden {
        true => format!("({})", column.generated_expr),
        false => quoted_column(layout, offset),
    };
    let mut value = String::new();
    if column.is_generated()
        && !column.generated_stored
        && !depends_on_zone(&layout.table.table, column)
    {
        value = computed(layout, column, row)?;
    } else {
        row.get(offset)?.as_ref()?;
        row_sql::push_value(&mut value, layout, offset, row);
    }
    Some(match prefix {
        Some(length) => format!("LEFT({name}, {length}) = LEFT({value}, {length})"),
        None => format!("{name} = {value}"),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder, TableRef, Value};
    use binlog_row_changes::guarded_change::{Guard, GuardedChange};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;
    use crate::sql::guarded_group::GuardedGroups;

    #[test]
    fn result_columns_are_not_named_after_values() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .primary_key(&["id"]);
        let table = TableRef { schema: "d".into(), table: Arc::new(table.build()) };
        let mut groups = GuardedGroups::new(None);
        for id in [1, 2] {
            let wanted = Some(vec![Some(Value::Int(id))]);
            let (table, guard) = (table.clone(), Guard::Row);
            groups.add(GuardedChange { table, expected: None, wanted, copies: 1, guard }, 8);
        }
        let group = groups.finish().remove(0);
        assert_eq!(group.copies_query(RowState::Wanted).matches(" AS n").count(), 2);
        assert!(group.presence_query("3").contains(" AS n FROM"));
    }
}
