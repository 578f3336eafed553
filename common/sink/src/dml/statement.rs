//! Generates DML statements in the MySQL dialect.

use std::borrow::Cow;

use binlog_catalog::{Column, IndexColumn, Row, Value, tp};
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_sql_client::{DbKind, literal};
use jiff::Timestamp;

use crate::sql::json;
use crate::sql::layout::Layout;

/// Returns `` `column` ``.
pub fn quoted_column(layout: &Layout, offset: usize) -> String {
    layout.column(offset).map(|c| backtick(&c.name)).unwrap_or_default()
}

/// Writes the expression for a column's text in UTF-8. `None`: its values are not text.
pub(crate) fn utf8_text(column: &Column) -> Option<String> {
    let name = backtick(&column.name);
    if column.ty.tp == tp::VECTOR_FLOAT32 {
        // An implicit cast would truncate the text to as many characters as the vector has
        // dimensions: see `WrapWithCastAsString` in
        // <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/expression/builtin_cast.go>.
        return Some(format!("CAST({name} AS CHAR)"));
    }
    column.ty.is_text().then(|| format!("CONVERT({name} USING utf8mb4)"))
}

/// Returns `` `schema`.`table` ``.
pub fn quoted_table(layout: &Layout) -> String {
    mysql_table(&layout.table.schema, &layout.table.table.name)
}

/// Returns `` INSERT INTO `s`.`t` (`a`,`b`) VALUES ``, with `verb` instead of INSERT.
pub fn insert_head(verb: &str, layout: &Layout, columns: &[usize]) -> String {
    let names: Vec<String> = columns.iter().map(|offset| quoted_column(layout, *offset)).collect();
    format!("{verb} INTO {} ({}) VALUES ", quoted_table(layout), names.join(","))
}

/// Like [`insert_head`], with a comment after the verb.
pub(crate) fn insert_head_with_comment(
    verb: &str,
    comment: &str,
    layout: &Layout,
    columns: &[usize],
) -> String {
    insert_head(&format!("{verb} {comment}"), layout, columns)
}

/// Appends the row's values of these columns: `(1,'x')`.
pub fn push_row(out: &mut String, layout: &Layout, columns: &[usize], row: &Row) {
    out.push('(');
    for (count, offset) in columns.iter().enumerate() {
        if count > 0 {
            out.push(',');
        }
        push_value(out, layout, *offset, row);
    }
    out.push(')');
}

/// Appends one value, or DEFAULT if the row has none.
pub fn push_value(out: &mut String, layout: &Layout, offset: usize, row: &Row) {
    match (row.get(offset), layout.column(offset)) {
        (Some(Some(Value::Json(value))), Some(_)) => out.push_str(&json::value(layout, value)),
        (Some(Some(Value::Text(bytes))), Some(column)) => {
            match stored_text(layout, bytes, column) {
                Some(text) if column.ty.tp == tp::JSON => {
                    out.push_str(&json::printed_value(layout, &text));
                }
                Some(text) => literal::push_text(out, &text),
                None => literal::push_hex(out, bytes),
            }
        }
        (Some(Some(value)), Some(column)) => match instant_sql(layout, value, column) {
            Some(sql) => out.push_str(&sql),
            None => literal::push_literal(out, value, column),
        },
        _ => out.push_str("DEFAULT"),
    }
}

/// The instant of a TIMESTAMP. `None` for other types, NULL and the zero date.
pub fn instant(value: &Value, column: &Column) -> Option<Timestamp> {
    if column.ty.tp != tp::TIMESTAMP {
        return None;
    }
    let text = value.to_text(column).unwrap_or_default();
    format!("{}Z", String::from_utf8_lossy(&text)).parse().ok()
}

/// Renders a TIMESTAMP with its column's fractional precision, if [`Layout::writes_instants`].
pub fn instant_sql(layout: &Layout, value: &Value, column: &Column) -> Option<String> {
    if !layout.writes_instants {
        return None;
    }
    let at = instant(value, column)?;
    let mut fraction = format!("{:06}", at.subsec_microsecond());
    fraction.truncate(column.ty.fsp().into());
    let point = if fraction.is_empty() { "" } else { "." };
    Some(format!("FROM_UNIXTIME({}{point}{fraction})", at.as_second()))
}

/// Returns the text as the server stores it. `None`: the bytes are invalid text, which only TiDB
/// stores unchanged.
fn stored_text<'a>(layout: &Layout, bytes: &'a [u8], column: &Column) -> Option<Cow<'a, str>> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Some(text.into()),
        Err(_) if layout.kind == DbKind::TiDb => None,
        Err(_) if layout.is_portable && literal::is_latin1(column) => None,
        Err(_) => Some(literal::decode_text(bytes, column).into()),
    }
}

/// Returns `` DELETE comment FROM `s`.`t` WHERE ``, to be followed by a
/// [`KeyList`](super::key_list::KeyList).
pub(crate) fn delete_head(comment: &str, layout: &Layout) -> String {
    format!("DELETE {comment} FROM {} WHERE ", quoted_table(layout))
}

/// Writes an INSERT of one row, with `verb` instead of INSERT.
pub fn insert_row(verb: &str, layout: &Layout, row: &Row) -> String {
    let columns = layout.columns_with_value(row);
    let mut sql = insert_head(verb, layout, &columns);
    push_row(&mut sql, layout, &columns, row);
    sql
}

/// Returns a time as the server prints it for this column, whose fractional precision may have
/// increased since the value was written.
pub fn time_text(value: &Value, column: &Column) -> String {
    let mut value = value.clone();
    if let Value::Time { fsp, .. } | Value::Duration { fsp, .. } = &mut value {
        *fsp = column.ty.fsp();
    }
    String::from_utf8_lossy(&value.to_text(column).unwrap_or_default()).into_owned()
}

/// Writes a DELETE of at most `copies` rows.
pub fn delete_where(layout: &Layout, condition: &str, copies: u64) -> String {
    format!("DELETE FROM {} WHERE {condition} LIMIT {copies}", quoted_table(layout))
}

/// Writes an UPDATE of at most one row.
pub fn update_where(layout: &Layout, assignments: &str, condition: &str) -> String {
    format!("UPDATE {} SET {assignments} WHERE {condition} LIMIT 1", quoted_table(layout))
}

/// Writes the condition that finds `row` by its key: `` `k` = 1 AND `l` = 'x' ``.
pub fn key_condition(layout: &Layout, row: &Row) -> String {
    columns_condition(layout, layout.key_offsets.iter().flatten(), row)
}

/// Like [`key_condition`], for any columns.
pub(crate) fn columns_condition<'a>(
    layout: &Layout,
    offsets: impl IntoIterator<Item = &'a usize>,
    row: &Row,
) -> String {
    let mut out = String::new();
    for offset in offsets {
        if !out.is_empty() {
            out.push_str(" AND ");
        }
        out.push_str(&quoted_column(layout, *offset));
        out.push_str(" = ");
        push_value(&mut out, layout, *offset, row);
    }
    out
}

/// Writes `` `a` = 1,`b` = NULL `` for the columns that have a value in `row`.
pub fn assignments(layout: &Layout, row: &Row) -> String {
    let mut out = String::new();
    for offset in layout.columns_with_value(row) {
        if !out.is_empty() {
            out.push(',');
        }
        out.push_str(&quoted_column(layout, offset));
        out.push_str(" = ");
        push_value(&mut out, layout, offset, row);
    }
    out
}

/// Writes the end of a multi-row INSERT that updates existing rows:
/// `` ON DUPLICATE KEY UPDATE `a` = VALUES(`a`),… ``.
pub(crate) fn update_from_values(layout: &Layout, columns: &[usize]) -> String {
    let assignments: Vec<String> = columns
        .iter()
        .map(|offset| {
            let name = quoted_column(layout, *offset);
            format!("{name} = VALUES({name})")
        })
        .collect();
    format!(" ON DUPLICATE KEY UPDATE {}", assignments.join(","))
}

/// Writes a DELETE for the rows that would collide with `after` on a unique key, except `before`
/// itself. `None`: no row can conflict, because `after` has no complete unique key.
pub(crate) fn delete_conflicting_rows(
    layout: &Layout,
    before: &Row,
    after: &Row,
) -> Option<String> {
    let rows = conflicting_rows(layout, layout.unique_keys.key_columns(), before, after)?;
    Some(format!("DELETE {rows}"))
}

/// Like [`delete_conflicting_rows`], for any `keys`. Writes only `FROM … WHERE …`.
pub(crate) fn conflicting_rows<'a>(
    layout: &Layout,
    keys: impl IntoIterator<Item = &'a [IndexColumn]>,
    before: &Row,
    after: &Row,
) -> Option<String> {
    let mut conditions: Vec<String> = Vec::new();
    for key in keys {
        let mut condition = String::new();
        for IndexColumn { offset, prefix, .. } in key {
            if !layout.written_columns.contains(offset)
                || !matches!(after.get(*offset), Some(Some(v)) if *v != Value::Null)
            {
                condition.clear();
                break;
            }
            let mut value = String::new();
            push_value(&mut value, layout, *offset, after);
            let and = if condition.is_empty() { "" } else { " AND " };
            let name = quoted_column(layout, *offset);
            match prefix {
                Some(length) => condition
                    .push_str(&format!("{and}LEFT({name},{length}) = LEFT({value},{length})")),
                None => condition.push_str(&format!("{and}{name} = {value}")),
            }
        }
        if !condition.is_empty() {
            conditions.push(format!("({condition})"));
        }
    }
    (!conditions.is_empty()).then(|| {
        let same_row = key_condition(layout, before);
        let conflicts = conditions.join(" OR ");
        format!("FROM {} WHERE NOT ({same_row}) AND ({conflicts})", quoted_table(layout))
    })
}

/// Writes the condition that finds rows by all values of `row`, byte for byte. Skips columns
/// without a value.
///
/// - `<=>` treats NULL as equal to NULL.
/// - Text is compared twice. The bytewise comparison tells apart strings that the collation treats
///   as equal. The ordinary comparison lets the server use an index.
/// - FLOAT values are widened to DOUBLE for the comparison.
/// - JSON is compared as JSON. MariaDB has no JSON type, so there it is compared as text.
pub fn equal_row_condition(layout: &Layout, row: &Row) -> String {
    let mut out = String::new();
    for offset in layout.columns_with_value(row) {
        let (Some(Some(value)), Some(column)) = (row.get(offset), layout.column(offset)) else {
            continue;
        };
        if !out.is_empty() {
            out.push_str(" AND ");
        }
        let name = backtick(&column.name);
        let mut literal = String::new();
        push_value(&mut literal, layout, offset, row);
        match value {
            Value::Json(value) => out.push_str(&json::condition(layout, &name, value)),
            Value::Text(bytes) => match stored_text(layout, bytes, column) {
                None => out.push_str(&format!("{name} <=> {literal}")),
                Some(text) => {
                    let stored = utf8_text(column)
                        .unwrap_or_else(|| format!("CONVERT({name} USING utf8mb4)"));
                    let stored_bytes = format!("CAST({stored} AS BINARY)");
                    let hex = literal::hex(text.as_bytes());
                    let lossy = if layout.kind == DbKind::TiDb {
                        None
                    } else {
                        literal::lossy_text(&text, column)
                    };
                    match lossy {
                        None => out.push_str(&format!(
                            "{name} <=> {literal} AND {stored_bytes} <=> {hex}"
                        )),
                        Some(lossy) if layout.is_portable => {
                            out.push_str(&format!(
                                "{stored_bytes} IN ({hex}, {})",
                                literal::hex(lossy.as_bytes())
                            ));
                        }
                        // The destination's column may have the source's character set, or utf8mb4.
                        Some(lossy) => {
                            let lossy = literal::hex(lossy.as_bytes());
                            out.push_str(&format!(
                                "{stored_bytes} <=> IF(CHARSET({name}) = 'utf8mb4', {hex}, {lossy})"
                            ));
                        }
                    }
                }
            },
            _ => out.push_str(&format!("{name} <=> {literal}")),
        }
    }
    out
}

/// Like [`equal_row_condition`], for a statement with a LIMIT: the best matches come first.
pub(crate) fn best_row_condition(layout: &Layout, row: &Row) -> String {
    equal_row_condition(layout, row) + &json::order_by_types(layout, row)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, JsonBinary, TableBuilder, TableRef};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    /// TiDB truncates a vector that becomes text implicitly, and TiKV rejects some JSON paths.
    #[test]
    fn conditions_cast_vectors_and_keep_json_paths_out_of_tikv() {
        let vector = ColumnType { tp: tp::VECTOR_FLOAT32, flen: 1, ..ColumnType::default() };
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("v", vector)
            .column("j", ColumnType::json())
            .build();
        let json = Value::from_text(br#"{"": 1}"#, &table.columns[1]).unwrap();
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        let layout = Layout::for_server(&table, Some(DbKind::TiDb));
        let row = |n: u8| vec![Some(Value::Text(format!("[{n}]").into())), Some(json.clone())];
        assert_eq!(
            best_row_condition(&layout, &row(1)),
            "`v` <=> '[1]' AND CAST(CAST(`v` AS CHAR) AS BINARY) <=> 0x5B315D AND \
             `j` <=> CAST('{\"\": 1}' AS JSON) ORDER BY ((NOT FIND_IN_SET(JSON_TYPE(\
             JSON_EXTRACT(`j`, CONVERT(0x242E2222 USING utf8mb4))), 'DOUBLE'))) DESC"
        );
        let double = Value::from_text(br#"{"": 1.0}"#, &table.table.columns[1]).unwrap();
        let in_script =
            equal_row_condition(&Layout::for_server(&table, None), &vec![None, Some(double)]);
        assert_eq!(
            in_script,
            "`j` <=> /*!50700 CAST( *//*!50700 IF(1, CONVERT(0x7B22223A20312E307D USING utf8mb4), */\
             '{\"\": 1}'/*!50700 ) *//*!50700  AS JSON) */"
        );
        let tiny = Value::from_text(b"[1e-30]", &table.table.columns[1]).unwrap();
        let parsed_by_tidb = equal_row_condition(&layout, &vec![None, Some(tiny)]);
        assert!(parsed_by_tidb.starts_with("`j` <=> ANY_VALUE(CAST("), "{parsed_by_tidb}");
        let rows = [1, 2, 3, 4].map(row);
        let fingerprints = crate::Fingerprints::new(&layout, &rows.each_ref()).unwrap();
        assert!(fingerprints.hash_sql().contains("SHA2(CAST(`v` AS CHAR), 256)"));
    }

    #[test]
    fn a_script_replaces_nothing_under_the_key_that_tidb_takes_for_a_wildcard() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("j", ColumnType::json())
            .build();
        let value = Value::from_text(br#"{"$": 1, "*": [2.0, 1e-30]}"#, &table.columns[0]).unwrap();
        let layout =
            Layout::for_server(&TableRef { schema: "d".into(), table: table.into() }, None);
        let mut sql = String::new();
        push_value(&mut sql, &layout, 0, &vec![Some(value)]);
        let typed = literal::hex(br#"{"$": 1, "*": [2.0, 1e-30]}"#);
        let untyped = r#"'{"$": 1, "*": [2, 1e-30]}'"#;
        assert_eq!(
            sql,
            format!("/*!50700 IF(1, CONVERT({typed} USING utf8mb4), */{untyped}/*!50700 ) */")
        );
    }

    #[test]
    fn whole_numbers_stay_doubles_in_json_columns() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("j", ColumnType::json())
            .build();
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        let row = vec![Some(Value::Json(JsonBinary {
            type_code: 0x0b,
            body: 1f64.to_le_bytes().to_vec().into(),
        }))];
        let written = |kind| {
            let layout = Layout::new(&table).with_kind(kind);
            let mut sql = String::new();
            push_row(&mut sql, &layout, &[0], &row);
            sql
        };
        assert_eq!(
            (written(DbKind::MySql).as_str(), written(DbKind::MariaDb).as_str()),
            ("('1.0')", "('1')")
        );
    }
}
