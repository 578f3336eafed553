//! The contents of an archive: its newest manifest, and the names of its objects.

use binlog_object_store::Bucket;
use binlog_types::{CommitTs, Gap, GapReason, Range};

use crate::Error;
use crate::manifest::Manifest;
use crate::names::{Kind, Name};
use crate::objects::{Listed, Objects};

/// The gap reason for a segment that was deleted externally.
const MISSING_SEGMENT: &str = "an object of the archive is missing";

/// The number of objects that one S3 list request returns.
pub(crate) const REQUEST_OBJECTS: usize = 1000;
/// How many objects are listed at once.
pub(crate) const PAGE_OBJECTS: usize = 5 * REQUEST_OBJECTS;
/// A listing starts this long before a range, so that it includes the summary of the first day.
const LISTING_MARGIN_MILLIS: u64 = 25 * 3_600_000;

/// A point-in-time view of an archive's contents.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) manifest: Manifest,
    pub(crate) objects: Objects,
    /// `objects` and `gaps` are complete only above this commit_ts.
    pub(crate) listed_after: CommitTs,
    /// Redundant segments, which scans ignore, in order. The starts and the ends of all other
    /// segments are ascending.
    needless_segments: Vec<Name>,
    /// The gaps of the manifest, and the ranges without a segment. In order of their start.
    pub(crate) gaps: Vec<Gap>,
}

impl Catalog {
    /// Lists the archive, and reads its newest manifest. Returns `None` if there is no manifest
    /// yet.
    ///
    /// A listing is not atomic: it takes many requests, in order of the names. Manifests sort
    /// first, so the listing includes the segments of every manifest that it finds.
    ///
    /// The listing may leave out the objects that a range above `after` does not need.
    pub(crate) fn read(bucket: &Bucket, after: CommitTs) -> Result<Option<Self>, Error> {
        let Listing { objects, is_whole } = list(bucket, after)?;
        let Some(newest) = objects.of_kind(Kind::Manifest).next_back() else { return Ok(None) };
        let manifest = Manifest::read(bucket, newest.name)?;
        let listed_after = if is_whole { CommitTs::ZERO } else { after };
        let catalog = Catalog::new(manifest, objects, listed_after);
        // After a long pause of the pump, the first segment may begin before the listing.
        if !is_whole && catalog.gaps.iter().any(|gap| gap.range.after == after) {
            return Self::read(bucket, CommitTs::ZERO);
        }
        Ok(Some(catalog))
    }

    pub(crate) fn new(manifest: Manifest, objects: Objects, listed_after: CommitTs) -> Self {
        let range = Range { after: manifest.range.after.max(listed_after), ..manifest.range };
        let mut needless_segments = Vec::new();
        let mut holes = Vec::new();
        let mut position = range.after;
        // A crash between a segment and its manifest leaves segments that overlap. Their records
        // agree, so any of them can be read.
        for object in objects.of_kind(Kind::Records) {
            let covered = object.name.range();
            if covered.through > position && covered.after < range.through {
                if position < covered.after {
                    holes.push(Range { after: position, through: covered.after });
                }
                position = covered.through;
            } else {
                needless_segments.push(object.name);
            }
        }
        holes.push(Range { after: position, through: range.through });
        // A hole needs its own gap, unless a gap with the reason `Other` covers it. That is the
        // only reason at which Go drainers stop.
        let explains = |gap: &Gap, hole: Range| {
            matches!(gap.reason, GapReason::Other(_)) && gap.range.covers(hole)
        };
        holes.retain(|hole| {
            !hole.is_empty() && !manifest.gaps.iter().any(|gap| explains(gap, *hole))
        });
        let mut gaps = manifest.gaps.clone();
        gaps.extend(holes.into_iter().map(|hole| Gap::new(hole, MISSING_SEGMENT)));
        gaps.sort_by_key(|gap| gap.range.after);
        Catalog { manifest, objects, listed_after, needless_segments, gaps }
    }

    /// Lists the archive again, for a range that begins before this listing. Fails if that reveals
    /// a gap that was not reported to the reader.
    pub(crate) fn reaching_back(&self, bucket: &Bucket, range: Range) -> Result<Self, Error> {
        let catalog = Catalog::read(bucket, range.after)?;
        let catalog = catalog.ok_or_else(|| Error::unusable(bucket, "", "it has no manifest"))?;
        let is_new = |gap: &&Gap| gap.range.overlaps(range) && !self.gaps.contains(gap);
        match catalog.gaps.iter().find(is_new) {
            Some(gap) => Err(Error::unusable(
                bucket,
                "",
                format!("it is missing {}: {}", gap.range, gap.reason),
            )),
            None => Ok(catalog),
        }
    }

    /// The first segment that ends after `position`.
    pub(crate) fn segment_after(&self, position: CommitTs) -> Option<Listed> {
        let segments = |starts| {
            let all = self.objects.beginning_in(Kind::Records, starts);
            all.filter(|segment| self.needless_segments.binary_search(&segment.name).is_err())
        };
        let begun = segments(0..=position.raw()).rev();
        let unfinished = begun.take_while(|segment| segment.name.through > position).last();
        unfinished.or_else(|| segments(position.raw().checked_add(1)?..=u64::MAX).next())
    }
}

struct Listing {
    objects: Objects,
    is_whole: bool,
}

/// Lists page by page, because a parsed name takes a tenth of the memory of the bucket's response.
/// After the manifests, the listing skips ahead to shortly before `after`.
fn list(bucket: &Bucket, after: CommitTs) -> Result<Listing, Error> {
    let start = after.ts().minus_millis(LISTING_MARGIN_MILLIS).raw();
    let mut listing = Listing { objects: Objects::default(), is_whole: true };
    let mut next = Some(String::new());
    while let Some(name) = next {
        let page = bucket.list_page(&name, PAGE_OBJECTS)?;
        listing.objects.extend(page.objects);
        next = page.last;
        let last = next.as_deref().and_then(Name::parse);
        // A range that begins at 0 sorts before the manifests.
        if last.is_some_and(|last| last.kind.has_range() && (1..start).contains(&last.first)) {
            next = Some(format!("{start:020}"));
            listing.is_whole = false;
        }
    }
    Ok(listing)
}
