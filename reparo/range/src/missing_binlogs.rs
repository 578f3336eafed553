//! Checks whether a source has all binlogs of a range.

use binlog_types::{CommitTs, Gap, GapReason, NodeId, Range, SourceGap, Ts, local_time};

use crate::error::Error;

/// The gap reason for a range that starts too early.
const BEFORE_THE_PUMPS: &str = "before the first binlog of any pump";

/// Binlogs that are missing from a source.
#[derive(Debug)]
pub(crate) struct MissingBinlogs {
    pub(crate) gap: SourceGap,
    /// The error to return unless the user accepts missing binlogs.
    pub(crate) error: Error,
}

/// The result of checking a source for a range.
#[derive(Debug)]
pub(crate) struct CompletenessCheck {
    /// The part of the range that can be read. It may still have gaps.
    pub(crate) available: Range,
    pub(crate) missing_binlogs: Vec<MissingBinlogs>,
}

/// Returns the gaps if they are allowed. Otherwise the first one is an error.
pub(crate) fn gaps_or_error(
    check: CompletenessCheck,
    allow_gaps: bool,
) -> Result<(Range, Vec<SourceGap>), Error> {
    let mut gaps = Vec::new();
    for missing in check.missing_binlogs {
        if !allow_gaps {
            return Err(missing.error);
        }
        gaps.push(missing.gap);
    }
    Ok((check.available, gaps))
}

/// Checks whether binlogs of the range are purged.
pub(crate) fn find_purged(
    holder: &str,
    range: Range,
    safe_point: CommitTs,
) -> Option<MissingBinlogs> {
    let holder = holder.to_owned();
    let purged_range = Range { after: range.after, through: safe_point.min(range.through) };
    (safe_point > range.after).then(|| MissingBinlogs {
        gap: SourceGap {
            holder: holder.clone(),
            gap: Gap { range: purged_range, reason: GapReason::Purged },
        },
        error: Error::Purged { holder, after: range.after, safe_point },
    })
}

/// Checks whether a gap of the source is in the range.
pub(crate) fn find_gap(
    holder: &str,
    range: Range,
    safe_point: CommitTs,
    gap: &Gap,
) -> Option<MissingBinlogs> {
    if !gap.range.overlaps(range) || gap.range.through <= safe_point {
        return None;
    }
    let gap = SourceGap { holder: holder.to_owned(), gap: gap.clone() };
    Some(MissingBinlogs { error: Error::Gap(gap.clone()), gap })
}

/// Checks whether a pump that has left the cluster may have binlogs of the range. `holder` knows
/// the pump, and last saw it at `last_seen` (0: not known). If that was before the range, the pump
/// has none.
pub(crate) fn find_unread_pump(
    holder: &str,
    pump: &NodeId,
    last_seen: Ts,
    range: Range,
) -> Option<MissingBinlogs> {
    let may_have_some = last_seen > range.after.ts() || last_seen == Ts::ZERO;
    may_have_some.then(|| unread_pump(holder, pump, last_seen, range))
}

/// Reports the whole range as missing for a pump that is not read.
pub(crate) fn unread_pump(
    holder: &str,
    pump: &NodeId,
    last_seen: Ts,
    range: Range,
) -> MissingBinlogs {
    let holder = holder.to_owned();
    let gap = Gap::new(range, format!("pump {pump} is not read"));
    let last_seen =
        if last_seen == Ts::ZERO { "an unknown time".to_owned() } else { local_time(last_seen) };
    MissingBinlogs {
        gap: SourceGap { holder: holder.clone(), gap },
        error: Error::StoreNotGiven { holder, pump: pump.clone(), last_seen },
    }
}

/// Checks whether the range starts before any of the pumps received its first binlog. If so,
/// earlier pumps may have had binlogs that are now missing. A range without a start begins at the
/// first available binlog.
pub(crate) fn find_unknown_start(
    pumps_begin_after: impl Iterator<Item = CommitTs>,
    range: Range,
) -> Option<MissingBinlogs> {
    let begins_after = pumps_begin_after.min()?;
    if range.after == CommitTs::ZERO || begins_after <= range.after {
        return None;
    }
    let unknown_range = Range { after: range.after, through: begins_after.min(range.through) };
    let gap = Gap::new(unknown_range, BEFORE_THE_PUMPS);
    Some(MissingBinlogs {
        gap: SourceGap { holder: "the pumps".to_owned(), gap },
        error: Error::StartsBeforePumps {
            after: range.after,
            time: local_time(begins_after.ts()),
            begins_after,
        },
    })
}

/// Warns, in a display-only command, that the binlogs of `gap` are missing from the output.
pub(crate) fn warn_of(gap: &SourceGap) {
    tracing::warn!("the output is incomplete, because binlogs are missing: {gap}");
    if gap.gap.reason == GapReason::Other(BEFORE_THE_PUMPS.to_owned()) {
        let end = local_time(gap.gap.range.through.ts());
        tracing::warn!(
            "this gap only means that the range starts before your pumps did. It does not affect \
             the changes after {end}"
        );
    }
}
