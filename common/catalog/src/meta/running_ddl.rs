//! Detects from a table's JSON in TiKV that a DDL or an import is changing it. The schema readers
//! use this to recognize intermediate definitions.

use serde_json::{Map, Value};

use super::json_keys::field;
use super::json_types::PUBLIC;

/// The IDs of the partitions that a running DDL fills or empties. Their rows are copies of other
/// rows, or no longer visible.
pub fn reorganised_partition_ids(json: &[u8]) -> Vec<i64> {
    let table: Value = serde_json::from_slice(json).unwrap_or_default();
    let lists = ["adding_definitions", "dropping_definitions"]
        .map(|name| table["partition"][name].as_array());
    lists.into_iter().flatten().flatten().filter_map(|partition| partition["id"].as_i64()).collect()
}

/// Whether a table's mode is *import* or *restore*. TiDB sets it while files are written into the
/// table. See `TableMode` in <https://github.com/pingcap/tidb/tree/master/pkg/meta/model>.
pub fn is_being_imported(json: &[u8]) -> bool {
    serde_json::from_slice::<Value>(json)
        .is_ok_and(|table| matches!(table["mode"].as_i64(), Some(1 | 2)))
}

/// Whether a table's TableInfo JSON shows no DDL in progress.
///
/// During a DDL, some column, index, foreign key or check is not public yet, or a partition is
/// being added or dropped. Such an intermediate state never appears in a finished job.
pub fn has_no_running_ddl(json: &[u8]) -> bool {
    let Ok(Value::Object(table)) = serde_json::from_slice(json) else { return false };
    let list = |object: &Map<String, Value>, name: &str| {
        field(object, name).and_then(Value::as_array).cloned().unwrap_or_default()
    };
    let parts = ["cols", "index_info", "fk_info", "constraint_info"];
    let changes_partitions =
        field(&table, "partition").and_then(Value::as_object).is_some_and(|partition| {
            ["adding_definitions", "dropping_definitions"]
                .iter()
                .any(|name| !list(partition, name).is_empty())
        });
    let public = |object: &Map<String, Value>| {
        field(object, "state").and_then(Value::as_i64).unwrap_or(PUBLIC) == PUBLIC
    };
    public(&table)
        && !changes_partitions
        && parts
            .iter()
            .flat_map(|name| list(&table, name))
            .all(|part| part.as_object().is_none_or(public))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_part_that_is_not_public_shows_a_running_ddl() {
        for at_rest in [
            r#"{"id":1,"state":5,"cols":[{"state":5},{"State":5}],"index_info":[{"state":5}],"fk_info":null}"#,
            r#"{"id":1,"state":5,"cols":null,"partition":{"enable":true,"definitions":[{"id":7}],"adding_definitions":[],"dropping_definitions":null}}"#,
        ] {
            assert!(has_no_running_ddl(at_rest.as_bytes()), "{at_rest}");
        }
        for moving in [
            r#"{"id":1,"state":1,"cols":[]}"#,
            r#"{"id":1,"state":5,"cols":[{"state":5},{"state":2}]}"#,
            r#"{"id":1,"state":5,"Index_Info":[{"state":0}]}"#,
            r#"{"id":1,"state":5,"fk_info":[{"state":2}]}"#,
            r#"{"id":1,"state":5,"constraint_info":[{"state":3}]}"#,
            r#"{"id":1,"state":5,"partition":{"dropping_definitions":[{"id":7}]}}"#,
            r#"{"id":1,"state":5,"partition":{"adding_definitions":[{"id":7}]}}"#,
            "[]",
            "{",
        ] {
            assert!(!has_no_running_ddl(moving.as_bytes()), "{moving}");
        }
    }
}
