//! `doctor`: runs the cluster health checks and prints the findings.

use std::time::Duration;

use anyhow::{Context as _, bail};
use binlog_console::health::{Doctor, Report};
use binlog_range::ClusterAccess;
use binlog_types::{ClockHandle, parse_retention};
use tokio::runtime::Runtime;
use tracing::subscriber::{NoSubscriber, with_default};

use super::Config;
use crate::stdout;

const MAX_TIMEOUT: Duration = Duration::from_secs(3600);

/// Prints the report, and returns the exit code.
///
/// # Errors
/// If a flag is invalid. Whatever is wrong with the cluster is a finding.
pub(crate) fn run(config: &Config, clock: ClockHandle, runtime: Runtime) -> anyhow::Result<u8> {
    config.set_output_zone()?;
    let is_json = match config.format.as_str() {
        "json" => true,
        "text" => false,
        other => bail!("-format {other} is not known: use text or json"),
    };
    let timeout = parse_retention(&config.timeout).ok().filter(|timeout| *timeout <= MAX_TIMEOUT);
    let timeout = timeout.with_context(|| {
        format!("-timeout {:?}: write a duration up to 1h, such as 5s", config.timeout)
    })?;
    let pd_urls = if config.cluster_dir.is_empty() { config.urls() } else { Ok(Vec::new()) };
    let cluster = ClusterAccess {
        pd_urls: pd_urls.map_err(anyhow::Error::msg)?,
        cluster_dir: config.cluster_dir.clone().into(),
        tls: config.tls.clone(),
    };
    let doctor = Doctor { cluster, token: config.token()?, timeout, clock };
    // The clients log their retries. Those lines would be in the middle of the report.
    let mut state = with_default(NoSubscriber::new(), || runtime.block_on(doctor.ask()));
    // Do not wait for a thread that hangs in a file system or in the lookup of a name.
    runtime.shutdown_background();
    state.token_file.clone_from(&config.http_token_file);
    let report = Report::of(&state);
    stdout::print(&if is_json { format!("{}\n", report.to_json()) } else { report.to_string() })?;
    Ok(report.exit_code())
}
