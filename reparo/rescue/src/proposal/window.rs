//! Reads a time window around an incident, and *surveys* it: `binlog_txn_correlation` groups
//! similar transactions, and labels each group as part of the mistake, as legitimate, or as a
//! question for the user.

use std::collections::BTreeSet;

use anyhow::Result;
use binlog_anomaly::incidents::Incident;
use binlog_catalog::{Event, RowChange};
use binlog_range::{CheckedRange, RangeSettings};
use binlog_row_history::Reference;
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_sql_client::definitions::all_foreign_keys;
use binlog_txn_correlation::{
    DeclaredKey, Group, Limits, Named, REACH_MILLIS, Survey, Timeline, survey,
};
use binlog_types::{CommitTs, Range, RecordId, SourceGap, Ts};

use crate::cluster::{Cluster, all_tables};
use crate::samples::Samples;

/// How much to read before and after the mistake. The first width that fits in memory is used.
const WIDTHS_MILLIS: [u64; 3] = [900_000, 90_000, 10_000];
/// The maximum number of times that the window is widened for a mistake that outgrows it.
const MAX_WIDENINGS: usize = 8;

/// The transactions of some databases in a range.
pub(super) struct Window {
    pub(super) source: CheckedRange,
    known: Range,
    timeline: Timeline,
    /// The transactions that contain the text of `-find`.
    found: Option<BTreeSet<RecordId>>,
    pub(super) samples: Samples,
    pub(super) gaps: Vec<SourceGap>,
    /// The DDLs that delete data.
    pub(super) ddls: Vec<(CommitTs, String)>,
}

pub(super) fn widened(range: Range, millis: u64) -> Range {
    let through = Ts::compose(range.through.ts().physical() + millis, 0);
    Range { after: range.after.ts().minus_millis(millis).into(), through: through.into() }
}

/// Reads nothing after `end`. Returns `None` if even the narrowest window has too many
/// transactions.
pub(super) async fn survey_around(
    cluster: &mut Cluster,
    named: Named<'_>,
    end: CommitTs,
    answer: impl Fn(&Group) -> Option<bool>,
    context: &Context,
) -> Result<Option<(Survey, Window)>> {
    let until_end = |range: Range| Range { through: range.through.min(end), ..range };
    let mut period = named.incident.range();
    let mut widths = &WIDTHS_MILLIS[..];
    let mut widenings = 0;
    while let [width, narrower @ ..] = widths {
        let range = until_end(widened(period, *width));
        // Dropping values only turns nearby groups into questions, whereas a narrow window misses
        // some groups entirely.
        let needs_values = narrower.len() > 1;
        let Some(window) = read(cluster, named.incident, range, needs_values, context).await?
        else {
            widths = narrower;
            continue;
        };
        let run = |answer: &dyn Fn(&Group) -> Option<bool>| {
            survey(
                &window.timeline,
                window.known,
                Named { found: window.found.as_ref(), ..named },
                answer,
            )
        };
        let has_room = |found: &Survey| {
            range.covers(until_end(widened(found.period, REACH_MILLIS.cast_unsigned())))
        };
        let mut found = run(&answer);
        // The window must not depend on the answers, or they would change the groups.
        if let Some(unanswered) = (!has_room(&found)).then(|| run(&|_| None))
            && !has_room(&unanswered)
            && !narrower.is_empty()
            && widenings < MAX_WIDENINGS
        {
            period = unanswered.period;
            widenings += 1;
            continue;
        }
        found.is_unfinished |= !has_room(&found);
        return Ok(Some((found, window)));
    }
    Ok(None)
}

/// Returns `None` if the range does not fit in a timeline.
async fn read(
    cluster: &mut Cluster,
    incident: &Incident,
    range: Range,
    needs_values: bool,
    context: &Context,
) -> Result<Option<Window>> {
    let keys = declared_keys(cluster).await?;
    let own = BTreeSet::from_iter(incident.tables().into_iter().map(|name| name.database));
    let pairs = keys.iter().map(|key| [&key.child.database, &key.parent.database]);
    let connected = pairs.filter(|pair| pair.iter().any(|name| own.contains(*name)));
    let databases = BTreeSet::from_iter(connected.flatten().chain(&own).cloned());
    let mut timeline = Timeline::new(Limits::OF_PLANS, keys);
    // All tables are read, because a transaction may reach into another database.
    let settings = RangeSettings { allow_gaps: true, ..cluster.range(range, all_tables()?) };
    let source = CheckedRange::open_with_gaps_until_stop(&settings).await?;

    let is_near = |change: &RowChange| databases.contains(&*change.table.schema);
    let fits = |timeline: &Timeline| {
        timeline.forgotten == 0 && !(needs_values && timeline.lacks_values_from.is_some())
    };
    let mut samples = Samples::default();
    let reach = widened(incident.range(), REACH_MILLIS.cast_unsigned());
    let mut ddls = Vec::new();
    let mut found = context.find.as_ref().map(|_| BTreeSet::new());
    let mut reader = source.open_reader().await?;
    read_events(source.range, &mut reader, "looking around", context, |event| {
        match event {
            Event::Transaction(txn) => {
                timeline.add_transaction(txn, txn.changes.iter().any(is_near));
                if let Some((text, found)) = context.find.as_ref().zip(found.as_mut())
                    && txn
                        .changes
                        .iter()
                        .any(|one| is_near(one) && text.column_in(one, &context.masks).is_some())
                {
                    found.insert(RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts });
                }
                if reach.contains(txn.commit_ts) {
                    samples.offer(txn, is_near);
                }
            }
            Event::Ddl(ddl) => {
                timeline.add_ddl(ddl);
                if databases.contains(&ddl.schema) && binlog_anomaly::incidents::loses_data(ddl) {
                    ddls.push((ddl.commit_ts, ddl.query.clone()));
                }
            }
        }
        Ok(fits(&timeline))
    })
    .await?;
    timeline.end_transaction();
    // The mistake may predate the oldest binlog, but no rescue could recover that part.
    let ends = source.gaps.iter().map(|one| one.gap.range).filter(|gap| gap.after <= range.after);
    let start = ends.map(|gap| gap.through).filter(|end| *end <= incident.range().after).max();
    let known = Range { after: start.unwrap_or_default().max(source.range.after), ..source.range };
    let inner_gaps = source.gaps.iter().filter(|one| one.gap.range.through > known.after);
    let gaps = inner_gaps.chain(reader.gaps()).cloned().collect();
    Ok(fits(&timeline).then_some(Window { source, known, timeline, found, samples, gaps, ddls }))
}

async fn declared_keys(cluster: &mut Cluster) -> Result<Vec<DeclaredKey>> {
    if cluster.session.is_sqlite() {
        return Ok(Vec::new());
    }
    let keys = cluster.session.read(all_foreign_keys()).await?;
    Ok(keys
        .iter()
        .map(|key| {
            let Reference { child, child_columns, parent, parent_columns } = key.into();
            DeclaredKey { child, child_columns, parent, parent_columns }
        })
        .collect())
}
