//! Shows recent accidents as a metric, so that an alert can name the table and the command.

use std::collections::BTreeSet;
use std::time::Duration;

use binlog_accidents::{Accident, Undone};
use binlog_catalog::TableList;
use binlog_cli::{cluster_flags, shell_word};
use binlog_index::AccidentWatcher;

use crate::context::{Context, SharedContext};
use crate::membership::selections::uncovered;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of exported accidents. Each one creates a series in Prometheus, and an alert.
const MAX_SHOWN: usize = 20;

/// The values of `cluster_id`, `node_id`, `table`, `accident`, `commit_ts` and `command`.
type Labels = [String; 6];

/// Runs until the pump stops.
pub(crate) async fn run(context: SharedContext) {
    let mut watcher = None;
    let mut shown = Vec::new();
    while context.stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await.is_some() {
        // A large record needs a temporary file, which must not take the last free space.
        if context.disk.shortage().is_some() {
            continue;
        }
        let store = context.store.clone();
        let index = context.history.index().clone();
        let stop = context.stop.clone();
        let reading = tokio::task::spawn_blocking(move || {
            let accidents = watcher
                .get_or_insert_with(|| Box::new(AccidentWatcher::new(store, index)))
                .advance(&|| stop.is_cancelled());
            (watcher, accidents)
        });
        let Ok((same_watcher, accidents)) = reading.await else { return };
        watcher = same_watcher;
        match accidents {
            Ok(accidents) => shown = export_series(&context, &accidents, &shown),
            Err(error) => tracing::warn!(%error, "cannot look for accidents in the newest binlogs"),
        }
    }
}

/// Exports a series for each recent accident that is not undone, and returns their labels. `old` is
/// the result of the previous call, whose outdated series are removed.
fn export_series(context: &Context, accidents: &[Accident], old: &[Labels]) -> Vec<Labels> {
    let gauges = &context.metrics.accidents;
    let mut shown = Vec::new();
    for accident in
        accidents.iter().rev().filter(|accident| accident.undone != Undone::Yes).take(MAX_SHOWN)
    {
        let commit_ts = accident.record.commit_ts;
        let command = accident.command(&source_flags(context, accident));
        let cluster = context.cluster.to_string();
        let node = context.node.id().to_string();
        let what = accident.kind.name().to_owned();
        let labels = [cluster, node, accident.table.clone(), what, commit_ts.to_string(), command];
        gauges.with_label_values(&labels).set((commit_ts.ts().physical() / 1000) as i64);
        shown.push(labels);
    }
    for labels in old.iter().filter(|labels| !shown.contains(labels)) {
        let _ = gauges.remove_label_values(labels);
    }
    shown
}

/// The flags with which reparo reads what the pumps have. The TLS files are those on this machine.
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

/// The value of `-table` for an undo in `hit_table`. It has the tables of all pumps, because the
/// transaction may have changed any of them. `None`: together, the pumps have all tables.
fn tables_to_name(selections: &[TableList], hit_table: &str) -> Option<String> {
    if selections.iter().any(TableList::is_all) {
        return None;
    }
    uncovered(&TableList::default(), selections)?;
    let mut names: BTreeSet<&str> =
        selections.iter().flat_map(TableList::entries).map(String::as_str).collect();
    // `-table` cannot except tables.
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
