//! Reads and writes a checkpoint as JSON, in the format of the Go implementation.

use binlog_types::{CommitTs, SchemaVersion};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::Checkpoint;

/// The `ts-map` of a checkpoint. For a TiDB destination, it pairs a source timestamp with the
/// destination timestamp at which both clusters hold the same data. Sorted by key, as the Go
/// implementation writes it.
pub(crate) type TsMap = Map<String, Value>;

#[derive(Deserialize)]
struct CheckpointRow {
    #[serde(default)]
    consistent: bool,
    #[serde(rename = "commitTS", default)]
    commit_ts: i64,
    #[serde(rename = "ts-map", default)]
    ts_map: Option<TsMap>,
    #[serde(rename = "schema-version", default)]
    schema_version: i64,
}

/// Parses the JSON. The checkpoint is `None` if its commitTS is 0: nothing was applied yet.
pub(crate) fn parse_checkpoint(text: &str) -> Result<(Option<Checkpoint>, TsMap), String> {
    let row: CheckpointRow = serde_json::from_str(text).map_err(|e| e.to_string())?;
    let commit_ts = u64::try_from(row.commit_ts).map_err(|_| "commitTS is negative".to_owned())?;
    let checkpoint = Checkpoint {
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(row.schema_version),
        consistent: row.consistent,
    };
    Ok(((commit_ts != 0).then_some(checkpoint), row.ts_map.unwrap_or_default()))
}

/// Reads the text in a cluster's row of the checkpoint table. `None`: nothing was applied yet.
///
/// # Errors
/// If the text is not a checkpoint.
pub fn checkpoint_of_row(cluster: u64, text: &str) -> Result<Option<Checkpoint>, crate::Error> {
    let invalid =
        |reason| crate::Error::InvalidCheckpoint { cluster, reason, text: text.to_owned() };
    Ok(parse_checkpoint(text).map_err(invalid)?.0)
}

/// Serializes a checkpoint. Keeps the Go implementation's field order, because users' scripts
/// compare the text.
pub(crate) fn checkpoint_json(checkpoint: &Checkpoint, ts_map: &TsMap) -> String {
    format!(
        r#"{{"consistent":{},"commitTS":{},"ts-map":{},"schema-version":{}}}"#,
        checkpoint.consistent,
        checkpoint.commit_ts.as_i64(),
        Value::Object(ts_map.clone()),
        checkpoint.schema_version,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_of_the_original_is_written_back_unchanged() {
        let text =
            r#"{"consistent":false,"commitTS":470641326871281705,"ts-map":{},"schema-version":58}"#;
        let (checkpoint, ts_map) = parse_checkpoint(text).unwrap();
        let checkpoint = checkpoint.unwrap();
        assert_eq!(checkpoint.commit_ts.raw(), 470_641_326_871_281_705);
        assert_eq!(checkpoint.schema_version, SchemaVersion(58));
        assert_eq!(checkpoint_json(&checkpoint, &ts_map), text);
        assert_eq!(checkpoint_json(&checkpoint, &TsMap::default()), text);
    }

    #[test]
    fn a_ts_map_is_kept() {
        let text = r#"{"consistent":true,"commitTS":7,"ts-map":{"primary-ts":1,"secondary-ts":2},"schema-version":3}"#;
        let (checkpoint, ts_map) = parse_checkpoint(text).unwrap();
        assert_eq!(checkpoint_json(&checkpoint.unwrap(), &ts_map), text);
    }

    #[test]
    fn a_zero_commit_ts_means_no_checkpoint() {
        assert_eq!(parse_checkpoint(r#"{"commitTS":0,"ts-map":{}}"#).unwrap().0, None);
        assert!(parse_checkpoint("").unwrap_err().contains("EOF while parsing"));
        assert_eq!(parse_checkpoint(r#"{"commitTS":-1}"#).unwrap_err(), "commitTS is negative");
    }
}
