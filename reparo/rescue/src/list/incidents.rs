//! Searches for incidents, and filters them by `-db`, `-table` and `-where`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use anyhow::Result;
use binlog_anomaly::MIN_ROWS;
use binlog_anomaly::incidents::{Effect, Finder, Incident, Verb};
use binlog_catalog::names::QualifiedName;
use binlog_inspect::incidents::{Search, search, warning_of_swap};
use binlog_range::CheckedRange;
use binlog_runner::Context;
use binlog_sql_client::definitions::small_tables;
use binlog_sql_client::names::mysql_table;
use binlog_types::local_time;

use super::matching::Matches;
use super::restores::Restores;
use crate::cluster::Cluster;

/// Changing half of a larger table is already anomalous by the absolute threshold.
const SMALL_TABLE_ROWS: u64 = 2 * MIN_ROWS;

pub(super) struct IncidentSearch<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) source: &'a CheckedRange,
    /// These incidents are returned even if a list would omit them.
    pub(super) ids: &'a [&'a String],
    pub(super) notes: &'a mut Vec<String>,
    pub(super) context: &'a Context,
}

impl IncidentSearch<'_> {
    /// Returns the incidents, newest first. With `-table`, they are followed by the table's small
    /// changes.
    pub(super) async fn run(mut self) -> Result<(Vec<Incident>, Search)> {
        let table_rows = self.rows_of_small_tables().await;
        let found = search(self.source, &table_rows, self.context).await?;
        let mut incidents = Vec::new();
        for incident in found.finder.incidents_with_repeated_writes(self.source.range) {
            if self.rests_on_old_statistics(&incident).await {
                continue;
            }
            // Earlier releases and `activity` print a single ID for DDLs in unrelated databases.
            match self.ids.contains(&&incident.id()) {
                true => incidents.push(incident),
                false => incidents.extend(found.finder.by_database(incident)),
            }
        }
        incidents.sort_by_key(|incident| Reverse(incident.first()));
        self.hide_restores(&mut incidents, &found).await;
        let finder = &found.finder;
        let settings = &self.cluster.settings;
        let allows =
            |name: &QualifiedName| settings.range.tables.allows(&name.database, &name.table);
        let swaps = finder.stale_swaps().iter().rev().filter(|swap| allows(&swap.table));
        self.notes.extend(swaps.map(warning_of_swap));
        self.notes.extend(finder.forgotten_through().map(|end| {
            format!(
                "This range has too many bursts of changes, so a loop before {} may be missing. To \
                 see it, give -stop {end}.",
                local_time(end.ts())
            )
        }));

        let is_selected = |incident: &Incident| incident.tables().iter().any(allows);
        let is_asked_for = |incident: &Incident| self.ids.contains(&&incident.id());
        let has_condition = settings.condition.is_some();

        incidents.retain(|one| {
            is_selected(one) && (!one.run.has_few_rows || has_condition || is_asked_for(one))
        });

        // Whether a change is large for its table depends on statistics that vary over time.
        let has_tables = !settings.range.required_names.tables.is_empty();
        let is_listed = |one: &Incident| {
            incidents
                .iter()
                .any(|large| large.run.records.binary_search(&one.run.records[0]).is_ok())
        };
        let mut small = finder.small_changes();
        small
            .retain(|one| (has_tables || is_asked_for(one)) && is_selected(one) && !is_listed(one));
        if !small.is_empty() && !has_condition {
            self.notes.push(format!(
                "{} of the entries are small changes, which may well be your application's.",
                small.len()
            ));
        }
        incidents.extend(small);

        let has_all = !self.ids.is_empty()
            && incidents.iter().filter(|one| is_asked_for(one)).count() == self.ids.len();
        if has_condition && !has_all {
            self.apply_condition(finder, &mut incidents).await?;
        }
        Ok((incidents, found))
    }

    async fn hide_restores(&mut self, incidents: &mut Vec<Incident>, found: &Search) {
        if self.cluster.settings.is_verbose || !self.ids.is_empty() || found.created.is_empty() {
            return;
        }
        let restores = Restores::read(&mut self.cluster.session).await;
        let own = incidents.extract_if(.., |one| restores.have_written(one, &found.created));
        if own.count() > 0 {
            let note =
                "The changes that `reparo restore` has replayed are left out. -v lists them.";
            self.notes.push(note.to_owned());
        }
    }

    /// The estimated row counts of small tables. Empty with `-where`, which lists all small changes
    /// anyway.
    async fn rows_of_small_tables(&mut self) -> BTreeMap<QualifiedName, u64> {
        if self.cluster.session.is_sqlite() || self.cluster.settings.condition.is_some() {
            return BTreeMap::new();
        }
        self.cluster.session.read(small_tables(SMALL_TABLE_ROWS)).await.unwrap_or_else(|error| {
            self.notes.push(format!("The changes of small tables may be missing: {error}"));
            BTreeMap::new()
        })
    }

    /// Whether an incident is anomalous only relative to a small table, although none of its tables
    /// is actually small. The statistics of a new or imported table report it as empty.
    async fn rests_on_old_statistics(&mut self, incident: &Incident) -> bool {
        let losses = Vec::from_iter(
            incident.run.rows.iter().filter(|(effect, _)| effect.verb != Verb::Insert),
        );
        if !(1..MIN_ROWS).contains(&losses.iter().map(|(_, rows)| **rows).sum()) {
            return false;
        }
        for (Effect { table, .. }, _) in losses {
            let name = mysql_table(&table.database, &table.table);
            let sql = format!("SELECT 1 FROM {name} LIMIT 1 OFFSET {SMALL_TABLE_ROWS}");
            // The table may be gone, or hidden from the account.
            if !self.cluster.session.fetch_texts(&sql).await.is_ok_and(|rows| !rows.is_empty()) {
                return false;
            }
        }
        true
    }

    async fn apply_condition(
        &mut self,
        finder: &Finder,
        incidents: &mut Vec<Incident>,
    ) -> Result<()> {
        let IncidentSearch { source, ids, context, .. } = *self;
        let Some(mut matches) = Matches::find(source, &self.cluster.settings, context).await?
        else {
            self.notes.push("-where matches too much to filter this list: give -start.".to_owned());
            return Ok(());
        };
        incidents.retain(|incident| matches.may_include(incident) || ids.contains(&&incident.id()));
        for incident in incidents.iter_mut() {
            incident.run.matching_rows = matches.rows_of(incident);
        }
        let large = finder.incidents_with_repeated_writes(source.range);
        large.iter().for_each(|one| matches.remove(one));
        let runs =
            matches.into_runs(source, &mut self.cluster.session, self.notes, context).await?;
        // A small change that also affects other rows is listed twice: once with only the matching
        // rows, and once as a whole.
        incidents.retain(|one| {
            one.run.rows.values().sum::<u64>() > one.run.matching_rows as u64
                || runs.iter().all(|whole| whole.records != one.run.records)
                || ids.contains(&&one.id())
        });
        incidents.extend(finder.chosen(runs.into_iter()));
        let large: HashSet<String> = large.iter().map(Incident::id).collect();
        incidents.sort_by_key(|one| (!large.contains(&one.id()), Reverse(one.first())));
        Ok(())
    }
}
