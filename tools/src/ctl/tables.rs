//! `copy-table`, `compare` and `cancel`: send the request to a drainer, and poll for the result.
//! The drainer continues if binlogctl exits.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_catalog::names::SqlName as _;
use binlog_cli::text::counted;
use binlog_cluster::{NodeKind, NodeStatus, Registry};
use binlog_status_page::TableReport;
use binlog_types::{CommitTs, local_time};
use hyper::Method;
use tokio::time::Instant;

use super::Config;
use super::hold::pd_time;
use super::nodes::{endpoint_path, find, request};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Why an order has no result, if the drainer names no problem.
const NO_RESULT: &str =
    "it was dropped or renamed meanwhile, or its order has failed; see the drainer's log";

/// The error of a comparison that found differences. binlogctl then exits with code 3.
#[derive(Debug, thiserror::Error)]
#[error("the downstream differs from the upstream")]
pub(crate) struct Differs;

pub(super) async fn copy(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    ensure!(config.table.contains('.'), "name the table as the upstream does: -table DB.TABLE");
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let ordered_at = pd_time(config).await?.into();
    let names = send_order(config, &node, "copy").await?;
    let mut failed = 0;
    for table in wait_for_results(config, &node, &names, |table| table.awaits_copy).await? {
        let problem = why_not_copied(&table, ordered_at);
        failed += usize::from(problem.is_some());
        let result = problem.map_or_else(|| table.result(), str::to_owned);
        // After a failure, the advice would be this very command.
        let advice = table.advice.iter().filter(|_| problem.is_none() || table.is_suspended);
        let notes = table.notes.iter().filter(|_| problem.is_none());
        print(&table, &result, notes.chain(advice))?;
    }
    ensure!(failed == 0, "{failed} of {} could not be copied", counted(names.len(), "table"));
    Ok(())
}

/// Only a copy from after the order counts, because the name may be another table's by now.
fn why_not_copied(table: &TableReport, ordered_at: CommitTs) -> Option<&str> {
    let problem = table.problem.as_deref();
    let problem = problem.filter(|text| !text.starts_with(TableReport::NOT_COMPARED));
    problem.or((table.copied_as_of < Some(ordered_at)).then_some(NO_RESULT))
}

pub(super) async fn cancel(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let names = send_order(config, &node, "cancel").await?;
    if names.is_empty() {
        writeln!(io::stderr(), "The drainer has no copy or comparison to cancel.")?;
    }
    let mut too_late = 0;
    for table in wait_for_results(config, &node, &names, |_| false).await? {
        if table.problem.is_some() {
            print(&table, "cancelled", [])?;
        } else {
            too_late += 1;
            print(&table, &format!("not cancelled: {}", table.result()), [])?;
        }
    }
    ensure!(too_late == 0, "{too_late} of {} orders had ended first", names.len());
    Ok(())
}

pub(super) async fn compare(registry: &Registry, config: &Config) -> anyhow::Result<()> {
    let node = find(registry, NodeKind::Drainer, &config.node_id).await?;
    let ordered_at = pd_time(config).await?.into();
    let names = send_order(config, &node, "compare").await?;
    ensure!(!names.is_empty(), "the drainer replicates no table with all its rows");
    // A scheduled comparison may be queued before a poll sees the end of ours.
    let is_pending = |table: &TableReport| {
        table.awaits_comparison.is_some() && compared_as_of(table) < Some(ordered_at)
    };
    let mut tally = Tally::default();
    for table in wait_for_results(config, &node, &names, is_pending).await? {
        tally.add_and_print(&table, ordered_at)?;
    }
    let Tally { equal, repaired, differing, failed } = tally;
    writeln!(
        io::stderr(),
        "Tables: {equal} equal, {repaired} repaired, {differing} different, {failed} not compared."
    )?;
    ensure!(repaired + differing == 0, Differs);
    ensure!(failed == 0, "{failed} of {} could not be compared", counted(names.len(), "table"));
    Ok(())
}

fn compared_as_of(table: &TableReport) -> Option<CommitTs> {
    table.equal_as_of.max(table.differs_as_of)
}

/// How many tables have each result of a comparison.
#[derive(Default)]
struct Tally {
    equal: usize,
    repaired: usize,
    differing: usize,
    failed: usize,
}

impl Tally {
    fn add_and_print(&mut self, table: &TableReport, ordered_at: CommitTs) -> io::Result<()> {
        if compared_as_of(table) < Some(ordered_at) {
            self.failed += 1;
            return print(table, table.problem.as_deref().unwrap_or(NO_RESULT), []);
        }
        let remarks = table.notes.iter().chain(&table.advice);
        if let Some(at) = table.differs_as_of {
            self.differing += 1;
            let copy = table.awaits_copy.then(|| "the drainer copies the table now".to_owned());
            let details = table.differences.iter().chain(remarks).chain(&copy);
            return print(table, &format!("differs as of {}", local_time(at.ts())), details);
        }
        if table.repaired_as_of >= Some(ordered_at) {
            self.repaired += 1;
        } else {
            self.equal += 1;
        }
        print(table, &table.result(), remarks)
    }
}

fn print<'a>(
    table: &TableReport,
    result: &str,
    details: impl IntoIterator<Item = &'a String>,
) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{}: {result}", table.table)?;
    details.into_iter().try_for_each(|line| writeln!(out, "  {line}"))
}

/// Whether the table's order has ended, but its task still saves the result or cleans up.
fn is_finishing(table: &TableReport) -> bool {
    table.activity.is_some() && !table.awaits_copy && table.awaits_comparison.is_none()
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
    let mut names: Vec<String> = Vec::new();
    for path in paths {
        let answer = request(config, node, Method::PUT, &path).await;
        let answer = match answer {
            Err(error) if !names.is_empty() => {
                return Err(
                    error.context(format!("the order stands only for {}", names.join(", ")))
                );
            }
            answer => answer?,
        };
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
    let began = Instant::now();
    let mut shown_at = Instant::now();
    while results.iter().any(Option::is_none) {
        // The pauses add at most a fiftieth to the time of longer work.
        let pause = began.elapsed() / 50;
        tokio::time::sleep(pause.clamp(Duration::from_millis(20), Duration::from_millis(500)))
            .await;
        let answer = request(config, node, Method::GET, "/tables")
            .await
            .context("the order stands, but its result is not known")?;
        let tables: Vec<TableReport> = serde_json::from_value(answer.data)?;
        let by_name: HashMap<String, &TableReport> =
            tables.iter().map(|table| (table.table.folded(), table)).collect();
        for (name, result) in names.iter().zip(&mut results).filter(|(_, result)| result.is_none())
        {
            *result = match by_name.get(&name.folded()) {
                Some(table) if is_pending(table) || is_finishing(table) => None,
                Some(table) => Some(TableReport::clone(table)),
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
                io::stderr(),
                "{} of {} tables are done; {activity}",
                results.iter().flatten().count(),
                names.len()
            )?;
        }
    }
    Ok(results.into_iter().flatten().collect())
}
