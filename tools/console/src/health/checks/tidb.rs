//! Checks that every change of a TiDB server reaches the pumps.

use binlog_cluster::BinlogStatus;

use super::server::{check_server, tls_advice};
use crate::health::finding::Findings;
use crate::health::finding::Severity::{Note, Problem, Warning};
use crate::health::state::{State, TidbNode};

const NEW_BACKUP: &str = "take a new full backup, and load it into the downstreams of the drainers";

pub(super) fn check(state: &State, node: &TidbNode, findings: &mut Findings<'_>) {
    check_server(state, &node.server, findings);
    if state.captures() {
        if node.has_binlog() == Some(true) {
            let text = "It sends binlogs, but the pumps capture from TiKV and refuse them.";
            findings.add(Problem, "tidb-binlog", text, "Restart it with binlog.enable = false.");
        }
        return;
    }
    if node.has_binlog() == Some(false) {
        let advice = format!(
            "Restart it with binlog.enable = true. For TiDB 8.4 and later, start the pumps with \
             -capture instead. If it has changed rows, {NEW_BACKUP}."
        );
        findings.add(
            Problem,
            "tidb-binlog",
            "It sends no binlogs, so no pump has its changes.",
            advice,
        );
        return;
    }
    let tidb = node.server.answer.given();
    if node.entry.binlog_status == BinlogStatus::Skipping {
        let text = "It commits without binlogs: a write to the pumps has failed, and \
                    binlog.ignore-error is true.";
        let advice = format!(
            "Repair the pumps. Then restart this server, or call /binlog/recover at {}. Then \
             {NEW_BACKUP}.",
            node.server.host
        );
        findings.add(Problem, "tidb-skipping", text, advice);
    } else if let Some(skipped @ 1..) = tidb.and_then(|tidb| tidb.skipped) {
        let text = format!(
            "It sends binlogs again, but has skipped {skipped} since its start. No pump knows of \
             this gap."
        );
        let advice = format!(
            "Unless you have done so, {NEW_BACKUP}. A restart of this server ends the warning."
        );
        findings.add(Warning, "tidb-skipped", text, advice);
    }
    if tidb.is_some_and(|tidb| tidb.ignores_errors) {
        let text = "binlog.ignore-error is true. After one failed write, it commits without \
                    binlogs, and no pump notices.";
        let advice = "Set it to false, unless commits matter more than a complete history. Run at \
                      least two pumps.";
        findings.add(Warning, "tidb-ignore-error", text, advice);
    }
    if let Some(failure) = node.server.answer.failure() {
        let text = format!(
            "Its settings are not checked. Its status port is {}: {failure}.",
            node.server.host
        );
        let advice =
            tls_advice(failure).unwrap_or("Run the doctor on a machine that reaches this port.");
        findings.add(Note, "not-checked", text, advice);
    }
}
