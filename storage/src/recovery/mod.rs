//! Crash recovery: rebuilds the in-memory state when a store is opened.
//!
//! A crash loses the records that were only in the memtables of the column family `log`. Their
//! prewrites and commit markers survive, because the store deletes them only after `log` is
//! flushed. Recovery has three steps:
//!
//! 1. Delete the markers at or below the safe point, and their prewrites.
//! 2. Add all other commits to the pairing state, even those at or below the watermark. The copier
//!    then writes these records to `log` again, with the same keys and values.
//! 3. Add the prewrites without a marker as unresolved. Their arrival times are unknown, so until
//!    they are resolved, the watermark cannot advance past their smallest start_ts.
//!
//! `prewrites` and `markers` read the stored entries, and this file matches them. If entries are
//! corrupt, `salvage` determines how far the store is still readable.
//!
//! Special cases:
//!
//! - A large prewrite without its last fragment was never acknowledged. Recovery deletes it.
//! - A tombstone in the column family `bundle` marks a small prewrite as deleted.
//! - Two bundles can contain the same transaction, if the client resent it after it was resolved.
//!   Recovery uses the later bundle.
//! - A transaction can have a marker both in a bundle and in the column family `commit`. Recovery
//!   uses the one in `commit`.
//! - A marker without a prewrite belongs either to a record that is already in `log`, or to a gap.
//!   The writer checks `log` to tell which.
//! - Late commits and lost outcomes are gaps. Recovery keeps their markers and their prewrites.

mod markers;
mod prewrites;
pub(crate) mod salvage;

use binlog_types::CommitTs;

use self::markers::FoundMarker;
use crate::Error;
use crate::format::location::PrewriteLocation;
use crate::format::marker::{Marker, MarkerKind};
use crate::pairing::Pairing;
use crate::pairing::record::{FinishedRecord, RecordKind};
use crate::recovery::salvage::{OnUnreadable, Unreadable, UnreadableKind};
use crate::rocks::{Batch, Db};
use crate::write::bundles::{self, Bundles};

/// Fills a new pairing state, and finds the bundles that are still needed. Puts deletions into
/// `batch`, and calls `on_unreadable` for corrupt entries.
pub(crate) fn recover(
    db: &Db,
    mut pairing: Pairing,
    safe_point: CommitTs,
    now: std::time::Duration,
    batch: &mut Batch<'_>,
    on_unreadable: OnUnreadable<'_>,
) -> Result<(Pairing, Bundles), Error> {
    let mut prewrites = prewrites::read(db, on_unreadable)?;
    let (mut bundles, markers) = markers::read(db, &mut prewrites, batch, on_unreadable)?;
    let mut commits = Vec::new();
    for (start_ts, FoundMarker { marker, extra_is_long, marker_location }) in markers {
        let prewrite = prewrites.remove(&start_ts);
        if marker.commit_ts <= safe_point {
            let location = prewrite.map_or(PrewriteLocation::NONE, |found| found.info.location);
            bundles::delete_prewrite(&mut bundles, start_ts, location, batch);
            bundles::delete_marker(&mut bundles, start_ts, marker_location, batch);
        } else if marker.kind == MarkerKind::Lost {
            let position = || format!("commit start_ts {start_ts}");
            let info = match prewrite {
                Some(found) => found.info,
                None => {
                    let problem = "its prewrite is missing".to_owned();
                    let error = Error::Corrupt { position: position(), problem };
                    on_unreadable(Unreadable::of(start_ts, UnreadableKind::Marker, error)?)?;
                    continue;
                }
            };
            match marker.lost_range() {
                Ok(range) => pairing.recover_lost_outcome(start_ts, range, info),
                Err(error) => {
                    let error = error.with_position(position);
                    on_unreadable(Unreadable::of(start_ts, UnreadableKind::Marker, error)?)?;
                }
            }
        } else if marker.kind == MarkerKind::Late {
            let location = prewrite.map_or(PrewriteLocation::NONE, |found| found.info.location);
            pairing.add_late_commit(start_ts, marker.commit_ts, location);
        } else {
            let kind = if marker.kind == MarkerKind::Fake {
                RecordKind::Fake
            } else if let Some(mut found) = prewrite {
                if !found.is_complete {
                    let position = format!("pending start_ts {start_ts}");
                    let error = Error::Corrupt {
                        position,
                        problem: "its last fragment is missing".to_owned(),
                    };
                    // Include the missing fragment in the count, so that readers fail instead
                    // of getting a truncated record.
                    on_unreadable(Unreadable::of(
                        start_ts,
                        UnreadableKind::CommittedPrewrite,
                        error,
                    )?)?;
                    found.count_fragment();
                }
                RecordKind::Transaction(found.info)
            } else {
                RecordKind::MissingPrewrite
            };
            let Marker { commit_ts, extra, .. } = marker;
            let extra = (!extra_is_long).then_some(extra);
            commits.push(FinishedRecord { commit_ts, start_ts, extra, marker_location, kind });
        }
    }
    // The order of these prewrites does not matter, because the watermark stays below all of them
    // until all are resolved.
    for (start_ts, found) in prewrites {
        // An incomplete prewrite was never acknowledged: the process died before it had written all
        // fragments.
        if !found.is_complete {
            bundles::delete_prewrite(&mut bundles, start_ts, found.info.location, batch);
            continue;
        }
        pairing.add_prewrite(start_ts, found.info, now)?;
    }
    pairing.mark_prewrites_recovered();
    commits.sort_unstable_by_key(FinishedRecord::id);
    for finished in commits {
        pairing.recover_commit(finished);
    }
    Ok((pairing, bundles))
}
