//! Renders partition bounds in the form in which SQLite stores such values. TiDB keeps them as
//! MySQL literals, but SQLite has no backslash escapes, and does not convert strings to binary or
//! temporal values.

use binlog_catalog::ddl::unquoted_text;
use binlog_catalog::{Column, Table, tp};

use super::definition::{MAXVALUE, PartitionInfo, RANGE};
use crate::ddl::sqlite::{is_wide_number, sqlite_literal};

impl PartitionInfo {
    /// `None`: SQLite cannot tell the rows of these RANGE or LIST partitions apart.
    pub(super) fn for_sqlite(&self, table: &Table) -> Option<Self> {
        if self.compares_differently_in_sqlite(table) {
            return None;
        }
        let mut converted = self.clone();
        for definition in converted.definitions.iter_mut().flatten() {
            let listed = definition.in_values.iter_mut().flatten();
            for bounds in definition.less_than.iter_mut().chain(listed) {
                for (bound, name) in bounds.iter_mut().zip(self.columns.iter().flatten()) {
                    if let Some(column) = table.column(&name.original) {
                        *bound = sqlite_bound(bound, column)?;
                    }
                }
            }
        }
        Some(converted)
    }

    /// Whether SQLite, which compares texts by their bytes, would put rows into other partitions.
    fn compares_differently_in_sqlite(&self, table: &Table) -> bool {
        let names = self
            .columns
            .iter()
            .flatten()
            .map(|name| name.original.as_str())
            .chain([self.expr.trim_matches('`')]);
        names.filter_map(|name| table.column(name)).any(|column| {
            let has_other_order = is_wide_number(column)
                || column.ty.tp == tp::DURATION
                || column.ty.charset.starts_with("gb");
            column.ty.collate.ends_with("_ci") || self.kind == RANGE && has_other_order
        })
    }
}

fn sqlite_bound(bound: &str, column: &Column) -> Option<String> {
    let is_word = [MAXVALUE, "NULL", "DEFAULT"].iter().any(|word| bound.eq_ignore_ascii_case(word));
    if is_word || column.ty.is_integer() {
        return Some(bound.to_owned());
    }
    if let Some(digits) = bound.trim_start_matches("_binary ").strip_prefix("0x") {
        return column.ty.is_bytes().then(|| format!("x'{digits}'"));
    }
    let text = bound.starts_with(['\'', '"']).then(|| unquoted_text(bound))?;
    let is_date = matches!(column.ty.tp, tp::DATE | tp::DATETIME);
    if is_date && text.find('-') != Some("YYYY".len()) {
        return None;
    }
    Some(sqlite_literal(column, &column.value_of(text.as_bytes()).ok()?))
}
