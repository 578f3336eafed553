//! Reconciles a stored schema history with a snapshot of TiDB's schema.
//!
//! A pump normally builds its history incrementally from DDL jobs, which is cheap and preserves
//! every version. However, it cannot interpret every change: FLASHBACK CLUSTER names no table, and
//! each TiDB release adds job types. In these cases the pump reads the whole schema, and stores the
//! differences from its history. It does the same at startup, which corrects whatever an earlier
//! release has stored.

use std::collections::{HashMap, HashSet};

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{SchemaVersion, Ts};
use bytes::Bytes;

use super::compare::SameContent as _;
use super::ttl::{TtlRule, has_ttl};
use crate::meta::marker::SchemaMarker;
use crate::meta::{JobStep, cascading_keys, has_no_running_ddl, parse_database, partition_ids};
use crate::packed::{PackedTable, unpack_json};
use crate::{Table, same_object};

/// Why a pump reloads the schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReloadCause {
    /// The pump is starting up. The jobs in its history remain valid for consumers.
    Start,
    /// The pump cannot interpret the snapshot's version, so all changes in it are unexplained.
    UnknownChange,
}

/// The whole schema at one version, for comparison with a stored history.
#[derive(Clone, Copy, Debug)]
pub struct Reload<'a> {
    /// All databases and tables. They may be packed.
    pub objects: &'a [SchemaObject],
    /// Their schema version.
    pub version: SchemaVersion,
    /// A time at which that version was visible.
    pub visible_at: Ts,
}

impl Reload<'_> {
    /// Returns the objects that differ from `stored`, and tombstones for those that no longer
    /// exist. The objects may be packed. `stored` contains the newest version of each object, up to
    /// the reload's version.
    pub fn differences(&self, stored: &[SchemaObject]) -> Vec<SchemaObject> {
        let stamped = |object: &SchemaObject| SchemaObject {
            schema_version: self.version.0,
            finished_ts: self.visible_at.raw(),
            ..object.clone()
        };
        let mut remaining: HashMap<_, _> = stored.iter().map(|old| (key(old), old)).collect();
        let mut differences = Vec::new();
        for object in self.objects {
            if remaining.remove(&key(object)).is_none_or(|old| !has_same_definition(old, object)) {
                differences.push(stamped(object));
            }
        }
        let missing = stored.iter().filter(|old| !old.dropped && remaining.contains_key(&key(old)));
        differences.extend(missing.map(|old| SchemaObject {
            dropped: true,
            json: Bytes::new(),
            ..stamped(old)
        }));
        differences
    }

    /// Returns the objects to add to the history: the [differences](Self::differences), and a
    /// marker that makes consumers apply them. Excludes the objects of `running_jobs`, which
    /// consumers must get from those jobs.
    pub fn corrections(
        &self,
        stored: &[SchemaObject],
        running_jobs: &[JobStep],
        cause: ReloadCause,
    ) -> Vec<SchemaObject> {
        let involved: HashSet<i64> = running_jobs.iter().flat_map(JobStep::involved_ids).collect();
        // The arguments of a table's job may name its database, whose other tables are unaffected.
        let on_databases = running_jobs.iter().filter(|job| job.table_id == 0);
        let databases: HashSet<i64> = on_databases.flat_map(JobStep::involved_ids).collect();
        let is_in_ddl = |object: &SchemaObject| {
            let is_table = object.kind() == ObjectKind::Table && !object.dropped;
            let ids = if object.kind() == ObjectKind::Table { &involved } else { &databases };
            ids.contains(&object.id)
                || databases.contains(&object.parent_id)
                || (is_table && !has_no_running_ddl(&unpack_json(&object.json)))
        };
        // Stored versions are immutable.
        let of_version = stored.iter().filter(|old| old.schema_version == self.version.0);
        let taken: HashSet<_> = of_version.clone().map(key).collect();
        let mut objects = self.differences(stored);
        objects.retain(|object| !taken.contains(&key(object)) && !is_in_ddl(object));
        // Consumers assume the `mysql` database if a history never mentions it. With a late first
        // version, those of earlier releases would take its tables for user tables until then.
        objects.retain(|object| {
            !is_system_database(object) || stored.iter().any(|old| key(old) == key(object))
        });

        let unexplained = of_version.filter(|_| cause == ReloadCause::UnknownChange);
        let ids = |kind: ObjectKind| {
            let changed = objects.iter().chain(unexplained.clone());
            Vec::from_iter(changed.filter(|object| object.kind() == kind).map(|object| object.id))
        };
        let (databases, tables) = (ids(ObjectKind::Database), ids(ObjectKind::Table));
        if !databases.is_empty() || !tables.is_empty() {
            tracing::warn!(version = %self.version, ?databases, ?tables, "reloaded the schema from \
                TiKV, and found changes that no known DDL explains; readers that have not passed this \
                version yet flag the tables whose rows may be affected");
            let marker = SchemaMarker::Reload { databases, tables };
            objects.push(marker.into_object(self.version, self.visible_at));
        }
        objects
    }
}

fn key(object: &SchemaObject) -> (i32, i64) {
    (object.kind, object.id)
}

fn is_system_database(object: &SchemaObject) -> bool {
    key(object) == (ObjectKind::Database as i32, 1)
        && parse_database(&unpack_json(&object.json), SchemaVersion(0))
            .is_ok_and(|database| database.name == "mysql")
}

/// Compares only the fields that consumers use, because the copies of a table in a job and in TiKV
/// have different counters and timestamps.
fn has_same_definition(stored: &SchemaObject, current: &SchemaObject) -> bool {
    if stored.dropped || stored.parent_id != current.parent_id {
        return false;
    }
    if stored.json == current.json || stored.kind() != ObjectKind::Table {
        let current = SchemaObject { schema_version: stored.schema_version, ..current.clone() };
        return same_object(stored, &current);
    }
    let parse = |object: &SchemaObject| PackedTable::parse(&object.json, SchemaVersion(0));
    let (Ok(stored), Ok(current)) = (parse(stored), parse(current)) else { return false };
    let details = |table: &Table| {
        let json = &table.json;
        (partition_ids(json), cascading_keys(table).ok(), TtlRule::of(json), has_ttl(json))
    };
    stored.has_same_content(&current) && details(&stored.unpack()) == details(&current.unpack())
}
