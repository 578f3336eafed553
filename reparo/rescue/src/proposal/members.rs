//! Merges several incidents into one for a joint *survey*, which decides which of the surrounding
//! transactions are mistakes, and afterward distributes the mistakes among the incidents. The
//! *members* of an incident are its transactions and DDLs.

use std::collections::BTreeSet;

use binlog_anomaly::incidents::{Incident, Run};
use binlog_txn_correlation::{Group, Label, Reason, Survey};
use binlog_types::RecordId;

/// `near` is sorted, and not empty.
pub(super) fn joined_incident(near: &[Incident]) -> Incident {
    let mut all = near[0].clone();
    for Incident { run, ddls, .. } in &near[1..] {
        all.ddls.extend_from_slice(ddls);
        all.run.records.extend(&run.records);
        all.run.possible_ends.extend(&run.possible_ends);
        all.run.rows.extend(run.rows.clone());
    }
    for records in [&mut all.run.records, &mut all.run.possible_ends] {
        records.sort_unstable();
        records.dedup();
    }
    all
}

/// Each incident keeps those of its members that are mistakes. The first incident also receives the
/// mistakes that belong to none of them.
pub(super) fn with_mistakes(near: &[Incident], survey: &Survey) -> Vec<Incident> {
    let all = BTreeSet::from_iter(near.iter().flat_map(Incident::transactions));
    let each = near.iter().enumerate().map(|(position, incident)| {
        let own = BTreeSet::from_iter(incident.transactions());
        decided_incident(incident, survey, |one| {
            own.contains(one) || position == 0 && !all.contains(one)
        })
    });
    each.collect()
}

/// The DDLs of `incident`, and the transactions of the groups that are mistakes.
fn decided_incident(
    incident: &Incident,
    survey: &Survey,
    is_own: impl Fn(&RecordId) -> bool,
) -> Incident {
    let mut run = Run {
        unlisted: incident.run.unlisted,
        samples: incident.run.samples.clone(),
        ..Run::default()
    };
    for group in survey
        .groups
        .iter()
        .filter(|group| group.label == Label::Mistake && group.run.records.iter().any(&is_own))
    {
        run.records.extend(group.run.records.iter().filter(|one| is_own(one)));
        run.whole_tables.extend(group.run.whole_tables.clone());
        for (effect, rows) in &group.run.rows {
            *run.rows.entry(effect.clone()).or_default() += rows;
        }
    }
    // Keep members that the survey did not see, so that reading the history fails on them.
    let mut unseen = BTreeSet::from_iter(incident.transactions());
    for record in survey.groups.iter().flat_map(|group| &group.run.records) {
        unseen.remove(record);
    }
    if !unseen.is_empty() {
        run.records.extend(unseen);
        run.rows.extend(incident.run.rows.clone());
    }
    run.records.sort_unstable();
    // The survey may have found the end of a loop that was too long for the list.
    let is_alike = |one: &&Group| {
        one.label == Label::Mistake
            && one.reason != Reason::Named
            && one.run.rows.keys().eq(incident.run.rows.keys())
    };
    let found = survey.groups.iter().filter(is_alike).map(|one| one.run.records.len() as u64);
    run.unlisted = run.unlisted.saturating_sub(found.sum());
    let mut ddls = incident.ddls.clone();
    for harmful in &mut ddls {
        if !harmful.load.records.iter().all(|one| run.records.binary_search(one).is_ok()) {
            harmful.load = Run::default();
        }
    }
    Incident { run, ddls, undone: incident.undone }
}
