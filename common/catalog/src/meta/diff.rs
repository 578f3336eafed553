//! Schema diffs: TiDB's short description of what a schema version changed.

use binlog_types::{SchemaVersion, TableId};
use serde::Deserialize;

use super::job_type;
use super::json_keys::lower_keys;
use crate::Error;

/// The IDs of the objects that a schema version changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaDiff {
    /// The schema version.
    pub version: SchemaVersion,
    /// TiDB's number for the kind of DDL job.
    pub action: u8,
    /// The database's ID.
    pub schema_id: i64,
    /// The table's new ID.
    pub table_id: TableId,
    /// The table's old ID; 0 if it is unchanged.
    pub old_table_id: TableId,
    /// The table's old database; 0 if it is unchanged.
    pub old_schema_id: i64,
    /// Other changed tables, as (schema_id, table_id, old_schema_id, old_table_id).
    pub affected: Vec<(i64, TableId, i64, TableId)>,
}

#[derive(Deserialize)]
struct Diff {
    version: i64,
    #[serde(rename = "type")]
    action: u8,
    #[serde(default)]
    schema_id: i64,
    #[serde(default)]
    table_id: i64,
    #[serde(default)]
    old_table_id: i64,
    #[serde(default)]
    old_schema_id: i64,
    affected_options: Option<Vec<Affected>>,
    #[serde(default)]
    regenerate_schema_map: bool,
}

#[derive(Deserialize)]
struct Affected {
    #[serde(default)]
    schema_id: i64,
    #[serde(default)]
    table_id: i64,
    #[serde(default)]
    old_table_id: i64,
    #[serde(default)]
    old_schema_id: i64,
}

/// Parses a schema diff.
///
/// # Errors
/// When the JSON is not a schema diff.
pub fn parse_diff(json: &[u8]) -> Result<SchemaDiff, Error> {
    let diff: Diff = serde_json::from_slice(&lower_keys(json))
        .map_err(|source| Error::Json { what: "schema diff".into(), source })?;
    let affected = diff.affected_options.unwrap_or_default().into_iter();
    Ok(SchemaDiff {
        version: SchemaVersion(diff.version),
        action: diff.action,
        schema_id: diff.schema_id,
        table_id: TableId(diff.table_id),
        old_table_id: TableId(diff.old_table_id),
        old_schema_id: diff.old_schema_id,
        affected: affected
            .map(|a| (a.schema_id, TableId(a.table_id), a.old_schema_id, TableId(a.old_table_id)))
            .collect(),
    })
}

/// Whether the changes of this diff can be determined only by reloading the whole schema. This is
/// the case if the diff cannot be parsed, its job type is unknown, or TiDB itself requests a
/// reload, as after FLASHBACK CLUSTER:
/// <https://github.com/pingcap/tidb/blob/v8.5.3/pkg/ddl/schema_version.go#L281>.
pub fn requires_reload(json: &[u8]) -> bool {
    !serde_json::from_slice::<Diff>(&lower_keys(json))
        .is_ok_and(|diff| job_type::is_known(diff.action) && !diff.regenerate_schema_map)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diff_that_is_not_understood_requires_a_reload() {
        for (json, expected) in [
            (r#"{"version":7,"type":5,"table_id":10,"regenerate_schema_map":false}"#, false),
            (r#"{"version":7,"type":62,"table_id":-1,"regenerate_schema_map":true}"#, true),
            (r#"{"version":7,"type":79,"table_id":10}"#, true),
            (r#"{"version":7,"type":256,"table_id":10}"#, true),
            (r#"{"version":7,"type":5,"affected_options":{}}"#, true),
        ] {
            assert_eq!(requires_reload(json.as_bytes()), expected, "{json}");
        }
    }

    #[test]
    fn an_exchange_names_both_tables() {
        let json = br#"{"version":177,"type":42,"schema_id":106,"table_id":188,"old_table_id":196,"old_schema_id":106,
            "regenerate_schema_map":false,"affected_options":[{"schema_id":106,"table_id":186,"old_table_id":0,"old_schema_id":0}]}"#;
        let diff = parse_diff(json).unwrap();
        assert_eq!(
            (diff.action, diff.table_id, diff.old_table_id),
            (42, TableId(188), TableId(196))
        );
        assert_eq!(diff.affected, [(106, TableId(186), 0, TableId(0))]);
        let error = parse_diff(b"{").unwrap_err().to_string();
        assert!(error.contains("cannot parse the schema diff"), "{error}");
    }
}
