//! Merges the schema histories of several pumps.

use std::collections::BTreeMap;

use binlog_catalog::{object_key, same_object};
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::SchemaVersion;

use crate::Error;

/// Schema objects, and the version up to which they are complete.
pub type HistoryPart = (Vec<SchemaObject>, SchemaVersion);

/// Removes the snapshots from all histories but the oldest.
///
/// The history of a replica begins with a snapshot, as version 0. The snapshot of a younger replica
/// contains tables that the older history creates at a later version.
pub fn keep_oldest_snapshot(answers: &mut [HistoryPart]) {
    let is_snapshot =
        |object: &SchemaObject| object.schema_version == 0 && object.kind() != ObjectKind::Job;
    answers.sort_by_key(|(objects, _)| {
        objects.iter().find(|object| is_snapshot(object)).map(|object| object.finished_ts)
    });
    for (objects, _) in answers.iter_mut().skip(1) {
        objects.retain(|object| !is_snapshot(object));
    }
}

/// Merges the schema histories of several pumps, in order of version, kind and ID. Each comes with
/// the version up to which it is complete.
///
/// # Errors
/// [`Error::SchemaConflict`] if two histories have different bytes for the same version of an
/// object.
pub fn unite_schemas(answers: Vec<HistoryPart>) -> Result<HistoryPart, Error> {
    let mut united: BTreeMap<_, SchemaObject> = BTreeMap::new();
    let mut complete_version = SchemaVersion(0);
    for (objects, version) in answers {
        complete_version = complete_version.max(version);
        for object in objects {
            let key = object_key(&object);
            match united.get_mut(&key) {
                None => {
                    united.insert(key, object);
                }
                Some(known) if same_object(known, &object) => {
                    if known.parent_id == 0 {
                        known.parent_id = object.parent_id;
                    }
                }
                // Version 0 is what TiDB had before its first DDL. The pumps may have read it at
                // different times: take the older one.
                Some(known) if object.schema_version == 0 => {
                    let age_and_json = |o: &SchemaObject| (o.finished_ts, o.json.clone());
                    if age_and_json(&object) < age_and_json(known) {
                        united.insert(key, object);
                    }
                }
                Some(_) => {
                    let kind =
                        ObjectKind::try_from(object.kind).map_or("unknown", |k| k.as_str_name());
                    return Err(Error::SchemaConflict {
                        object: format!("{} {}", kind.to_ascii_lowercase(), object.id),
                        version: SchemaVersion(object.schema_version),
                    });
                }
            }
        }
    }
    Ok((united.into_values().collect(), complete_version))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn table(version: i64, json: &'static str) -> SchemaObject {
        SchemaObject {
            kind: ObjectKind::Table as i32,
            id: 7,
            schema_version: version,
            json: Bytes::from_static(json.as_bytes()),
            ..SchemaObject::default()
        }
    }

    #[test]
    fn schema_histories_are_merged_in_order() {
        let a = (vec![table(1, "{}"), table(3, "{3}")], SchemaVersion(3));
        let b = (vec![table(1, "{}"), table(2, "{2}")], SchemaVersion(2));
        let (objects, complete) = unite_schemas(vec![a, b]).unwrap();
        assert_eq!(objects.iter().map(|o| o.schema_version).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(complete, SchemaVersion(3));
    }

    #[test]
    fn of_two_snapshots_the_older_one_is_taken() {
        let at = |stamp, json| SchemaObject { finished_ts: stamp, ..table(0, json) };
        for answers in [
            [at(2, "{2}"), at(1, "{1}")],
            [at(1, "{1}"), at(2, "{2}")],
            [at(1, "{3}"), at(1, "{1}")],
        ] {
            let (objects, _) =
                unite_schemas(answers.map(|o| (vec![o], SchemaVersion(1))).to_vec()).unwrap();
            assert_eq!(objects, [at(1, "{1}")]);
        }
    }

    #[test]
    fn different_enforced_indexes_of_a_version_are_all_kept() {
        let at = |version, json| SchemaObject {
            kind: ObjectKind::EnforcedIndexes as i32,
            ..table(version, json)
        };
        let a = at(3, "{a}");
        let b = at(3, "{b}");
        let later = at(4, "{b}");
        let answers = vec![
            (vec![b.clone()], SchemaVersion(3)),
            (vec![a.clone(), b.clone(), later.clone()], SchemaVersion(4)),
        ];
        assert_eq!(unite_schemas(answers).unwrap().0, [a, b, later], "each counts");
    }

    #[test]
    fn different_definitions_of_a_version_are_an_error() {
        let answers = vec![
            (vec![table(1, "{}")], SchemaVersion(1)),
            (vec![table(1, "{1}")], SchemaVersion(1)),
        ];
        assert!(matches!(unite_schemas(answers), Err(Error::SchemaConflict { .. })));
    }
}
