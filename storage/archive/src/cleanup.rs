//! Determines which objects of a pump's archive are obsolete, so that the archiver can delete them
//! from the bucket.

use std::time::Duration;

use binlog_types::CommitTs;

use crate::catalog::Catalog;
use crate::names::{Kind, Name};

const DAY_MILLIS: u64 = 86_400_000;
/// How long a replaced manifest is kept. A reader may have listed it just before its successor was
/// uploaded.
const GRACE_PERIOD: Duration = Duration::from_secs(3600);

/// The number of the day, in UTC.
pub(crate) fn day(ts: CommitTs) -> u64 {
    ts.ts().physical() / DAY_MILLIS
}

/// The expired objects, and the manifests and schema histories that have been superseded.
///
/// The last manifest and schema history of each day are retained, so that the archive remains
/// readable up to that day if later ones are lost.
pub(crate) fn obsolete_objects(catalog: &Catalog) -> Vec<Name> {
    let range = catalog.manifest.range;
    let grace_start = range.through.ts().minus_millis(GRACE_PERIOD.as_millis() as u64);
    let names = |kind| catalog.objects.of_kind(kind).map(|object| object.name);
    let kinds = [Kind::Records, Kind::Index, Kind::HourSummary, Kind::DaySummary].into_iter();
    let ranges =
        kinds.flat_map(|kind| names(kind).take_while(|name| name.first <= range.after.raw()));
    let mut obsolete: Vec<Name> = ranges.filter(|name| name.through <= range.after).collect();
    for kind in [Kind::Manifest, Kind::Schema] {
        for (name, next) in names(kind).zip(names(kind).skip(1)) {
            let is_replaced = next.through.ts() < grace_start;
            let is_in_use = name.to_string() == catalog.manifest.schema.name;
            let is_last_of_kept_day =
                (day(range.after)..day(next.through)).contains(&day(name.through));
            if is_replaced && !is_in_use && !is_last_of_kept_day {
                obsolete.push(name);
            }
        }
    }
    obsolete
}
