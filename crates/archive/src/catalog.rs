//! What an archive has: its newest manifest, and the names of its objects.

use binlog_bucket::Bucket;
use binlog_types::{CommitTs, Gap, GapReason, Range};

use crate::Error;
use crate::manifest::Manifest;
use crate::names::{Kind, Name};

/// The reason of a gap whose segment somebody has deleted.
const MISSING_SEGMENT: &str = "an object of the archive is missing";

/// An object, and its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Listed {
    pub(crate) name: Name,
    pub(crate) size: u64,
}

/// The content of an archive at one moment.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) manifest: Manifest,
    /// All objects, in order.
    pub(crate) objects: Vec<Listed>,
    /// The segments to read. Their starts and their ends both ascend.
    segments: Vec<Listed>,
    /// The gaps of the manifest, and the ranges without a segment. In order of their start.
    pub(crate) gaps: Vec<Gap>,
}

impl Catalog {
    /// Lists the archive, and reads its newest manifest. Returns `None` if there is no manifest
    /// yet.
    ///
    /// A listing is not atomic: it takes many requests, in order of the names. Manifests sort
    /// first, so the listing includes the segments of every manifest that it finds.
    pub(crate) fn read(bucket: &Bucket) -> Result<Option<Self>, Error> {
        let objects = list(bucket)?;
        let manifests =
            objects.iter().map(|object| object.name).filter(|name| name.kind == Kind::Manifest);
        let Some(newest) = manifests.max() else { return Ok(None) };
        Ok(Some(Catalog::new(Manifest::read(bucket, newest)?, objects)))
    }

    pub(crate) fn new(manifest: Manifest, mut objects: Vec<Listed>) -> Self {
        objects.sort();
        objects.dedup_by_key(|object| object.name);
        let range = manifest.range;
        let mut segments = Vec::new();
        let mut holes = Vec::new();
        let mut position = range.after;
        // A crash between a segment and its manifest leaves segments that overlap. Their records
        // agree, so any of them can be read.
        for object in objects.iter().filter(|object| object.name.kind.is_segment()) {
            let covered = object.name.range();
            if covered.through > position && covered.after < range.through {
                holes.push(Range { after: position, through: covered.after });
                segments.push(*object);
                position = covered.through;
            }
        }
        holes.push(Range { after: position, through: range.through });
        // A hole needs a gap of its own, unless a gap with the reason `Other` covers it. The
        // original's drainers stop only at that reason.
        let explains = |gap: &Gap, hole: Range| {
            matches!(gap.reason, GapReason::Other(_)) && gap.range.covers(hole)
        };
        holes.retain(|hole| {
            !hole.is_empty() && !manifest.gaps.iter().any(|gap| explains(gap, *hole))
        });
        let mut gaps = manifest.gaps.clone();
        gaps.extend(holes.into_iter().map(|hole| Gap::new(hole, MISSING_SEGMENT)));
        gaps.sort_by_key(|gap| gap.range.after);
        Catalog { manifest, objects, segments, gaps }
    }

    /// The first segment that ends after `position`.
    pub(crate) fn segment_after(&self, position: CommitTs) -> Option<Listed> {
        self.segments
            .get(self.segments.partition_point(|segment| segment.name.through <= position))
            .copied()
    }

    /// The objects of a kind, in order.
    pub(crate) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = Listed> {
        self.objects.iter().copied().filter(move |object| object.name.kind == kind)
    }
}

pub(crate) fn list(bucket: &Bucket) -> Result<Vec<Listed>, Error> {
    let objects = bucket.list()?.into_iter().filter_map(|object| {
        let name = Name::parse(&object.name);
        if name.is_none() {
            tracing::debug!(
                name = object.name,
                "ignoring an object that is no part of the archive"
            );
        }
        Some(Listed { name: name?, size: object.size })
    });
    Ok(objects.collect())
}
