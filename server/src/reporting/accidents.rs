//! Exports recent accidents as a metric, so that an alert can name the table and the recovery
//! command.

use std::collections::BTreeSet;
use std::time::Duration;

use binlog_anomaly::incidents::Incident;
use binlog_anomaly::{Accident, Undone};
use binlog_catalog::TableList;
use binlog_cli::{cluster_flags, shell_word};
use binlog_index::AccidentWatcher;
use binlog_types::CommitTs;
use prometheus::IntGaugeVec;

use crate::background_thread::{Priority, Stop};
use crate::context::{Context, SharedContext};
use crate::membership::selections::uncovered;

const NAME: &str = "watcher";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of exported accidents. Each one creates a series in Prometheus, and an alert.
const MAX_SHOWN: usize = 20;

/// Contains placeholders, because a pump does not know TiDB's address.
const RESCUE_COMMAND: &str = "reparo rescue -live mysql://USER@HOST:PORT";

/// The labels of one alert.
struct Alert {
    table: String,
    kind: &'static str,
    commit_ts: CommitTs,
    command: String,
}

/// A metric, and the label sets of the series that it currently exports.
struct Series {
    gauges: IntGaugeVec,
    shown: Vec<[String; 6]>,
}

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let stop = context.stop.clone();
    let thread = context.metrics.tasks.add(NAME, Priority::Low, context.registration_ts().into());
    if let Err(error) = thread.run(&stop, move |stop| watch(&context, stop)).await {
        tracing::warn!(%error, "cannot look for accidents; no alert will name one");
    }
}

fn watch(context: &Context, stop: &Stop) {
    let mut watcher = None;
    let mut accidents = Series::new(&context.metrics.accidents);
    let mut incidents = Series::new(&context.metrics.incidents);
    let mut is_behind = false;
    loop {
        if !std::mem::take(&mut is_behind) {
            stop.sleep(POLL_INTERVAL);
        }
        if stop.is_due() {
            return;
        }
        // A large record needs a temporary file, which must not take the last free space.
        if context.disk.shortage().is_some() {
            continue;
        }
        let new = || AccidentWatcher::new(context.store.clone(), context.history.index().clone());
        let watcher = watcher.get_or_insert_with(new);
        let findings = watcher.advance(&|| stop.is_due());
        context.metrics.tasks.set_position(NAME, watcher.position());
        match findings {
            Ok(findings) => {
                is_behind = findings.is_behind;
                let open = findings.accidents.iter().rev().filter(|one| one.undone != Undone::Yes);
                accidents.replace(context, open.map(|accident| of_accident(context, accident)));
                incidents.replace(context, findings.incidents.iter().rev().map(of_incident));
            }
            Err(error) => tracing::warn!(%error, "cannot look for accidents in the newest binlogs"),
        }
    }
}

fn of_accident(context: &Context, accident: &Accident) -> Alert {
    Alert {
        table: accident.table.clone(),
        kind: accident.kind.name(),
        commit_ts: accident.record.commit_ts,
        command: accident.command(&source_flags(context, accident)),
    }
}

fn of_incident(incident: &Incident) -> Alert {
    Alert {
        table: incident.tables().first().map(ToString::to_string).unwrap_or_default(),
        kind: if incident.ddls.is_empty() { "loop" } else { "migration" },
        commit_ts: incident.first(),
        command: RESCUE_COMMAND.to_owned(),
    }
}

impl Series {
    /// Clears the series left behind by a watcher that panicked.
    fn new(gauges: &IntGaugeVec) -> Self {
        gauges.reset();
        Series { gauges: gauges.clone(), shown: Vec::new() }
    }

    fn replace(&mut self, context: &Context, newest_first: impl Iterator<Item = Alert>) {
        let old = std::mem::take(&mut self.shown);
        for Alert { table, kind, commit_ts, command } in newest_first.take(MAX_SHOWN) {
            let cluster = context.cluster.to_string();
            let node = context.node.id().to_string();
            let labels = [cluster, node, table, kind.to_owned(), commit_ts.to_string(), command];
            self.gauges.with_label_values(&labels).set((commit_ts.ts().physical() / 1000) as i64);
            self.shown.push(labels);
        }
        for labels in old.iter().filter(|labels| !self.shown.contains(labels)) {
            let _ = self.gauges.remove_label_values(labels);
        }
    }
}

/// The flags that reparo needs to read from the cluster's pumps. TLS file paths are those on this
/// host.
fn source_flags(context: &Context, accident: &Accident) -> String {
    let settings = &context.settings;
    let cluster_dir = settings.cluster_dir.clone().unwrap_or_default();
    let mut flags = cluster_flags(&settings.pd_urls, &cluster_dir, &settings.security);
    let mut selections = context.other_captures.lock().selections();
    selections.push(settings.captured_tables.clone());
    if let Some(tables) = tables_to_name(&selections, &accident.table) {
        flags += &format!(" -table {}", shell_word(&tables));
    }
    flags
}

/// The value of `-table` for an undo in `hit_table`. It lists the tables of all pumps, because the
/// transaction may have changed any of them. Returns `None` if the pumps together capture all
/// tables.
fn tables_to_name(selections: &[TableList], hit_table: &str) -> Option<String> {
    if selections.iter().any(TableList::is_all) {
        return None;
    }
    uncovered(&TableList::default(), selections)?;
    let mut names: BTreeSet<&str> =
        selections.iter().flat_map(TableList::entries).map(String::as_str).collect();
    // `-table` cannot express exclusions.
    if selections.iter().any(TableList::has_exclusions) {
        names.retain(|name| {
            TableList::parse(&[], &[(*name).to_owned()])
                .is_ok_and(|list| uncovered(&list, selections).is_none())
        });
        names.insert(hit_table);
    }
    Some(Vec::from_iter(names).join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undo_names_the_tables_of_all_pumps() {
        for (labels, expected) in [
            (&["a.*"][..], Some("a.*")),
            (&["b.*", "a.*", "a.*"], Some("a.*,b.*")),
            (&["a.*", "all tables, except a.*"], None),
            (&["a.*, except a.big", "b.*"], Some("a.hit,b.*")),
        ] {
            let parse = |label: &&str| TableList::from_label(Some(label)).unwrap();
            let selections: Vec<_> = labels.iter().map(parse).collect();
            assert_eq!(tables_to_name(&selections, "a.hit").as_deref(), expected, "{labels:?}");
        }
    }
}
