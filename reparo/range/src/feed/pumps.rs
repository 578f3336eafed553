//! Reads a range from the pumps of a cluster: from running pumps over the network, and from stopped
//! ones by opening their stores.
//!
//! In binlog mode, each transaction goes to one pump, so a complete range needs every pump. In
//! capture mode, one pump per table is enough.
//!
//! `opening` creates [`Pumps`]. `tables` checks that the requested tables exist and were captured,
//! and `watermark` waits for the end of the range. `related` follows foreign keys and renames, and
//! `during_ddl` reads writes to data that a DDL is removing. This file finds missing binlogs and
//! opens the readers.

mod during_ddl;
mod opening;
mod related;
mod tables;
mod watermark;

use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::{FilterLists, SchemaHistory, Start, TableFilter, UnknownDdlPolicy};
use binlog_index::Selection;
use binlog_pump_client::{
    ConnectOptions, EventStream, KnownGaps, Member, MergedStream, SchemaFetcher, SchemaSource,
    SchemaStart, StreamOptions,
};
use binlog_types::{ClusterId, CommitTs, Gap, NodeId, Range, SchemaVersion, Ts, local_time};
use tempfile::TempDir;

use super::duplicates::find_duplicates;
use super::imports::Imports;
use super::pump_info::{PumpInfo, UnreachablePump};
use super::replicas::{Replicas, Wanted};
use super::store_dir::StoreDir;
use super::stores::Stores;
use crate::error::Error;
use crate::holding::Holding;
use crate::missing_binlogs::{
    CompletenessCheck, find_gap, find_purged, find_unknown_start, find_unread_pump,
};
use crate::names;
use crate::reader::RangeReader;
use crate::scan_totals::ScanTotals;

/// The memory budget for in-flight payloads and events, across all pumps.
const MEMORY_BUDGET: usize = 256 << 20;

/// All pumps of one cluster that a range is read from.
#[derive(Debug)]
pub struct Pumps {
    /// The cluster.
    pub cluster: ClusterId,
    /// The running pumps.
    pub running: Vec<PumpInfo>,
    /// Pumps that are offline in the registry and whose stores were not given, and when each was
    /// last seen (0: not known). Their binlogs are not read.
    pub offline: Vec<(NodeId, Ts)>,
    /// Pumps that did not respond. Empty unless `allow_gaps` is set or the pumps are in capture
    /// mode.
    pub unreachable: Vec<UnreachablePump>,
    /// What to do with DDL of a kind that this version does not know.
    pub(super) unknown_ddl: UnknownDdlPolicy,
    /// Whether the command only displays changes and does not apply them.
    pub(crate) is_display_only: bool,
    /// Whether the user allows the command to continue without tables that no pump has.
    pub(crate) allows_missing_tables: bool,
    /// See [`CheckedRange::allow_partial_counts`](crate::CheckedRange::allow_partial_counts).
    pub(crate) allows_partial_counts: bool,
    /// See [`StreamOptions::trims_after`].
    pub(crate) trims_after: CommitTs,
    /// See [`StreamOptions::begun_jobs`].
    pub(crate) begun_jobs: Vec<binlog_types::JobId>,
    /// The pumps and stores, if they capture from TiKV.
    replicas: Replicas,
    /// The tables that must be complete.
    wanted: Wanted,
    /// Whether the command accepts whichever tables are available, because the user named none.
    takes_any_tables: bool,
    /// For an undo: `wanted` with the related tables, if there are any.
    with_related: Option<Wanted>,
    /// The directory for the temporary files of large transactions.
    spool_dir: PathBuf,
    /// The stores of stopped pumps.
    stores: Stores,
    /// Whether a registry lists all pumps. Otherwise the user has named them.
    has_registry: bool,
    /// The imports recorded in the registry.
    pub(super) imports: Imports,
    connect: ConnectOptions,
    /// Where to read the schema history if some pumps run the Go implementation.
    schema_source: Option<Arc<dyn SchemaSource>>,
    /// The temporary store with the changes that were read from TiKV. It is deleted on drop.
    pub(super) temporary_store: Option<TempDir>,
}

impl Pumps {
    fn members(&self) -> Vec<Member> {
        self.running.iter().map(|pump| pump.member.clone()).collect()
    }

    /// The stores of stopped pumps.
    pub(crate) fn directories(&self) -> impl Iterator<Item = &StoreDir> {
        self.stores.dirs.iter().filter(|dir| !dir.is_archive() && self.temporary_store.is_none())
    }

    /// The names of the pumps and stores.
    pub(super) fn part_names(&self) -> Vec<String> {
        let running = self.running.iter().map(|pump| format!("pump {}", pump.member.id));
        running.chain(self.stores.names()).collect()
    }

    /// Returns the range and the gaps of each pump and store.
    pub(crate) fn holdings(&self) -> Vec<Holding> {
        let running =
            self.running.iter().map(|pump| Holding { gaps: self.gaps_of(pump), ..pump.holding() });
        running.chain(self.stores.holdings()).collect()
    }

    fn gaps_of(&self, pump: &PumpInfo) -> Vec<Gap> {
        self.stores.unexplained_gaps(pump.gaps.clone(), &pump.member.id, pump.begins_after)
    }

    /// Whether the pumps capture from TiKV, so that one of them is enough for a table.
    pub(crate) fn are_replicas(&self) -> bool {
        !self.replicas.read.is_empty()
    }

    /// Returns notes for the user on which binlogs of `range` may be in none of the pumps and
    /// stores.
    pub(super) fn notes(&self, range: Range) -> Vec<String> {
        if self.are_replicas() {
            let note = |pump: &UnreachablePump| {
                format!("note: pump {} is not read: {}", pump.host, pump.message)
            };
            return self
                .unreachable
                .iter()
                .map(note)
                .chain(self.stores.damage_notes())
                .chain(self.notes_on_tables(range))
                .chain(self.notes_on_ends(range))
                .collect();
        }
        let named = "note: only the pumps that were named are read; if the cluster has others, \
                     their binlogs are missing";
        let named = (!self.has_registry && !self.running.is_empty()).then(|| named.to_owned());
        let offline = self.offline.iter().map(|(pump, seen)| {
            format!(
                "note: pump {pump} is offline since {} and is not read; binlogs that only this \
                 pump has are missing",
                local_time(*seen)
            )
        });
        // A range without a start begins at the first available binlog, so no pump can have started
        // too late for it.
        let has_start = range.after != CommitTs::ZERO;
        let begins_inside =
            |pump: &&PumpInfo| range.after < pump.begins_after && pump.begins_after < range.through;
        let late = self.running.iter().filter(|pump| has_start && begins_inside(pump));
        let late = late.map(|pump| {
            let at = local_time(pump.begins_after.ts());
            let pump = &pump.member.id;
            format!(
                "note: pump {pump} began at {at}, inside the range; if it replaced another pump, \
                 the binlogs of that pump are missing"
            )
        });
        let original = self.running.iter().filter(|pump| pump.is_original).map(|pump| {
            let pump = &pump.member.id;
            format!(
                "note: pump {pump} is an original pump, which does not tell whether binlogs of the \
                 range are purged"
            )
        });
        named
            .into_iter()
            .chain(offline)
            .chain(late)
            .chain(original)
            .chain(self.stores.notes())
            .collect()
    }

    /// Without `needed_tables`, the stream waits for every table that any pump has.
    fn stream_options(&self, range: Range, needed_tables: Option<FilterLists>) -> StreamOptions {
        // The caller has already accepted the gaps that the pumps reported, so the stream must not
        // fail at them.
        let gaps = self.running.iter().map(|pump| (pump.member.id.clone(), pump.gaps.clone()));
        let mut gaps = KnownGaps(gaps.collect());
        if self.are_replicas() {
            let missing = if needed_tables.is_some() {
                self.replicas.incomplete_ranges(&self.wanted, range)
            } else {
                // Such a stream also encounters the gaps of tables that were not requested.
                self.replicas.incomplete_ranges(&self.replicas.want_any(), range)
            };
            let missing: Vec<Gap> =
                missing.into_iter().map(|range| Gap::new(range, "in no pump")).collect();
            let ids =
                self.members().into_iter().map(|member| member.id).chain(self.stores.node_ids());
            gaps = KnownGaps(ids.map(|id| (id, missing.clone())).collect());
        }
        StreamOptions {
            cluster: self.cluster,
            after: range.after,
            through: Some(range.through),
            needed_tables,
            trims_after: self.trims_after,
            begun_jobs: self.begun_jobs.clone(),
            memory_budget: MEMORY_BUDGET,
            unknown_ddl: self.unknown_ddl,
            connect: self.connect.clone(),
            reader_state: Arc::new(gaps),
            schema_source: self.schema_source.clone(),
            spool_dir: Some(self.spool_dir.clone()),
            ..StreamOptions::default()
        }
    }

    /// Like [`Pumps::stream_options`], with the stores' schema history if no running pump has it.
    fn options_with_schema(
        &self,
        range: Range,
        needed_tables: Option<FilterLists>,
    ) -> Result<StreamOptions, Error> {
        let mut options = self.stream_options(range, needed_tables);
        if self.running.is_empty() {
            options.schema_source = Some(Arc::new(self.stores.schema_history()?));
        } else if self.are_replicas()
            && self.running.iter().all(|pump| range.after < pump.begins_after)
        {
            options.stored_histories = self.stores.schema_histories()?.into();
        }
        Ok(options)
    }

    fn schema_fetcher(&self, range: Range) -> Result<SchemaFetcher, Error> {
        let options = self.options_with_schema(range, None)?;
        let start = SchemaStart::of(Start::At(range.after));
        Ok(SchemaFetcher::new(self.cluster, self.members())
            .with_options(options.connect, start, options.schema_source)
            .with_stored_histories(options.stored_histories))
    }

    /// Fetches the definitions of all tables.
    async fn schema_history(&self, range: Range) -> Result<SchemaHistory, Error> {
        let mut fetcher = self.schema_fetcher(range)?;
        let fetching = fetcher.versions(SchemaVersion(-1), SchemaVersion(0), names::SCHEMA_TIMEOUT);
        let (objects, complete_version) =
            fetching.await.map_err(|source| Error::ReadFailed { position: range.after, source })?;
        names::history_of(objects, complete_version)
    }

    /// Starts reading the events of a range that `selection` needs. If `filter` is wider than the
    /// selection, the reader also gets the rows of the `related` tables.
    pub(super) async fn open_reader(
        &self,
        range: Range,
        filter: TableFilter,
        mut selection: Selection,
    ) -> Result<RangeReader, Error> {
        let mut needed_tables = self.check_captured(&selection.tables, range)?;
        let mut gaps = Vec::new();
        if filter.lists() != selection.tables.lists()
            && let Some(related) = self.related_tables(&selection.tables, range).await?
        {
            gaps = self.check_later_names(&related)?;
            let tables = related.filter.lists();
            needed_tables = (!self.lacks_tables(tables, range)).then(|| tables.clone());
            selection.tables = related.filter;
        }
        let mut counting_replicas = None;
        if selection.counting.is_some() && self.replicas.read.len() > 1 {
            counting_replicas = self.choose_counting_replicas(&mut selection, range);
            needed_tables = needed_tables.filter(|_| counting_replicas.is_none());
        } else if let Some(counting) = &mut selection.counting {
            match find_duplicates(&self.running, &self.stores, range).await? {
                Some(duplicates) => {
                    counting.uncounted.extend(duplicates);
                    Range::join(&mut counting.uncounted);
                }
                None => selection.counting = None,
            }
        }
        if selection.counting.is_none() && !names::has_names(&selection.tables) {
            // With the `ignore` lists, the index of an older pump would skip the undo marker rows.
            selection.tables = TableFilter::default();
        }
        let selection = if selection.is_everything() { None } else { Some(Arc::new(selection)) };
        let totals = Arc::new(ScanTotals::default());
        let options = StreamOptions {
            selection: selection.as_ref().map(|selection| selection.to_wire()),
            only_schema_of: if self.is_display_only { names::schema_of(&filter) } else { None },
            observer: Some(Arc::<ScanTotals>::clone(&totals)),
            passes_undecodable_rows: self.is_display_only,
            ..self.options_with_schema(range, needed_tables)?
        };
        let is_read =
            |pump: usize| counting_replicas.as_ref().is_none_or(|all| all.contains(&pump));
        let running = self.members().into_iter().enumerate().filter(|(pump, _)| is_read(*pump));
        let members = running.map(|(_, member)| member).collect();
        let doubts = self.imports.doubts(range, &filter);
        let mut stream = EventStream::open(options, members, Start::At(range.after), filter);
        let is_store_read = |store| is_read(self.running.len() + store);
        stream.add_feeds(self.stores.open_feeds(range, selection.as_ref(), is_store_read));
        Ok(RangeReader::of_pumps(stream, range.after, totals, doubts).with_gaps(gaps))
    }

    /// See [`RangeFeed::open_doubt_reader`](crate::RangeFeed::open_doubt_reader).
    pub(super) fn open_doubt_reader(
        &self,
        range: Range,
        filter: TableFilter,
    ) -> Result<RangeReader, Error> {
        // Select no table: no database has an empty name. DDLs and notices pass every selection.
        let tables = TableFilter::new(&[String::new()], &[], &[], &[])
            .map_err(|error| Error::InvalidSettings(error.to_string()))?;
        let selection = Arc::new(Selection { tables, ..Selection::default() });
        let options = StreamOptions {
            selection: Some(selection.to_wire()),
            passes_undecodable_rows: true,
            ..self.options_with_schema(range, None)?
        };
        let doubts = self.imports.doubts(range, &filter);
        let mut stream = EventStream::open(options, self.members(), Start::At(range.after), filter);
        stream.add_feeds(self.stores.open_feeds(range, Some(&selection), |_| true));
        Ok(RangeReader::of_pumps(stream, range.after, Arc::default(), doubts))
    }

    /// Whether these tables are split across pumps, so that no single pump can count their changes.
    pub(crate) fn divide_tables(&self, tables: &TableFilter, range: Range) -> bool {
        self.replicas.read.len() > 1
            && self.replicas.sufficient_pump(&self.replicas.want(tables.lists()), range).is_none()
    }

    /// Chooses replicas so that each row is counted once. Disables counting if that is not
    /// possible.
    fn choose_counting_replicas(
        &self,
        selection: &mut Selection,
        range: Range,
    ) -> Option<Vec<usize>> {
        let mut counting = selection.counting.take()?;
        let wanted = self.replicas.want(selection.tables.lists());
        let pumps = match self.replicas.sufficient_pump(&wanted, range) {
            Some(pump) => vec![pump],
            None if self.allows_partial_counts => self.replicas.sufficient_pumps(&wanted, range)?,
            None => return None,
        };
        counting.uncounted.extend(wanted.overlaps(&pumps, range));
        Range::join(&mut counting.uncounted);
        selection.counting = Some(counting);
        Some(pumps)
    }

    /// Starts reading the records of a range, without decoding them into events. Call this inside a
    /// Tokio runtime.
    pub fn open_records(&self, range: Range) -> MergedStream {
        self.notes_on_tables(range).iter().for_each(|note| tracing::warn!("{note}"));
        self.merged_stream(range)
    }

    fn merged_stream(&self, range: Range) -> MergedStream {
        let mut stream = MergedStream::new(self.stream_options(range, None), self.members());
        stream.add_feeds(self.stores.open_feeds(range, None, |_| true));
        stream
    }

    /// Finds the binlogs of `range` that are missing in the pumps and stores. Also returns the part
    /// of the range that begins after all purged binlogs.
    pub(super) fn completeness(&self, range: Range) -> CompletenessCheck {
        if self.are_replicas() {
            return self.replicas.completeness(&self.wanted, range);
        }
        let is_running = |id: &NodeId| self.running.iter().any(|pump| pump.member.id == *id);
        let is_offline = |id: &NodeId| self.offline.iter().any(|(pump, _)| pump == id);
        let in_stores = self.stores.completeness(range, |id| is_running(id) || is_offline(id));
        let mut after = in_stores.available.after;
        let mut missing_binlogs = Vec::new();
        for pump in &self.running {
            let holder = format!("pump {}", pump.member.id);
            if let Some(purged) = find_purged(&holder, range, pump.safe_point) {
                after = after.max(pump.safe_point);
                missing_binlogs.push(purged);
            }
            let gaps = self.gaps_of(pump).into_iter();
            missing_binlogs
                .extend(gaps.filter_map(|gap| find_gap(&holder, range, pump.safe_point, &gap)));
        }
        let absent =
            |(pump, seen): &(NodeId, Ts)| find_unread_pump("the registry", pump, *seen, range);
        missing_binlogs.extend(self.offline.iter().filter_map(absent));
        missing_binlogs.extend(self.unreachable.iter().map(|pump| pump.missing_binlogs(range)));
        missing_binlogs.extend(in_stores.missing_binlogs);
        let begins_after =
            self.running.iter().map(|pump| pump.begins_after).chain(self.stores.begins_after());
        missing_binlogs.extend(find_unknown_start(begins_after, range));
        CompletenessCheck { available: Range { after, through: range.through }, missing_binlogs }
    }
}

#[cfg(test)]
mod tests;
