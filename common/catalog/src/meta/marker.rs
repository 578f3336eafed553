//! Markers, which a pump records for schema versions that no finished DDL job explains.
//!
//! A marker is stored as a never-completed DDL job with a negative ID. It therefore reaches the
//! same consumers as the objects of its version, and earlier releases ignore it.

use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_types::{JobId, SchemaVersion, TableId, Ts};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::parse::canonical_json;
use crate::packed::unpack_json;

/// An annotation on one schema version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaMarker {
    /// The pump has reloaded the schema from TiKV, and found these objects changed.
    Reload {
        /// The IDs of the databases.
        databases: Vec<i64>,
        /// The IDs of the tables, views and sequences.
        tables: Vec<i64>,
    },
    /// The version is the last one of a job that is still waiting for transactions. They may write
    /// to `tables` with the previous definitions, and only the job shows where such rows belong.
    UnfinishedJob {
        /// The job's ID.
        job: i64,
        /// The old and new IDs of the job's tables.
        tables: Vec<i64>,
    },
    /// The version is a step of a partition reorganization that is still running.
    Reorganization {
        /// The job's ID.
        job: i64,
        /// The ID of the table before the job.
        table: i64,
    },
}

#[derive(Deserialize)]
struct StoredMarker {
    /// The field name includes the format version.
    marker_1: SchemaMarker,
}

/// A marker, and when its version became visible.
#[derive(Clone, Debug)]
pub(crate) struct DatedMarker {
    pub(crate) marker: SchemaMarker,
    pub(crate) version: SchemaVersion,
    pub(crate) visible_at: u64,
}

impl SchemaMarker {
    /// Encodes the marker of a version that became visible at `visible_at`.
    pub fn into_object(self, version: SchemaVersion, visible_at: Ts) -> SchemaObject {
        let id = match self {
            SchemaMarker::Reload { .. } => i64::MIN + version.0,
            SchemaMarker::UnfinishedJob { job, .. } | SchemaMarker::Reorganization { job, .. } => {
                -job
            }
        };
        let json =
            json!({"id": id, "type": 0, "binlog": {"SchemaVersion": version.0}, "marker_1": self});
        SchemaObject {
            kind: ObjectKind::Job as i32,
            id,
            schema_version: version.0,
            finished_ts: visible_at.raw(),
            json: canonical_json(&json),
            ..SchemaObject::default()
        }
    }

    /// Decodes a marker. Returns `None` for any other object.
    pub fn of(object: &SchemaObject) -> Option<Self> {
        if object.kind() != ObjectKind::Job || object.id >= 0 {
            return None;
        }
        let stored: StoredMarker = serde_json::from_slice(&unpack_json(&object.json)).ok()?;
        Some(stored.marker_1)
    }

    /// The unfinished job that rows of `table` depend on, if this marker names one.
    pub(crate) fn job_of(&self, table: TableId) -> Option<JobId> {
        match self {
            SchemaMarker::UnfinishedJob { job, tables } if tables.contains(&table.0) => {
                Some(JobId(*job))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::Job;

    #[test]
    fn frozen_markers_are_decoded_and_pass_for_jobs_without_effect() {
        let frozen = concat!(
            include_str!("../../../../testdata/formats/schema-markers-1.jsonl"),
            include_str!("../../../../testdata/formats/schema-markers-1-reorganization.jsonl"),
        );
        let markers = [
            SchemaMarker::Reload { databases: vec![2], tables: vec![10, 11] },
            SchemaMarker::UnfinishedJob { job: 120, tables: vec![10, 12] },
            SchemaMarker::Reorganization { job: 120, table: 10 },
        ];
        assert_eq!(frozen.lines().count(), markers.len());
        for (line, marker) in frozen.lines().zip(markers) {
            let object = marker.clone().into_object(SchemaVersion(57), Ts::new(9));
            assert_eq!(object.json, line);
            assert_eq!(SchemaMarker::of(&object), Some(marker));
            assert!(!Job::parse(line.as_bytes()).unwrap().effective);
        }
    }
}
