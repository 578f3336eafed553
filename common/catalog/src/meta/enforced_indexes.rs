//! The unique indexes that TiDB still enforces while a DDL drops some.
//!
//! TiDB drops an index in several steps and sends the DDL's binlog with the last one. It may stop
//! enforcing the index at the first step. Rows written in between may violate the index, although
//! readers of the stream have not seen the drop yet.

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::SchemaVersion;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::job_type;
use super::json_keys::field;
use super::parse::{canonical_json, parse_table};
use crate::names::SqlName as _;
use crate::{Error, Index, Table};

/// The unique indexes of a table that TiDB still enforces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EnforcedIndexes {
    unique: Vec<EnforcedIndex>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EnforcedIndex {
    id: i64,
    name: String,
}

impl EnforcedIndexes {
    /// Parses the JSON of an enforced-indexes object.
    pub(crate) fn parse(json: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(json)
            .map_err(|source| Error::Json { what: "list of enforced indexes".to_owned(), source })
    }

    /// Whether the index is still enforced. Matches by ID or by name, because changing a column's
    /// type changes the index's ID, and renaming the index changes its name.
    pub(crate) fn contains(&self, index: &Index) -> bool {
        self.unique.iter().any(|u| u.id == index.id || u.name.is_same_name(&index.name))
    }
}

/// Whether jobs of this kind may drop a unique index.
pub fn may_drop_unique_index(kind: u8) -> bool {
    use job_type::*;
    matches!(
        kind,
        DROP_INDEX
            | DROP_PRIMARY_KEY
            | DROP_INDEXES
            | DROP_COLUMN
            | DROP_COLUMNS
            | MULTI_SCHEMA_CHANGE
    )
}

/// Lists the unique indexes that a table enforces now, as a schema object.
///
/// # Errors
/// When the table's JSON is not a TableInfo.
pub fn enforced_indexes_object(table: &SchemaObject) -> Result<SchemaObject, Error> {
    let info = parse_table(&table.json, SchemaVersion(table.schema_version))?;
    let enforced = info.indexes.iter().filter(|index| index.unique && index.public);
    let unique =
        enforced.map(|index| EnforcedIndex { id: index.id, name: index.name.clone() }).collect();
    // Serializing numbers and strings cannot fail.
    let json = serde_json::to_vec(&EnforcedIndexes { unique }).unwrap_or_default();
    let kind = ObjectKind::EnforcedIndexes as i32;
    Ok(SchemaObject { kind, dropped: false, json: json.into(), ..table.clone() })
}

/// The TableInfo JSON without the given indexes.
fn without_indexes(json: &Bytes, ids: &[i64]) -> Bytes {
    let Ok(Value::Object(mut table)) = serde_json::from_slice(json) else { return json.clone() };
    let id = |index: &Value| field(index.as_object()?, "id")?.as_i64();
    let lists = table.iter_mut().filter(|(name, _)| name.eq_ignore_ascii_case("index_info"));
    for indexes in lists.filter_map(|(_, list)| list.as_array_mut()) {
        indexes.retain(|index| id(index).is_none_or(|id| !ids.contains(&id)));
    }
    canonical_json(&Value::Object(table))
}

impl Table {
    /// The table without the given indexes, as of `version`.
    pub(crate) fn without_indexes(&self, ids: &[i64], version: SchemaVersion) -> Table {
        let mut table = Table { version, json: without_indexes(&self.json, ids), ..self.clone() };
        table.indexes.retain(|index| !ids.contains(&index.id));
        table
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::TableId;

    use super::*;
    use crate::meta::table_json;
    use crate::{ColumnType, TableBuilder};

    #[test]
    fn only_public_unique_indexes_count_as_enforced() {
        let mut table = TableBuilder::new(TableId(10), "t", SchemaVersion(7))
            .column("a", ColumnType::int())
            .column("b", ColumnType::int())
            .primary_key(&["a"])
            .unique("u", &["b"])
            .unique("v", &["b"])
            .index("i", &["b"])
            .build();
        table.indexes[1].public = false;
        let object = SchemaObject {
            kind: ObjectKind::Table as i32,
            id: 10,
            schema_version: 7,
            parent_id: 2,
            finished_ts: 5,
            json: table_json(&table).into(),
            ..SchemaObject::default()
        };
        let step = enforced_indexes_object(&object).unwrap();
        assert_eq!(
            (step.kind(), step.id, step.schema_version, step.parent_id),
            (ObjectKind::EnforcedIndexes, 10, 7, 2)
        );
        let enforced = EnforcedIndexes::parse(&step.json).unwrap();
        let contained: Vec<bool> =
            table.indexes.iter().map(|index| enforced.contains(index)).collect();
        assert_eq!(contained, [true, false, true, false]);
        let rewritten = Index { id: 77, name: "V".into(), ..table.indexes[2].clone() };
        let renamed = Index { name: "w".into(), ..table.indexes[2].clone() };
        assert!(enforced.contains(&rewritten) && enforced.contains(&renamed));
        let without = without_indexes(&object.json, &[1, 3]);
        let names: Vec<String> = parse_table(&without, SchemaVersion(8))
            .unwrap()
            .indexes
            .into_iter()
            .map(|i| i.name)
            .collect();
        assert_eq!(names, ["PRIMARY", "v"]);
        let error = EnforcedIndexes::parse(b"{").unwrap_err().to_string();
        assert!(error.contains("cannot parse the list of enforced indexes"), "{error}");
        let empty = SchemaObject { json: "{}".into(), ..object };
        let error = enforced_indexes_object(&empty).unwrap_err().to_string();
        assert!(error.contains("cannot parse the TableInfo"), "{error}");
    }
}
