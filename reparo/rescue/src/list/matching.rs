//! Applies `-where` to the list. This also finds mistakes that look like normal workload, such as a
//! job that ran twice.

use std::collections::BTreeMap;

use anyhow::Result;
use binlog_anomaly::incidents::{ChosenRuns, Incident, MAX_PAUSE_MILLIS, Run};
use binlog_catalog::Event;
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_selection::change_filter::ChangeFilter;
use binlog_sql_client::Session;
use binlog_types::{Range, RecordId};
use sha2::{Digest as _, Sha256};

use crate::plans;
use crate::settings::RescueSettings;

const MAX_TRANSACTIONS: usize = 1 << 20;
/// Each period costs one read of all tables.
const MAX_PERIODS: usize = 20;

/// The transactions that changed rows matching `-table` and `-where`, with the number of such rows.
pub(crate) struct Matches(BTreeMap<RecordId, usize>);

impl Matches {
    /// Returns `None` if there are too many matches.
    pub(crate) async fn find(
        source: &CheckedRange,
        settings: &RescueSettings,
        context: &Context,
    ) -> Result<Option<Self>> {
        let mut filter = ChangeFilter::new(Vec::new(), settings.condition.clone());
        let mut reader =
            source.feed.open_reader(source.range, settings.range.tables.clone()).await?;
        let mut records = BTreeMap::new();
        // A table may have had the condition's columns for only part of the range.
        let mut misfit = None;
        read_events(source.range, &mut reader, "looking for these rows", context, |event| {
            let Event::Transaction(txn) = event else { return Ok(true) };
            let selected = txn.changes.iter().filter(|change| {
                filter.selects(txn, change).unwrap_or_else(|error| {
                    misfit = Some(error);
                    false
                })
            });
            if let rows @ 1.. = selected.count() {
                // A large transaction arrives as several events.
                let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
                *records.entry(record).or_default() += rows;
            }
            Ok(records.len() <= MAX_TRANSACTIONS)
        })
        .await?;
        match misfit {
            Some(error) if records.is_empty() => Err(error.into()),
            _ => Ok((records.len() <= MAX_TRANSACTIONS).then_some(Matches(records))),
        }
    }

    /// Whether `incident` may have changed a matching row.
    pub(crate) fn may_include(&self, incident: &Incident) -> bool {
        !incident.ddls.is_empty() || incident.members().any(|member| self.0.contains_key(&member))
    }

    /// The number of matching rows that `incident` changed.
    pub(crate) fn rows_of(&self, incident: &Incident) -> usize {
        incident.run.records.iter().filter_map(|record| self.0.get(record)).sum()
    }

    pub(crate) fn remove(&mut self, incident: &Incident) {
        for member in incident.members() {
            self.0.remove(&member);
        }
    }

    /// Groups the transactions by time, by shape, and by the plan that contains them.
    pub(crate) async fn into_runs(
        self,
        source: &CheckedRange,
        session: &mut Session,
        notes: &mut Vec<String>,
        context: &Context,
    ) -> Result<Vec<Run>> {
        let records = Vec::from_iter(self.0.keys().copied());
        let millis = |record: &RecordId| record.commit_ts.ts().physical();
        let periods: Vec<&[RecordId]> =
            records.chunk_by(|one, next| millis(next) - millis(one) <= MAX_PAUSE_MILLIS).collect();
        if periods.len() > MAX_PERIODS {
            notes.push(
                "-where also selects earlier transactions. Give -stop to see them.".to_owned(),
            );
        }
        let mut runs = Vec::new();
        for period in &periods[periods.len().saturating_sub(MAX_PERIODS)..] {
            let range = Range {
                after: period[0].commit_ts.ts().prev().into(),
                through: period[period.len() - 1].commit_ts,
            };
            // The account may not yet have the privilege to read the plans.
            let owners = plans::owners(session, range).await.unwrap_or_default();
            let mut reader = source.open_selective_reader(range, Vec::new(), None).await?;
            let mut by_owner: BTreeMap<Option<&String>, ChosenRuns> = BTreeMap::new();
            read_events(range, &mut reader, "reading their transactions", context, |event| {
                let Event::Transaction(txn) = event else { return Ok(true) };
                let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
                if period.binary_search(&record).is_ok() {
                    by_owner.entry(owners.get(&record)).or_default().add(txn);
                }
                Ok(true)
            })
            .await?;
            runs.extend(by_owner.into_values().flat_map(ChosenRuns::finish).map(with_choice));
        }
        for run in &mut runs {
            run.matching_rows = run.records.iter().map(|record| self.0[record]).sum();
        }
        Ok(runs)
    }
}

/// Adds a digest of the transactions to the run's ID. The digest is persisted, so its input must
/// not change.
fn with_choice(run: Run) -> Run {
    let mut digest = Sha256::new();
    for record in &run.records {
        digest.update(format!("{}-{} ", record.commit_ts, record.start_ts));
    }
    let digest = hex::encode(digest.finalize());
    Run { choice: Some(format!("-whole-{digest:.8}")), ..run }
}
