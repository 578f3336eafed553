//! Finds the downstream rows whose unique values conflict with the rows to be written.

use binlog_catalog::{Row, Value};
use binlog_sql_client::literal;
use binlog_sql_client::names::backtick;

use super::definition::UniqueIndex;
use super::replica::Replica;
use crate::ranges::Lookup;

/// Returns conditions that find the rows in the way of `rows`. Leaves out each index over values
/// that the source does not give.
pub(super) fn conditions(replica: &Replica, rows: &[Row]) -> Vec<String> {
    let mut conditions = Vec::new();
    for index in &replica.definition.unique_indexes {
        let Some(offsets) = source_offsets(replica, index) else { continue };
        let values: Vec<_> = rows.iter().filter_map(|row| values_at(row, &offsets)).collect();
        if index.parts.iter().any(|part| part.prefix.is_some()) {
            let condition = |values| prefix_condition(replica, index, &offsets, values);
            conditions.extend(values.into_iter().map(condition));
        } else if offsets != replica.lookup().key {
            let lookup = Lookup { key: &offsets, ..replica.lookup() };
            conditions.extend(lookup.conditions(replica.session.kind(), &values));
        }
    }
    conditions
}

/// Returns `None` if a value is NULL, which collides with nothing.
pub(super) fn values_at(row: &Row, offsets: &[usize]) -> Option<Vec<Value>> {
    let value = |offset: &usize| row.get(*offset)?.clone().filter(|value| *value != Value::Null);
    offsets.iter().map(value).collect()
}

fn source_offsets(replica: &Replica, index: &UniqueIndex) -> Option<Vec<usize>> {
    let offset = |name: &str| {
        let column = replica.definition.column(name)?;
        let position = replica.source_columns().position(|source| column.is_named(&source.name))?;
        Some(replica.columns[position])
    };
    index.parts.iter().map(|part| offset(&part.column)).collect()
}

fn prefix_condition(
    replica: &Replica,
    index: &UniqueIndex,
    offsets: &[usize],
    values: Vec<Value>,
) -> String {
    let mut terms = Vec::new();
    for ((part, offset), value) in index.parts.iter().zip(offsets).zip(values) {
        // Unlike LEFT(), LIKE lets the server use the index.
        if let Some(pattern) = part.prefix.and_then(|length| prefix_pattern(&value, length)) {
            terms.push(format!("{} LIKE {pattern}", backtick(&part.column)));
        } else {
            let lookup = Lookup { key: &[*offset], ..replica.lookup() };
            terms.extend(lookup.conditions(replica.session.kind(), &[vec![value]]));
        }
    }
    format!("({})", terms.join(") AND ("))
}

/// The literal that matches all values with the same prefix. `None`: the value is shorter.
fn prefix_pattern(value: &Value, length: usize) -> Option<String> {
    match value {
        Value::Bytes(bytes) => Some(literal::hex(&begins_with(bytes.get(..length)?))),
        Value::Text(bytes) => {
            let prefix: String = String::from_utf8_lossy(bytes).chars().take(length).collect();
            let pattern = literal::text(&String::from_utf8_lossy(&begins_with(prefix.as_bytes())));
            (prefix.chars().count() == length).then_some(pattern)
        }
        _ => None,
    }
}

fn begins_with(prefix: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::new();
    for byte in prefix {
        if matches!(byte, b'%' | b'_' | b'\\') {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'%');
    pattern
}
