//! `actions`: shows the cluster's action log, in which every command that modifies the cluster is
//! recorded.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, bail};
use binlog_cli::{error_text, new_action_entry, shutdown_signal};
use binlog_cluster::Registry;
use binlog_types::{ActionEntry, ActionResult, ClockHandle, CommitTs, Range, Ts};

use super::Config;

/// A command never waits longer than this for the log.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a command that changes the cluster, and records its start and result in the action log. If
/// the log cannot be written, the command still runs, and a warning goes to standard error.
pub(super) async fn run_logged(
    registry: &Registry,
    config: &Config,
    clock: &ClockHandle,
    command: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let now = || Ts::compose(clock.unix_millis(), 0);
    let mut action = new_action_entry(now());
    if let Ok(commit_ts) = config.commit_ts.parse().map(CommitTs::new) {
        action.set_range(Range { after: commit_ts.ts().prev().into(), through: commit_ts });
    }
    // Ignore a failure here. The final `log` call rewrites the entry, and reports its own failure.
    let _ = log(registry, &action).await;
    let signal = async {
        match shutdown_signal().await {
            Ok(name) => name,
            Err(_) => std::future::pending().await,
        }
    };
    let remark = if config.cmd == "copy-table" {
        "; if the drainer has got it, the order stands, and `binlogctl cancel` ends it"
    } else {
        ""
    };
    let (action_result, result) = tokio::select! {
        result = command => match result {
            Ok(()) => (ActionResult::Done, Ok(())),
            Err(error) => (ActionResult::Failed, Err(error)),
        },
        name = signal => (ActionResult::Interrupted, Err(anyhow::anyhow!("ended by {name}{remark}"))),
    };
    action.end(now(), action_result, &result.as_ref().err().map(error_text).unwrap_or_default());
    if let Err(error) = log(registry, &action).await {
        writeln!(
            std::io::stderr(),
            "This command is missing in the action log of the cluster: {}",
            error_text(&error)
        )?;
    }
    result
}

async fn log(registry: &Registry, action: &ActionEntry) -> anyhow::Result<()> {
    tokio::time::timeout(LOG_TIMEOUT, registry.log_action(action))
        .await
        .context("the registry does not answer")??;
    Ok(())
}

/// Prints the log, the newest action last.
pub(super) async fn print(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    let actions = registry.actions().await?;
    let mut out = std::io::stdout().lock();
    match config.format.as_str() {
        "json" => {
            for action in &actions {
                writeln!(out, "{}", serde_json::to_string(action)?)?;
            }
        }
        "text" if actions.is_empty() => {
            writeln!(std::io::stderr(), "Nobody has changed this cluster with binlogctl yet.")?
        }
        "text" => {
            for action in &actions {
                writeln!(out, "{action}")?;
            }
        }
        other => bail!("-format {other} is not known: use text or json"),
    }
    Ok(())
}
