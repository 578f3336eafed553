//! Checks that a pump is recording changes, that its binlogs are readable, and that it has disk
//! space.

use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState};
use binlog_types::{ByteSize, CommitTs, Gap, GapReason};

use super::server::{check_node, offline_command};
use crate::health::finding::Findings;
use crate::health::finding::Severity::{self, Note, Problem, Warning};
use crate::health::restore::MAX_WATERMARK_AGE;
use crate::health::selections::{is_replaceable, others_have};
use crate::health::state::{Disk, Node, Pump, State};
use crate::health::words::{counted, duration_text, time_text};

const DAY: Duration = Duration::from_secs(86_400);
/// A watermark that is older than this is a problem.
const STUCK_AFTER: Duration = Duration::from_secs(600);
/// Twice the longest `archive-interval`.
const MAX_ARCHIVE_LAG: Duration = Duration::from_secs(7200);
/// Four fifths of the largest store in `docs/operate/sizing.md`.
const LARGE_STORE_BYTES: u64 = 1_600_000_000_000;

pub(super) fn check(state: &State, node: &Node<Pump>, findings: &mut Findings<'_>) {
    // Readers need every pump, unless others capture the same changes.
    let has_replica = is_replaceable(state, node, |_, pump| {
        pump.refusal.is_none() && state.age(pump.watermark.ts()) <= MAX_WATERMARK_AGE
    });
    let severity = if has_replica { Warning } else { Problem };
    let command = offline_command(state, NodeKind::Pump, &node.entry);
    let if_gone = if has_replica {
        format!("If it is gone for good, run {command}.")
    } else {
        format!("Only if its disk is lost, run {command}: that gives up its binlogs.")
    };
    check_node(state, node, severity, &if_gone, findings);
    match node.entry.state {
        NodeState::Paused => {
            let effect = if has_replica {
                "TiKV keeps old versions for it"
            } else if node.entry.captured_tables().is_some() {
                "Drainers and reparo wait for it if they read its tables"
            } else {
                "Drainers and reparo wait for it"
            };
            findings.add(
                severity,
                "paused",
                format!("It is paused. {effect}."),
                format!("Start it again. {if_gone}"),
            );
        }
        NodeState::Closing => {
            let text = "It goes offline when every drainer has read its binlogs.";
            findings.add(
                Note,
                "closing",
                text,
                "If this lasts, start the paused drainers, or take them offline.",
            );
        }
        _ => {}
    }
    let Some(pump) = node.server.answer.given() else { return };
    if let (Some(own), Some(oracle)) = (pump.cluster, state.oracle.given())
        && own != oracle.cluster
    {
        let text = format!("It belongs to cluster {own}, not to cluster {}.", oracle.cluster);
        findings.add(Problem, "wrong-cluster", text, "Check its pd-urls and its advertise-addr.");
    }
    if let Some(refusal) = &pump.refusal {
        let advice = "Its log says more. Free space if the disk is full. After a failed write, \
                      repair the disk and restart it.";
        findings.add(
            severity,
            "not-recording",
            format!("It records no changes: {refusal}."),
            advice,
        );
    } else if let Some(mut disk) = pump.disk {
        // Binlogs past the retention do not prove that GC is blocked: they also remain after a long
        // downtime, or if writes are rare. Then the store does not grow, so drop the forecast.
        if disk.is_past_retention && !is_gc_held_back(state, pump) {
            disk.full_in = None;
        }
        check_disk(disk, findings);
        check_size(disk, findings);
    }
    check_watermark(state, pump, severity, findings);
    check_gaps(state, node, pump, findings);
    super::saving::check(state, pump, findings);
    if pump.archive_lag > MAX_ARCHIVE_LAG {
        let text = format!(
            "Its archive is {} behind. GC waits for it, so the disk fills up.",
            duration_text(pump.archive_lag)
        );
        findings.add(
            Warning,
            "archive",
            text,
            "Its log says why uploads fail. Check the bucket and the credentials.",
        );
    }
    if node.is_original() {
        let text = "It is an original pump. It reports no gaps, ignores holds, and deletes binlogs \
                    that drainers have not read.";
        findings.add(Note, "original", text, "Replace it as docs/migrate/moving.md describes.");
    }
}

fn check_watermark(state: &State, pump: &Pump, if_stuck: Severity, findings: &mut Findings<'_>) {
    let age = state.age(pump.watermark.ts().max(pump.began_at));
    if age <= MAX_WATERMARK_AGE {
        return;
    }
    let text = format!("Its binlogs of the last {} cannot be read yet.", duration_text(age));
    let stuck_prewrite =
        pump.oldest_unresolved.filter(|start_ts| state.age(*start_ts) > MAX_WATERMARK_AGE);
    let advice = match stuck_prewrite {
        Some(start_ts) => format!(
            "It waits for the outcome of the transaction with start_ts {start_ts}. Check whether \
             that still runs in TiDB, and that the pump reaches TiKV."
        ),
        None => "Check that it reaches PD and TiKV. Its log says what it waits for.".to_owned(),
    };
    findings.add(if age > STUCK_AFTER { if_stuck } else { Warning }, "watermark", text, advice);
}

/// Reports the newest gap. After a day, which is enough to take a new backup, the problem becomes a
/// warning.
fn check_gaps(state: &State, node: &Node<Pump>, pump: &Pump, findings: &mut Findings<'_>) {
    let ranges = state.restorable.given().map_or(&[][..], |restorable| &restorable.ranges);
    // A range can also be incomplete because of tables that this pump never had.
    let replica_has = |gap: &&Gap| {
        state.captures()
            && (ranges.iter().any(|range| range.covers(gap.range))
                || others_have(state, &node.entry, gap.range))
    };
    let unfilled = pump.retained_gaps().filter(|gap| !replica_has(gap));
    let (takeovers, gaps): (Vec<&Gap>, Vec<&Gap>) =
        unfilled.partition(|gap| is_finished_takeover(state, pump, gap));
    check_takeovers(&takeovers, findings);
    let Some(Gap { range, reason }) = gaps.iter().max_by_key(|gap| gap.range.through) else {
        return;
    };
    let after = if range.after.raw() == 0 {
        "before its first binlog".to_owned()
    } else {
        time_text(range.after.ts())
    };
    let through = time_text(range.through.ts());
    let text = format!(
        "It has {}. The newest is {range}, from {after} to {through}: {reason}.",
        counted(gaps.len(), "gap")
    );
    let advice = format!(
        "Take a full backup, unless you have one from after {through}. A drainer stops at a gap, \
         and its error says how to continue. {} with the archives of earlier pumps \
         shows what is really missing.",
        state.command("reparo window")
    );
    findings.add(
        if state.age(range.through.ts()) < DAY { Problem } else { Warning },
        "gap",
        text,
        advice,
    );
}

/// Whether the gap is the time of an earlier pump with this name, and no drainer needs it. Every
/// correct move from the Go implementation leaves such a gap.
fn is_finished_takeover(state: &State, pump: &Pump, gap: &Gap) -> bool {
    let end = gap.range.through;
    // With `accept-loss`, the gap ends exactly when the pump begins. That is a real loss.
    let ends_before_start = end.ts() < pump.began_at;
    let is_past_it = |position: Option<CommitTs>| position.is_some_and(|position| position >= end);
    gap.reason == GapReason::OtherPump
        && ends_before_start
        && state.drainers.iter().map(Node::position).all(is_past_it)
}

/// Reports the newest takeover. Nothing is broken, but restores need a newer full backup.
fn check_takeovers(takeovers: &[&Gap], findings: &mut Findings<'_>) {
    let Some(end) = takeovers.iter().map(|gap| gap.range.through).max() else {
        return;
    };
    let end = time_text(end.ts());
    let text = format!(
        "It has replaced another pump, and does not have that pump's binlogs, which end at {end}. \
         No drainer needs them, but a restore from this pump must start later."
    );
    let advice = "This is expected after a migration from the Go implementation. Take a full \
                  backup, unless you have one from after you replaced the last pump.";
    findings.add(Warning, "gap", text, advice);
}

fn is_gc_held_back(state: &State, pump: &Pump) -> bool {
    let lags = state
        .drainers
        .iter()
        .filter_map(Node::position)
        .map(|checkpoint| state.age(checkpoint.ts()));
    let longest = lags.chain([pump.archive_lag]).max();
    state.hold.as_ref().is_some_and(|hold| hold.is_active(state.now)) || longest > pump.retention
}

fn check_size(disk: Disk, findings: &mut Findings<'_>) {
    if disk.stored >= LARGE_STORE_BYTES {
        let text =
            format!("Its store has {}. Plan with at most 2 TB for a pump.", ByteSize(disk.stored));
        let advice = "Shorten -gc and keep older binlogs in an archive, or add pumps.";
        findings.add(Warning, "store-size", text, advice);
    }
}

fn check_disk(disk: Disk, findings: &mut Findings<'_>) {
    let usable = disk.available.saturating_sub(disk.reserve);
    let (severity, forecast) = match disk.full_in {
        Some(full_in) if full_in < DAY * 3 => {
            let severity = if full_in < DAY { Problem } else { Warning };
            (severity, format!(" At the rate so far, it is full in {}.", duration_text(full_in)))
        }
        _ if usable < disk.capacity / 20 => (Warning, String::new()),
        _ => return,
    };
    let limit = match disk.reserve {
        0 => String::new(),
        reserve => format!(", and it stops writing at {}", ByteSize(reserve)),
    };
    let text = format!(
        "Its disk has {} of {} free{limit}.{forecast}",
        ByteSize(disk.available),
        ByteSize(disk.capacity)
    );
    let advice = "Enlarge the disk, shorten -gc, or take drainers offline that nobody needs.";
    findings.add(severity, "disk", text, advice);
}
