//! Reads the binlogs that an undo needs, and feeds them to the planner.

use binlog_catalog::{Event, TableFilter};
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_hints::common_flags::CommonFlags;
use binlog_index::Lookup;
use binlog_range::{CheckedRange, RangeSettings, ReadBytes, RowKey, Selection};
use binlog_row_changes::split_updates::Pairing;
use binlog_runner::Context;
use binlog_runner::read_events::read_batches;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_types::{ClusterId, CommitTs, Doubt, Range, SourceGap, StartTs, TransactionId};

use super::database::EarlierRun;
use super::planning::builder::UndoBuilder;
use super::planning::dependents::DependentSearch;
use super::planning::plan::UndoPlan;
use super::planning::rules::PlanVersion;
use super::planning::selector::{Selector, UndoScope};
use super::report::UndoReport;
use super::settings::UndoSettings;
use crate::cascades::{CascadeCheck, Cascades};

/// Limits the size of a request. With more transactions, the undo asks for their whole range.
const MAX_LOOKUPS: usize = 2000;

/// The changes to undo, and where they come from.
pub(super) struct SelectedChanges {
    pub(super) plan: UndoPlan,
    pub(super) range: Range,
    pub(super) cluster: ClusterId,
}

/// Reads the range of `range_settings`, and all later binlogs: as far as an interrupted run did, or
/// up to `settings.conflicts_through`, or else up to the newest one.
pub(super) async fn read_changes(
    settings: &UndoSettings,
    options: UndoOptions,
    range_settings: &RangeSettings,
    earlier_run: &EarlierRun,
    context: &Context,
) -> Result<SelectedChanges, Error> {
    let UndoOptions { by_column, with_dependents, .. } = options;
    if earlier_run.planner == PlanVersion::NetChanges && (by_column || with_dependents) {
        return Err(UndoError::PlanChanged.into());
    }
    // A dependent may have changed any table.
    let tables =
        if with_dependents { TableFilter::default() } else { settings.range.tables.clone() };
    let wanted = RangeSettings { tables: tables.clone(), ..range_settings.clone() };
    let named = settings.transactions.iter().map(|id| CommitTs::new(id.earliest_commit()));
    let seen = earlier_run.conflicts_through.or(settings.conflicts_through);
    let source = if wanted.bounds.through.is_some() && seen.is_some() {
        // Both ends are known, so the source need not reach the present.
        CheckedRange::open_with_cascades(&wanted).await?
    } else {
        CheckedRange::open_for_undo(&wanted, named.max()).await?
    };
    let feed = &source.feed;
    let through = seen.unwrap_or_else(|| feed.newest_commit_ts()).max(source.range.through);
    // If binlogs at the start are purged, `source.range` begins later. Check from the requested
    // start, so that the report lists them as a gap.
    let after = source.requested_range.after.min(source.range.after);
    let (range, gaps) = feed.check(Range { after, through }, settings.range.allow_gaps)?;
    feed.wait_for_watermark(range.through).await?;

    let cluster = &settings.range.cluster;
    let compares_bytes = context.old_collations
        || !cluster.pd_urls.is_empty() && binlog_cluster::compares_bytes(cluster.pd().await?).await;
    let stream = Stream {
        source: &source,
        range,
        tables,
        settings,
        options,
        earlier_run,
        context,
        compares_bytes,
    };
    let mut builder = stream.collect().await?;
    builder.report.gaps.splice(..0, gaps);
    builder.selector.change_filter.check_changed()?;
    // An interrupted run must be able to finish, or its rows would remain partly undone.
    if earlier_run.conflicts_through.is_none() {
        builder.named_transactions.check_unambiguous()?;
    }
    let unseen = builder.named_transactions.first_unseen();
    let mut plan = builder.finish(range.through, &context.masks)?;
    if !earlier_run.takes_nothing_back {
        require_changes(plan.report(), settings, unseen)?;
    }
    plan.report_mut().cascade_advice = cascade_advice(plan.report(), settings, options);
    Ok(SelectedChanges { plan, range: source.range, cluster: feed.cluster() })
}

/// The selected changes and all later ones.
struct Stream<'a> {
    source: &'a CheckedRange,
    range: Range,
    tables: TableFilter,
    settings: &'a UndoSettings,
    options: UndoOptions,
    earlier_run: &'a EarlierRun,
    context: &'a Context,
    /// The source ignores the collations of its columns.
    compares_bytes: bool,
}

/// The results of one read pass, apart from the events.
struct Pass {
    /// The gaps that the reader accepted.
    gaps: Vec<SourceGap>,
    bytes: ReadBytes,
}

impl Stream<'_> {
    /// Reads the selected transactions first, to learn which rows they changed. If an index skipped
    /// any data, reads them again together with the later changes of these rows, because a builder
    /// needs all of its events from one reader, in a single order.
    async fn collect(&self) -> Result<UndoBuilder, Error> {
        let mut lookups = self.selected_transactions();
        let mut builder = self.builder().await?;
        let mut pass = self
            .read("reading", &lookups, |events, doubts| builder.add_batch(events, doubts))
            .await?;
        let rows = std::mem::take(&mut builder.wanted_rows).lookups();
        if !lookups.is_empty() && pass.bytes.skipped > 0 && !rows.is_empty() {
            lookups.extend(rows);
            builder = self.builder().await?;
            pass = self
                .read("reading later changes", &lookups, |events, doubts| {
                    builder.add_batch(events, doubts)
                })
                .await?;
        }
        builder.report.gaps = pass.gaps;
        Ok(builder)
    }

    /// Returns lookups for all transactions that may have a selected change. An empty result means
    /// that the undo needs every transaction.
    fn selected_transactions(&self) -> Vec<Lookup> {
        // In an undo of an earlier release, the order of the steps may depend on other rows.
        if self.options.with_dependents || self.earlier_run.planner != PlanVersion::Units {
            return Vec::new();
        }
        let commit = |through: CommitTs| {
            Lookup::Committed(Range { after: through.ts().prev().into(), through })
        };
        let mut lookups = Vec::new();
        for id in &self.settings.transactions {
            match *id {
                TransactionId::Both(record) => lookups.push(commit(record.commit_ts)),
                TransactionId::Either(ts) => {
                    lookups.extend([commit(CommitTs::new(ts)), Lookup::Started(StartTs::new(ts))]);
                }
            }
        }
        if lookups.len() > MAX_LOOKUPS {
            lookups.clear();
        }
        if lookups.is_empty() && self.source.range.through < self.range.through {
            lookups.push(Lookup::Committed(self.source.range));
        }
        lookups
    }

    fn scope(&self) -> UndoScope {
        UndoScope {
            range: self.source.range,
            filter: self.settings.range.tables.clone(),
            transactions: self.settings.transactions.clone(),
            condition: self.settings.condition.clone(),
            undo_id: self.settings.undo_id.clone(),
            overwrite_conflicts: self.settings.overwrite_conflicts,
        }
    }

    fn selector(&self) -> Selector {
        let mut selector = Selector::new(self.scope(), &self.earlier_run.earlier_runs);
        selector.restarted_runs.clone_from(&self.earlier_run.restarted_runs);

        selector.change_filter.set_changed(self.context.changed.clone());
        selector
    }

    async fn builder(&self) -> Result<UndoBuilder, Error> {
        let Stream { settings, options, context, .. } = *self;
        let mut builder =
            UndoBuilder::with(self.earlier_run.planner, self.scope(), settings.memory.clone());
        builder.selector = self.selector();
        builder.rules.options = options;

        builder.rules.checks_unique_values = settings.database.is_none();
        builder.rules.skip_conflicts = settings.skip_conflicts;
        builder.report.common_flags = CommonFlags::of_report(&settings.range, context);
        if self.compares_bytes {
            builder.tables.ignore_collations();
        }
        // An undo orders its changes in its own way, and triggers no cascades.
        if settings.undo_id.is_none() {
            builder.cascades = CascadeCheck::new(Cascades::read(self.source).await?);
            if self.source.feed.is_captured() {
                builder.split_updates.pairing = Pairing::InTransaction;
            }
        }
        if options.with_dependents {
            let start = if builder.rules.has_units() {
                DependentSearch::for_units
            } else {
                DependentSearch::new
            };
            let mut search = start(self.selector(), options.by_column, settings.memory.max_bytes);
            if self.compares_bytes {
                search.ignore_collations();
            }
            let each = |events: &[Event], _: &[Doubt]| {
                events.iter().try_for_each(|event| search.add_event(event))
            };
            self.read("looking for dependents", &[], each).await?;
            builder.selector.dependents = search.finish();
        }
        Ok(builder)
    }

    /// Reads the tables that had one of the selected names at any time, because a table may be
    /// renamed later. With `lookups`, pumps may omit all other records except DDLs.
    async fn read(
        &self,
        verb: &'static str,
        lookups: &[Lookup],
        mut each: impl FnMut(&[Event], &[Doubt]) -> Result<(), Error>,
    ) -> Result<Pass, Error> {
        let keys = lookups.iter().cloned().map(RowKey::from).collect();
        let selection = Selection { tables: self.tables.clone(), keys, counting: None };
        let filter = TableFilter::default().with_undo_marks();
        let mut reader =
            self.source.feed.open_selective_reader(self.range, filter, selection).await?;
        let reading = read_batches(self.range, &mut reader, verb, self.context, |batch| {
            each(&batch.events, &batch.remarks.doubts).map(|()| true)
        });
        match reading.await {
            Err(Error::Interrupted { .. }) => return Err(UndoError::Signal.into()),
            result => result?,
        };
        let bytes = reader.read_bytes();
        tracing::debug!(read_bytes = bytes.read, skipped_bytes = bytes.skipped, "done {verb}");
        Ok(Pass { gaps: reader.gaps().to_vec(), bytes })
    }
}

/// Fails if an undo or a transaction that the user named is missing from the binlogs.
fn require_changes(
    report: &UndoReport,
    settings: &UndoSettings,
    unseen: Option<TransactionId>,
) -> Result<(), UndoError> {
    let is_empty =
        report.selected_changes == 0 && report.ddls.is_empty() && report.losses.is_empty();
    let missing = unseen.or(settings.transactions.first().copied().filter(|_| is_empty));
    match (&settings.undo_id, missing) {
        (Some(id), _) if is_empty => Err(UndoError::Unknown { id: id.clone() }),
        (None, Some(ts)) => Err(UndoError::UnknownTransaction { ts }),
        _ => Ok(()),
    }
}

/// Returns a hint on how to undo the cascaded rows that the selection omits.
fn cascade_advice(
    report: &UndoReport,
    settings: &UndoSettings,
    options: UndoOptions,
) -> Option<String> {
    let tables = Some(report.cascades.tables()).filter(|tables| !tables.is_empty())?;
    // The other tables do not have the columns of `-where` and `-changed`.
    let mut whole = UndoSettings { condition: None, ..settings.clone() };
    let what = match report.cascades.transactions() {
        Some(transactions) => {
            whole.transactions = transactions;
            "all that these transactions changed in these tables"
        }
        None => "ALL changes of these tables in the range",
    };
    let command =
        super::next_command::undo_with_tables(&report.common_flags, &whole, options, &tables);
    Some(format!("to undo {what}, with the cascades: {command}"))
}
