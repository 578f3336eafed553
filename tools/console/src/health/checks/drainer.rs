//! Checks that a drainer is keeping up, and that the pumps retain the binlogs it needs.

use std::collections::HashSet;
use std::time::Duration;

use binlog_cluster::{NodeKind, NodeState, NodeStatus};
use binlog_types::{CommitTs, DoubtCause};

use super::server::{check_node, offline_command};
use crate::health::finding::Findings;
use crate::health::finding::Severity::{Note, Problem, Warning};
use crate::health::selections::{is_replaceable, purged_after};
use crate::health::state::{Drainer, DrainerStatus, Node, State};
use crate::health::words::{counted, duration_text, time_text};

const LAG_WARNING: Duration = Duration::from_secs(300);
const LAG_PROBLEM: Duration = Duration::from_secs(3600);
/// How long a drainer may fail to reach a pump without a finding, for example during a restart.
const MAX_UNREACHABLE: Duration = Duration::from_secs(30);
/// A finding names at most this many tables.
const MAX_NAMED: usize = 10;
const STEPS_FOR_CLIENTS: &str =
    "docs/replicate/mysql-replicas.md has the steps, under \"Gaps and suspect tables\".";

pub(super) fn check(state: &State, node: &Node<Drainer>, findings: &mut Findings<'_>) {
    let if_gone = format!(
        "If nobody needs it any more, run {}.",
        offline_command(state, NodeKind::Drainer, &node.entry)
    );
    check_node(state, node, Problem, &if_gone, findings);
    let drainer = node.server.answer.given();
    if let Some(host) =
        drainer.and_then(|drainer| drainer.status.as_ref()?.failed_handshake.as_ref())
    {
        let text = format!("A client on {host} has failed at the TLS of its MySQL port.");
        let advice = "If that client does not support TLS 1.2, start the drainer with \
             -mysql-own-certificate=false.";
        findings.add(Warning, "mysql-tls", text, advice);
    }
    let reported =
        drainer.and_then(|drainer| Some(drainer.status.as_ref()?.checkpoint)).unwrap_or_default();
    let lag = node.position().map(|position| state.age(position.max(reported).ts()));
    if node.entry.state == NodeState::Paused {
        let behind =
            lag.map(|lag| format!(", and {} behind", duration_text(lag))).unwrap_or_default();
        let skip = state.drainer_command(
            "skip",
            node.entry.node_id.as_str(),
            &["-commit-ts", "COMMIT_TS"],
        );
        let advice = format!(
            "If an error has stopped it, its log says why. Remove the cause, such as a full disk. \
             Start it again. At a gap or a table in doubt, skip nothing: the log names the flag \
             that it needs. Only if it can never apply a change, {skip} lets it pass that \
             commit_ts, and the downstream is then missing the change. {if_gone}"
        );
        let severity = if lag > Some(LAG_PROBLEM) { Problem } else { Warning };
        findings.add(severity, "paused", format!("It is paused{behind}."), advice);
    } else if let Some(reason) = drainer.and_then(|drainer| drainer.status.as_ref()?.halt.as_ref())
    {
        let text = format!("It writes no more, and its clients get error 1236: {reason}.");
        let advice = format!("A restart alone does not help. {STEPS_FOR_CLIENTS}");
        findings.add(Problem, "halted", text, advice);
    } else if let (Some(drainer), Some(lag)) = (drainer, lag.filter(|lag| *lag > LAG_WARNING)) {
        let waits_for =
            drainer.status.as_ref().map(|status| &status.waits_for).filter(|text| !text.is_empty());
        let waits_for = waits_for.map(|text| format!(" It waits for: {text}.")).unwrap_or_default();
        let text = format!("It is {} behind.{waits_for}", duration_text(lag));
        let advice = "If a pump has a finding, begin there. Otherwise look for a slow destination \
                      or a long DDL in its log.";
        findings.add(if lag > LAG_PROBLEM { Problem } else { Warning }, "lag", text, advice);
    }
    if let Some(checkpoint) = node.position() {
        check_retention(state, checkpoint, &if_gone, findings);
    }
    match drainer.map(|drainer| &drainer.status) {
        Some(Some(status)) => {
            check_status(state, status, findings);
            check_doubts(state, node.entry.node_id.as_str(), status, findings);
            check_tables(state, node.entry.node_id.as_str(), status, findings);
        }
        Some(None) => findings.add(
            Note,
            "not-checked",
            "It shows its status only with the token.",
            "Give -http-token-file.",
        ),
        None => {}
    }
}

/// Checks whether GC has deleted binlogs that the drainer needs, or keeps old ones only for it.
fn check_retention(
    state: &State,
    checkpoint: CommitTs,
    if_gone: &str,
    findings: &mut Findings<'_>,
) {
    if let Some((entry, pump)) = purged_after(state, checkpoint) {
        let deleted = time_text(pump.safe_point.ts());
        let read = time_text(checkpoint.ts());
        let text = format!(
            "Pump {} has deleted its binlogs up to {deleted}, but the checkpoint is at {read}.",
            entry.node_id
        );
        let advice = format!(
            "Load a new full backup into its downstream, and start it from there. {if_gone}"
        );
        findings.add(Problem, "purged", text, advice);
        return;
    }
    let lag = state.age(checkpoint.ts());
    let retention = state.answering_pumps().filter_map(|(_, pump)| pump.retention).min();
    let Some(retention) = retention.filter(|retention| lag > *retention) else { return };
    let end = match state.time_until_gc(checkpoint) {
        Some(Duration::ZERO) => {
            " It has reached -gc-hard-cap, so GC may delete them now.".to_owned()
        }
        Some(left) => {
            format!(" In {}, it reaches -gc-hard-cap, and GC may delete them.", duration_text(left))
        }
        None => String::new(),
    };
    let lag = duration_text(lag);
    let retention = duration_text(retention);
    let text = format!(
        "It holds GC back: pumps keep {lag} of binlogs for it, instead of {retention}.{end}"
    );
    findings.add(Warning, "holds-gc", text, format!("Let it catch up. {if_gone}"));
}

/// Reports the suspect tables. The finding is only a note if operators caused all of the flags, by
/// skipping transactions or accepting gaps.
fn check_doubts(state: &State, drainer: &str, status: &DrainerStatus, findings: &mut Findings<'_>) {
    let mut doubts: Vec<_> = status.tables_in_doubt.iter().collect();
    doubts.sort_by_key(|doubt| matches!(doubt.cause, DoubtCause::Skip | DoubtCause::Gap));
    let Some(first) = doubts.first() else { return };
    let severity =
        if matches!(first.cause, DoubtCause::Skip | DoubtCause::Gap) { Note } else { Problem };
    let mut named: Vec<String> = doubts
        .iter()
        .take(MAX_NAMED)
        .map(|doubt| format!("{} ({})", doubt.table, doubt.reason))
        .collect();
    if doubts.len() > MAX_NAMED {
        named.push(format!("and {} more", doubts.len() - MAX_NAMED));
    }
    let table = ["-table", if doubts.len() == 1 { first.table.as_str() } else { "DB.TABLE" }];
    let copy = state.drainer_command("copy-table", drainer, &table);
    let trust = state.drainer_command("trust", drainer, &table);
    let quarantined: HashSet<&String> = doubts
        .iter()
        .filter(|doubt| doubt.cause == DoubtCause::SetAside)
        .map(|doubt| &doubt.table)
        .collect();
    let otherwise = if quarantined.is_empty() {
        format!("If you have made it equal yourself, run {trust}.")
    } else if doubts.iter().all(|doubt| quarantined.contains(&doubt.table)) {
        "A table that is set aside needs that copy.".to_owned()
    } else {
        format!(
            "A table that is set aside needs that copy. If you have made another one equal \
             yourself, run {trust}."
        )
    };
    let advice = if status.writes_mysql_binlog {
        format!("Its clients need a new snapshot of them. {STEPS_FOR_CLIENTS} Then run {trust}.")
    } else {
        format!("With -source, {copy} copies a table again. {otherwise}")
    };
    findings.add(
        severity,
        "in-doubt",
        format!("These tables may differ from the source:\n{}", named.join("\n")),
        advice,
    );
}

/// Reports the last result of each table's copy or comparison. Tables with a problem come first,
/// and then the tables whose last successful comparison is the oldest.
fn check_tables(state: &State, drainer: &str, status: &DrainerStatus, findings: &mut Findings<'_>) {
    let mut tables: Vec<_> = status.tables.iter().collect();
    tables
        .sort_by_key(|table| (table.problem.is_none(), table.advice.is_none(), table.equal_as_of));
    let Some(first) = tables.first() else { return };
    let described = tables.iter().take(MAX_NAMED).map(|table| {
        let problem = table.advice.as_ref().or(table.problem.as_ref());
        let problem = problem.map(|problem| format!(" ({problem})")).unwrap_or_default();
        format!("{}: {}{problem}", table.table, table.result())
    });
    let mut described: Vec<String> = described.collect();
    if tables.len() > MAX_NAMED {
        described.push(format!("its page has {} more", tables.len() - MAX_NAMED));
    }
    let text = described.join("\n");
    let advice = format!("{} compares them now.", state.drainer_command("compare", drainer, &[]));
    findings.add(if first.problem.is_some() { Warning } else { Note }, "comparison", text, advice);
}

fn check_status(state: &State, status: &DrainerStatus, findings: &mut Findings<'_>) {
    let unreachable_for = |pump: &NodeStatus| {
        Duration::from_secs(status.unreachable.get(pump.node_id.as_str()).copied().unwrap_or(0))
    };
    let is_reached = |pump: &NodeStatus| unreachable_for(pump) <= MAX_UNREACHABLE;
    // A pump that the health checks cannot reach either has its own finding.
    for node in state.pumps.iter().filter(|node| node.server.answer.given().is_some()) {
        let entry = &node.entry;
        if !is_reached(entry) {
            let has_replica = is_replaceable(state, node, |other, _| is_reached(other));
            let time = duration_text(unreachable_for(entry));
            let text = format!(
                "It has not reached pump {} for {time}, although that pump runs.",
                entry.node_id
            );
            let advice = format!("Check its network and its certificates for {}.", entry.host);
            findings.add(
                if has_replica { Warning } else { Problem },
                "pump-unreachable",
                text,
                advice,
            );
        }
    }
    if !(status.accepted_gaps.is_empty() && status.skips.is_empty()) {
        let gaps = counted(status.accepted_gaps.len(), "gap");
        let skips = counted(status.skips.len(), "transaction");
        let text = format!(
            "Operators have told it to skip {gaps} and {skips}, so its downstream may differ."
        );
        findings.add(
            Note,
            "skipped",
            text,
            format!(
                "{} shows who and when. {} compares a database with the binlogs.",
                state.command("binlogctl actions"),
                state.command("reparo check -into mysql://USER@HOST:PORT")
            ),
        );
    }
}
