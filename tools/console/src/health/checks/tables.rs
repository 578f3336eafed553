//! Reports the existing tables that are captured by no pump or by only one, and the tables whose
//! deletes are missing from the binlogs.

use std::collections::BTreeMap;

use binlog_cluster::NodeState;

use crate::health::finding::Findings;
use crate::health::finding::Severity::{Note, Problem, Warning};
use crate::health::selections::selection;
use crate::health::state::{Node, Pump, State};
use crate::health::words::{counted, first_few};

/// Who captures a table.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Risk<'a> {
    /// These pumps select it, but none of them records.
    AllDown(Vec<&'a str>),
    /// The pump that selects it is going offline.
    Closing(&'a str),
    NotSelected,
    /// Of the pumps that select it, only this one records.
    OnePump(&'a str),
}

pub(super) fn check(state: &State, findings: &mut Findings<'_>) {
    check_ttls(state, findings);
    if let Some(failure) = state.tables.names.failure() {
        let text = format!("It is not known which tables the pumps leave out: {failure}.");
        findings.add(Note, "not-checked", text, "A large schema needs a longer -timeout.");
    }
    let Some(names) = state.tables.names.given() else { return };
    let pumps: Vec<_> = state.pumps.iter().map(|node| (node, selection(node).filter())).collect();
    let mut tables: BTreeMap<Risk<'_>, Vec<String>> = BTreeMap::new();
    for (database, table) in names.iter() {
        let selecting = pumps.iter().filter_map(|(node, filter)| {
            filter.as_ref().is_none_or(|filter| filter.allows(database, table)).then_some(*node)
        });
        if let Some(risk) = risk(selecting) {
            tables.entry(risk).or_default().push(format!("{database}.{table}"));
        }
    }
    for (risk, names) in tables {
        let tables = format!("{}: {}", counted(names.len(), "table"), first_few(&names));
        match risk {
            Risk::AllDown(pumps) => findings.add(
                Problem,
                "tables-stopped",
                format!("No working pump captures {tables}."),
                format!(
                    "Restart pump {} before its -capture-gc-ttl ends. Until then, readers of \
                     these tables wait.",
                    pumps.join(" or ")
                ),
            ),
            Risk::Closing(pump) => findings.add(
                Problem,
                "tables-stopped",
                format!("Pump {pump} is going offline, and no working pump takes over {tables}."),
                "Give them to another pump. If no drainer needs them, add -force to offline-pump.",
            ),
            Risk::NotSelected => findings.add(
                Note,
                "tables-no-pump",
                format!("No pump selects {tables}."),
                "To replicate or restore them, add them to a pump with -db or -table. A pump with \
                 only -except also takes the tables of new databases. If a pump has just dropped \
                 them by mistake, run `binlogctl hold -for 2h` now: its log names the \
                 -capture-after with which a new pump fills the hole.",
            ),
            Risk::OnePump(pump) => findings.add(
                Note,
                "tables-one-pump",
                format!("Only pump {pump} captures {tables}."),
                "Their readers wait while it is down, unless a second pump captures them, too.",
            ),
        }
    }
}

fn check_ttls(state: &State, findings: &mut Findings<'_>) {
    if let Some(failure) = state.tables.with_ttl.failure() {
        let text = format!("It is not known which tables have a TTL: {failure}.");
        findings.add(Note, "not-checked", text, "A large schema needs a longer -timeout.");
    }
    let Some(tables) = state.tables.with_ttl.given().filter(|tables| !tables.is_empty()) else {
        return;
    };
    let names: Vec<String> =
        tables.iter().map(|(database, table)| format!("{database}.{table}")).collect();
    let text =
        format!("Binlogs do not include the rows that a TTL deletes in {}.", first_few(&names));
    let advice = "Replicas and restores keep these rows, and no undo restores them. Start the \
                  pumps with -capture to record the deletes.";
    findings.add(Warning, "tables-ttl", text, advice);
}

fn risk<'a>(selecting: impl Iterator<Item = &'a Node<Pump>>) -> Option<Risk<'a>> {
    let (mut recording, mut down) = (Vec::new(), Vec::new());
    let mut closing = None;
    for node in selecting {
        if node.entry.state == NodeState::Closing && node.server.answer.given().is_some() {
            closing = Some(Risk::Closing(node.entry.node_id.as_str()));
            continue;
        }
        let records = node.server.answer.given().is_some_and(|pump| pump.records(&node.entry));
        let names = if records { &mut recording } else { &mut down };
        names.push(node.entry.node_id.as_str());
    }
    match recording[..] {
        [] if down.is_empty() => closing.or(Some(Risk::NotSelected)),
        [] => Some(Risk::AllDown(down)),
        [pump] => Some(Risk::OnePump(pump)),
        _ => None,
    }
}
