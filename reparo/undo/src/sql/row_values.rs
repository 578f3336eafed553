//! Writes expressions with a different value for each row:
//! `CASE id WHEN 1 THEN 10 WHEN 2 THEN 20 END`.

use binlog_catalog::{Row, Value, tp};
use binlog_sink::row_sql::{
    self, KeyList, Layout, any_condition, is_storable, key_of, quoted_column, time_text,
};
use binlog_sql_client::literal;

/// Builds CASE expressions over a fixed list of rows, which it tells apart by their keys.
pub(super) struct RowValues<'a> {
    layout: &'a Layout,
    /// The start of each expression: `CASE`, or `CASE id` for an integer key.
    case: String,
    /// For each row, ` WHEN … THEN `.
    branches: Vec<String>,
}

impl<'a> RowValues<'a> {
    pub(super) fn new(layout: &'a Layout, rows: &[&Row]) -> Self {
        let number_key = match key_of(layout) {
            [key] if layout.column(*key).is_some_and(|column| column.ty.is_integer()) => Some(*key),
            _ => None,
        };
        let branch = |row: &&Row| {
            let mut sql = String::from(" WHEN ");
            match number_key {
                Some(key) => row_sql::push_value(&mut sql, layout, key, row),
                None => sql.push_str(&row_sql::key_condition(layout, row)),
            }
            sql + " THEN "
        };
        let case = number_key
            .map_or("CASE".to_owned(), |key| format!("CASE {}", quoted_column(layout, key)));
        RowValues { layout, case, branches: rows.iter().map(branch).collect() }
    }

    /// Builds an expression that evaluates to the n-th of `values` for the n-th row.
    pub(super) fn choose(&self, values: impl IntoIterator<Item = String>) -> String {
        let mut values: Vec<String> = values.into_iter().collect();
        if values.windows(2).all(|pair| pair[0] == pair[1]) {
            return values.pop().unwrap_or_default();
        }
        let mut sql = self.case.clone();
        for (branch, value) in self.branches.iter().zip(&values) {
            sql.push_str(branch);
            sql.push_str(value);
        }
        sql + " END"
    }

    /// Builds an expression that evaluates to `1 << n` for the n-th row.
    pub(super) fn bit(&self) -> String {
        self.choose((0..self.branches.len()).map(|index| (1_u64 << index).to_string()))
    }

    /// Builds an expression for each row's value in a column. With several rows, each value must
    /// satisfy [`fit_case`].
    pub(super) fn column(&self, offset: usize, rows: &[&Row]) -> String {
        self.choose(rows.iter().map(|row| {
            let mut sql = String::new();
            match (row.get(offset), self.layout.column(offset)) {
                (
                    Some(Some(value @ (Value::Time { .. } | Value::Duration { .. }))),
                    Some(column),
                ) => match row_sql::instant_sql(self.layout, value, column) {
                    Some(instant) => sql = format!("CAST({instant} AS CHAR)"),
                    None => literal::push_text(&mut sql, &time_text(value, column)),
                },
                _ => row_sql::push_value(&mut sql, self.layout, offset, row),
            }
            sql
        }))
    }

    /// Writes a condition that matches each of `rows` by its key, but only if its `columns` are
    /// equal byte for byte.
    pub(super) fn condition(&self, columns: &[usize], rows: &[&Row]) -> String {
        let layout = self.layout;
        let key = key_of(self.layout);
        let of_row = |row: &&Row| {
            let values = row.iter().enumerate();
            let row = values
                .map(|(offset, value)| {
                    value.as_ref().filter(|_| columns.contains(&offset)).cloned()
                })
                .collect();
            Some(row_sql::equal_row_condition(layout, &row))
                .filter(|sql| !sql.is_empty())
                .unwrap_or("FALSE".to_owned())
        };
        if let [row] = rows {
            return of_row(row);
        }
        let all_fit =
            rows.iter().all(|row| columns.iter().all(|offset| fit_case(layout, *offset, row)));
        let Some(mut sql) = KeyList::of(layout, key, rows.iter().copied()).filter(|_| all_fit)
        else {
            return any_condition(
                layout,
                key,
                rows.iter().copied(),
                &rows.iter().map(of_row).collect::<Vec<_>>(),
            );
        };
        for &offset in columns {
            // The key list compares strings only by their collation.
            if layout
                .column(offset)
                .is_some_and(|column| column.ty.is_text() || !key.contains(&offset))
            {
                sql.push_str(" AND ");
                sql.push_str(&self.equal_sql(offset, rows));
            }
        }
        sql
    }

    /// Writes the condition that a column has each row's own value. The casts are needed because a
    /// server converts a literal to the column's type, but not the result of a CASE.
    pub(super) fn equal_sql(&self, offset: usize, rows: &[&Row]) -> String {
        let name = quoted_column(self.layout, offset);
        let values = self.column(offset, rows);
        let Some(column) = self.layout.column(offset) else { return "FALSE".to_owned() };
        match column.ty.tp {
            _ if column.ty.is_text() => {
                format!(
                    "CAST(CONVERT({name} USING utf8mb4) AS BINARY) <=> CAST({values} AS BINARY)"
                )
            }
            tp::JSON => format!("{name} <=> {}", row_sql::json_parsed(self.layout, &values)),
            tp::ENUM | tp::SET | tp::BIT | tp::YEAR => {
                format!("CAST({name} AS UNSIGNED) <=> {values}")
            }
            tp::DATE | tp::DATETIME | tp::TIMESTAMP | tp::DURATION => {
                format!("CAST({name} AS CHAR) <=> {values}")
            }
            _ => format!("{name} <=> {values}"),
        }
    }
}

/// Whether a CASE returns this value unchanged, whatever the values in its other branches.
pub(super) fn fit_case(layout: &Layout, offset: usize, row: &Row) -> bool {
    let (Some(Some(value)), Some(column)) = (row.get(offset), layout.column(offset)) else {
        return false;
    };
    match value {
        Value::UInt(number) | Value::Set(number) | Value::Bit(number) => {
            i64::try_from(*number).is_ok()
        }
        Value::Text(bytes) => column.ty.is_text() && is_storable(layout, offset, bytes),
        Value::Json(value) => row_sql::json_is_plain(layout, value),
        _ => true,
    }
}
