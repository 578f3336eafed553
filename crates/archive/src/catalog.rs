//! What an archive has: its newest manifest, and the names of its objects.

use binlog_bucket::{Bucket, Object, Page};
use binlog_types::{CommitTs, Gap, GapReason, Range};

use crate::Error;
use crate::manifest::Manifest;
use crate::names::{Kind, Name};

/// The reason of a gap whose segment somebody has deleted.
const MISSING_SEGMENT: &str = "an object of the archive is missing";

/// How many objects S3 lists for one request.
pub(crate) const REQUEST_OBJECTS: usize = 1000;
/// How many objects are listed at once.
pub(crate) const PAGE_OBJECTS: usize = 5 * REQUEST_OBJECTS;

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

    pub(crate) fn has(&self, name: Name) -> bool {
        self.objects.binary_search_by_key(&name, |object| object.name).is_ok()
    }

    /// The index files of `range`, in order.
    pub(crate) fn index_files(&self, range: Range) -> impl Iterator<Item = Listed> {
        let is_index = |object: &Listed| object.name.kind == Kind::Index;
        let later = self.objects.partition_point(|object| object.name.first <= range.after.raw());
        let first = self.objects[..later].iter().rposition(is_index).unwrap_or(later);
        let objects = self.objects[first..].iter().copied();
        let objects = objects.take_while(move |object| object.name.first < range.through.raw());
        objects.filter(move |object| is_index(object) && object.name.range().overlaps(range))
    }

    /// The objects of a kind, in order.
    pub(crate) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = Listed> {
        self.objects.iter().copied().filter(move |object| object.name.kind == kind)
    }
}

/// Lists page by page, because a parsed name takes a tenth of the memory of the bucket's answer.
fn list(bucket: &Bucket) -> Result<Vec<Listed>, Error> {
    let mut objects = Vec::new();
    let mut after = Some(String::new());
    while let Some(name) = after {
        let page = bucket.list_page(&name, PAGE_OBJECTS)?;
        objects.extend(parse(page.objects));
        after = page.last;
    }
    Ok(objects)
}

/// Replaces those of the sorted `objects` that `page` covers. The page begins after the name
/// `after`. Leaves `objects` unsorted.
pub(crate) fn refresh(objects: &mut Vec<Listed>, after: &str, page: Page) {
    // Names sort by their first number, as objects do. So only few need a comparison as texts.
    let start =
        objects.partition_point(|object| format!("{:020}~", object.name.first).as_str() < after);
    let last = page.last.as_deref();
    let end = objects.partition_point(|object| {
        last.is_none_or(|last| format!("{:020}", object.name.first).as_str() <= last)
    });
    let covered = objects.extract_if(start..end.max(start), |object| {
        let name = object.name.to_string();
        name.as_str() > after && last.is_none_or(|last| name.as_str() <= last)
    });
    covered.for_each(drop);
    objects.extend(parse(page.objects));
}

fn parse(objects: Vec<Object>) -> Vec<Listed> {
    let objects = objects.into_iter().filter_map(|object| {
        let name = Name::parse(&object.name);
        if name.is_none() {
            tracing::debug!(
                name = object.name,
                "ignoring an object that is no part of the archive"
            );
        }
        Some(Listed { name: name?, size: object.size })
    });
    objects.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_replaces_exactly_the_names_that_it_covers() {
        let kinds = [Kind::Records, Kind::Index, Kind::Manifest];
        let names = (1..4)
            .flat_map(|first| kinds.map(|kind| Name { first, through: CommitTs::new(9), kind }));
        let known = Vec::from_iter(names.map(|name| Listed { name, size: 1 }));
        let mut bounds = Vec::from_iter(known.iter().map(|object| object.name.to_string()));
        bounds.extend(["", "00", "foreign"].map(str::to_owned));
        for after in &bounds {
            for last in bounds.iter().filter(|last| *last > after).cloned().map(Some).chain([None])
            {
                let mut expected = known.clone();
                expected.retain(|object| {
                    let name = object.name.to_string();
                    name <= *after || last.as_ref().is_some_and(|last| name > *last)
                });
                let mut objects = known.clone();
                refresh(&mut objects, after, Page { objects: Vec::new(), last });
                assert_eq!(objects, expected, "after {after}");
            }
        }
    }
}
