//! Opens the binlog range in which `reparo rescue` searches for incidents. It normally covers all
//! tables, because a transaction may also change tables outside the selection. TiKV has no binlog
//! index and would scan every region, so only the selected databases are read from it.

use anyhow::Result;
use binlog_anomaly::incidents::{ChosenRuns, Incident};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Event, TableFilter};
use binlog_inspect::incidents::SEARCH_MILLIS;
use binlog_range::{CheckedRange, RangeSettings, Source};
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_types::{CommitTs, Range, RecordId};

use crate::cluster::{Cluster, all_tables};
use crate::source_errors::explained;

pub(super) const NOTE_ON_DATABASES: &str = "TiKV has sent only the rows of the selected databases. \
    A plan also shows what its transactions have changed in others.";

/// The patterns of the databases whose rows the list covers, or an empty list for all databases.
pub(super) fn only_databases(cluster: &Cluster) -> Vec<String> {
    let asked = &cluster.settings.range;
    if asked.source != Source::Tikv {
        return Vec::new();
    }
    let lists = asked.tables.lists();
    let of_tables = lists.do_tables.iter().map(|(database, _)| database);
    lists.do_dbs.iter().chain(of_tables).cloned().collect()
}

pub(super) async fn open_range(cluster: &Cluster) -> Result<CheckedRange> {
    let asked = &cluster.settings.range;
    let now = cluster.now().await?;
    let through = asked.bounds.through.map_or(now, |stop| stop.min(now));
    let after = match asked.bounds.after {
        CommitTs::ZERO => through.ts().minus_millis(SEARCH_MILLIS).into(),
        after => after,
    };
    let tables = TableFilter::user_tables(&only_databases(cluster), &[], &[], &[])?;
    let settings = RangeSettings {
        required_names: asked.required_names.clone(),
        ..cluster.range(Range { after, through }, tables.with_undo_marks())
    };
    let mut source = CheckedRange::open_with_gaps_until_stop(&settings).await.map_err(explained)?;
    // The DDLs of all databases are available, and a migration may span several.
    source.select_tables(all_tables()?);
    Ok(source)
}

/// Adds the changes that the transactions of `incident` made outside [`only_databases`]. Otherwise,
/// rescuing part of the incident would count as rescuing all of it.
pub(super) async fn add_other_tables(
    cluster: &Cluster,
    incident: &mut Incident,
    context: &Context,
) -> Result<()> {
    if incident.run.records.is_empty() {
        return Ok(());
    }
    let settings = cluster.range(incident.range(), all_tables()?);
    let source = CheckedRange::open_until_stop(&settings).await?;
    let mut reader = source.open_reader().await?;
    let mut whole = ChosenRuns::default();
    read_events(source.range, &mut reader, "reading the other databases", context, |event| {
        let Event::Transaction(txn) = event else { return Ok(true) };
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if incident.run.records.binary_search(&record).is_ok() {
            whole.add(txn);
        }
        Ok(true)
    })
    .await?;
    let known = incident.tables();
    for mut run in whole.finish() {
        run.rows.retain(|effect, _| !known.contains(&effect.table));
        for (effect, rows) in run.rows {
            *incident.run.rows.entry(effect).or_default() += rows;
        }
        run.samples.retain(|sample| !known.contains(&QualifiedName::of(&sample.table)));
        incident.run.samples.extend(run.samples);
    }
    Ok(())
}
