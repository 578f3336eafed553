//! Reads the binlogs of some tables, under all names that they have in a range.

use std::collections::BTreeSet;

use binlog_catalog::TableFilter;
use binlog_catalog::names::QualifiedName;
use binlog_error::Error;
use binlog_pump_client::EventBatch;
use binlog_range::{
    Bounds, CheckedRange, Error as RangeError, RangeFeed, RangeReader, RangeSettings,
    RequiredNames, Selection, Source,
};
use binlog_types::{CommitTs, SchemaVersion, SourceGap};

/// Returns the settings that read the tables `names` without gaps. Without `through`, the range
/// ends at the newest binlog.
pub(super) fn range_of(
    source: &RangeSettings,
    names: &BTreeSet<QualifiedName>,
    after: CommitTs,
    through: Option<CommitTs>,
) -> Result<RangeSettings, Error> {
    let patterns: Vec<_> =
        names.iter().map(|name| (exactly(&name.database), exactly(&name.table))).collect();
    let tables = TableFilter::new(&[], &patterns, &[], &[]);
    Ok(RangeSettings {
        bounds: Bounds { after, through, ..Bounds::default() },
        tables: tables.map_err(|error| Error::Config(error.to_string()))?,
        required_names: RequiredNames::default(),
        allow_gaps: false,
        ..source.clone()
    })
}

/// Returns the pattern for one name. A leading `~` would make it a regular expression.
fn exactly(name: &str) -> String {
    if !name.starts_with('~') {
        return name.to_owned();
    }
    let escaped: String = name.chars().map(|c| format!("\\x{{{:x}}}", u32::from(c))).collect();
    format!("~^{escaped}$")
}

/// Like [`CheckedRange::open`], but accepts the gaps that pumps have recorded, because neither
/// another pump nor a later run can fill them.
pub(super) async fn open_with_recorded_gaps(
    settings: &RangeSettings,
) -> Result<CheckedRange, RangeError> {
    let opened = CheckedRange::open(settings).await;
    if !matches!(opened, Err(RangeError::Gap(_))) {
        return opened;
    }
    let mut checked = CheckedRange::open_unchecked(settings).await?;
    let errors = checked.accept_gaps(settings.bounds.after).await?;
    errors.into_iter().find(|error| !matches!(error, RangeError::Gap(_))).map_or(Ok(checked), Err)
}

/// The directory of a stopped pump whose binlogs end inside a range.
pub(super) struct StoppedPump {
    pub(super) end: CommitTs,
    /// Whether TiDB sent the later binlogs to running pumps, which have all of them.
    pub(super) is_replaced: bool,
    /// The range, with the time after this pump's end accepted as a gap.
    checked: CheckedRange,
}

impl StoppedPump {
    pub(super) async fn find(settings: &RangeSettings) -> Result<Option<Self>, Error> {
        if !matches!(&settings.source, Source::Pumps { stores, .. } if !stores.is_empty()) {
            return Ok(None);
        }
        let opened = open_with_recorded_gaps(settings).await;
        let Err(RangeError::EndsAboveWatermark { watermark, .. }) = opened else {
            return Ok(None);
        };
        // This fails if the lagging pump is still running.
        let checked = CheckedRange::open_with_gaps(settings).await?;
        let has_others = matches!(&checked.feed, RangeFeed::Pumps(all) if !all.running.is_empty());
        let is_replaced = has_others && !checked.feed.is_captured() && checked.gaps.len() == 1;
        Ok(Some(StoppedPump { end: watermark, is_replaced, checked }))
    }
}

/// An open range. Its batches may have events of other tables, too.
pub(super) struct Binlogs {
    /// `None` once the range has been read to its end.
    reader: Option<RangeReader>,
    pub(super) checked: CheckedRange,
    tables: TableFilter,
    /// The schema version to start with, if it differs from the one at the start of the range.
    schema: Option<SchemaVersion>,
}

impl Binlogs {
    pub(super) async fn open(settings: &RangeSettings) -> Result<Self, Error> {
        let checked = match StoppedPump::find(settings).await? {
            Some(stopped) if stopped.is_replaced => stopped.checked,
            _ => CheckedRange::open(settings).await?,
        };
        Self::from_range(checked, &settings.tables).await
    }

    /// Like [`Binlogs::open`], but reads across recorded gaps, and returns the first one.
    pub(super) async fn across_gaps(
        settings: &RangeSettings,
    ) -> Result<(Self, Option<SourceGap>), Error> {
        match Self::open(settings).await {
            Err(Error::Range(RangeError::Gap(gap))) => {
                let checked = open_with_recorded_gaps(settings).await?;
                Ok((Self::from_range(checked, &settings.tables).await?, Some(gap)))
            }
            opened => Ok((opened?, None)),
        }
    }

    pub(super) async fn from_range(
        checked: CheckedRange,
        tables: &TableFilter,
    ) -> Result<Self, Error> {
        let mut binlogs = Binlogs { reader: None, checked, tables: tables.clone(), schema: None };
        binlogs.rewind().await?;
        Ok(binlogs)
    }

    /// Decodes the rows as if no DDL had run between `version` and the start of the range. This has
    /// no effect on binlog files.
    pub(super) async fn with_schema(
        settings: &RangeSettings,
        version: SchemaVersion,
    ) -> Result<Self, Error> {
        let checked = CheckedRange::open(settings).await?;
        let tables = settings.tables.clone();
        let mut binlogs = Binlogs { reader: None, checked, tables, schema: Some(version) };
        binlogs.rewind().await?;
        Ok(binlogs)
    }

    /// Starts again at the beginning of the range.
    pub(super) async fn rewind(&mut self) -> Result<(), Error> {
        let CheckedRange { feed, range, .. } = &self.checked;
        if range.is_empty() {
            return Ok(());
        }
        if let (RangeFeed::Pumps(pumps), Some(version)) = (feed, self.schema) {
            let tables = self.tables.clone();
            self.reader = Some(pumps.open_reader_with_schema(*range, tables, version)?);
        } else {
            let selection = Selection { tables: self.tables.clone(), ..Selection::default() };
            let all = TableFilter::default().with_undo_marks();
            let opening = feed.open_selective_reader(*range, all, selection);
            self.reader = Some(opening.await?);
        }
        Ok(())
    }

    pub(super) async fn next(&mut self) -> Result<Option<EventBatch>, Error> {
        let Some(reader) = &mut self.reader else { return Ok(None) };
        // The next batch is often ready immediately, so yield to let a signal be handled.
        tokio::task::yield_now().await;
        let batch = reader.next().await?;
        if batch.is_last {
            self.reader = None;
        }
        Ok(Some(batch))
    }
}
