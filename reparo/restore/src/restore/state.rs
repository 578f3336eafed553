//! Decides whether to start a new restore or resume an interrupted one, based on the state
//! persisted downstream.

use std::collections::BTreeSet;

use binlog_error::Error;
use binlog_range::{CheckedRange, RangeFeed, RangeSettings};
use binlog_sink::{RecycleBin, RestoredTables, Sink, SinkOptions};
use binlog_snapshot::SCHEMA;
use binlog_sql_client::Destination;
use binlog_sql_client::literal::without_backslashes;
use binlog_types::{CommitTs, Range, SchemaVersion};

use super::settings::RestoreSettings;
use super::table::{RestoreRow, RestoreTable, SavedDoubts, Stage};

/// What the last restore saved in the destination database. The database stays locked against other
/// restores.
#[derive(Debug)]
pub(crate) struct RestoreState {
    pub(crate) destination: Destination,
    pub(crate) restore_table: RestoreTable,
    pub(crate) last_restore: Option<RestoreRow>,
}

/// Where a restore starts or resumes.
#[derive(Debug)]
pub(crate) struct ResumePoint {
    /// The new row of the restore table.
    pub(crate) row: RestoreRow,
    pub(crate) is_resumed: bool,
    /// Everything at or below this commit_ts is restored.
    pub(crate) after: CommitTs,
    pub(crate) schema_version: SchemaVersion,
    /// The sink, if the restore resumes. It was opened early to read the checkpoint.
    sink: Option<Sink>,
    restart: bool,
}

impl RestoreState {
    /// Connects to the destination database, and locks it against other restores. Returns `None`
    /// for text output.
    pub(crate) async fn open(settings: &RestoreSettings) -> Result<Option<Self>, Error> {
        let Some(destination) = settings.database().cloned() else { return Ok(None) };
        let mut restore_table = RestoreTable::open(&destination).await?;
        let last_restore = match restore_table.read_row().await {
            Err(Error::RestoreTableUnreadable { .. }) if settings.restart => None,
            row => row?,
        };
        Ok(Some(RestoreState { destination, restore_table, last_restore }))
    }

    /// Returns the end of the last restore, if that restore is complete and identical to this one.
    /// Returns `None` with `-restart` or `-continue`, or if this run has just loaded the backup.
    pub(crate) fn end_of_same_restore(
        &self,
        settings: &RestoreSettings,
        range: &CheckedRange,
    ) -> Option<CommitTs> {
        let last = self.last_restore.as_ref()?;
        let is_same = last.stage == Stage::Finished
            && is_same_restore(&last.identity, &identity(settings, range));
        let starts_anew = settings.restart || settings.is_newly_loaded || settings.continue_last;
        (is_same && !starts_anew).then_some(last.through)
    }

    /// Treats the last restore as if it had been interrupted after its last checkpoint.
    pub(crate) fn treat_as_interrupted(&mut self) {
        if let Some(last) = &mut self.last_restore {
            last.stage = Stage::Started;
        }
    }

    /// Decides whether the restore starts or resumes, and where.
    pub(crate) async fn resume_point(
        &self,
        settings: &RestoreSettings,
        range: &CheckedRange,
    ) -> Result<ResumePoint, Error> {
        let Range { after, through } = range.requested_range;
        let mut row = RestoreRow {
            identity: identity(settings, range),
            stage: Stage::Requested,
            after: Some(after),
            through,
            first_event: None,
            gaps: Vec::new(),
        };
        let schema_version = SchemaVersion(0);
        let restart = settings.restart;
        let start_anew = |row| ResumePoint {
            row,
            is_resumed: false,
            after,
            schema_version,
            sink: None,
            restart,
        };
        let Some(last) = &self.last_restore else { return Ok(start_anew(row)) };
        if settings.continue_last {
            // The destination still lacks the changes in the gaps of earlier restores.
            row.gaps.clone_from(&last.gaps);
        }
        if settings.restart || last.stage != Stage::Started {
            return Ok(start_anew(row));
        }
        if !is_same_restore(&last.identity, &row.identity) {
            return Err(Error::OtherRestore {
                interrupted: last.identity.clone(),
                requested: row.identity,
            });
        }
        let sink = open_sink(&self.destination, settings, range, CommitTs::ZERO).await?;
        let checkpoint = sink.checkpoint().await.map_err(Error::sink(after))?;
        let row =
            RestoreRow { through: through.max(last.through), after: Some(after), ..last.clone() };
        Ok(ResumePoint {
            row,
            is_resumed: true,
            after: checkpoint.map_or(after, |c| c.commit_ts.max(after)),
            schema_version: checkpoint.map_or(schema_version, |c| c.schema_version),
            sink: Some(sink),
            restart: false,
        })
    }
}

/// What the last restore saved in the destination database, for `reparo plan`. Nothing is locked or
/// written.
#[derive(Debug)]
pub(crate) struct RestorePreview {
    destination: Destination,
    pub(crate) last_restore: Option<RestoreRow>,
}

/// Where a restore would start or resume.
#[derive(Debug, Default)]
pub(crate) struct PlannedResume {
    /// The position after which an interrupted restore would resume. `None` for a new restore.
    pub(crate) resumed_after: Option<CommitTs>,
    /// The gaps of the earlier restores that this one would resume or continue.
    pub(crate) earlier_gaps: Vec<String>,
}

impl RestorePreview {
    /// Reads what the last restore saved in the destination database. Returns `None` for text
    /// output.
    pub(crate) async fn open(settings: &RestoreSettings) -> Result<Option<Self>, Error> {
        let Some(destination) = settings.database().cloned() else { return Ok(None) };
        let last_restore = match RestoreTable::read_unlocked(&destination).await {
            Err(Error::RestoreTableUnreadable { .. }) if settings.restart => None,
            row => row?,
        };
        Ok(Some(RestorePreview { destination, last_restore }))
    }

    /// Decides whether the restore would start or resume, and where.
    ///
    /// # Errors
    /// [`Error::OtherRestore`] if another restore was interrupted.
    pub(crate) async fn resume_point(
        &self,
        settings: &RestoreSettings,
        range: &CheckedRange,
    ) -> Result<PlannedResume, Error> {
        let Some(last) = &self.last_restore else { return Ok(PlannedResume::default()) };
        if settings.restart || last.stage != Stage::Started {
            let gaps = if settings.continue_last { last.gaps.clone() } else { Vec::new() };
            return Ok(PlannedResume { resumed_after: None, earlier_gaps: gaps });
        }
        let requested = identity(settings, range);
        if !is_same_restore(&last.identity, &requested) {
            return Err(Error::OtherRestore { interrupted: last.identity.clone(), requested });
        }
        let position =
            RestoreTable::read_checkpoint(&self.destination, range.feed.cluster()).await?;
        let after = range.requested_range.after;
        let resumed_after = Some(position.map_or(after, |position| position.max(after)));
        Ok(PlannedResume { resumed_after, earlier_gaps: last.gaps.clone() })
    }
}

impl ResumePoint {
    /// Records the start of the restore, and opens the sink.
    pub(crate) async fn start(
        &mut self,
        state: &mut RestoreState,
        settings: &RestoreSettings,
        range: &CheckedRange,
    ) -> Result<Sink, Error> {
        for gap in &range.gaps {
            self.add_gap(&gap.to_string());
        }
        if let Some(sink) = self.sink.take() {
            state.restore_table.write_row(&self.row).await?;
            return Ok(sink);
        }
        if self.restart {
            state.restore_table.delete_all().await?;
        }
        let doubts = if settings.continue_last { SavedDoubts::Keep } else { SavedDoubts::Delete };
        state.restore_table.save_start(&mut self.row, doubts).await?;
        let last_end = state.last_restore.as_ref().map(|last| last.through).unwrap_or_default();
        let repeats_through = if self.restart { CommitTs::MAX } else { last_end };
        open_sink(&state.destination, settings, range, repeats_through).await
    }

    /// Adds a gap to the row. Returns whether it is new.
    pub(crate) fn add_gap(&mut self, gap: &str) -> bool {
        let gap = without_backslashes(gap);
        let is_new = !self.row.gaps.contains(&gap);
        if is_new {
            self.row.gaps.push(gap);
        }
        is_new
    }

    /// Whether the row progress counts only the rows of the selected tables.
    pub(crate) fn numbers_selected_rows(&self) -> bool {
        self.row.identity.starts_with(CAPTURE_MARK)
    }

    /// See [`Sink::begun_jobs`].
    pub(crate) fn begun_jobs(&self) -> &[binlog_types::JobId] {
        self.sink.as_ref().map(Sink::begun_jobs).unwrap_or_default()
    }

    pub(crate) fn is_first_event_restored(&self) -> bool {
        self.is_resumed && self.row.first_event.is_some_and(|commit_ts| commit_ts <= self.after)
    }
}

/// Returns the position at which `-continue` starts: the end of the last restore. If that restore
/// was interrupted, returns its start, so that the new run resumes it.
///
/// `tables_text` describes the tables of the new restore. The position applies only to the tables of
/// the last one, so starting there would skip changes of any others.
pub(crate) fn continue_after(
    last_restore: &Option<RestoreRow>,
    tables_text: &str,
) -> Result<CommitTs, Error> {
    let Some(last) = last_restore else {
        let text = "-continue: nothing was restored into this downstream yet";
        return Err(Error::Config(text.to_owned()));
    };
    let is_covered =
        RestoredTables::parse(&last.identity).covers(&RestoredTables::parse(tables_text));
    match last.stage {
        // A restore that has started resumes only if the whole command is the same.
        Stage::Finished | Stage::Requested if !is_covered => Err(Error::Config(format!(
            "-continue: the last restore into this downstream had other tables or other names: {}. \
             Only its position is saved. Replace -continue with -after-tso and the commit_ts at \
             which the last restore of these tables ended. `reparo actions` shows that",
            last.identity
        ))),
        Stage::Finished => Ok(last.through),
        Stage::Requested | Stage::Started => {
            last.after.ok_or_else(|| Error::UnknownStart { interrupted: last.identity.clone() })
        }
    }
}

/// Skips the check of table names in files, if `-continue` has the same tables as the last restore.
/// Files know only the names that occur in the range, and a table may have been idle. A new name is
/// still checked, because it may be mistyped.
pub(crate) fn allow_idle_tables(
    range: &mut RangeSettings,
    settings: &RestoreSettings,
    last_restore: Option<&RestoreRow>,
) {
    let tables = RestoredTables::parse(&settings.tables_text);
    let is_same =
        last_restore.is_some_and(|last| tables.covers(&RestoredTables::parse(&last.identity)));
    if settings.continue_last && is_same && range.source.is_files() {
        range.required_names = Default::default();
    }
}

async fn open_sink(
    destination: &Destination,
    settings: &RestoreSettings,
    range: &CheckedRange,
    repeats_through: CommitTs,
) -> Result<Sink, Error> {
    let compares_bytes = settings.source_compares_bytes().await?;
    let options = SinkOptions {
        source_compares_bytes: compares_bytes,
        cluster_id: range.feed.cluster(),
        workers: settings.workers,
        batch_rows: settings.batch_rows,
        late_rows: settings.writes_net_changes(),
        checkpoint_schema: SCHEMA.to_owned(),
        repeats_through,
        // Starts empty. `DatabaseWriter` adds the tables that the range recovers.
        recycle_bin: RecycleBin::Tables(BTreeSet::new()),
        ..SinkOptions::default()
    };
    let position = range.requested_range.after;
    Sink::open(destination, options).await.map_err(|source| Error::Sink { position, source })
}

/// Parts of an [`identity`].
const NO_STOP: &str = "what there is";
const REPLAY: &str = ", change by change";
/// Marks a restore whose row progress counts only the selected tables, so that it can resume from
/// other pumps. Earlier versions count all rows of a record, and refuse such an identity.
const CAPTURE_MARK: &str = "the capture of ";

fn without_mark(identity: &str) -> &str {
    identity.strip_prefix(CAPTURE_MARK).unwrap_or(identity)
}

/// An earlier version has saved the identity without its mark.
fn is_same_restore(saved: &str, requested: &str) -> bool {
    saved == requested || saved == without_mark(requested)
}

/// Whether an earlier restore read the same source and the same tables. Its range and its method
/// may differ.
pub(crate) fn has_same_selection(
    last: &RestoreRow,
    settings: &RestoreSettings,
    feed: &RangeFeed,
) -> bool {
    let range =
        without_mark(&last.identity).strip_prefix(&format!("{}, after ", feed.source_name()));
    let Some((_, stop)) = range.and_then(|range| range.split_once(", through ")) else {
        return false;
    };
    let tables =
        stop.strip_prefix(NO_STOP).unwrap_or(stop.trim_start_matches(|c: char| c.is_ascii_digit()));
    tables.strip_suffix(REPLAY).unwrap_or(tables) == without_backslashes(&settings.tables_text)
}

/// Describes a restore. The same command gives the same text, so an interrupted restore can resume.
fn identity(settings: &RestoreSettings, range: &CheckedRange) -> String {
    let after = range.requested_range.after;
    let through = range.stop.map_or(NO_STOP.to_owned(), |through| through.to_string());
    let source = range.feed.source_name();
    let mark = if range.feed.is_captured() { CAPTURE_MARK } else { "" };
    // Include the write method: replay and net changes leave different intermediate states, so one
    // cannot resume the other.
    let is_replay = !settings.writes_net_changes() && !settings.range.source.is_files();
    let method = if is_replay { REPLAY } else { "" };
    // Compare the text in the form in which it is saved.
    without_backslashes(&format!(
        "{mark}{source}, after {after}, through {through}{}{method}",
        settings.tables_text
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_continuation_starts_where_the_last_one_ended_or_began() {
        let row = |stage, after: Option<u64>| RestoreRow {
            identity: "a".to_owned(),
            stage,
            after: after.map(CommitTs::new),
            through: CommitTs::new(9),
            first_event: None,
            gaps: Vec::new(),
        };
        assert!(
            continue_after(&None, "").unwrap_err().to_string().contains("nothing was restored")
        );
        assert_eq!(
            continue_after(&Some(row(Stage::Finished, Some(5))), "").unwrap(),
            CommitTs::new(9)
        );
        for interrupted in [Stage::Started, Stage::Requested] {
            assert_eq!(
                continue_after(&Some(row(interrupted, Some(5))), "").unwrap(),
                CommitTs::new(5)
            );
            assert!(matches!(
                continue_after(&Some(row(interrupted, None)), ""),
                Err(Error::UnknownStart { .. })
            ));
        }
    }

    #[test]
    fn only_the_tables_of_the_last_restore_can_continue() {
        let continues = |last: &str, next| {
            let row = RestoreRow {
                identity: format!("cluster 1, after 5, through 9{last}"),
                stage: Stage::Finished,
                after: None,
                through: CommitTs::new(9),
                first_event: None,
                gaps: Vec::new(),
            };
            continue_after(&Some(row), next).is_ok()
        };
        assert!(continues(", databases a b, change by change", ", databases b a"));
        assert!(continues("", ", databases a") && continues(", databases a", ", tables a.t"));
        assert!(!continues(", databases a", "") && !continues(", tables b.t", ", databases a"));
        assert!(!continues(", databases a", ", databases a, renamed a:b"));
        assert!(!continues(", tables a.t for undo -with-ddl -txn 10", ", tables a.t"));
    }
}
