//! The unique values by which earlier releases order an undo. Their interrupted undos resume in
//! that order, so this logic must not change.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_catalog::{Index, Row, Table, Value};
use binlog_net_changes::codec::put_value;
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_row_changes::unique_values::UniqueValueChange;

/// Returns the old and the new value for each unique index that `change` affects. Skips the row's
/// key, which never changes. Also skips indexes on generated columns, whose values are not in the
/// binlogs.
pub(crate) fn released_unique_value_changes(change: &GuardedChange) -> Vec<UniqueValueChange> {
    let table = &*change.table.table;
    if table.indexes.iter().all(|index| index.primary || !index.unique) {
        return Vec::new();
    }
    let key = table.key_columns();
    let is_key = |index: &Index| {
        key.as_ref()
            .is_some_and(|key| key.iter().eq(index.columns.iter().map(|column| &column.offset)))
    };
    let unique_indexes = table
        .indexes
        .iter()
        .enumerate()
        .filter(|(_, index)| index.unique && !index.primary && !is_key(index));
    let changes = unique_indexes.map(|(position, index)| {
        let hash = |row: &Option<Row>| row.as_ref().and_then(|row| hash_of(table, index, row));
        UniqueValueChange {
            index: position,
            lost: hash(&change.expected),
            gained: hash(&change.wanted),
        }
    });
    changes.filter(|change| change.lost != change.gained).collect()
}

/// Hashes the values of a row in an index. The hash is case-insensitive if the collation is.
fn hash_of(table: &Table, index: &Index, row: &Row) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    (table.id.0, index.id).hash(&mut hasher);
    for index_column in &index.columns {
        let column =
            table.columns.get(index_column.offset).filter(|column| !column.is_generated())?;
        let prefix = index_column.prefix.map_or(usize::MAX, |length| length as usize);
        match row.get(index_column.offset)?.as_ref()? {
            Value::Null => return None,
            Value::Text(bytes) => {
                let text: String = String::from_utf8_lossy(bytes).chars().take(prefix).collect();
                let text = text.trim_end_matches(' ');
                if column.ty.collate.ends_with("_bin") {
                    text.hash(&mut hasher);
                } else {
                    text.to_lowercase().hash(&mut hasher);
                }
            }
            Value::Bytes(bytes) => bytes.get(..prefix).unwrap_or(bytes).hash(&mut hasher),
            value => {
                let mut bytes = Vec::new();
                put_value(&mut bytes, value);
                bytes.hash(&mut hasher);
            }
        }
    }
    Some(hasher.finish())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder, TableRef};
    use binlog_types::{SchemaVersion, TableId};

    use super::*;

    #[test]
    fn only_changed_values_count() {
        let mut table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("a", ColumnType::varchar(9))
            .column("b", ColumnType::int())
            .primary_key(&["id"])
            .unique("a", &["a"])
            .unique("b", &["b"])
            .build();
        let row = |a: &str, b: Option<i64>| -> Option<Row> {
            let b = b.map_or(Value::Null, Value::Int);
            Some(vec![Some(Value::Int(1)), Some(Value::Text(a.to_owned().into())), Some(b)])
        };
        let changes = |table: &Table, expected, wanted| {
            let table = TableRef { schema: "d".into(), table: Arc::new(table.clone()) };
            released_unique_value_changes(&GuardedChange {
                table,
                expected,
                wanted,
                copies: 1,
                guard: binlog_row_changes::guarded_change::Guard::Row,
            })
        };
        let [change] = changes(&table, row("x", None), row("y", None))[..] else {
            panic!("one index changes")
        };
        assert_eq!((change.index, change.lost == change.gained), (1, false));
        let [inserted] = changes(&table, None, row("x", None))[..] else {
            panic!("NULL is not unique")
        };
        assert_eq!((inserted.lost, inserted.gained), (None, change.lost));
        assert_eq!(changes(&table, row("x", Some(1)), row("x ", Some(1))), []);
        assert_eq!(changes(&table, row("x", None), row("X", None)).len(), 1);
        table.columns[1].ty.collate = "utf8mb4_general_ci".into();
        assert_eq!(changes(&table, row("x", None), row("X", None)), []);
    }
}
