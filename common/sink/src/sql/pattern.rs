//! Conditions that find a row by its values. Long values are compared by their length and checksum.

use binlog_catalog::{Row, Table};
use binlog_sql_client::literal;
use binlog_sql_client::names::{backtick, double_quote};

use crate::dml::key_list::KeyList;
use crate::dml::statement;
use crate::sql::layout::Layout;

/// The length and checksum of a long value, compared in place of the value itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueDigest {
    /// Position of the column in the table.
    pub column_offset: usize,
    /// Length of the value in bytes. Texts are UTF-8.
    pub length: u64,
    /// SHA-256 of the value.
    pub sha256: [u8; 32],
}

/// The values of a row to find.
#[derive(Clone, Copy, Debug)]
pub struct RowPattern<'a> {
    /// One element for each column. Columns without a value are not compared.
    pub values: &'a Row,
    /// The long values. Their columns have no value in `values`.
    pub digests: &'a [ValueDigest],
}

impl<'a> From<&'a Row> for RowPattern<'a> {
    fn from(values: &'a Row) -> Self {
        RowPattern { values, digests: &[] }
    }
}

impl RowPattern<'_> {
    /// Writes the condition in the MySQL dialect.
    pub(crate) fn mysql_condition(&self, layout: &Layout) -> String {
        let mut parts = Vec::new();
        let same_values = statement::equal_row_condition(layout, self.values);
        if !same_values.is_empty() {
            parts.push(same_values);
        }
        for digest in self.digests {
            let Some(column) = layout.column(digest.column_offset) else { continue };
            let value = statement::utf8_text(column).unwrap_or_else(|| backtick(&column.name));
            let mut checksum = String::new();
            literal::push_hex_digits(&mut checksum, &digest.sha256);
            parts.push(format!(
                "LENGTH({value}) = {} AND SHA2({value}, 256) = '{}'",
                digest.length,
                checksum.to_lowercase()
            ));
        }
        // If all columns are generated, there is nothing to compare.
        if parts.is_empty() { "TRUE".to_owned() } else { format!("({})", parts.join(" AND ")) }
    }

    /// Writes the conditions for long values in SQLite. Compares only lengths, because SQLite has
    /// no checksums.
    pub(crate) fn sqlite_lengths(&self, layout: &Layout) -> String {
        let length = |digest: &ValueDigest| {
            let column = layout.column(digest.column_offset)?;
            Some(format!(
                " AND length(CAST({} AS BLOB)) = {}",
                double_quote(&column.name),
                digest.length
            ))
        };
        self.digests.iter().filter_map(length).collect()
    }
}

/// The positions of the key's columns. Empty for a keyless table.
pub fn key_of(layout: &Layout) -> &[usize] {
    layout.key_offsets.as_deref().unwrap_or_default()
}

/// Joins the `conditions` of `rows` by OR, so that the server looks the rows up in the index over
/// `columns`.
pub fn any_condition<'a>(
    layout: &Layout,
    columns: &[usize],
    rows: impl IntoIterator<Item = &'a Row>,
    conditions: &[String],
) -> String {
    let any = conditions.join(" OR ");
    match KeyList::of(layout, columns, rows) {
        Some(keys) => format!("{keys} AND ({any})"),
        None => any,
    }
}

/// Writes a query that counts the rows that match at least one pattern.
pub(crate) fn count_any_query(layout: &Layout, patterns: &[RowPattern<'_>]) -> String {
    let conditions: Vec<String> =
        patterns.iter().map(|pattern| pattern.mysql_condition(layout)).collect();
    let any = any_condition(
        layout,
        key_of(layout),
        patterns.iter().map(|pattern| pattern.values),
        &conditions,
    );
    format!("SELECT COUNT(*) FROM {} WHERE {any}", statement::quoted_table(layout))
}

/// Writes a query that counts for each pattern how many rows match it. See [`count_query`].
pub(crate) fn count_copies_query(layout: &Layout, patterns: &[RowPattern<'_>]) -> String {
    let conditions: Vec<String> =
        patterns.iter().map(|pattern| pattern.mysql_condition(layout)).collect();
    let table = statement::quoted_table(layout);
    let any = any_condition(
        layout,
        key_of(layout),
        patterns.iter().map(|pattern| pattern.values),
        &conditions,
    );
    count_query(&table, conditions.iter().map(String::as_str), &any)
}

/// Converts the result of a `count_copies_query` to one count per pattern. `patterns` is the number
/// of patterns.
pub fn copy_counts(patterns: usize, rows: Vec<Vec<Option<String>>>) -> Vec<u64> {
    let mut copies = vec![0; patterns];
    for row in rows {
        let mut numbers =
            row.into_iter().map(|text| text.and_then(|text| text.parse::<u64>().ok()));
        if let (Some(Some(index)), Some(Some(count))) = (numbers.next(), numbers.next())
            && let Some(copies) =
                usize::try_from(index).ok().and_then(|index| copies.get_mut(index))
        {
            *copies = count;
        }
    }
    copies
}

/// Returns copies of `rows` with all non-key values removed.
pub fn only_keys(table: &Table, rows: &[&Row]) -> Vec<Row> {
    let key = table.key_columns().unwrap_or_default();
    let only_key = |row: &&Row| -> Row {
        let values = row.iter().enumerate();
        values
            .map(|(offset, value)| if key.contains(&offset) { value.clone() } else { None })
            .collect()
    };
    rows.iter().map(only_key).collect()
}

/// Writes a query that counts for each condition how many rows meet it, in one pass over the table.
/// A row counts only for the first condition that it meets. The result has one (index, count) row
/// for each condition with a non-zero count.
///
/// `any_condition` joins the conditions by OR.
pub(crate) fn count_query<'a>(
    table: &str,
    conditions: impl Iterator<Item = &'a str>,
    any_condition: &str,
) -> String {
    // Name the columns. TiDB would use the start of the expression as the name, and may cut it
    // inside a character.
    let mut sql = String::from("SELECT CAST(CASE");
    for (number, condition) in conditions.enumerate() {
        sql.push_str(&format!(" WHEN {condition} THEN {number}"));
    }
    sql + &format!(
        " END AS UNSIGNED) AS number, CAST(COUNT(*) AS UNSIGNED) AS copies FROM {table} WHERE \
         {any_condition} GROUP BY 1"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_count_query_names_its_columns() {
        let sql = count_query("`t`", ["`a` <=> '中'", "`a` <=> '文'"].into_iter(), "TRUE");
        assert_eq!(
            sql,
            "SELECT CAST(CASE WHEN `a` <=> '中' THEN 0 WHEN `a` <=> '文' THEN 1 END AS UNSIGNED) AS \
             number, CAST(COUNT(*) AS UNSIGNED) AS copies FROM `t` WHERE TRUE GROUP BY 1"
        );
    }
}
