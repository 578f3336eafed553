//! `locate`: asks a drainer for the position of a transaction in its MySQL binlog.

use std::io::Write as _;

use anyhow::ensure;
use binlog_cluster::{NodeKind, Registry};
use binlog_types::{ClockHandle, Ts, absolute_time, local_time, output_zone, parse_ts};
use hyper::Method;

use super::Config;
use super::nodes::{endpoint_path, find, request};

pub(super) async fn run(
    registry: &Registry,
    config: &Config,
    clock: &ClockHandle,
) -> anyhow::Result<()> {
    ensure!(!config.at.is_empty(), "give -at with a commit_ts, a time, a GTID, or FILE:POSITION");
    let time = absolute_time(&config.at, &output_zone(), Ts::compose(clock.unix_millis(), 0));
    let place = parse_ts(&time, &output_zone()).map_or(config.at.clone(), |ts| ts.to_string());
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let found = request(config, &node, Method::GET, &endpoint_path("locate", &place)).await?.data;
    let commit_ts = Ts::new(serde_json::from_value(found["commit_ts"].clone())?);
    writeln!(std::io::stdout(), "commit_ts: {commit_ts}\ntime: {}", local_time(commit_ts))?;
    for key in ["gtid", "gtid_executed", "position"] {
        writeln!(std::io::stdout(), "{key}: {}", found[key].as_str().unwrap_or_default())?;
    }
    Ok(())
}
