//! Compares copies of the same schema object that come from different pumps.

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{CommitTs, SchemaVersion};
use bytes::Bytes;

use crate::meta::{Job, parse_database};
use crate::packed::{PackedTable, unpack_json};
use crate::{Database, Table};

/// A key for deduplicating schema objects. For enforced indexes, the key includes the JSON: pumps
/// read them during a DDL and may see different sets, all of which must be kept.
pub fn object_key(object: &SchemaObject) -> (i64, i32, i64, Bytes) {
    let is_enforced_indexes = object.kind == ObjectKind::EnforcedIndexes as i32;
    let json = if is_enforced_indexes { object.json.clone() } else { Bytes::new() };
    (object.schema_version, object.kind, object.id, json)
}

/// Whether two copies of the same version of an object agree.
///
/// A table in a DDL job and the same table in TiKV differ in timestamps and counters. A job may
/// also lack the table's database. Such differences are ignored.
pub fn same_object(a: &SchemaObject, b: &SchemaObject) -> bool {
    let identity = |o: &SchemaObject| (o.kind, o.id, o.schema_version, o.dropped);
    let may_differ_in_database = || {
        let table = PackedTable::parse(&a.json, SchemaVersion(a.schema_version));
        a.kind() == ObjectKind::Table && table.is_ok_and(|table| may_name_another_database(&table))
    };
    if identity(a) != identity(b)
        || (a.parent_id != b.parent_id
            && a.parent_id != 0
            && b.parent_id != 0
            && !may_differ_in_database())
    {
        return false;
    }
    if a.dropped || a.json == b.json {
        return true;
    }
    let version = SchemaVersion(a.schema_version);
    match a.kind() {
        ObjectKind::Table => {
            match (PackedTable::parse(&a.json, version), PackedTable::parse(&b.json, version)) {
                (Ok(a), Ok(b)) => a.has_same_content(&b),
                _ => false,
            }
        }
        ObjectKind::Database => {
            match (parse_database(&a.json, version), parse_database(&b.json, version)) {
                (Ok(a), Ok(b)) => a.has_same_content(&b),
                _ => false,
            }
        }
        ObjectKind::Job => {
            match (Job::parse(&unpack_json(&a.json)), Job::parse(&unpack_json(&b.json))) {
                (Ok(a), Ok(b)) => a.has_same_content(&b),
                _ => false,
            }
        }
        ObjectKind::EnforcedIndexes => true,
        ObjectKind::Unspecified => false,
    }
}

/// Whether this version of an object predates a reader's start; false if unknown. The start is
/// schema version `version`, or `ts` if `ts` is not 0. The reader needs only the newest such
/// version of each object.
pub fn precedes_start(object: &SchemaObject, version: SchemaVersion, ts: CommitTs) -> bool {
    // A canceled job has no version, so only its `finished_ts` counts. For other objects, version
    // 0 means a snapshot from before the first version.
    let versioned = object.schema_version > 0 || object.kind != ObjectKind::Job as i32;
    let snapshot = object.schema_version == 0 && ts > CommitTs::ZERO;
    (versioned && (object.schema_version <= version.0 || snapshot))
        || (object.finished_ts != 0 && object.finished_ts <= ts.raw())
}

/// Whether a stored copy of this table may refer to the wrong database. The job of an EXCHANGE
/// PARTITION describes the partitioned table, but names the database of the non-partitioned one.
pub(super) fn may_name_another_database(table: &PackedTable) -> bool {
    table.partitioned && table.version > SchemaVersion(0)
}

/// Compares only the fields that this program uses. The rest of the JSON, such as counters, may
/// differ.
pub(super) trait SameContent {
    fn has_same_content(&self, other: &Self) -> bool;
}

impl SameContent for Database {
    fn has_same_content(&self, other: &Self) -> bool {
        self == other
    }
}

impl SameContent for Job {
    fn has_same_content(&self, other: &Self) -> bool {
        (self.job_type, self.version, self.effective)
            == (other.job_type, other.version, other.effective)
    }
}

impl SameContent for PackedTable {
    fn has_same_content(&self, other: &Self) -> bool {
        if self.has_same_json(other) {
            return true;
        }
        let a = self.unpack();
        let b = other.unpack();
        a.json == b.json || *a == Table { json: a.json.clone(), ..(*b).clone() }
    }
}
