//! `hold` suspends GC in the pumps and in TiKV, to keep everything that a recovery may need.
//! `release` ends the hold.

use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, bail};
use binlog_cli::{operator_name, shell_word};
use binlog_cluster::{
    EmbeddedCluster, Error, Hold, NodeKind, NodeState, NodeStatus, Oracle, PdClient,
    RESCUE_SERVICE, Registry,
};
use binlog_types::{ClockHandle, NodeId, Ts, is_plausible_ts, local_time, parse_retention};
use futures::future::join_all;

use super::{Config, nodes};

/// The service id under which the hold registers its service safe point at PD.
const SERVICE: &str = "binlogctl-hold";
/// `hold` suggests a `reparo activity` command that searches this far back for the accident.
const LOOK_BACK: Duration = Duration::from_secs(3600);

/// What a command did and could not do, and what the operator should do next.
#[derive(Debug, Default)]
pub(super) struct Report {
    done: Vec<String>,
    failures: Vec<String>,
    next_steps: Vec<String>,
}

impl Report {
    /// Prints the report.
    ///
    /// # Errors
    /// If a part of the command failed, so that the exit code shows it.
    pub(super) fn print(&self) -> anyhow::Result<()> {
        let mut out = std::io::stdout().lock();
        for line in &self.done {
            writeln!(out, "{line}")?;
        }
        for line in &self.next_steps {
            writeln!(out, "{line}")?;
        }
        if !self.failures.is_empty() {
            bail!("{}. Correct that, and run the command again", self.failures.join("; "));
        }
        Ok(())
    }
}

/// Parses `-for`.
pub(super) fn parse_length(config: &Config) -> anyhow::Result<Duration> {
    let length = parse_retention(&config.hold_length).ok().filter(|length| length.as_secs() > 0);
    length.with_context(|| {
        format!(
            "-for {:?} is not a duration; write 24h for 24 hours, or 7 for 7 days",
            config.hold_length
        )
    })
}

/// Keeps all binlogs and TiKV's old versions for the time `-for`. With `-pause-drainers`, also
/// pauses the drainers. If one step fails, the others still run. An existing hold is never
/// shortened, whoever owns it.
pub(super) async fn hold(
    registry: &Registry,
    config: &Config,
    clock: &ClockHandle,
) -> anyhow::Result<Report> {
    let length = parse_length(config)?;
    let mut report = Report::default();
    // The most urgent part comes first: the accident reaches a replica within seconds, TiKV deletes
    // old versions after minutes, and pumps delete binlogs after days.
    let paused_drainers = if config.pause_drainers {
        pause_drainers(registry, config, &mut report).await
    } else {
        Vec::new()
    };
    let (now, pd) = match connect(config).await {
        Ok((oracle, pd)) => (oracle.now().await.ok(), pd),
        // The registry is in PD, too, so nothing else would work.
        Err(error) => {
            report.failures.push(format!("pumps and TiKV delete old data as usual: {error:#}"));
            return Ok(report);
        }
    };
    // If the oracle does not answer, fall back to the local clock.
    let now = now.unwrap_or_else(|| Ts::compose(clock.unix_millis(), 0));
    let length_millis = u64::try_from(length.as_millis()).unwrap_or(u64::MAX);
    let requested_end = Ts::compose(now.physical().saturating_add(length_millis), 0);
    let requested =
        Hold { paused_drainers, start_ts: Some(now), ..Hold::new(&operator_name(), requested_end) };
    let hold = match registry.extend_hold(requested.clone()).await {
        Ok(hold) => {
            let reason = if hold.end_ts > requested_end {
                ", because an earlier hold lasts longer"
            } else {
                ""
            };
            report.done.push(format!(
                "No pump deletes binlogs until {}{reason}.",
                local_time(hold.end_ts)
            ));
            hold
        }
        Err(error) => {
            report.failures.push(format!("pumps delete old binlogs as usual: {error}"));
            requested
        }
    };
    let mut oldest_version = Ts::ZERO;
    if let Some(pd) = pd {
        match pd.keep_old_versions(SERVICE, time_left(&hold, now)).await {
            Ok(oldest) => {
                oldest_version = oldest;
                // A new cluster has not deleted anything yet.
                let since = if is_plausible_ts(oldest) {
                    format!(" since {}", local_time(oldest))
                } else {
                    String::new()
                };
                let end = local_time(hold.end_ts);
                report.done.push(format!("TiKV keeps all versions of rows{since} until {end}."));
            }
            Err(error) => {
                report.failures.push(format!("TiKV deletes old versions as usual: {error}"))
            }
        }
    }
    let mut has_pumps = true;
    match registry.list_readable(NodeKind::Pump).await {
        Ok(pumps) => {
            has_pumps = pumps.iter().any(|pump| pump.state != NodeState::Offline);
            let original_pumps = pumps
                .iter()
                .filter(|pump| pump.state != NodeState::Offline && pump.owner().is_none());
            report.failures.extend(original_pumps.map(|pump| {
                format!(
                    "pump {} at {} belongs to the Go implementation, which does not support holds; \
                     restart it with a longer -gc",
                    pump.node_id, pump.host
                )
            }));
        }
        Err(error) => report.failures.push(format!("cannot list the pumps: {error}")),
    }
    report.next_steps = vec![
        "Next, find the moment of the accident:".to_owned(),
        format!("  {}", activity_command(config, has_pumps, oldest_version, now)),
        "When you have recovered everything, end the hold:".to_owned(),
        format!("  binlogctl release {}", cluster_flags(config)),
    ];
    Ok(report)
}

fn time_left(hold: &Hold, now: Ts) -> Duration {
    Duration::from_millis(hold.end_ts.physical().saturating_sub(now.physical()))
}

/// Ends the current user's hold, or with `-force` all holds, including that of `reparo rescue`.
/// Reports the drainers that are still paused.
pub(super) async fn release(
    registry: &Registry,
    config: &Config,
    clock: &ClockHandle,
) -> anyhow::Result<Report> {
    let mut report = Report::default();
    // Use PD's clock if there is one. A release also removes expired holds, so a wrong local clock
    // could end the holds of other operators.
    let now = if config.cluster_dir.is_empty() {
        pd_time(config).await.context("the hold stays until its end")?
    } else {
        Ts::compose(clock.unix_millis(), 0)
    };
    let name = operator_name();
    let earlier = match registry.hold().await {
        Ok(hold) => hold.unwrap_or_default(),
        // The release overwrites the invalid entry.
        Err(Error::InvalidEntry { .. }) => Hold::default(),
        Err(error) => bail!("the hold stays until its end: {error}"),
    };
    let holder = if config.force { None } else { Some(name.as_str()) };
    let hold = registry.release_hold(holder, now).await;
    let hold = hold.context("the hold stays until its end")?;
    if hold.is_active(now) {
        let others: Vec<String> = hold
            .holders
            .iter()
            .map(|(name, end)| format!("{name} until {}", local_time(*end)))
            .collect();
        let reason = format!("others still need all old data: {}", others.join(", "));
        if earlier.holders.contains_key(&name) {
            report.done.push(format!("Your hold has ended, but {reason}."));
        } else {
            report.failures.push(format!("you have no hold, and {reason}"));
        }
        report.next_steps.push("To end their holds, too:".to_owned());
        report.next_steps.push(format!("  binlogctl release -force {}", cluster_flags(config)));
    } else {
        report.done.push("Pump GC has resumed.".to_owned());
    }
    match release_old_versions(config, &hold, now).await {
        Ok(true) => {
            report.done.push(
                "TiKV's GC has resumed, but reparo's own safe points last up to 30 minutes after \
                 its last run."
                    .to_owned(),
            );
            if !config.force {
                report.done.push(
                    "After `reparo rescue`, it also waits until the rescue's hold expires, unless \
                     you add -force."
                        .to_owned(),
                );
            }
        }
        Ok(false) => {}
        Err(error) => {
            report
                .failures
                .push(format!("TiKV keeps old versions until the end of the hold: {error:#}"));
        }
    }
    // While other holds are active, do not suggest restarting the drainers.
    let paused_drainers = if hold.is_active(now) { Vec::new() } else { hold.paused_drainers };
    for id in paused_drainers {
        let place = match registry.get(NodeKind::Drainer, &id).await {
            Ok(Some(drainer))
                if matches!(drainer.state, NodeState::Online | NodeState::Offline) =>
            {
                continue;
            }
            Ok(Some(drainer)) => format!(" on {}", drainer.host),
            Ok(None) | Err(_) => String::new(),
        };
        report.next_steps.push(format!(
            "Drainer {id}{place} is still paused. Start it there again, for example with: \
             systemctl start tidb-drainer"
        ));
    }
    Ok(report)
}

/// Connects to the oracle, and to PD if the cluster has one.
async fn connect(config: &Config) -> anyhow::Result<(Oracle, Option<PdClient>)> {
    if !config.cluster_dir.is_empty() {
        return Ok((Oracle::embedded(&EmbeddedCluster::open(config.cluster_dir.as_ref())?), None));
    }
    let pd = PdClient::connect(&config.urls().map_err(anyhow::Error::msg)?, &config.tls).await?;
    Ok((pd.oracle(), Some(pd)))
}

pub(super) async fn pd_time(config: &Config) -> anyhow::Result<Ts> {
    Ok(connect(config).await?.0.now().await?)
}

/// Shortens TiKV's service safe point to the end of `hold`. If the hold has ended, removes it and
/// returns true.
async fn release_old_versions(config: &Config, hold: &Hold, now: Ts) -> anyhow::Result<bool> {
    if !config.cluster_dir.is_empty() {
        return Ok(false);
    }
    let pd = PdClient::connect(&config.urls().map_err(anyhow::Error::msg)?, &config.tls).await?;
    if hold.is_active(now) {
        pd.keep_old_versions(SERVICE, time_left(hold, now)).await?;
        return Ok(false);
    }
    pd.update_service_safe_point(SERVICE, Duration::ZERO, Ts::ZERO).await?;
    // A rescue's hold has no owner, so it may protect the only copy of rows that another operator
    // is still recovering.
    if config.force {
        pd.update_service_safe_point(RESCUE_SERVICE, Duration::ZERO, Ts::ZERO).await?;
    }
    Ok(true)
}

/// Pauses all drainers that are online. Returns them together with the drainers that were already
/// paused or pausing.
async fn pause_drainers(registry: &Registry, config: &Config, report: &mut Report) -> Vec<NodeId> {
    let drainers = match registry.list_readable(NodeKind::Drainer).await {
        Ok(drainers) => drainers,
        Err(error) => {
            report.failures.push(format!(
                "no drainer is paused, because the registry cannot be read: {error}"
            ));
            return Vec::new();
        }
    };
    // An earlier run may have paused some drainers, and ended before it recorded them.
    let is_pausing =
        |drainer: &NodeStatus| matches!(drainer.state, NodeState::Pausing | NodeState::Paused);
    let mut paused: Vec<NodeId> = drainers
        .iter()
        .filter(|drainer| is_pausing(drainer))
        .map(|drainer| drainer.node_id.clone())
        .collect();
    // Send the requests concurrently, because a dead drainer takes ten seconds to time out.
    let online = drainers.into_iter().filter(|drainer| drainer.state == NodeState::Online);
    let replies = join_all(online.map(async |drainer| {
        let path = format!("/state/{}/pause", drainer.node_id);
        let reply = nodes::put(config, &drainer, &path).await;
        (drainer, reply)
    }));
    let replies = replies.await;
    if replies.is_empty() {
        report.done.push("No drainer is running, so none had to be paused.".to_owned());
    }
    for (drainer, reply) in replies {
        match reply {
            Ok(_) => {
                report
                    .done
                    .push(format!("Drainer {} at {} pauses.", drainer.node_id, drainer.host));
                paused.push(drainer.node_id);
            }
            Err(error) => report
                .failures
                .push(format!("drainer {} is not paused: {error:#}", drainer.node_id)),
        }
    }
    paused
}

/// The flags with which binlogctl and reparo reach this cluster.
fn cluster_flags(config: &Config) -> String {
    binlog_cli::cluster_flags(&config.pd_urls, config.cluster_dir.as_ref(), &config.tls)
}

/// Returns the command that looks for the accident. Without a pump it reads TiKV, which has the
/// versions since `oldest_version`.
fn activity_command(config: &Config, has_pumps: bool, oldest_version: Ts, now: Ts) -> String {
    let mut command = format!("reparo activity {}", cluster_flags(config));
    if !has_pumps {
        command = command.replacen("pd://", "tikv://", 1);
    }
    // Without a start, reparo begins at the oldest versions.
    let start = now.minus_millis(LOOK_BACK.as_millis() as u64);
    if has_pumps || (is_plausible_ts(oldest_version) && oldest_version < start) {
        command += &format!(" -start {}", local_time(start));
    }
    if !config.time_zone.is_empty() {
        command += &format!(" -time-zone {}", shell_word(&config.time_zone));
    }
    command
}

#[cfg(test)]
mod tests;
