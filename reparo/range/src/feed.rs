//! Opens the source of a range, checks its completeness, and reads from it.
//!
//! [`RangeFeed`] gives all kinds of sources one interface, and dispatches each call to `pumps` or
//! `files`.
//!
//! `pumps` combines running pumps (`pump_info`) with the `stores` of stopped ones, each of which is
//! a `store_dir`. `archive_ends` determines when the pump of an archive stopped. `replicas` checks
//! the coverage of pumps in capture mode, and `duplicates` finds where pumps may hold the same
//! records. `tikv` captures into a temporary store, which is then read like any other. `imports`
//! provides the physical imports, which do not appear in any record.
//!
//! `files` opens a drainer's `relay_log`, or its `binlog_files`, which `file_reader` decodes.

mod archive_ends;
mod binlog_files;
mod duplicates;
mod file_reader;
pub(crate) mod files;
mod imports;
pub(crate) mod pump_info;
pub(crate) mod pumps;
mod relay_log;
mod replicas;
pub(crate) mod store_dir;
mod stores;
mod tikv;

use binlog_capture::Reach;
use binlog_catalog::TableFilter;
use binlog_catalog::cascades::Cascade;
use binlog_catalog::names::QualifiedName;
use binlog_index::Selection;
use binlog_types::{ClusterId, CommitTs, Doubt, Range, SourceGap};

use self::files::Files;
use self::pumps::Pumps;
pub(crate) use self::tikv::Keys;
use crate::error::Error;
use crate::missing_binlogs::{CompletenessCheck, gaps_or_error};
use crate::names::{self, RequiredNames};
use crate::reader::RangeReader;
use crate::settings::{RangeSettings, RunningPumps, Source};

/// An open source of binlogs. It can be read more than once.
#[derive(Debug)]
pub enum RangeFeed {
    /// Running pumps, and the store directories of stopped pumps.
    Pumps(Box<Pumps>),
    /// Binlog files of a drainer, or its relay log.
    Files(Box<Files>),
}

impl RangeFeed {
    /// Opens the configured source. If its pumps capture only some tables, its end and its gaps
    /// refer to the tables named in the settings, or to all captured tables if none are named.
    ///
    /// # Errors
    /// When a pump, store or file cannot be read, because binlogs of the range would then be
    /// missing.
    pub async fn open(settings: &RangeSettings) -> Result<Self, Error> {
        Self::open_reaching(settings, Reach::Named).await
    }

    /// See [`CheckedRange::open_for_undo`](crate::CheckedRange::open_for_undo).
    pub(crate) async fn open_for_undo(
        settings: &RangeSettings,
        transaction: Option<CommitTs>,
    ) -> Result<Self, Error> {
        let feed = Self::open_reaching(settings, Reach::Cascades).await?;
        match &feed {
            RangeFeed::Pumps(pumps) if pumps.are_replicas() && !pumps.running.is_empty() => {
                pumps.wait_for_present(&settings.cluster, transaction).await?;
            }
            _ => return Ok(feed),
        }
        // Ask the pumps again: they have new watermarks now, and may have new gaps.
        drop(feed);
        Self::open_reaching(settings, Reach::Cascades).await
    }

    /// See [`CheckedRange::open_until_stop`](crate::CheckedRange::open_until_stop).
    pub(crate) async fn open_until_stop(settings: &RangeSettings) -> Result<Self, Error> {
        match settings.source {
            Source::Tikv => Self::open_tikv(settings, Keys::TablesUntilStop).await,
            _ => Self::open(settings).await,
        }
    }

    /// Opens the source. `reach` only matters for TiKV and for pumps that capture a subset of the
    /// tables.
    pub(crate) async fn open_reaching(
        settings: &RangeSettings,
        reach: Reach,
    ) -> Result<Self, Error> {
        match &settings.source {
            Source::Files { dir, decoding } => {
                if let Some(zone) = &decoding.time_zone {
                    let name = zone.iana_name().unwrap_or("local");
                    tracing::info!(
                        "reading the TIMESTAMP values of the Go drainer's files as times in the \
                         zone {name} (-archive-timezone)"
                    );
                }
                let files = Files::open(dir, decoding.clone(), settings);
                Ok(RangeFeed::Files(Box::new(files.await?)))
            }
            Source::Pumps { running, stores } => {
                let pumps = Pumps::open_after(
                    settings.bounds.after,
                    running,
                    stores,
                    &settings.cluster,
                    settings.allow_gaps,
                    &settings.spool_dir,
                );
                let mut feed = Self::of_pumps(pumps.await?, settings);
                if let (RangeFeed::Pumps(pumps), Reach::Cascades) = (&mut feed, reach) {
                    pumps.await_related(&settings.tables, settings.bounds.after).await?;
                }
                Ok(feed)
            }
            Source::Tikv => Self::open_tikv(settings, Keys::Tables(reach)).await,
        }
    }

    pub(crate) async fn open_tikv(settings: &RangeSettings, keys: Keys) -> Result<Self, Error> {
        let directory = tikv::capture_range(settings, keys).await?;
        let stores = [directory.path().to_owned()];
        let RangeSettings { cluster, spool_dir, .. } = settings;
        let opening = Pumps::open(&RunningPumps::None, &stores, cluster, false, spool_dir);
        let mut pumps = opening.await?;
        pumps.temporary_store = Some(directory);
        Ok(Self::of_pumps(pumps, settings))
    }

    fn of_pumps(mut pumps: Pumps, settings: &RangeSettings) -> Self {
        pumps.unknown_ddl = settings.unknown_ddl;
        pumps.allows_missing_tables = settings.allow_gaps;
        pumps.require_named_tables(&settings.tables);
        RangeFeed::Pumps(Box::new(pumps))
    }

    /// Makes subsequent completeness checks require every table that `tables` can select.
    pub(crate) fn require_tables(&mut self, tables: &TableFilter) {
        if let RangeFeed::Pumps(pumps) = self {
            pumps.require_tables(tables);
        }
    }

    /// The cluster that the binlogs come from. Returns 0 for binlog files, which do not always
    /// record it.
    pub fn cluster(&self) -> ClusterId {
        match self {
            RangeFeed::Pumps(pumps) => pumps.cluster,
            RangeFeed::Files(files) => files.cluster().unwrap_or(ClusterId(0)),
        }
    }

    /// The cluster whose binlogs follow `after`, if the source names it.
    ///
    /// # Errors
    /// When binlog files cannot be read.
    #[doc(hidden)]
    pub async fn cluster_after(&self, after: CommitTs) -> Result<Option<ClusterId>, Error> {
        let cluster = match self {
            RangeFeed::Pumps(pumps) => Some(pumps.cluster),
            RangeFeed::Files(files) => files.cluster_after(after).await?,
        };
        Ok(cluster.filter(|cluster| cluster.0 != 0))
    }

    /// Whether the source is binlog files written by the Go implementation, which contain no table
    /// definitions.
    #[doc(hidden)]
    pub fn is_original_files(&self) -> bool {
        matches!(self, RangeFeed::Files(files) if files.are_of_the_original())
    }

    /// Whether the source is a relay log, which contains only what its drainer applied, under the
    /// downstream names.
    pub fn is_relay_log(&self) -> bool {
        matches!(self, RangeFeed::Files(files) if files.is_relay_log())
    }

    /// Whether the changes were captured from TiKV, in which case a transaction contains only the
    /// net change of each row. Always false for files, which do not record this.
    pub fn is_captured(&self) -> bool {
        matches!(self, RangeFeed::Pumps(pumps) if pumps.are_replicas())
    }

    /// Whether transactions in `range` may be missing their rows of this table.
    #[doc(hidden)]
    pub fn lacks_table(&self, database: &str, table: &str, range: Range) -> bool {
        let table = QualifiedName::new(database, table).lists();
        matches!(self, RangeFeed::Pumps(pumps) if pumps.lacks_tables(&table, range))
    }

    /// Describes what each pump captured, if the pumps together do not cover all tables in `range`.
    #[doc(hidden)]
    pub fn notes_on_tables(&self, range: Range) -> Vec<String> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.notes_on_tables(range),
            RangeFeed::Files(_) => Vec::new(),
        }
    }

    /// The values of `-table` that select what the pumps together captured throughout `range`.
    /// Empty if the source has all tables, or if a pump that is not being read has additional ones.
    ///
    /// # Errors
    /// When the schema history cannot be read.
    #[doc(hidden)]
    pub async fn captured_selection(&self, range: Range) -> Result<Vec<String>, Error> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.captured_selection(range).await,
            RangeFeed::Files(_) => Ok(Vec::new()),
        }
    }

    /// The foreign keys with CASCADE or SET NULL in `range`. Files have no schema history, and so
    /// return none.
    ///
    /// # Errors
    /// When the schema history cannot be read.
    #[doc(hidden)]
    pub async fn cascades(&self, range: Range) -> Result<Vec<Cascade>, Error> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.cascades(range).await,
            RangeFeed::Files(_) => Ok(Vec::new()),
        }
    }

    /// A string that identifies the source.
    pub fn source_name(&self) -> String {
        match self {
            RangeFeed::Pumps(_) => format!("cluster {}", self.cluster()),
            RangeFeed::Files(files) => files.source_name(),
        }
    }

    /// The names of the pumps, stores or files, such as `pump p1`.
    pub fn part_names(&self) -> Vec<String> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.part_names(),
            RangeFeed::Files(files) => files.part_names(),
        }
    }

    /// Returns notes for the user on which binlogs of `range` the source may be missing.
    pub fn notes(&self, range: Range) -> Vec<String> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.notes(range),
            RangeFeed::Files(files) => files.notes(range),
        }
    }

    /// Where a range ends if the user gave no stop.
    pub fn newest_commit_ts(&self) -> CommitTs {
        match self {
            RangeFeed::Pumps(pumps) => pumps.newest_watermark(),
            RangeFeed::Files(files) => files.last_commit_ts(),
        }
    }

    /// Checks that the source has all of `range`. With `allow_gaps`, returns the part that it has,
    /// and the gaps.
    ///
    /// # Errors
    /// When binlogs are missing, unless `allow_gaps`.
    pub fn check(&self, range: Range, allow_gaps: bool) -> Result<(Range, Vec<SourceGap>), Error> {
        gaps_or_error(self.completeness(range), allow_gaps)
    }

    /// Finds all binlogs that are missing in `range`.
    pub(crate) fn completeness(&self, range: Range) -> CompletenessCheck {
        match self {
            RangeFeed::Pumps(pumps) => pumps.completeness(range),
            RangeFeed::Files(files) => files.completeness(range),
        }
    }

    /// Checks that the binlogs mention all required names. For binlog files, this reads the whole
    /// range.
    ///
    /// # Errors
    /// [`Error::UnknownName`], with similar names.
    pub(crate) async fn check_names(
        &self,
        required: &RequiredNames,
        range: Range,
    ) -> Result<(), Error> {
        if required.is_empty() {
            return Ok(());
        }
        match self {
            RangeFeed::Pumps(pumps) => pumps.check_names(required).await,
            RangeFeed::Files(files) => {
                names::check_names(required, &files.table_names(range).await?)
            }
        }
    }

    /// Waits until the source is complete through `through`.
    ///
    /// # Errors
    /// [`Error::EndsAboveWatermark`] if it does not get there in time.
    pub async fn wait_for_watermark(&self, through: CommitTs) -> Result<(), Error> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.wait_for_watermark(through).await,
            RangeFeed::Files(_) => Ok(()),
        }
    }

    /// Waits a few seconds for the pumps to identify the tables of recent imports in `range`. Until
    /// they do, readers treat all tables as suspect.
    ///
    /// # Errors
    /// When the registry cannot be read.
    #[doc(hidden)]
    pub async fn wait_for_imports(&mut self, range: Range) -> Result<(), Error> {
        if let RangeFeed::Pumps(pumps) = self {
            pumps.imports.wait_for_tables(range).await?;
        }
        Ok(())
    }

    /// The tables that are suspect because of the registry's imports in `range`, each with the end
    /// of its import. Unlike [`RangeFeed::open_doubt_reader`], this reads no binlogs and does not
    /// follow later DDLs.
    #[doc(hidden)]
    pub fn noted_imports(&self, range: Range) -> Vec<(Doubt, CommitTs)> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.imports.periods(range),
            RangeFeed::Files(_) => Vec::new(),
        }
    }

    /// Starts reading only the DDLs and the suspect-table flags (*doubts*) of `range`. Pumps with
    /// an index skip the rows.
    ///
    /// # Errors
    /// As [`RangeFeed::open_reader`].
    #[doc(hidden)]
    pub fn open_doubt_reader(
        &self,
        range: Range,
        tables: TableFilter,
    ) -> Result<RangeReader, Error> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.open_doubt_reader(range, tables),
            RangeFeed::Files(files) => Ok(files.open_reader(range, tables)),
        }
    }

    /// Starts reading a range that was checked.
    ///
    /// # Errors
    /// When the schema history of a store cannot be read. Later errors come from
    /// [`RangeReader::next`].
    pub async fn open_reader(
        &self,
        range: Range,
        tables: TableFilter,
    ) -> Result<RangeReader, Error> {
        let selection = Selection { tables: tables.clone(), ..Selection::default() };
        self.open_selective_reader(range, tables, selection).await
    }

    /// Like [`RangeFeed::open_reader`], but pumps may omit transactions that `selection` does not
    /// need. Binlog files are always read in full.
    ///
    /// # Errors
    /// As [`RangeFeed::open_reader`].
    pub async fn open_selective_reader(
        &self,
        range: Range,
        tables: TableFilter,
        selection: Selection,
    ) -> Result<RangeReader, Error> {
        match self {
            RangeFeed::Pumps(pumps) => pumps.open_reader(range, tables, selection).await,
            RangeFeed::Files(files) => Ok(files.open_reader(range, tables)),
        }
    }
}
