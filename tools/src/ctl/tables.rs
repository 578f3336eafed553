//! `copy-table` and `compare`: send the order to a drainer, and poll for the result. The drainer
//! continues if binlogctl exits.

use std::collections::HashMap;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use binlog_cluster::{NodeKind, NodeStatus, Registry};
use binlog_monitor::TableReport;
use binlog_types::{Backoff, local_time};
use hyper::Method;
use tokio::time::Instant;

use super::Config;
use super::nodes::{endpoint_path, find, request};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The error of a comparison that found differences. binlogctl then exits with code 3.
#[derive(Debug, thiserror::Error)]
#[error("the destination differs from the source")]
pub(crate) struct Differs;

pub(super) async fn copy(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    ensure!(config.table.contains('.'), "name the table as the source does: -table DB.TABLE");
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let names = send_order(config, &node, "copy").await?;
    for table in wait_for_results(config, &node, &names, |table| table.awaits_copy).await? {
        if let Some(problem) =
            table.problem.as_ref().filter(|text| !text.starts_with(TableReport::NOT_COMPARED))
        {
            bail!("{}: {problem}", table.table);
        }
        writeln!(std::io::stdout(), "{}: {}", table.table, table.result())?;
    }
    Ok(())
}

pub(super) async fn compare(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let names = send_order(config, &node, "compare").await?;
    ensure!(!names.is_empty(), "the drainer replicates no table with all its rows");
    let mut differs = false;
    let mut failed = 0;
    // A scheduled comparison may be queued before a poll sees the end of ours. So remember the
    // position of each table's first order, and accept any result at or after it.
    let mut orders = HashMap::new();
    let is_pending = |table: &TableReport| {
        let ordered_at = *orders.entry(table.table.clone()).or_insert(table.awaits_comparison);
        table.awaits_comparison.is_some() && table.equal_as_of.max(table.differs_as_of) < ordered_at
    };
    for mut table in wait_for_results(config, &node, &names, is_pending).await? {
        // The failure of an earlier copy is no result of this comparison.
        table.problem.take_if(|text| text.starts_with(TableReport::NOT_COPIED));
        let result = match (&table.problem, table.differs_as_of) {
            (Some(problem), _) => problem.clone(),
            (None, Some(at)) => {
                format!(
                    "differs as of {}\n  {}",
                    local_time(at.ts()),
                    table.differences.join("\n  ")
                )
            }
            (None, None) => table.result(),
        };
        if table.problem.is_some() {
            failed += 1;
        } else if table.differs_as_of.is_some() {
            differs = true;
        }
        writeln!(std::io::stdout(), "{}: {result}", table.table)?;
    }
    ensure!(!differs, Differs);
    ensure!(failed == 0, "{failed} of {} tables could not be compared", names.len());
    Ok(())
}

/// Sends the order to the drainer. Returns the tables for which the drainer accepted it.
async fn send_order(
    config: &Config,
    node: &NodeStatus,
    endpoint: &str,
) -> anyhow::Result<Vec<String>> {
    let paths = match config.table.as_str() {
        "" => vec![format!("/{endpoint}")],
        list => binlog_cli::split_list(list)
            .iter()
            .map(|table| endpoint_path(endpoint, table))
            .collect(),
    };
    let mut names = Vec::new();
    for path in paths {
        let answer = request(config, node, Method::PUT, &path).await?;
        let accepted: Vec<String> = serde_json::from_value(answer.data)?;
        names.extend(accepted);
    }
    Ok(names)
}

/// Polls the drainer until `is_pending` has been false once for each table in `names`. Returns the
/// report that each table had at that moment.
async fn wait_for_results(
    config: &Config,
    node: &NodeStatus,
    names: &[String],
    mut is_pending: impl FnMut(&TableReport) -> bool,
) -> anyhow::Result<Vec<TableReport>> {
    let mut results: Vec<Option<TableReport>> = vec![None; names.len()];
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));
    let mut shown_at = Instant::now();
    while results.iter().any(Option::is_none) {
        tokio::time::sleep(backoff.next_pause()).await;
        let answer = request(config, node, Method::GET, "/tables")
            .await
            .context("the order stands, but its result is not known")?;
        let tables: Vec<TableReport> = serde_json::from_value(answer.data)?;
        let by_name: HashMap<String, &TableReport> =
            tables.iter().map(|table| (table.table.to_lowercase(), table)).collect();
        for (name, result) in names.iter().zip(&mut results).filter(|(_, result)| result.is_none())
        {
            *result = match by_name.get(&name.to_lowercase()) {
                Some(table) => (!is_pending(table)).then(|| TableReport::clone(table)),
                None => Some(TableReport {
                    table: name.clone(),
                    problem: Some("it was dropped or renamed meanwhile".to_owned()),
                    ..TableReport::default()
                }),
            };
        }
        if shown_at.elapsed() >= PROGRESS_INTERVAL {
            shown_at = Instant::now();
            let activity = tables.iter().find_map(|table| table.activity.clone());
            let activity = activity.unwrap_or(format!("the drainer waits for {}", answer.message));
            writeln!(
                std::io::stderr(),
                "{} of {} tables are done; {activity}",
                results.iter().flatten().count(),
                names.len()
            )?;
        }
    }
    Ok(results.into_iter().flatten().collect())
}
