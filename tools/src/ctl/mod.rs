//! `binlogctl`: lists nodes, pauses them or takes them offline, lets a drainer skip a transaction,
//! edits the registry, writes a savepoint, encrypts a password, suspends GC for a recovery, shows
//! who changed the cluster, and checks its health. It also asks a drainer to copy or compare
//! tables, to stop flagging a table as possibly inconsistent with the upstream (`trust`), or to
//! find a transaction's position in its MySQL binlog (`locate`).
//!
//! `config` parses the command line, and [`run`] dispatches to the command's module. `nodes` sends
//! the HTTP requests to pumps and drainers. `actions` wraps each command that changes the cluster,
//! to record it in the action log.

mod actions;
mod config;
pub(crate) mod doctor;
mod encrypt;
pub(crate) mod help;
mod hold;
mod locate;
mod nodes;
mod savepoint;
pub(crate) mod tables;

use anyhow::bail;
use binlog_cluster::{NodeKind, PdClient, Registry};
use binlog_types::ClockHandle;

pub use config::{Config, PROGRAM, expand_command};

/// Runs the command that the configuration names.
///
/// # Errors
/// If the registry, PD or the node cannot be reached or refuses.
pub async fn run(config: &Config, clock: &ClockHandle) -> anyhow::Result<()> {
    if config.cmd != "generate_meta" {
        config.set_output_zone()?;
    }
    match config.cmd.as_str() {
        "pumps" => nodes::list(&open_registry(config).await?, NodeKind::Pump, config, clock).await,
        "drainers" => {
            nodes::list(&open_registry(config).await?, NodeKind::Drainer, config, clock).await
        }
        "actions" => actions::print(&open_registry(config).await?, config).await,
        "generate_meta" => {
            let pd =
                PdClient::connect(&config.urls().map_err(anyhow::Error::msg)?, &config.tls).await?;
            savepoint::generate(config, pd.ts().await?, clock)
        }
        "compare" => tables::compare(&open_registry(config).await?, config).await,
        "locate" => locate::run(&open_registry(config).await?, config, clock).await,
        "encrypt" => encrypt::run(&config.text),
        "update-pump" | "update-drainer" | "pause-pump" | "pause-drainer" | "offline-pump"
        | "offline-drainer" | "skip" | "trust" | "copy-table" | "cancel" | "hold" | "release" => {
            if config.cmd == "hold" {
                // Validate `-for` first, so that an invalid command does not reach the action log.
                hold::parse_length(config)?;
            }
            let registry = open_registry(config).await?;
            let command = Box::pin(change_cluster(&registry, config, clock));
            actions::run_logged(&registry, config, clock, command).await
        }
        other => bail!("cmd {other} not supported"),
    }
}

/// Runs a command that changes the cluster.
async fn change_cluster(
    registry: &Registry,
    config: &Config,
    clock: &ClockHandle,
) -> anyhow::Result<()> {
    match config.cmd.as_str() {
        "update-pump" => nodes::update(registry, NodeKind::Pump, config).await,
        "update-drainer" => nodes::update(registry, NodeKind::Drainer, config).await,
        "pause-pump" => nodes::send_action(registry, NodeKind::Pump, config, "pause").await,
        "pause-drainer" => nodes::send_action(registry, NodeKind::Drainer, config, "pause").await,
        "offline-pump" => nodes::send_action(registry, NodeKind::Pump, config, "close").await,
        "offline-drainer" => nodes::send_action(registry, NodeKind::Drainer, config, "close").await,
        "skip" => nodes::skip(registry, config).await,
        "trust" => nodes::trust(registry, config).await,
        "copy-table" => tables::copy(registry, config).await,
        "cancel" => tables::cancel(registry, config).await,
        "hold" => hold::hold(registry, config, clock).await?.print(),
        "release" => hold::release(registry, config, clock).await?.print(),
        other => bail!("cmd {other} not supported"),
    }
}

async fn open_registry(config: &Config) -> anyhow::Result<Registry> {
    if !config.cluster_dir.is_empty() {
        return Ok(binlog_cluster::EmbeddedCluster::open(config.cluster_dir.as_ref())?.registry());
    }
    Ok(Registry::etcd(&config.urls().map_err(anyhow::Error::msg)?, &config.tls).await?)
}
