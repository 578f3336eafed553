//! Reads the groups of a list: all transactions of the selected tables, or the transactions that
//! `-find` matches.

use std::collections::HashSet;

use anyhow::Result;
use binlog_anomaly::incidents::Run;
use binlog_catalog::{Event, RowChange};
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_runner::read_events::read_batches;
use binlog_txn_correlation::{GroupId, Limits, ListedGroup, Timeline};
use binlog_types::{CommitTs, Range, RecordId, SourceGap};

use crate::samples::Samples;
use crate::settings::RescueSettings;

#[derive(Clone, Copy)]
pub(super) struct GroupReader<'a> {
    pub(super) source: &'a CheckedRange,
    pub(super) settings: &'a RescueSettings,
    pub(super) context: &'a Context,
}

pub(super) struct Groups {
    pub(super) shown: Vec<Run>,
    pub(super) other_groups: usize,
    pub(super) other_transactions: u64,
    /// The number of transactions evicted from the timeline, and the oldest commit_ts that remains.
    pub(super) forgotten: Option<(u64, CommitTs)>,
    pub(super) gaps: Vec<SourceGap>,
}

struct Reading {
    timeline: Timeline,
    samples: Samples,
    gaps: Vec<SourceGap>,
}

impl GroupReader<'_> {
    /// Returns the first `count` groups, excluding those whose transactions are all in `listed`.
    pub(super) async fn list(self, count: usize, listed: &HashSet<RecordId>) -> Result<Groups> {
        let Reading { timeline, mut samples, gaps } =
            self.read(self.source.range, |_| true).await?;
        let mut groups = timeline.groups(self.source.range);
        groups.retain(|group| !timeline.records(group).all(|record| listed.contains(&record)));
        if self.context.find.is_none() {
            ListedGroup::sort_by_likelihood(&mut groups);
        }
        let others = groups.split_off(count.min(groups.len()));
        let mut shown = Vec::from_iter(groups.iter().map(|group| timeline.describe(group)));
        samples
            .fill(shown.iter_mut().collect(), self.source, |one| self.selects(one), self.context)
            .await?;
        Ok(Groups {
            shown,
            other_groups: others.len(),
            other_transactions: others.iter().map(ListedGroup::transactions).sum(),
            forgotten: Some(timeline.forgotten).filter(|count| *count > 0).zip(timeline.first()),
            gaps,
        })
    }

    /// Finds a group by its ID, reading only as far as the group extends.
    pub(super) async fn find(self, id: &GroupId) -> Result<Option<Run>> {
        if !self.source.range.contains(id.first) {
            return Ok(None);
        }
        let range = Range { after: id.first.ts().prev().into(), ..self.source.range };
        let Reading { timeline, mut samples, .. } =
            self.read(range, |timeline| timeline.narrow_to(id)).await?;
        let mut run = timeline.find_group(id);
        samples
            .fill(run.iter_mut().collect(), self.source, |one| self.selects(one), self.context)
            .await?;
        Ok(run)
    }

    fn selects(self, change: &RowChange) -> bool {
        let Context { find, masks, .. } = self.context;
        find.as_ref().is_none_or(|text| text.column_in(change, masks).is_some())
            && self.settings.range.tables.allows(&change.table.schema, &change.table.table.name)
    }

    async fn read(
        self,
        range: Range,
        needs_more: impl Fn(&mut Timeline) -> bool,
    ) -> Result<Reading> {
        let mut reader = self.source.open_selective_reader(range, Vec::new(), None).await?;
        if let Some(text) = &self.context.find {
            text.speed_up(&mut reader);
        }
        let mut timeline = Timeline::new(Limits::OF_LISTS, Vec::new());
        let mut samples = Samples::default();
        read_batches(range, &mut reader, "searching", self.context, |batch| {
            for event in &batch.events {
                if let Event::Transaction(txn) = event {
                    let is_selected = txn.changes.iter().any(|one| self.selects(one));
                    timeline.add_transaction(txn, is_selected);
                    samples.offer(txn, |one| is_selected && self.selects(one));
                }
            }
            Ok(needs_more(&mut timeline))
        })
        .await?;
        timeline.end_transaction();
        Ok(Reading { timeline, samples, gaps: reader.gaps().to_vec() })
    }
}
