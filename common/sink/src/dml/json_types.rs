//! Detects updates that the downstream treats as no-ops.
//!
//! MySQL 8 and TiDB compare JSON by value, so `2` equals `2.0`, and they do not write a row that
//! compares equal to the stored one: see `updateRecord` in
//! <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/executor/write.go>. The upstream can still make
//! such a change in two steps, which reach the sink as one.

use binlog_catalog::{ChangeKind, JsonBinary, Row, Value};
use serde_json::Value as Json;

use super::ordered_change::OrderedChange;
use crate::sql::layout::Layout;

/// TiDB takes an integer and a double for equal if they differ by less: see `floatEpsilon` in
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/types/json_binary_functions.go>.
const TOLERANCE: f64 = 1e-8;

/// Whether `old` and `new` differ in the types inside their JSON, and in no other written value.
pub fn changes_only_json_types(layout: &Layout, old: &Row, new: &Row) -> bool {
    let parsed = |json: &JsonBinary| serde_json::from_str(&json.typed_text().ok()?).ok();
    let values = layout.written_columns.iter().filter_map(|at| old.get(*at).zip(new.get(*at)));
    let mut changed = values.filter(|(old, new)| new.is_some() && old != new).peekable();
    layout.kind.has_json_type()
        && changed.peek().is_some()
        && changed.all(|pair| match pair {
            (Some(Value::Json(old)), Some(Value::Json(new))) => {
                old.body.len() == new.body.len()
                    && parsed(old).zip(parsed(new)).is_some_and(|(a, b)| compares_equal(&a, &b))
            }
            _ => false,
        })
}

fn compares_equal(old: &Json, new: &Json) -> bool {
    match (old, new) {
        (Json::Number(old), Json::Number(new)) if old.is_f64() != new.is_f64() => {
            old.as_f64().zip(new.as_f64()).is_some_and(|(old, new)| (old - new).abs() < TOLERANCE)
        }
        (Json::Array(old), Json::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| compares_equal(old, new))
        }
        (Json::Object(old), Json::Object(new)) => {
            let is_kept = |(key, old)| new.get(key).is_some_and(|new| compares_equal(old, new));
            old.len() == new.len() && old.iter().all(is_kept)
        }
        _ => old == new,
    }
}

/// Whether the downstream may hold a row that compares equal to `new`, although its JSON has other
/// types. A restore does not keep the old image of a row, and passes the new one in its place.
pub(crate) fn may_hide_json_types(layout: &Layout, old: &Row, new: &Row) -> bool {
    let has_number = |value: &Option<Value>| match value {
        Some(Value::Json(json)) => json.text().is_ok_and(|text| text.contains(char::is_numeric)),
        _ => false,
    };
    layout.kind.has_json_type() && old == new && new.iter().any(has_number)
}

/// Whether the downstream would skip this change as an UPDATE statement.
pub(crate) fn is_skipped_update(change: &OrderedChange<'_>) -> bool {
    matches!(change.kind, ChangeKind::Update { before, after }
        if changes_only_json_types(&change.layout, before, after))
}

/// Whether this is an update that a DELETE and an INSERT can apply without losing a value.
pub(crate) fn is_rewritable(change: &OrderedChange<'_>) -> bool {
    let layout = &change.layout;
    matches!(change.kind, ChangeKind::Update { after, .. }
        if !layout.has_extra_columns && layout.has_all_values(after))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder, TableRef};
    use binlog_sql_client::DbKind;
    use binlog_types::{CommitTs, SchemaVersion, TableId};

    use super::*;
    use crate::dml::batch::Batch;
    use crate::dml::batch::tests::txn;
    use crate::mysql::work::progress_transaction::{TxnPart, plan_parts};
    use crate::mysql::work::row_statement::Limits;

    fn table() -> TableRef {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("n", ColumnType::int())
            .column("j", ColumnType::json())
            .primary_key(&["id"]);
        TableRef { schema: "d".into(), table: Arc::new(table.build()) }
    }

    /// The updates that take one row through these values of `n` and `j`.
    fn updates(states: &[(i64, &str)]) -> Vec<ChangeKind> {
        let row = |(n, text): (i64, &str)| {
            let json = Value::from_text(text.as_bytes(), &table().table.columns[2]).unwrap();
            vec![Some(Value::Int(1)), Some(Value::Int(n)), Some(json)]
        };
        let pairs = states.windows(2);
        pairs.map(|pair| ChangeKind::Update { before: row(pair[0]), after: row(pair[1]) }).collect()
    }

    fn plain(table: &TableRef) -> Layout {
        Layout::for_server(table, Some(DbKind::MySql))
    }

    #[test]
    fn a_batch_reports_the_updates_that_the_downstream_will_skip() {
        let skipped = |states: &[(i64, &str)], layout: &dyn Fn(&TableRef) -> Layout| {
            let txns = [txn(10, &table(), updates(states))];
            let batch = Batch::new(&txns, Default::default(), |_, _| false, layout).unwrap();
            Vec::from_iter(batch.skipped_updates().map(|(_, commit_ts)| commit_ts))
        };
        let extended = |table: &TableRef| Layout { has_extra_columns: true, ..plain(table) };
        let mariadb = |table: &TableRef| extended(table).with_kind(DbKind::MariaDb);
        let in_two_steps = [(0, "[2]"), (0, "null"), (0, "[2.0]")];
        assert_eq!(skipped(&in_two_steps, &extended), [CommitTs::new(10)]);
        assert_eq!(skipped(&in_two_steps, &plain), []);
        assert_eq!(skipped(&in_two_steps, &mariadb), []);
        assert_eq!(skipped(&[(0, "[2]"), (1, "[2.0]")], &extended), []);

        let keyless = |table: &TableRef| Layout { key_offsets: None, ..extended(table) };
        assert_eq!(skipped(&[(0, "[2]"), (0, "[2.0]")], &keyless), [CommitTs::new(10)]);
        assert_eq!(skipped(&in_two_steps, &keyless), []);
    }

    #[test]
    fn a_keyless_row_is_rewritten_even_if_changes_are_applied_one_by_one() {
        let mut changes = updates(&[(0, "[2]"), (0, "[2.0]")]);
        // A row with a missing value prevents the reduction to net changes.
        changes.push(ChangeKind::Insert(vec![Some(Value::Int(2)), None, None]));
        let txns = [txn(10, &table(), changes)];
        let keyless = |table: &TableRef| Layout { key_offsets: None, ..plain(table) };
        let batch = Batch::new(&txns, Default::default(), |_, _| false, keyless).unwrap();
        assert_eq!(batch.skipped_updates().count(), 0);
        let limits = Limits {
            max_statement_bytes: 1000,
            max_packet_bytes: 1000,
            unsure_through: CommitTs::ZERO,
        };
        let parts = plan_parts(&batch.keyless, limits).unwrap();
        let [TxnPart::Sql { sql, .. }, TxnPart::Sql { sql: insert, .. }, _] = &parts[..] else {
            panic!("{parts:?}")
        };
        assert!(sql.starts_with("DELETE") && insert.contains("[2.0]"), "{parts:?}");
    }
}
