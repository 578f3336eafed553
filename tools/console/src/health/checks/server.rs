//! Checks common to all servers: connectivity, clock skew and certificate expiry.

use std::time::Duration;

use binlog_cli::shell_word;
use binlog_cluster::{NodeKind, NodeState, NodeStatus};
use binlog_types::Ts;

use crate::health::failure::{Cause, Failure};
use crate::health::finding::{Findings, Severity};
use crate::health::state::{ClockOffset, Node, Server, State};
use crate::health::words::{duration_text, time_text};

/// An entry that is older than this is stale. A running node updates it every few seconds.
const SILENT_AFTER: Duration = Duration::from_secs(60);
const MAX_CLOCK_DIFFERENCE_MILLIS: i64 = 2000;
const DAY: Duration = Duration::from_secs(86_400);
const CERTIFICATE_WARNING: Duration = DAY.saturating_mul(14);
const CERTIFICATE_PROBLEM: Duration = DAY.saturating_mul(2);

/// Returns the age of a stale entry. `None` if the entry is fresh, or the node is not supposed to
/// be running. Entries never expire, so a killed node still appears online.
pub fn silent_for(node: &NodeStatus, now_millis: u64) -> Option<Duration> {
    let should_run =
        matches!(node.state, NodeState::Online | NodeState::Pausing | NodeState::Closing);
    let updated = Ts::new(u64::try_from(node.update_ts).unwrap_or(0));
    let silence = Duration::from_millis(now_millis.saturating_sub(updated.physical()));
    (should_run && silence > SILENT_AFTER).then_some(silence)
}

/// Returns the advice for a TLS failure, or `None` for any other failure.
pub(super) fn tls_advice(failure: &Failure) -> Option<&'static str> {
    Some(match failure.cause {
        Cause::NeedsTls => {
            "Give -ssl-ca, -ssl-cert and -ssl-key. All programs of a cluster must use TLS, or none."
        }
        Cause::HasNoTls => {
            "Turn TLS on there, or leave out -ssl-ca. All programs of a cluster must use TLS, or \
             none."
        }
        Cause::Expired => "Renew the certificate. If it is new, check the clocks.",
        Cause::Untrusted => {
            "Give the -ssl-ca that has signed its certificate. The certificate must also name this \
             address."
        }
        Cause::NotAdmitted => {
            "Give an -ssl-cert that it accepts: from its authority, not expired, and with a name \
             in its cert-allowed-cn."
        }
        Cause::Unreachable | Cause::TimedOut | Cause::Other => return None,
    })
}

/// The command that takes a node offline if it does not run.
pub(super) fn offline_command(state: &State, kind: NodeKind, entry: &NodeStatus) -> String {
    let node = shell_word(entry.node_id.as_str());
    state.command(&format!("binlogctl update-{kind} -node-id {node} -state offline"))
}

/// Checks that a pump or drainer answers, and that its registry entry is fresh. `if_gone` is the
/// advice for a node that is lost for good.
pub(super) fn check_node<T>(
    state: &State,
    node: &Node<T>,
    severity: Severity,
    if_gone: &str,
    findings: &mut Findings<'_>,
) {
    check_server(state, &node.server, findings);
    // A drainer dates its entry by its own clock, which may be slow.
    let skew_millis =
        node.server.clock.map_or(0, |clock| millis_ahead_of_oracle(state, clock).min(0));
    let silence = silent_for(&node.entry, state.now.physical().saturating_add_signed(skew_millis));
    let silence =
        silence.map(|silence| format!("has not updated its entry for {}", duration_text(silence)));
    let Some(failure) = node.server.answer.failure() else {
        if let Some(silence) = silence {
            let text =
                format!("A program answers at {}, but this node {silence}.", node.entry.host);
            let advice = format!(
                "Check that it reaches the registry, and that no other node has its address. \
                 {if_gone}"
            );
            findings.add(Severity::Warning, "stale", text, advice);
        }
        return;
    };
    let text = format!("It should run at {}: {failure}.", node.entry.host);
    match (tls_advice(failure), silence) {
        (Some(advice), _) => findings.add(severity, "tls", text, advice),
        (None, Some(silence)) => {
            let advice = format!("Read the end of its log, and start it again. {if_gone}");
            findings.add(severity, "stale", format!("{text} It {silence}."), advice);
        }
        (None, None) => {
            let advice = match failure.cause {
                Cause::TimedOut => {
                    "Check whether its process is suspended, its machine is overloaded, or a \
                     firewall is in the way."
                }
                _ => {
                    "If it has ended, read the end of its log, and start it again. Otherwise check \
                     its advertise-addr and the network."
                }
            };
            findings.add(severity, "unreachable", text, advice);
        }
    }
}

/// Checks the clock and the certificate of a server.
pub(super) fn check_server<T>(state: &State, server: &Server<T>, findings: &mut Findings<'_>) {
    if let Some(clock) = server.clock {
        check_clock(state, clock, findings);
    }
    if let Some(expiry) = server.certificate_expiry {
        check_certificate(state, "Its certificate", expiry, findings);
    }
}

/// How far a clock is ahead of the oracle's, in milliseconds. 0 if the oracle does not answer.
fn millis_ahead_of_oracle(state: &State, clock: ClockOffset) -> i64 {
    state.oracle.given().map_or(0, |oracle| clock.ahead_millis - oracle.clock.ahead_millis)
}

pub(super) fn check_clock(state: &State, clock: ClockOffset, findings: &mut Findings<'_>) {
    let Some(oracle) = state.oracle.given() else { return };
    let difference = millis_ahead_of_oracle(state, clock);
    if difference.abs() - clock.error_millis - oracle.clock.error_millis
        > MAX_CLOCK_DIFFERENCE_MILLIS
    {
        let amount = duration_text(Duration::from_millis(difference.unsigned_abs()));
        let direction = if difference > 0 { "ahead of" } else { "behind" };
        let text = format!("Its clock is {amount} {direction} the timestamps of the cluster.");
        let advice = "Synchronise the clocks of all machines with NTP. Until then, a time from its \
                      log leads to the wrong binlogs.";
        findings.add(Severity::Warning, "clock", text, advice);
    }
}

pub(super) fn check_certificate(
    state: &State,
    name: &str,
    expiry: Ts,
    findings: &mut Findings<'_>,
) {
    let left = Duration::from_millis(expiry.physical().saturating_sub(state.now.physical()));
    if left < CERTIFICATE_WARNING {
        let text = if left.is_zero() {
            format!("{name} expired at {}.", time_text(expiry))
        } else {
            format!("{name} expires in {}, at {}.", duration_text(left), time_text(expiry))
        };
        let severity =
            if left < CERTIFICATE_PROBLEM { Severity::Problem } else { Severity::Warning };
        findings.add(severity, "certificate", text, "Renew it.");
    }
}
