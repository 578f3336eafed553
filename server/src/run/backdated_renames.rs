//! Corrects the RENAMEs that pumps up to 0.4.0 have backdated in their schema history.
//!
//! If a step of a RENAME waited for more than five seconds, these pumps stored the renamed table as
//! of that step, with the timestamp of the table's previous DDL. Readers then used the new name too
//! early. The correction deletes these versions, and stores the table as its job describes it.

use std::collections::BTreeSet;

use binlog_capture::schema_entry;
use binlog_catalog::meta::{Job, JobStep, job_type, objects_of_job};
use binlog_index::object_name;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{Error, SchemaEntry, SchemaId, SchemaRelevance, Store};
use binlog_types::SchemaVersion;
use prost::Message as _;

const TABLE: u8 = ObjectKind::Table as u8;
const JOB: u8 = ObjectKind::Job as u8;

/// Corrects each RENAME whose job is still stored. A crash in between is harmless, because the next
/// call stores a missing table again.
pub(super) fn correct(store: &Store) -> Result<(), Error> {
    let mut jobs = store.schema_ids(SchemaVersion(0))?;
    jobs.retain(|id| id.kind == JOB);
    let versions_with_job = BTreeSet::from_iter(jobs.iter().map(|id| id.schema_version.0));
    let mut backdated = BTreeSet::new();
    let mut replacements = Vec::new();
    for id in jobs {
        let Some(job) = store.schema_entry(id)?.and_then(decode) else { continue };
        let Some((started, tables)) = renamed_tables(&job) else { continue };
        for mut table in tables {
            let mut stored = Vec::from_iter(
                store.schema_object(TABLE, table.id)?.into_iter().filter_map(decode),
            );
            stored.retain(|old| old.schema_version <= table.schema_version);
            let is_backdated = |old: &&SchemaObject| {
                old.finished_ts < started
                    && object_name(old) == object_name(&table)
                    && (old.schema_version == table.schema_version
                        || !versions_with_job.contains(&old.schema_version))
            };
            // Keep the oldest version, because GC may have deleted its job.
            let later = stored.get(1..).unwrap_or_default().iter().rev();
            let steps = later.skip_while(|old| old.finished_ts >= started).take_while(is_backdated);
            let steps = Vec::from_iter(steps);
            backdated.extend(steps.iter().map(|old| schema_entry(old).schema_id()));
            // Without an older version, GC has deleted the table's version on purpose.
            if !stored.is_empty() {
                // The job of a multi-table RENAME does not name the tables' databases.
                table.parent_id = steps.first().map_or(table.parent_id, |old| old.parent_id);
                replacements.push(schema_entry(&table));
            }
        }
    }
    if !backdated.is_empty() {
        delete(store, &backdated)?;
        let tables = BTreeSet::from_iter(backdated.iter().map(|id| id.id));
        tracing::warn!(
            ?tables,
            "corrected the time of a RENAME in the schema history; compare \
            these tables in each replica whose drainer started before or during that RENAME"
        );
    }
    for entry in replacements {
        if store.schema_entry(entry.schema_id())?.is_none() {
            store.put_schema(vec![entry], SchemaVersion(0))?;
        }
    }
    Ok(())
}

fn decode(entry: SchemaEntry) -> Option<SchemaObject> {
    SchemaObject::decode(entry.value).ok()
}

/// Returns the start_ts of a RENAME, and its tables. `None` for other jobs.
fn renamed_tables(job: &SchemaObject) -> Option<(u64, Vec<SchemaObject>)> {
    let job_type = Job::parse(&job.json).ok()?.job_type;
    if !matches!(job_type, job_type::RENAME_TABLE | job_type::RENAME_TABLES) {
        return None;
    }
    let mut tables = objects_of_job(&job.json).ok()?;
    tables.retain(|object| object.kind() == ObjectKind::Table);
    Some((JobStep::parse(job.json.clone()).ok()?.start_ts().raw(), tables))
}

fn delete(store: &Store, ids: &BTreeSet<SchemaId>) -> Result<(), Error> {
    let relevance = |entry: &SchemaEntry| match ids.contains(&entry.schema_id()) {
        true => SchemaRelevance::NotNeeded,
        false => SchemaRelevance::MayBeNeeded,
    };
    store.gc_schema(relevance, JOB).map(drop)
}

#[cfg(test)]
mod tests {
    use binlog_catalog::meta::{JobSpec, job_json, table_json};
    use binlog_catalog::{ColumnType, TableBuilder};
    use binlog_storage::Options;
    use binlog_types::{ClusterId, NodeId, SystemClock, TableId};

    use super::*;

    /// The table was created at 100 with version 2. Its RENAME ran from 500 to 900, and made the
    /// versions 3 and 4. `stored` has the versions that a pump stored before the job.
    fn history_after_correction(stored: &[i64]) -> Vec<(i64, u64, String)> {
        let dir = tempfile::tempdir().unwrap();
        let options = Options::new(ClusterId(1), NodeId::new("p").unwrap(), SystemClock::handle());
        let store = Store::open(dir.path(), options).unwrap();
        let table = |name, version| {
            let table = TableBuilder::new(TableId(7), name, SchemaVersion(version));
            table.column("id", ColumnType::int()).build()
        };
        let objects_of = |id, job_type, name, version, (start_ts, finished_ts)| {
            let table = table(name, version);
            let job = JobSpec {
                id,
                job_type,
                schema_id: 2,
                table_id: 7,
                schema_version: version,
                start_ts,
                finished_ts,
                table: Some(&table),
                ..JobSpec::default()
            };
            objects_of_job(&job_json(&job)).unwrap()
        };
        let backdated = stored.iter().map(|&version| SchemaObject {
            kind: TABLE.into(),
            id: 7,
            schema_version: version,
            parent_id: 2,
            finished_ts: 100,
            json: table_json(&table("green", version)).into(),
            dropped: false,
        });
        let created = objects_of(8, job_type::CREATE_TABLE, "blue", 2, (100, 100));
        let renamed = objects_of(9, job_type::RENAME_TABLE, "green", 4, (500, 900));
        for entry in created.into_iter().chain(backdated).chain(renamed).map(|o| schema_entry(&o)) {
            if store.schema_entry(entry.schema_id()).unwrap().is_none() {
                store.put_schema(vec![entry], SchemaVersion(4)).unwrap();
            }
        }
        correct(&store).unwrap();
        correct(&store).unwrap();
        let versions = store.schema_object(TABLE, 7).unwrap().into_iter().filter_map(decode);
        versions.map(|o| (o.schema_version, o.finished_ts, object_name(&o).unwrap())).collect()
    }

    #[test]
    fn a_table_gets_its_new_name_only_with_the_job() {
        let expected = history_after_correction(&[]);
        assert_eq!(expected[0], (2, 100, "blue".to_owned()));
        assert!(matches!(&expected[1..], [(4, 500.., name)] if name == "green"), "{expected:?}");
        for stored in [&[3][..], &[4], &[3, 4]] {
            assert_eq!(history_after_correction(stored), expected, "{stored:?}");
        }
    }
}
