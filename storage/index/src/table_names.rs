//! Resolves a table ID to its names in the schema history of a store, so that the pump can apply a
//! table filter, or name a table, without decoding rows.

use binlog_catalog::names::QualifiedName;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{Error, Store};
use prost::Message as _;
use serde::Deserialize;

/// The part of a table's or database's JSON that contains its name.
#[derive(Deserialize)]
struct NamedObject {
    #[serde(alias = "db_name")]
    name: CaseInsensitiveName,
}

#[derive(Deserialize)]
struct CaseInsensitiveName {
    #[serde(rename = "L")]
    lower: String,
    #[serde(rename = "O", default)]
    original: String,
}

/// Returns all names that a table ever had, as (database, table) in lower case. Returns an empty
/// list if any name is unknown.
///
/// A reader may know a renamed table by its old or its new name. So code that selects tables
/// without decoding rows must consider all names.
///
/// # Errors
/// As [`Store::schema_object`].
pub fn table_names(store: &Store, id: i64) -> Result<Vec<(String, String)>, Error> {
    let mut names = Vec::new();
    for table in find_objects(store, ObjectKind::Table, id)? {
        let databases = find_objects(store, ObjectKind::Database, table.parent_id)?;
        if databases.is_empty() {
            return Ok(Vec::new());
        }
        for database in databases {
            match object_name(&database).zip(object_name(&table)) {
                Some(name) => names.push(name),
                None => return Ok(Vec::new()),
            }
        }
    }
    Ok(names)
}

/// The newest name of a table, in its original letter case.
pub(crate) fn newest_name(store: &Store, id: i64) -> Option<QualifiedName> {
    let table = find_objects(store, ObjectKind::Table, id).ok()?.pop()?;
    let database = find_objects(store, ObjectKind::Database, table.parent_id).ok()?.pop()?;
    let name = |object: SchemaObject| {
        serde_json::from_slice::<NamedObject>(&object.json).ok().map(|named| named.name.original)
    };
    Some(QualifiedName { database: name(database)?, table: name(table)? })
}

/// The name of a database or a table, in lower case.
pub fn object_name(object: &SchemaObject) -> Option<String> {
    serde_json::from_slice::<NamedObject>(&object.json).ok().map(|named| named.name.lower)
}

/// Returns all versions of an object, except drop markers.
fn find_objects(store: &Store, kind: ObjectKind, id: i64) -> Result<Vec<SchemaObject>, Error> {
    let entries = store.schema_object(kind as u8, id)?.into_iter();
    let objects = entries.filter_map(|entry| SchemaObject::decode(entry.value).ok());
    Ok(objects.filter(|object| !object.dropped).collect())
}
