//! Applies `-where` to the list. It also finds a mistake that looks like the application's work,
//! such as a job that has run twice.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use binlog_accidents::incidents::{ChosenRuns, Finder, Incident, MAX_PAUSE_MILLIS};
use binlog_catalog::Event;
use binlog_range::CheckedRange;
use binlog_task::Context;
use binlog_task::reading::read_events::read_events;
use binlog_task::selection::change_filter::ChangeFilter;
use binlog_types::{Range, RecordId};

use crate::settings::RescueSettings;

const MAX_TRANSACTIONS: usize = 1 << 20;
/// Each one costs a read of all tables.
const MAX_PERIODS: usize = 20;

/// The transactions that have changed a row which `-table` and `-where` select.
pub(crate) struct Matches(BTreeSet<RecordId>);

impl Matches {
    pub(crate) async fn find(
        source: &CheckedRange,
        settings: &RescueSettings,
        context: &Context,
    ) -> Result<Self> {
        let mut filter = ChangeFilter::new(Vec::new(), settings.condition.clone());
        let mut reader =
            source.feed.open_reader(source.range, settings.range.tables.clone()).await?;
        let mut records = BTreeSet::new();
        read_events(source.range, &mut reader, "looking for these rows", context, |event| {
            let Event::Transaction(txn) = event else { return Ok(true) };
            for change in &txn.changes {
                if filter.selects(txn, change)? {
                    records.insert(RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts });
                    break;
                }
            }
            Ok(records.len() <= MAX_TRANSACTIONS)
        })
        .await?;
        ensure!(
            records.len() <= MAX_TRANSACTIONS,
            "-where selects more than {MAX_TRANSACTIONS} transactions: give -start and -stop"
        );
        Ok(Matches(records))
    }

    /// Removes the members of `incident`. Returns whether it may have changed such a row.
    pub(crate) fn take(&mut self, incident: &Incident) -> bool {
        let taken = incident.members().filter(|member| self.0.remove(member)).count();
        taken > 0 || !incident.ddls.is_empty()
    }

    /// Groups the remaining transactions by their time and their shape, newest first.
    pub(crate) async fn into_incidents(
        self,
        source: &CheckedRange,
        finder: &Finder,
        notes: &mut Vec<String>,
        context: &Context,
    ) -> Result<Vec<Incident>> {
        let records = Vec::from_iter(self.0);
        let millis = |record: &RecordId| record.commit_ts.ts().physical();
        let mut periods =
            records.chunk_by(|one, next| millis(next) - millis(one) <= MAX_PAUSE_MILLIS).rev();
        let mut incidents = Vec::new();
        for period in periods.by_ref().take(MAX_PERIODS) {
            let range = Range {
                after: period[0].commit_ts.ts().prev().into(),
                through: period[period.len() - 1].commit_ts,
            };
            let mut reader = source.open_selective_reader(range, Vec::new(), None).await?;
            let mut runs = ChosenRuns::default();
            read_events(range, &mut reader, "reading their transactions", context, |event| {
                let Event::Transaction(txn) = event else { return Ok(true) };
                let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
                if period.binary_search(&record).is_ok() {
                    runs.add(txn);
                }
                Ok(true)
            })
            .await?;
            incidents.extend(finder.chosen(runs));
        }
        if periods.next().is_some() {
            notes.push(
                "-where also selects earlier transactions. Give -stop to see them.".to_owned(),
            );
        }
        Ok(incidents)
    }
}
