//! `reparo look`: shows row changes in commit order, for example the history of one row.

use std::path::PathBuf;

use binlog_catalog::{Event, RowChange, Transaction};
use binlog_condition::Condition;
use binlog_error::Error;
use binlog_range::{CheckedRange, RangeFeed, RangeSettings, ReadBytes};
use binlog_render::masks::{EventMask, Masks};
use binlog_render::row_text::{change_text, values_text};
use binlog_runner::Context;
use binlog_runner::read_events::read_batches;
use binlog_runner::summary::Summary;
use binlog_selection::change_filter::ChangeFilter;
use binlog_types::{ByteSize, CommitTs, Range, RecordId, SourceGap, TransactionId, local_time};

use crate::change_output::{self, ChangeFormat, Rows};
use crate::followed_key::FollowedKey;

/// The most keys of one row to look up in the index. With more keys, the reader stops filtering by
/// key.
const MAX_WANTED_KEYS: usize = 16;

/// A hint for when `-key` matches nothing. Keys are compared as text, so that the index can find
/// them.
const KEY_SPELLING: &str = "no change has this -key. Write it as reparo shows it: 7 and not 007, \
    2026-06-05 and not 2026-6-5. For bytes, use -where \"id = 0x00ff\"";

/// How many changes `look` has read and shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LookSummary {
    /// Changes that were shown.
    pub shown: u64,
    /// Changes that were read.
    pub read: u64,
    /// Whether `-limit` was reached. If so, more changes may match.
    pub limit_reached: bool,
    /// How many bytes the pumps read and skipped for this command.
    pub bytes: ReadBytes,
}

/// Describes how many bytes were read, and whether the index allowed skipping the rest.
pub fn bytes_text(bytes: ReadBytes) -> String {
    let ReadBytes { read, skipped } = bytes;
    match read + skipped {
        0 => String::new(),
        all if skipped == 0 => format!("; read {}", ByteSize(all)),
        all => format!(
            "; read {} of {} ({:.1} %), the index excluded the rest",
            ByteSize(read),
            ByteSize(all),
            100.0 * read as f64 / all as f64
        ),
    }
}

/// What to show, and how.
#[derive(Clone, Debug)]
pub struct LookSettings {
    /// The range, and its tables.
    pub range: RangeSettings,
    /// The output format.
    pub format: ChangeFormat,
    /// The output file to create, or empty for stdout. For Parquet, a directory or a URL.
    pub output_path: PathBuf,
    /// Show only these transactions, by their start_ts or commit_ts. If empty, all are shown.
    pub transactions: Vec<TransactionId>,
    /// Show only changes of rows for which this is true.
    pub condition: Option<Condition>,
    /// Show only the history of this row.
    pub key: Option<FollowedKey>,
    /// Stop after this many changes.
    pub limit: u64,
}

/// Shows changes on stdout, or writes them to a file.
///
/// # Errors
/// [`Error`] if the range cannot be read or the output cannot be written.
pub async fn look(settings: &LookSettings, context: &Context) -> Result<LookSummary, Error> {
    let range = CheckedRange::open_with_gaps(&settings.range).await?;
    // The opening warns only of gaps that the user has not allowed, and the summary lists none.
    if settings.range.allow_gaps {
        for gap in &range.gaps {
            tracing::warn!("continuing without missing binlogs, because of -allow-gaps: {gap}");
        }
    }
    let mut search = Search::new(settings, context);
    if range.range.is_empty() {
        search.filter.check_changed()?;
        return Ok(LookSummary::default());
    }
    let format = settings.format;
    let path = &settings.output_path;
    let mut writer = change_output::open(
        format,
        path,
        Rows::Changes,
        range.range,
        &settings.range.spool_dir,
        context,
    )?;
    let write = |events: Vec<Event>| {
        for event in events {
            match event {
                Event::Ddl(ddl) => {
                    let commit_ts = ddl.commit_ts;
                    let time = local_time(ddl.commit_ts.ts());
                    writer.write_line(&format!(
                        "{time}  commit_ts {commit_ts}  DDL  {}",
                        ddl.query
                    ))?;
                }
                Event::Transaction(txn) if format == ChangeFormat::Description => {
                    writer.write_line(&describe_changes(&txn, &context.masks))?;
                }
                event => writer.write(event)?,
            }
        }
        // Flush each batch, so that the user sees results while the scan continues.
        writer.flush()?;
        Ok(true)
    };
    search.run(&range, context, write).await?;
    search.filter.check_changed()?;
    writer.finish()?;
    if let Some(warning) = search.warning()? {
        tracing::warn!("{warning}");
    }
    Ok(search.summary)
}

/// Calls `each` for the events that [`look`] would show, until it returns false. The values of
/// masked columns are hidden. Returns the range, its gaps, and notes for the user.
///
/// # Errors
/// [`Error`] if the range cannot be read.
pub async fn find_changes(
    settings: &LookSettings,
    context: &Context,
    mut each: impl FnMut(&Event) -> bool,
) -> Result<Summary, Error> {
    let range = CheckedRange::open_with_gaps(&settings.range).await?;
    let mut summary = Summary::new(&range);
    let mut search = Search::new(settings, context);
    if !range.range.is_empty() {
        let mut mask = EventMask::new(context.masks.clone());
        search
            .run(&range, context, |events| Ok(events.iter().all(|event| each(&mask.apply(event)))))
            .await?;
        summary.notes.extend(search.warning()?);
        summary.gaps.extend(search.gaps);
    }
    search.filter.check_changed()?;
    Ok(summary)
}

/// Selects the changes that the settings ask for.
struct Search {
    followed: Option<FollowedKey>,
    filter: ChangeFilter,
    shows_ddl: bool,
    limit: u64,
    summary: LookSummary,
    /// Gaps that were found while reading.
    gaps: Vec<SourceGap>,
}

impl Search {
    fn new(settings: &LookSettings, context: &Context) -> Self {
        let mut filter =
            ChangeFilter::new(settings.transactions.clone(), settings.condition.clone());
        filter.set_changed(context.changed.clone());
        Search {
            followed: settings.key.clone(),
            shows_ddl: filter.selects_all()
                && context.find.is_none()
                && settings.format == ChangeFormat::Description,
            filter,
            limit: settings.limit,
            summary: LookSummary::default(),
            gaps: Vec::new(),
        }
    }

    /// Reads the range, and calls `each` with the selected events of each batch, until it returns
    /// false.
    async fn run(
        &mut self,
        range: &CheckedRange,
        context: &Context,
        mut each: impl FnMut(Vec<Event>) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let reads_everything = matches!(range.feed, RangeFeed::Files(_));
        let mut part = range.range;
        let mut handled_through: Option<RecordId> = None;
        loop {
            let wanted_keys = match &self.followed {
                // Each new key restarts the scan. In the rare case of many keys, scan without a key
                // filter instead.
                Some(followed) if followed.wanted_keys.len() <= MAX_WANTED_KEYS => {
                    followed.wanted_keys.clone()
                }
                _ => Vec::new(),
            };
            let mut reader = range.open_selective_reader(part, wanted_keys.clone(), None).await?;
            // A change without the text may give the row another key.
            if let (Some(text), None, None) = (&context.find, &self.followed, &context.changed) {
                text.speed_up(&mut reader);
            }
            // Set to the record that changed the row's key. The scan restarts after that record,
            // because the pumps may have filtered out changes under the new key.
            let mut restart_after: Option<RecordId> = None;
            let mut wants_more = true;
            read_batches(part, &mut reader, "reading", context, |batch| {
                let mut selected = Vec::new();
                let mut must_restart = false;
                for event in &batch.events {
                    let id = event_id(event);
                    if handled_through.is_some_and(|handled| id <= handled) {
                        continue;
                    }
                    must_restart = restart_after.is_some_and(|record| id > record);
                    if must_restart || self.summary.limit_reached {
                        break;
                    }
                    selected.extend(self.select(event, context)?);
                    let has_new_key = self
                        .followed
                        .as_ref()
                        .is_some_and(|f| f.wanted_keys.len() > wanted_keys.len());
                    if has_new_key && !wanted_keys.is_empty() && !reads_everything {
                        restart_after = Some(id);
                    }
                }
                wants_more = each(selected)? && !self.summary.limit_reached;
                Ok(wants_more && !must_restart)
            })
            .await?;
            let bytes = reader.read_bytes();
            self.summary.bytes.read += bytes.read;
            self.summary.bytes.skipped += bytes.skipped;
            self.gaps.extend_from_slice(reader.gaps());
            if !wants_more {
                return Ok(());
            }
            let Some(record) = restart_after else { return Ok(()) };
            handled_through = Some(record);
            part = Range { after: CommitTs::from(record.commit_ts.ts().prev()), ..part };
        }
    }

    /// Returns the selected part of `event`.
    fn select(&mut self, event: &Event, context: &Context) -> Result<Option<Event>, Error> {
        let txn = match event {
            Event::Ddl(ddl) => {
                return Ok((self.shows_ddl && !ddl.early_index_drop).then(|| event.clone()));
            }
            Event::Transaction(txn) => txn,
        };
        let mut changes = Vec::new();
        for change in &txn.changes {
            self.summary.read += 1;
            let is_followed =
                self.followed.as_mut().is_none_or(|followed| followed.follow_change(change));
            let has_text = || {
                context
                    .find
                    .as_ref()
                    .is_none_or(|text| text.column_in(change, &context.masks).is_some())
            };
            if is_followed
                && self.filter.selects(txn, change)?
                && has_text()
                && self.summary.shown < self.limit
            {
                self.summary.shown += 1;
                changes.push(change.clone());
            }
        }
        self.summary.limit_reached = self.summary.shown >= self.limit;
        Ok((!changes.is_empty())
            .then(|| Event::Transaction(Transaction { changes, ..without_changes(txn) })))
    }

    /// Returns a warning if the key may be wrong.
    ///
    /// # Errors
    /// [`Error::Config`] if the key does not fit a table, and no change was found.
    fn warning(&self) -> Result<Option<String>, Error> {
        let Some(followed) = &self.followed else { return Ok(None) };
        match (followed.warning(), self.summary.shown) {
            (Some(warning), 0) => Err(Error::Config(warning)),
            (None, 0) if self.filter.selects_all() => Ok(Some(KEY_SPELLING.to_owned())),
            (warning, _) => Ok(warning),
        }
    }
}

fn event_id(event: &Event) -> RecordId {
    match event {
        Event::Ddl(ddl) => RecordId { commit_ts: ddl.commit_ts, start_ts: ddl.start_ts },
        Event::Transaction(txn) => RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts },
    }
}

fn without_changes(txn: &Transaction) -> Transaction {
    Transaction {
        start_ts: txn.start_ts,
        commit_ts: txn.commit_ts,
        schema_version: txn.schema_version,
        chunk: txn.chunk,
        changes: Vec::new(),
    }
}

/// Formats two lines for each change: the row, and its values.
fn describe_changes(txn: &Transaction, masks: &Masks) -> String {
    let time = local_time(txn.commit_ts.ts());
    let commit_ts = txn.commit_ts;
    let start_ts = txn.start_ts;
    let describe = |change: &RowChange| {
        let row = change_text(change, masks);
        let values = values_text(change, masks);
        format!("{time}  commit_ts {commit_ts}  start_ts {start_ts}  {row}\n    {values}")
    };
    txn.changes.iter().map(describe).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ChangeKind, Chunk, ColumnType, TableBuilder, TableRef, Value};
    use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

    use super::*;

    #[test]
    fn a_row_is_followed_to_its_later_keys() {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("v", ColumnType::int())
            .primary_key(&["id"])
            .build();
        let table = TableRef { schema: "d".into(), table: Arc::new(table) };
        let row = |id: i64, v: i64| vec![Some(Value::Int(id)), Some(Value::Int(v))];
        let change = |kind| RowChange { table: table.clone(), kind };
        let update = |a, b| change(ChangeKind::Update { before: a, after: b });
        let mut followed = FollowedKey::parse("1");
        assert!(!followed.follow_change(&change(ChangeKind::Insert(row(7, 1)))));
        assert!(followed.follow_change(&change(ChangeKind::Insert(row(1, 1)))));
        assert!(followed.follow_change(&update(row(1, 1), row(9, 1))));
        assert!(followed.follow_change(&update(row(9, 1), row(9, 2))));
        assert!(!followed.follow_change(&change(ChangeKind::Delete(row(7, 1)))));
        assert_eq!(followed.warning(), None);
        let mut by_value = FollowedKey::parse("v=3");
        assert!(by_value.follow_change(&change(ChangeKind::Insert(row(5, 3)))));
        assert!(!by_value.follow_change(&change(ChangeKind::Insert(row(3, 5)))));
        assert!(FollowedKey::parse("id = 7").follow_change(&change(ChangeKind::Insert(row(7, 1)))));
        let mut two = FollowedKey::parse("1,2");
        assert!(!two.follow_change(&change(ChangeKind::Insert(row(1, 2)))));
        assert!(two.warning().is_some_and(|text| text.contains("-key has 2 values")));
        let mut unknown = FollowedKey::parse("w=1");
        assert!(!unknown.follow_change(&change(ChangeKind::Insert(row(1, 2)))));
        assert!(unknown.warning().is_some_and(|text| text.contains("w")));
        let txn = Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![update(row(9, 1), row(9, 2))],
        };
        let text = describe_changes(&txn, &Masks::default());
        assert!(text.ends_with("UPDATE  d.t (id = 9)\n    v: '1' => '2'"), "{text}");
    }
}
