//! Opens the source of a range, and checks that no binlogs are missing.

use binlog_capture::Reach;
use binlog_catalog::TableFilter;
use binlog_index::{Counting, RowKey, Selection};
use binlog_types::{ClusterId, CommitTs, Gap, Range, SourceGap, local_time};

use crate::error::Error;
use crate::feed::{Keys, RangeFeed};
use crate::missing_binlogs::{CompletenessCheck, warn_of};
use crate::reader::RangeReader;
use crate::renames::Renames;
use crate::settings::RangeSettings;

/// A range of binlogs that was checked to be complete, or whose gaps were accepted.
#[derive(Debug)]
pub struct CheckedRange {
    /// The source.
    pub feed: RangeFeed,
    /// The range that is read.
    pub range: Range,
    /// The range that the user asked for. `range` is smaller if binlogs are missing at its start or
    /// end, or if a restore resumes.
    pub requested_range: Range,
    /// The end that the user gave. None: the newest binlog.
    pub stop: Option<CommitTs>,
    /// Gaps that were accepted.
    pub gaps: Vec<SourceGap>,
    filter: TableFilter,
    renames: Renames,
}

/// Whether a capture from TiKV keeps the rows after the end of the range.
enum LaterRows {
    Kept,
    Dropped,
}

impl CheckedRange {
    /// Opens the source, logs how the bounds were interpreted, and waits until the source has the
    /// whole range.
    ///
    /// # Errors
    /// If the source cannot be read, or if the range is incomplete and `allow_gaps` is not set.
    ///
    /// # Examples
    /// ```no_run
    /// use binlog_range::{Bounds, CheckedRange, ClusterAccess, RangeSettings};
    /// use binlog_range::{RunningPumps, Source};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// // Read from all pumps that are registered in PD.
    /// let source = Source::Pumps { running: RunningPumps::Registered, stores: Vec::new() };
    /// let pd_urls = vec!["http://10.0.0.1:2379".to_owned()];
    /// let cluster = ClusterAccess { pd_urls, ..ClusterAccess::default() };
    /// let settings = RangeSettings::new(source, cluster, Bounds::default());
    ///
    /// let checked = CheckedRange::open(&settings).await?;
    /// println!("no binlogs are missing through {}", checked.range.through);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn open(settings: &RangeSettings) -> Result<Self, Error> {
        let mut checked = Self::open_unchecked(settings).await?;
        checked.check_and_wait(checked.requested_range.after, settings.allow_gaps).await?;
        Ok(checked)
    }

    /// Like [`CheckedRange::open`], but for an undo, which often runs right after the mistake.
    /// Waits for pumps in capture mode to catch up to the present. `transaction` is the highest TSO
    /// in `-txn`. When reading from TiKV, also reads the tables to which the selected ones cascade.
    ///
    /// # Errors
    /// As [`CheckedRange::open`], and if the pumps do not reach `transaction` in time.
    #[doc(hidden)]
    pub async fn open_for_undo(
        settings: &RangeSettings,
        transaction: Option<CommitTs>,
    ) -> Result<Self, Error> {
        log_bounds(settings);
        let feed = RangeFeed::open_for_undo(settings, transaction).await?;
        Self::check_feed(feed, settings).await
    }

    /// Like [`CheckedRange::open_for_undo`], for an undo that reads only up to a known commit_ts.
    /// It does not wait for the present.
    ///
    /// # Errors
    /// As [`CheckedRange::open`].
    #[doc(hidden)]
    pub async fn open_with_cascades(settings: &RangeSettings) -> Result<Self, Error> {
        log_bounds(settings);
        let feed = RangeFeed::open_reaching(settings, Reach::Cascades).await?;
        Self::check_feed(feed, settings).await
    }

    /// Like [`CheckedRange::open`], for a caller that reads no rows after the range. When reading
    /// from TiKV, `feed` omits those rows and needs less space.
    ///
    /// # Errors
    /// As [`CheckedRange::open`].
    #[doc(hidden)]
    pub async fn open_until_stop(settings: &RangeSettings) -> Result<Self, Error> {
        log_bounds(settings);
        Self::check_feed(RangeFeed::open_until_stop(settings).await?, settings).await
    }

    /// Reads the rows of the given table or partition IDs from TiKV, regardless of the configured
    /// source. The schema is frozen at the start of the range, so writes to data that a DDL has
    /// removed are included.
    ///
    /// # Errors
    /// As [`CheckedRange::open`], and if PD does not belong to `cluster`.
    #[doc(hidden)]
    pub async fn open_tikv_ids(
        settings: &RangeSettings,
        cluster: ClusterId,
        ids: Vec<i64>,
    ) -> Result<Self, Error> {
        let access = &settings.cluster;
        if access.pd_urls.is_empty() || access.pd().await?.cluster_id() != cluster {
            let text = "no PD is known to be that of the binlogs' cluster";
            return Err(Error::InvalidSettings(text.to_owned()));
        }
        let feed = RangeFeed::open_tikv(settings, Keys::Ids(ids)).await?;
        Self::check_feed(feed, settings).await
    }

    async fn check_feed(mut feed: RangeFeed, settings: &RangeSettings) -> Result<Self, Error> {
        feed.require_tables(&settings.tables);
        let mut checked = Self::of_feed(feed, settings).await?;
        checked.check_and_wait(checked.requested_range.after, settings.allow_gaps).await?;
        Ok(checked)
    }

    /// Like [`CheckedRange::open`], for commands that only display binlogs. If binlogs are missing
    /// or a pump does not respond, logs a warning and continues with the available binlogs.
    ///
    /// # Errors
    /// When there is nothing to read from.
    pub async fn open_with_gaps(settings: &RangeSettings) -> Result<Self, Error> {
        Self::open_for_display(settings, LaterRows::Kept).await
    }

    /// Combines [`CheckedRange::open_with_gaps`] and [`CheckedRange::open_until_stop`].
    ///
    /// # Errors
    /// When there is nothing to read from.
    #[doc(hidden)]
    pub async fn open_with_gaps_until_stop(settings: &RangeSettings) -> Result<Self, Error> {
        Self::open_for_display(settings, LaterRows::Dropped).await
    }

    async fn open_for_display(settings: &RangeSettings, later: LaterRows) -> Result<Self, Error> {
        // With `allow_gaps`, every prewrite without an outcome in a store counts as missing,
        // because its pump may never start again. So do not set it for stores unless the user did.
        let allow_gaps = settings.allow_gaps || !settings.source.has_stores();
        log_bounds(settings);
        let lenient = RangeSettings { allow_gaps, ..settings.clone() };
        let mut feed = match later {
            LaterRows::Kept => RangeFeed::open(&lenient).await?,
            LaterRows::Dropped => RangeFeed::open_until_stop(&lenient).await?,
        };
        if let RangeFeed::Pumps(pumps) = &mut feed {
            pumps.is_display_only = true;
            pumps.allows_missing_tables = settings.allow_gaps;
        }
        let mut checked = Self::of_feed(feed, settings).await?;
        checked.check_and_wait(checked.requested_range.after, true).await?;
        if !crate::names::has_names(&settings.tables) {
            for note in checked.feed.notes_on_tables(checked.range) {
                tracing::warn!("{note}");
            }
        }
        if !settings.allow_gaps {
            checked.gaps.iter().for_each(warn_of);
        }
        Ok(checked)
    }

    /// Opens the source and logs how the bounds were interpreted. Does not check whether the range
    /// is complete.
    ///
    /// # Errors
    /// When the source cannot be read.
    pub async fn open_unchecked(settings: &RangeSettings) -> Result<Self, Error> {
        log_bounds(settings);
        let mut feed = RangeFeed::open(settings).await?;
        feed.require_tables(&settings.tables);
        Self::of_feed(feed, settings).await
    }

    async fn of_feed(feed: RangeFeed, settings: &RangeSettings) -> Result<Self, Error> {
        let bounds = &settings.bounds;
        if let Some(backup) = bounds.cluster
            && let Some(cluster) = feed.cluster_after(bounds.after).await?
            && backup != cluster
        {
            let text = format!(
                "the backup comes from cluster {backup}, but the binlogs from cluster {cluster}: \
                 use a backup of the same cluster"
            );
            return Err(Error::InvalidSettings(text));
        }
        let through = bounds.through.unwrap_or_else(|| {
            let newest = feed.newest_commit_ts();
            tracing::info!(
                "no stop given: reading up to the newest binlog, {newest} ({})",
                local_time(newest.ts())
            );
            newest
        });
        let requested_range = Range { after: bounds.after, through };
        feed.check_names(&settings.required_names, requested_range).await?;
        Ok(CheckedRange {
            feed,
            range: requested_range,
            requested_range,
            stop: bounds.through,
            gaps: Vec::new(),
            filter: settings.tables.clone(),
            renames: settings.renames.clone(),
        })
    }

    /// Checks that no binlogs are missing above `after`, and waits until all pumps are complete
    /// through the end of the range. Sets `range` and `gaps` to what can be read.
    ///
    /// # Errors
    /// When binlogs are missing, unless `allow_gaps`.
    pub async fn check_and_wait(&mut self, after: CommitTs, allow_gaps: bool) -> Result<(), Error> {
        let range = Range { after, through: self.requested_range.through };
        if range.is_empty() {
            if self.requested_range.is_empty() {
                let end = local_time(range.through.ts());
                tracing::warn!("nothing to read: the range starts after its end, {end}");
            }
            self.range = Range { after: range.through, through: range.through };
            return Ok(());
        }
        if let RangeFeed::Pumps(pumps) = &self.feed {
            pumps.check_captured(&self.filter, range)?;
        }
        (self.range, self.gaps) = self.feed.check(range, allow_gaps)?;
        if self.range.is_empty() {
            tracing::warn!("nothing to read: the range {} is empty", self.range);
            return Ok(());
        }
        if let RangeFeed::Pumps(pumps) = &self.feed {
            pumps.notes_on_ends(self.range).for_each(|note| tracing::warn!("{note}"));
        }
        self.feed.wait_for_watermark(self.range.through).await?;
        if !matches!(&self.feed, RangeFeed::Pumps(pumps) if pumps.is_display_only) {
            self.feed.wait_for_imports(self.range).await?;
        }
        Ok(())
    }

    /// Finds all binlogs that are missing above `after`, and accepts the gaps. Returns the errors
    /// that a restore without `allow_gaps` would get.
    ///
    /// # Errors
    /// When a pump stops responding.
    pub async fn accept_gaps(&mut self, after: CommitTs) -> Result<Vec<Error>, Error> {
        let through = self.requested_range.through;
        let range = Range { after: after.min(through), through };
        if let RangeFeed::Pumps(pumps) = &self.feed {
            pumps.check_captured(&self.filter, range)?;
        }
        let CompletenessCheck { available, missing_binlogs } = self.feed.completeness(range);
        let mut errors = Vec::with_capacity(missing_binlogs.len());
        for missing in missing_binlogs {
            self.gaps.push(missing.gap);
            errors.push(missing.error);
        }
        self.range = available;
        if available.is_empty() {
            return Ok(errors);
        }
        match self.feed.wait_for_watermark(available.through).await {
            Ok(()) => {}
            Err(Error::EndsAboveWatermark { holder, watermark, through }) => {
                let range = Range { after: watermark.max(available.after), through };
                let gap = Gap::new(range, "not complete yet");
                self.gaps.push(SourceGap { holder: holder.clone(), gap });
                self.range.through = range.after;
                errors.push(Error::EndsAboveWatermark { holder, watermark, through });
            }
            Err(error) => return Err(error),
        }
        Ok(errors)
    }

    /// Sets the table filter for the later checks and readers.
    pub fn select_tables(&mut self, tables: TableFilter) {
        if tables.lists() != self.filter.lists() {
            self.feed.require_tables(&tables);
        }
        self.filter = tables;
    }

    /// Makes subsequent readers number only the selected rows of a large captured transaction, so
    /// that its chunks are the same regardless of which pumps deliver it.
    #[doc(hidden)]
    pub fn number_selected_rows(&mut self) {
        if let RangeFeed::Pumps(pumps) = &mut self.feed {
            // Remove the unselected tables from every such transaction, whatever its commit_ts.
            pumps.trims_after = CommitTs::ZERO;
        }
    }

    /// Tells the later readers which DDL jobs an interrupted restore has begun to apply.
    #[doc(hidden)]
    pub fn set_begun_jobs(&mut self, jobs: &[binlog_types::JobId]) {
        if let RangeFeed::Pumps(pumps) = &mut self.feed {
            pumps.begun_jobs = jobs.to_vec();
        }
    }

    /// Enables counting even if the selected tables are split across pumps, and returns whether
    /// they are. A transaction is then counted once per pump, and may arrive without the rows of
    /// some pumps.
    #[doc(hidden)]
    pub fn allow_partial_counts(&mut self) -> bool {
        let RangeFeed::Pumps(pumps) = &mut self.feed else { return false };
        pumps.allows_partial_counts = true;
        pumps.divide_tables(&self.filter, self.range)
    }

    /// Starts reading the range. Can be called again.
    ///
    /// # Errors
    /// When reading cannot start.
    pub async fn open_reader(&self) -> Result<RangeReader, Error> {
        self.open_selective_reader(self.range, Vec::new(), None).await
    }

    /// Starts reading `range`, which lies within the checked range, to follow one row. Pumps may
    /// omit other rows, but are not required to. `keys` are the keys that the row has had. Without
    /// keys, all rows are read.
    ///
    /// With `counting`, pumps count the changes instead of sending them where possible.
    /// [`RangeReader::take_counted_intervals`] returns the counts.
    ///
    /// # Errors
    /// When reading cannot start.
    pub async fn open_selective_reader(
        &self,
        range: Range,
        keys: Vec<RowKey>,
        counting: Option<Counting>,
    ) -> Result<RangeReader, Error> {
        let selection = Selection { tables: self.filter.clone(), keys, counting };
        let reader = self.feed.open_selective_reader(range, self.filter.clone(), selection).await?;
        Ok(reader.with_renames(self.renames.clone()))
    }
}

fn log_bounds(settings: &RangeSettings) {
    for note in &settings.bounds.notes {
        tracing::info!("{note}");
    }
}
