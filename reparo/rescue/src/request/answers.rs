//! Validates `-counters`, `-keep-newer` and `-new-ids`, and records the first two in a plan.
//!
//! An *answer* is the user's resolution for a column that changed again after the incident (the
//! mistake to undo). `-counters` reverses the incident's delta and keeps later increments, and
//! `-keep-newer` keeps the later value. `-new-ids` assigns new IDs to restored rows whose old IDs
//! have been reused.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use binlog_anomaly::incidents::{Incident, Verb};
use binlog_catalog::TableRef;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_row_history::{Answer, Plan, Resolution, whole_rows_of};
use binlog_undo_ddl::parts;

use crate::settings::RescueSettings;

pub(super) fn check_flags(settings: &RescueSettings) -> Result<()> {
    for name in &settings.keep_newer {
        ensure!(
            !settings.counters.iter().any(|counter| counter.is_same_name(name)),
            "-counters and -keep-newer both name {name}: choose one"
        );
    }
    Ok(())
}

pub(super) fn check(incidents: &[Incident], settings: &RescueSettings) -> Result<()> {
    let columns = Vec::from_iter(incidents.iter().flat_map(changed_columns));
    for (flag, names) in [("-counters", &settings.counters), ("-keep-newer", &settings.keep_newer)]
    {
        for name in names {
            ensure!(
                columns.iter().any(|column| column.is_same_name(name)),
                "{flag} {name}: the incident has changed no such DB.TABLE.COLUMN"
            );
        }
    }
    for name in &settings.new_ids {
        ensure!(
            may_give_new_ids(incidents, name),
            "-new-ids {name}: the incident has emptied no such DB.TABLE, has loaded rows into it, \
             or has harmed its children, too"
        );
    }
    check_flags(settings)
}

/// A DDL, an insert or a delete may lead to a conflict in any column of its table.
fn changed_columns(incident: &Incident) -> Vec<String> {
    let mut names = Vec::new();
    let mut whole = Vec::from_iter(incident.ddls.iter().flat_map(|harmful| &harmful.tables));
    let samples = incident.run.samples.iter();
    whole.extend(samples.filter(|one| Verb::of(one) != Verb::Update).map(|one| &one.table));
    for table in whole.into_iter().chain(&incident.run.whole_tables) {
        let name = QualifiedName::of(table);
        names.push(whole_rows_of(&name));
        names.extend(table.table.columns.iter().map(|column| format!("{name}.{}", column.name)));
    }
    for effect in incident.run.rows.keys() {
        names.push(whole_rows_of(&effect.table));
        names.extend(effect.columns.iter().map(|column| format!("{}.{column}", effect.table)));
    }
    names
}

/// Whether `-new-ids` is allowed for a table. It is not after a mistaken reload of the table,
/// because a loaded row with the same ID is the same row, or if restored children need the old IDs.
pub(crate) fn may_give_new_ids(incidents: &[Incident], name: &str) -> bool {
    let has_name = |table: &TableRef| QualifiedName::of(table).to_string().is_same_name(name);
    let ddls = || incidents.iter().flat_map(|incident| &incident.ddls);
    let mut emptied = ddls().filter(|one| one.load.records.is_empty()).flat_map(|one| &one.tables);
    let mut parents = ddls().flat_map(|one| &one.tables).flat_map(|one| parts::parents(&one.table));
    emptied.any(has_name) && !parents.any(|parent| parent.is_same_name(name))
}

/// Records the answers in `plan`. A revert also inherits the counters of its rescue.
///
/// `counted` is unrelated to counters: it holds the IDs of the plans that are not reverted. An
/// answer does not apply to a value that an incident outside these plans has also damaged.
pub(super) fn add(plan: &mut Plan, settings: &RescueSettings, counted: &BTreeSet<String>) {
    let mut counters = BTreeSet::from_iter(settings.counters.clone());
    if plan.is_reverted {
        let earlier = plan.answers.iter().filter(|one| one.resolution == Resolution::Counter);
        counters.extend(earlier.map(|one| one.column.clone()));
    }
    let kept = settings.keep_newer.iter().map(|column| (column, Resolution::KeepNewer));
    for (column, resolution) in kept.chain(counters.iter().map(|one| (one, Resolution::Counter))) {
        let counted = counted.clone();
        plan.answers.push(Answer { column: column.clone(), resolution, counted, through: None });
    }
}

fn is_contradicted(answer: &Answer, settings: &RescueSettings) -> bool {
    let other = match answer.resolution {
        Resolution::Counter => &settings.keep_newer,
        Resolution::KeepNewer => &settings.counters,
    };
    other.iter().any(|name| name.is_same_name(&answer.column))
}

/// After a revert, the user may answer differently.
pub(super) fn forget_contradicted(plan: &mut Plan, settings: &RescueSettings) {
    plan.answers.retain(|answer| !is_contradicted(answer, settings));
}

/// Reports the flags of this command that do not apply to rows that an earlier command resolved.
pub(crate) fn notes_on_earlier_answers(plan: &Plan, settings: &RescueSettings) -> Vec<String> {
    let earlier =
        plan.answers.iter().filter(|one| !plan.is_reverted && is_contradicted(one, settings));
    Vec::from_iter(earlier.map(|Answer { column, .. }| {
        format!(
            "NOTE: the earlier answer for {column} holds for its rows. To change it, -revert first"
        )
    }))
}
