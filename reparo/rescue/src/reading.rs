//! Reads the binlogs that a rescue's plans need, and has `binlog_row_history` compute each row's
//! *target*: its state without the changes that the plans label as mistakes.
//!
//! A plan is *own* if the current command executes it. It is *settled* if it is unrelated to the
//! own plans, or if its history is incomplete: its mistakes and writes then count as kept changes.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_anomaly::incidents::HarmfulDdl;
use binlog_catalog::TableFilter;
use binlog_catalog::names::QualifiedName;
use binlog_range::{CheckedRange, Error as RangeError, Selection};
use binlog_row_changes::side_table::CopiedTable;
use binlog_row_history::{History, Inputs, Plan, Targets};
use binlog_runner::Context;
use binlog_runner::read_events::read_batches;
use binlog_types::{CommitTs, Range};
use binlog_undo_ddl::{parts, read_copied_tables};

use crate::cluster::{Cluster, filter_of};
use crate::plans::Plans;
use crate::source_errors::explained;

/// A reader must start before a DDL's job to learn the table's previous definition. The first of
/// these margins that the source allows is used.
const JOB_MILLIS: [u64; 3] = [60_000, 5000, 0];

/// The targets as of one timestamp.
pub(crate) struct Reading {
    pub(crate) targets: Targets,
    pub(crate) through: CommitTs,
    /// An earlier run changed rows, but its writes are missing from the binlogs.
    pub(crate) has_unseen_run: bool,
    /// Some parent, child or side tables are not captured by any pump.
    pub(crate) lacks_relatives: bool,
}

type Names = BTreeSet<QualifiedName>;

/// `own` holds the indexes into `plans` of the plans that the current command executes.
pub(crate) async fn read(
    cluster: &mut Cluster,
    plans: &mut Plans,
    own: &[usize],
    through: CommitTs,
    context: &Context,
) -> Result<Reading> {
    collect(cluster, plans, own, &[], through, context).await?.into_reading(context)
}

/// A history, and the fields of its [`Reading`] other than the targets.
pub(crate) struct Collected {
    pub(crate) history: History,
    through: CommitTs,
    has_unseen_run: bool,
    lacks_relatives: bool,
}

/// The first half of [`read`]. The `foreseen` DDLs count as mistakes even though their undos have
/// not begun.
pub(crate) async fn collect(
    cluster: &mut Cluster,
    plans: &mut Plans,
    own: &[usize],
    foreseen: &[&HarmfulDdl],
    through: CommitTs,
    context: &Context,
) -> Result<Collected> {
    let mut renamed = Names::new();
    loop {
        let inputs =
            Inputs { tables: renamed.clone(), ..inputs_of(cluster, foreseen, context).await? };
        let found = read_history(cluster, plans, own, inputs, through, context).await?;
        match found.history.missing_tables() {
            missing if missing.is_empty() => return Ok(found),
            missing => renamed.extend(missing),
        }
    }
}

impl Collected {
    pub(crate) fn into_reading(self, context: &Context) -> Result<Reading> {
        let Collected { history, through, has_unseen_run, lacks_relatives } = self;
        let targets = Targets::of(history, &context.masks)?;
        ensure!(
            !targets.remarks.has_empty_part,
            "-table and -where select no row of this incident"
        );
        Ok(Reading { targets, through, has_unseen_run, lacks_relatives })
    }
}

/// The inputs that come from the database.
async fn inputs_of(
    cluster: &mut Cluster,
    foreseen: &[&HarmfulDdl],
    context: &Context,
) -> Result<Inputs> {
    let mut inputs = Inputs { memory: cluster.settings.memory.clone(), ..Inputs::default() };
    if !cluster.session.is_sqlite() {
        inputs.foreign_keys = cluster.session.enforced_foreign_keys().await?;
        inputs.copies = read_copied_tables(&mut cluster.session).await?;
        let pd = cluster.settings.range.cluster.pd().await?;
        inputs.compares_bytes = context.old_collations || binlog_cluster::compares_bytes(pd).await;
    }
    for HarmfulDdl { ddl, tables, .. } in foreseen {
        for table in tables {
            let id = table.table.id;
            if inputs.copies.iter().any(|copy| (copy.job, copy.table) == (ddl.job_id, id)) {
                continue;
            }
            inputs.copies.push(CopiedTable::foreseen(ddl.job_id, ddl.commit_ts, id));
            if !cluster.session.has_table(&table.schema, &table.table.name).await? {
                inputs.foreign_keys.extend(parts::enforced_keys(table));
            }
        }
    }
    Ok(inputs)
}

async fn read_history(
    cluster: &mut Cluster,
    plans: &mut Plans,
    own: &[usize],
    mut inputs: Inputs,
    through: CommitTs,
    context: &Context,
) -> Result<Collected> {
    let related = related_plans(&plans.all, own, &inputs);
    inputs.tables = &inputs.with_relatives(&tables_of(&plans.all, &related)) | &inputs.tables;
    let opened = open(cluster, &plans.all, [own, &related], &inputs, through).await?;
    let Opened { source, tables, lacks_relatives } = opened;
    inputs.is_captured = source.feed.is_captured();
    for at in 0..plans.all.len() {
        let plan = &plans.all[at];
        let is_whole =
            plan.first > source.range.after && (inputs.is_captured || !plan.needs_capture);
        if !related.contains(&at) || !is_whole && !own.contains(&at) {
            inputs.settled.push(plan.clone());
            continue;
        }
        plans.load_transactions(&mut cluster.session, at).await?;
        inputs.own.extend(own.contains(&at).then_some(inputs.plans.len()));
        inputs.plans.push(plans.all[at].clone());
    }

    let mut history = History::new(inputs);
    let selection = Selection { tables, ..Selection::default() };
    let all = TableFilter::default().with_undo_marks();
    let mut reader = source.feed.open_selective_reader(source.range, all, selection).await?;
    read_batches(source.range, &mut reader, "reading the history", context, |batch| {
        batch.events.iter().try_for_each(|event| history.add_event(event))?;
        batch.remarks.doubts.iter().for_each(|doubt| history.add_doubt(doubt));
        Ok(true)
    })
    .await?;
    if let Some(gap) = reader.gaps().first() {
        bail!("binlogs are missing: {gap}");
    }
    drop(reader);
    if let Some(missing) = history.missing_transaction() {
        bail!(
            "this source does not contain the transaction {} of the plan: check -from",
            missing.commit_ts
        );
    }
    let has_unseen_run = history.unseen_runs().any(|run| plans.undo(&run.id).is_some());
    Ok(Collected { history, through, has_unseen_run, lacks_relatives })
}

fn tables_of(all: &[Plan], positions: &[usize]) -> Names {
    positions.iter().flat_map(|at| &all[*at].tables).map(QualifiedName::folded).collect()
}

/// The plans whose mistakes or writes may be interleaved with those of this command's plans. All
/// other plans ended earlier or affect other databases. Table names are not compared, because they
/// may have changed.
fn related_plans(all: &[Plan], own: &[usize], inputs: &Inputs) -> Vec<usize> {
    let mut related = own.to_vec();
    loop {
        let plans = || related.iter().map(|at| &all[*at]);
        let start = plans().map(|plan| plan.first).min();
        let tables = inputs.with_relatives(&tables_of(all, &related));
        let is_near =
            |name: &QualifiedName| tables.iter().any(|one| one.database == name.folded().database);
        let is_related = |other: &Plan| {
            // A plan from release 0.3.0 lists no tables.
            let may_share = match other.tables.is_empty() {
                true => !other.transactions.is_empty(),
                false => tables.is_empty() || other.tables.iter().any(is_near),
            };
            may_share && other.ended_at.is_none_or(|end| Some(end) >= start)
                || plans().any(|plan| plan.shared.contains(&other.id))
        };
        let found = Vec::from_iter(
            (0..all.len()).filter(|at| !related.contains(at) && is_related(&all[*at])),
        );
        if found.is_empty() {
            return related;
        }
        related.extend(found);
    }
}

struct Opened {
    source: CheckedRange,
    tables: TableFilter,
    lacks_relatives: bool,
}

/// Opens the history from the start of the oldest related plan, or else of the oldest one that GC
/// has left intact.
async fn open(
    cluster: &Cluster,
    all: &[Plan],
    [own, related]: [&[usize]; 2],
    inputs: &Inputs,
    through: CommitTs,
) -> Result<Opened> {
    let latest = own.iter().map(|at| all[*at].first).min().unwrap_or(through);
    let mut starts = BTreeSet::new();
    for plan in related.iter().map(|at| &all[*at]) {
        let margins = if plan.ddls.is_empty() { &[0] } else { &JOB_MILLIS[..] };
        let before =
            |millis: &u64| plan.first.ts().prev().min(plan.first.ts().minus_millis(*millis));
        starts
            .extend(margins.iter().map(before).chain([plan.first.ts().prev()]).map(CommitTs::from));
    }
    let names_tables = own.iter().all(|at| !all[*at].tables.is_empty());
    let mut last_error = None;
    for after in starts.into_iter().filter(|after| *after < latest) {
        let copies = inputs.copies.iter().filter(|copy| copy.commit_ts > after && copy.rows > 0);
        let wanted = copies.map(|copy| copy.side.clone()).chain(inputs.tables.clone()).collect();
        for (names, lacks_relatives) in [(wanted, false), (tables_of(all, own), true)] {
            let tables = if names_tables { filter_of(names)? } else { TableFilter::default() };
            let settings = cluster.range(Range { after, through }, tables.clone());
            match CheckedRange::open(&settings).await {
                Ok(source) => return Ok(Opened { source, tables, lacks_relatives }),
                Err(error) if lacks_history(&error) => last_error = Some(explained(error)),
                Err(error) => return Err(explained(error)),
            }
        }
    }
    Err(last_error.context("there is no plan")?)
        .context("a part of this incident's history is gone")
}

fn lacks_history(error: &RangeError) -> bool {
    matches!(
        error,
        RangeError::NotCaptured { .. }
            | RangeError::Purged { .. }
            | RangeError::Gap { .. }
            | RangeError::StartsBeforePumps { .. }
            | RangeError::StartsBeforeTikv { .. }
    )
}

/// If reading failed because a stopped pump's data directory ends before the present, returns where
/// it ends.
pub(crate) fn end_of_source(error: &anyhow::Error) -> Option<CommitTs> {
    let RangeError::EndsAboveWatermark { watermark, .. } = error.downcast_ref()? else {
        return None;
    };
    Some(*watermark)
}

impl Reading {
    /// Refuses to revert a plan whose writes also skipped the mistakes of a settled plan, whose
    /// history is gone.
    pub(crate) fn check_revert(&self) -> Result<()> {
        let Some(id) = self.targets.inputs().lost_plan().map(str::to_owned) else { return Ok(()) };
        bail!(
            "this rescue shares rows with that of {id}, whose history is gone. So it cannot be \
             reverted, and nothing was changed"
        )
    }
}
