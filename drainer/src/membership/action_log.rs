//! Records in the cluster's action log which binlogs this drainer omits with an operator's
//! approval: accepted gaps, binlogs of lost stores, and skipped transactions.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::new_action_entry;
use binlog_cluster::Error;
use binlog_types::{ActionEntry, ActionResult, CommitTs, Range};

use crate::context::Context;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A range in which this drainer omits binlogs.
#[derive(PartialEq, Eq, Hash)]
struct Omission {
    range: Range,
    reason: String,
}

/// Logs each omitted range once, until the drainer stops. Tries again if the registry cannot be
/// reached.
pub(crate) async fn run(context: Arc<Context>) {
    // An earlier run has already logged the ranges at or below the checkpoint.
    let start = context.checkpoint();
    let mut logged = HashSet::new();
    let mut is_stopping = false;
    loop {
        let mut ranges = omissions(&context);
        ranges.retain(|entry| entry.range.through > start && !logged.contains(entry));
        if !ranges.is_empty() {
            match log(&context, &ranges).await {
                Ok(()) => logged.extend(ranges),
                Err(error) => {
                    tracing::warn!(%error, "cannot write into the cluster's action log which \
                        binlogs this drainer leaves out; trying again");
                }
            }
        }
        if is_stopping {
            return;
        }
        is_stopping =
            context.stop.run_until_cancelled(tokio::time::sleep(CHECK_INTERVAL)).await.is_none();
    }
}

/// Returns the ranges in which this drainer omits binlogs, each with the reason.
fn omissions(context: &Context) -> Vec<Omission> {
    let id = context.node.id();
    let transaction =
        |commit_ts: CommitTs| Range { after: commit_ts.ts().prev().into(), through: commit_ts };
    let gaps = context.reader_state.accepted_gaps().into_iter().map(|gap| {
        let reason = format!(
            "drainer {id} continues without missing binlogs of {}: {}",
            gap.holder, gap.gap.reason
        );
        Omission { range: gap.gap.range, reason }
    });
    let stores =
        context.reader_state.accepted_stores().into_iter().map(|(pump, last_watermark)| {
            let reason = format!(
                "drainer {id} continues with the new store of {pump}, without what only the old \
                 one had"
            );
            let range = Range { after: last_watermark, through: CommitTs::MAX };
            Omission { range, reason }
        });
    let skips = context.reader_state.skips().into_iter().map(|skip| Omission {
        range: transaction(skip.commit_ts()),
        reason: format!("drainer {id} skips this transaction, as a request asked"),
    });
    let ignored = context.settings.event_filter.ignored_commits.iter().map(|commit_ts| Omission {
        range: transaction(*commit_ts),
        reason: format!("drainer {id} skips this transaction: ignore-txn-commit-ts names it"),
    });
    gaps.chain(stores).chain(skips).chain(ignored).collect()
}

async fn log(context: &Context, ranges: &[Omission]) -> Result<(), Error> {
    let registry = &context.cluster.registry;
    let known = match registry.actions().await {
        // The next entry replaces the unreadable log.
        Err(Error::InvalidEntry { .. }) => Vec::new(),
        known => known?,
    };
    for Omission { range, reason } in ranges {
        let now = context.approximate_now();
        let mut action = new_action_entry(now);
        action.set_range(*range);
        action.end(now, ActionResult::Done, reason);
        if !known.iter().any(|earlier| is_same(earlier, &action, context.node.id().as_str())) {
            registry.log_action(&action).await?;
        }
    }
    Ok(())
}

/// Whether `earlier` already records `action`. `earlier` may come from a previous run of this
/// drainer, or from binlogctl, which logs the skips that it requests.
fn is_same(earlier: &ActionEntry, action: &ActionEntry, drainer: &str) -> bool {
    let is_requested_skip = || {
        earlier.result != ActionResult::Failed
            && earlier.command.split([' ', '=']).any(|word| word == drainer)
            && earlier.command.starts_with("binlogctl")
    };
    (earlier.after, earlier.through) == (action.after, action.through)
        && (earlier.detail == action.shortened().detail || is_requested_skip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_drainer_notes_its_own_skips() {
        let entry = |command: &str, detail: &str, result| {
            let mut entry = ActionEntry { command: command.to_owned(), ..ActionEntry::default() };
            entry.set_range(Range { after: CommitTs::new(4), through: CommitTs::new(5) });
            entry.end(entry.time, result, detail);
            entry
        };
        let own = entry("drainer -node-id d1", "d1 skips", ActionResult::Done);
        let other = entry("drainer -node-id d2", "d2 skips", ActionResult::Done);
        let requested = entry("binlogctl skip -node-id=d1 -commit-ts 5", "", ActionResult::Started);
        let refused =
            entry("binlogctl skip -node-id=d1 -commit-ts 5", "no such node", ActionResult::Failed);
        assert!(is_same(&own, &own, "d1") && is_same(&requested, &own, "d1"));
        assert!(!is_same(&other, &own, "d1") && !is_same(&refused, &own, "d1"));
        assert!(!is_same(&requested, &other, "d2"));
    }
}
