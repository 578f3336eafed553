//! Checks the cluster as a whole: PD, the registry, the versions, and this machine.

use std::collections::BTreeMap;

use binlog_capture::CrashRisk;

use super::server::{check_certificate, check_clock, check_server, tls_advice};
use crate::health::failure::Cause;
use crate::health::finding::Severity::{Note, Problem, Warning};
use crate::health::finding::{Finding, Findings};
use crate::health::restore::{Restore, Verdict};
use crate::health::state::{Answer, ClockOffset, Node, State};
use crate::health::words::time_text;

pub(super) fn check(state: &State, restore: &Restore, all: &mut Vec<Finding>) {
    check_pd(state, all);
    let findings = &mut Findings { all, subject: "this machine".to_owned() };
    check_clock(state, ClockOffset::default(), findings);
    for (path, expiry) in &state.certificate_files {
        check_certificate(state, &format!("The certificate in {path}"), *expiry, findings);
    }
    findings.subject = "cluster".to_owned();
    if let Some(failure) = &state.registry_failure {
        let advice = if state.pd.is_empty() {
            "Check the directory of the cluster."
        } else {
            "Check -from, and that most members of PD run. Without PD, TiDB cannot commit, and \
                 drainers stop."
        };
        findings.add(
            Problem,
            "registry",
            format!("The registry cannot be read: {failure}."),
            advice,
        );
        return;
    }
    if let Some(failure) = state.oracle.failure() {
        let advice = if state.pd.is_empty() {
            "One of the pumps hands them out. Check that all pumps run."
        } else {
            "Check that -from names PD, and that PD has a leader."
        };
        findings.add(Problem, "oracle", format!("It hands out no timestamps: {failure}."), advice);
    }
    for (key, why) in &state.invalid_entries {
        let text = format!("The entry {key} of the registry is invalid: {why}.");
        let advice = "Correct or delete it. Until then, readers may refuse to start, and GC may \
                      delete nothing.";
        findings.add(Problem, "invalid-entry", text, advice);
    }
    check_recording(state, findings);
    let text = restore.text.clone();
    let timeout_advice = "Check the pumps and their archives, or give a longer -timeout.";
    match (&state.restorable, restore.verdict) {
        (Answer::Failed(_), Verdict::Unknown) => {
            findings.add(Warning, "restore", text, timeout_advice)
        }
        (Answer::Failed(_), _) => findings.add(Problem, "restore", text, "Do what the error says."),
        (Answer::Given(_), Verdict::No) => {
            let advice = format!("{} shows what each pump has.", state.command("reparo window"));
            findings.add(Warning, "restore", text, advice);
        }
        (Answer::Given(restorable), Verdict::Partly) if !restorable.imports.is_empty() => {
            let window = state.command("reparo window -full-backup DIR");
            let text = "Rows were imported that no binlog has.";
            let advice = format!("Make a full backup, unless you have. {window} checks yours.");
            findings.add(Note, "import", text, advice);
        }
        // The findings about the nodes explain the other cases.
        _ => {}
    }
    if let Some(hold) = state.hold.as_ref().filter(|hold| hold.is_active(state.now)) {
        let text =
            format!("A hold stops GC until {}, so the disks fill up.", time_text(hold.end_ts));
        findings.add(
            Note,
            "hold",
            text,
            format!(
                "When you have recovered everything, run {}.",
                state.command("binlogctl release")
            ),
        );
    }
    // Only a note, because the doctor cannot see whether the workaround is in place.
    if let Some(risk) = state.crash_risk.as_ref().filter(|_| state.captures()) {
        findings.add(Note, "tikv-version", risk.to_string(), CrashRisk::ADVICE);
    }
    check_versions(state, findings);
}

fn check_pd(state: &State, all: &mut Vec<Finding>) {
    for member in &state.pd {
        let findings = &mut Findings { all, subject: format!("PD {}", member.host) };
        check_server(state, member, findings);
        let Some(failure) = member.answer.failure() else { continue };
        let has_registry = state.registry_failure.is_none();
        // A proxy in front of PD may pass only gRPC.
        if has_registry && matches!(failure.cause, Cause::Other | Cause::NotAdmitted) {
            continue;
        }
        let (check, advice) = match tls_advice(failure) {
            Some(advice) => ("tls", advice),
            None => ("unreachable", "Check the address, and that this member runs."),
        };
        let text = format!("It cannot be asked: {failure}.");
        findings.add(if has_registry { Warning } else { Problem }, check, text, advice);
    }
}

/// Checks that some pump records the changes.
fn check_recording(state: &State, findings: &mut Findings<'_>) {
    let is_recording = state.answering_pumps().any(|(entry, pump)| pump.records(entry));
    if state.pumps.is_empty() {
        findings.add(
            Problem,
            "no-pump",
            "It has no pump, so nobody records its changes.",
            "Start a pump.",
        );
    } else if !is_recording {
        let text = if state.captures() {
            "No pump is known to capture. Changes are lost when TiKV deletes their old \
                 versions. TiKV keeps them for a stopped pump until that is 24 hours behind, \
                 unless -capture-gc-ttl says otherwise."
        } else {
            "No pump is known to accept binlogs. Without one, TiDB cannot commit, or commits \
                 without binlogs."
        };
        findings.add(Problem, "no-pump", text, "Repair one of the pumps, or start a new one.");
    } else if state.pumps.len() == 1 && !state.pd.is_empty() && !state.captures() {
        findings.add(
            Note,
            "one-pump",
            "It has only one pump. While that is down, TiDB cannot commit.",
            "Start a second pump.",
        );
    }
}

fn check_versions(state: &State, findings: &mut Findings<'_>) {
    fn version<T>(
        node: &Node<T>,
        reported_version: impl Fn(&T) -> Option<String>,
    ) -> Option<(String, String)> {
        let version = if node.is_original() {
            "the Go implementation".to_owned()
        } else {
            reported_version(node.server.answer.given()?)?
        };
        Some((version, node.entry.node_id.to_string()))
    }
    let pumps = state.pumps.iter().filter_map(|node| version(node, |pump| pump.version.clone()));
    let drainers =
        state.drainers.iter().filter_map(|node| version(node, |drainer| drainer.version.clone()));
    let mut versions: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (version, node) in pumps.chain(drainers) {
        versions.entry(version).or_default().push(node);
    }
    if versions.len() > 1 {
        let groups: Vec<String> = versions
            .iter()
            .map(|(version, nodes)| format!("{version} ({})", nodes.join(", ")))
            .collect();
        let text = format!("Its nodes have different versions: {}.", groups.join(", "));
        findings.add(Note, "versions", text, "Finish the upgrade, one node at a time.");
    }
}
