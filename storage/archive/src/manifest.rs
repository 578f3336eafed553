//! The manifest of an archive: everything that a reader must know before it reads records.

use std::collections::BTreeMap;
use std::fmt::Display;

use binlog_catalog::CapturedTables;
use binlog_object_store::Bucket;
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, SchemaVersion, Ts};
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::names::Name;

pub(crate) const FORMAT: u32 = 1;
/// The format of an archive that has `captured_tables`. Readers refuse later formats.
pub(crate) const FORMAT_WITH_CAPTURED_TABLES: u32 = 2;
/// The archive format of a pump that shares its cluster: `captured_tables` may exclude tables, and
/// other archives may hold other rows of the same transactions.
pub(crate) const FORMAT_OF_SHARED_CLUSTER: u32 = 3;
/// Above this number, adjacent gaps are merged.
const MAX_GAPS: usize = 10_000;

/// Describes the whole archive, so a reader needs only the newest manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) format: u32,
    pub(crate) number: u64,
    pub(crate) cluster_id: ClusterId,
    pub(crate) node_id: NodeId,
    pub(crate) captured_after: Option<CommitTs>,
    #[serde(default, skip_serializing_if = "CapturedTables::is_everything")]
    pub(crate) captured_tables: CapturedTables,
    /// The range that the archive covers. Earlier records have expired, or were purged before
    /// archiving began.
    pub(crate) range: Range,
    /// The TSO after which the pump received its first binlog, or 0 if unknown.
    pub(crate) begins_after: CommitTs,
    /// Whether the pump went offline at the end of the range, so that it has no later records.
    pub(crate) is_final: bool,
    /// The gaps of the store, in order of their start.
    pub(crate) gaps: Vec<Gap>,
    /// The other pumps, and when each was last seen.
    pub(crate) peers: BTreeMap<NodeId, Ts>,
    /// When the pump last refreshed `peers`.
    pub(crate) peers_polled_at: CommitTs,
    pub(crate) schema: SchemaFile,
}

/// The object with the schema history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SchemaFile {
    pub(crate) name: String,
    /// The history is complete up to this version.
    pub(crate) version: SchemaVersion,
    /// The SHA-256 of the uncompressed content.
    pub(crate) sha256: String,
}

#[derive(Deserialize)]
struct OnlyFormat {
    format: u32,
}

impl Manifest {
    pub(crate) fn read(bucket: &Bucket, name: Name) -> Result<Self, Error> {
        let name = name.to_string();
        let bytes = bucket.read(&name)?;
        let damaged = |error: &dyn Display| {
            let problem =
                format!("{error}. If you move this manifest away, the one before it counts");
            Error::unusable(bucket, &name, problem)
        };
        binlog_fs::checksum::verify(&bytes).map_err(|error| damaged(&error))?;
        let OnlyFormat { format } =
            serde_json::from_slice(&bytes).map_err(|error| damaged(&error))?;
        if format > FORMAT_OF_SHARED_CLUSTER {
            let problem = format!(
                "it has format {format}, this version reads up to {FORMAT_OF_SHARED_CLUSTER}: \
                 use the newer version"
            );
            return Err(Error::unusable(bucket, &name, problem));
        }
        serde_json::from_slice(&bytes).map_err(|error| damaged(&error))
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let text = serde_json::to_string_pretty(self).expect("a manifest has only texts as keys");
        binlog_fs::checksum::add_to_json(&text).into_bytes()
    }

    /// The archived ranges that are missing tables which `stored` claims for them. This happens
    /// when the store is an old copy, which is unaware of a later selection change.
    pub(crate) fn ranges_lacking_tables_of(&self, stored: &CapturedTables) -> Vec<Range> {
        let archived = &self.captured_tables;
        let mut lacking = Vec::new();
        let mut after = self.range.after;
        while archived != stored && after < self.range.through {
            let list = stored.list_after(after);
            let through = list.through.min(archived.list_after(after).through);
            let range = Range { after, through: through.min(self.range.through) };
            let has_list =
                |tables: &CapturedTables| tables.check(&list.tables.lists(), range).is_ok();
            if has_list(stored) && !has_list(archived) {
                lacking.push(range);
            }
            after = through;
        }
        lacking
    }

    /// Adds gaps, and drops those that precede the manifest's range.
    pub(crate) fn add_gaps(&mut self, gaps: impl IntoIterator<Item = Gap>) {
        self.gaps.extend(gaps);
        self.gaps.retain(|gap| gap.range.through > self.range.after);
        // Of gaps with the same start, the longest comes first.
        self.gaps.sort_by_cached_key(|gap| {
            (gap.range.after, std::cmp::Reverse(gap.range.through), gap.reason.to_string())
        });
        self.gaps.dedup_by(|gap, earlier| {
            earlier.reason == gap.reason && earlier.range.covers(gap.range)
        });
        while self.gaps.len() > MAX_GAPS {
            let merge = |pair: &[Gap]| {
                let through = pair[0].range.through.max(pair[pair.len() - 1].range.through);
                let range = Range { after: pair[0].range.after, through };
                Gap::new(range, "several gaps")
            };
            self.gaps = self.gaps.chunks(2).map(merge).collect();
        }
    }
}
