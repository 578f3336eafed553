//! Decides whether a restore is possible now, and for which range.

use std::collections::BTreeSet;
use std::time::Duration;

use binlog_catalog::captured::{Coverage, Hole};
use binlog_cluster::BinlogStatus;
use binlog_types::{CommitTs, Range};
use serde::Serialize;

use crate::health::failure::Cause;
use crate::health::selections::lacking_without;
use crate::health::state::{Answer, Restorable, State};
use crate::health::words::{duration_text, first_few, time_text};

/// A watermark that is older than this does not advance as it should.
pub(crate) const MAX_WATERMARK_AGE: Duration = Duration::from_secs(60);

/// Whether a restore is currently possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Yes, up to the last few seconds.
    Yes,
    /// Some points in time cannot be restored, or some changes are missing.
    Partly,
    /// No.
    No,
    /// The pumps did not answer in time.
    Unknown,
}

impl Verdict {
    /// The verdict as a sentence.
    pub fn headline(self) -> &'static str {
        match self {
            Verdict::Yes => "You can restore now.",
            Verdict::Partly => "You can restore only in part.",
            Verdict::No => "You cannot restore now.",
            Verdict::Unknown => "It is not known whether you can restore.",
        }
    }
}

/// Whether a restore is currently possible, and why. This considers only the binlogs; a restore
/// also needs a full backup taken within the range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    /// The short answer.
    pub verdict: Verdict,
    /// The reason, in complete sentences.
    pub text: String,
    /// The newest range in which no binlog is missing. A start of 0 means unknown.
    pub range: Option<Range>,
}

impl Restore {
    /// Evaluates a static source, such as a directory or an archive.
    pub fn of_source(restorable: &Restorable) -> Self {
        let Some((newest, older)) = restorable.ranges.split_last() else {
            return Self::without_range(
                Verdict::No,
                "There is no complete range of binlogs.".to_owned(),
            );
        };
        let after = newest.after.ts();
        let through = newest.through.ts();
        let text = if newest.after == CommitTs::ZERO {
            format!("The binlogs have no known gap up to {}.", time_text(through))
        } else {
            let length = Duration::from_millis(through.physical().saturating_sub(after.physical()));
            let after = time_text(after);
            let through = time_text(through);
            let length = duration_text(length);
            format!(
                "The binlogs are complete from {after} to {through} ({length}). Older tables also \
                 need a full backup, or -live."
            )
        };
        let mut restore = Restore { verdict: Verdict::Yes, text, range: Some(*newest) };
        if restorable.omits_older_ranges || !older.is_empty() {
            restore.mark_partial("Older binlogs have gaps.");
        }
        if let Some(pump) = &restorable.offline_pump {
            restore.mark_partial(&format!(
                "For older changes, reparo needs the store or the archive of offline pump {pump}."
            ));
        }
        if let Some(end) = restorable.imports.iter().map(|(_, end)| *end).max() {
            let names: BTreeSet<_> =
                restorable.imports.iter().map(|(doubt, _)| doubt.name()).collect();
            restore.mark_partial(&format!(
                "No binlog has the rows that were imported into {}: restoring these tables needs a \
                 full backup from after {}.",
                first_few(&Vec::from_iter(names)),
                time_text(end.ts())
            ));
        }
        restore
    }

    /// Judges a running cluster.
    pub(crate) fn of_cluster(state: &State) -> Self {
        let mut restorable = match &state.restorable {
            Answer::Given(restorable) => restorable.clone(),
            Answer::Failed(failure) if failure.cause == Cause::TimedOut => {
                return Self::without_range(Verdict::Unknown, format!("The pumps give {failure}."));
            }
            Answer::Failed(failure) => {
                return Self::without_range(Verdict::No, format!("Reparo would fail: {failure}."));
            }
            Answer::NotAsked => return Self::without_range(Verdict::No, why_not_asked(state)),
        };
        if let Some(text) = unreadable_tables(state) {
            return Self::without_range(Verdict::Partly, text);
        }
        // Reparo cannot see which binlogs a Go pump has. Narrow the ranges to the safe point
        // and the watermark that the health checks have read.
        let originals = state.pumps.iter().filter(|node| node.is_original());
        for pump in originals.filter_map(|node| node.server.answer.given()) {
            for range in &mut restorable.ranges {
                range.after = range.after.max(pump.safe_point);
                range.through = range.through.min(pump.watermark);
            }
        }
        restorable.ranges.retain(|range| !range.is_empty());
        let mut restore = Self::of_source(&restorable);
        let Some(range) = restore.range else { return restore };
        if state.pumps.iter().any(|node| node.is_original()) {
            restore.text +=
                " They may begin later: an original pump does not tell its oldest binlog.";
        }
        let age = state.age(range.through.ts());
        if age > MAX_WATERMARK_AGE {
            restore.mark_partial(&format!("The last {} cannot be read.", duration_text(age)));
        }
        let undecodable = state.answering_pumps().filter_map(|(_, pump)| pump.last_undecodable);
        if let Some(commit_ts) = undecodable.max().filter(|commit_ts| *commit_ts > range.after) {
            restore.mark_partial(&format!(
                "Rows at commit_ts {commit_ts} cannot be decoded; `reparo activity` names their \
                 table."
            ));
        }
        if state.captures() {
            restore.note_interruptions(state, range);
            // The changes come from TiKV, so TiDB's binlog settings do not matter.
            return restore;
        }
        for tidb in &state.tidb {
            let has_skipped = tidb.server.answer.given().is_some_and(|tidb| tidb.skipped > Some(0));
            if has_skipped
                || tidb.entry.binlog_status == BinlogStatus::Skipping
                || tidb.has_binlog() == Some(false)
            {
                restore.mark_partial(&format!(
                    "Changes of TiDB {} are missing.",
                    tidb.entry.address()
                ));
            }
        }
        restore
    }

    /// `range` is complete only for the tables that a pump has selected at each time.
    fn note_interruptions(&mut self, state: &State, range: Range) {
        let captured: Vec<_> = state.answering_pumps().map(|(_, pump)| &pump.captured).collect();
        for Hole { range: hole, tables, .. } in Coverage::interruptions(&captured) {
            let since = time_text(hole.after.ts());
            if hole.through != CommitTs::MAX && hole.overlaps(range) {
                let until = time_text(hole.through.ts());
                self.mark_partial(&format!("But no pump has {tables} from {since} to {until}."));
            } else if hole.overlaps(range) && hole.after >= range.after {
                // The operator may have given these tables up.
                self.text += &format!(" But no pump has {tables} since {since}.");
            }
        }
    }

    fn without_range(verdict: Verdict, text: String) -> Self {
        Restore { verdict, text, range: None }
    }

    fn mark_partial(&mut self, reason: &str) {
        self.verdict = Verdict::Partly;
        self.text = format!("{} {reason}", self.text);
    }
}

/// Names the tables that only pumps have which do not answer. Then no range has all tables.
fn unreadable_tables(state: &State) -> Option<String> {
    let down = state.pumps.iter().filter(|node| node.server.answer.given().is_none());
    let sentences: String = down
        .filter_map(|node| {
            let tables = lacking_without(state, node, |_, _| true)?;
            Some(format!("Without pump {}, reparo cannot read {tables}. ", node.entry.node_id))
        })
        .collect();
    (state.captures() && !sentences.is_empty())
        .then(|| format!("{sentences}The range of the other tables is not checked."))
}

fn why_not_asked(state: &State) -> String {
    let missing = state.pumps.iter().filter(|pump| pump.server.answer.given().is_none());
    let missing: Vec<String> = missing.map(|pump| format!("pump {}", pump.entry.node_id)).collect();
    if state.registry_failure.is_some() {
        "The registry cannot be read. Reparo can still read the pumps if -from names all their \
         addresses."
            .to_owned()
    } else if missing.is_empty() {
        "No pump records changes.".to_owned()
    } else {
        format!(
            "Reparo cannot read {}. If a pump cannot run, give reparo its data directory or its \
             archive.",
            missing.join(", ")
        )
    }
}
