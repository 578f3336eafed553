//! `reparo` without a subcommand: restores a range of binlogs.

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_pump_client::EventBatch;
use binlog_range::{CheckedRange, RangeReader, RangeSettings};
use binlog_runner::Context;
use binlog_runner::counts::Counts;
use binlog_runner::progress_bar::ProgressBar;
use binlog_runner::summary::Summary;
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{CommitTs, Range};
use tokio::time::Instant;

use super::destination::RestoreOutput;
use super::foreign_keys::drop_from_copies;
use super::preflight::check_destination;
use super::repetition::{REPETITION_NOTE, resume_if_repeated};
use super::settings::RestoreSettings;
use super::state::{RestoreState, ResumePoint, allow_idle_tables, continue_after};
use crate::restore::live::{InPlace, LiveDataCheck, Position};

/// Restores a range. Fails early if `context` is stopped. Adds an entry to `log` before modifying
/// the downstream.
///
/// # Errors
/// Any [`Error`]. [`Error::Interrupted`] and [`Error::Sink`] report the position up to which the
/// restore is complete.
pub async fn restore(
    settings: &RestoreSettings,
    context: &Context,
    log: &mut ActionLog,
) -> Result<Summary, Error> {
    let started = Instant::now();
    settings.check_stop()?;
    let mut state = if settings.continue_last { RestoreState::open(settings).await? } else { None };
    let start = match &state {
        Some(state) => Some(continue_after(&state.last_restore, &settings.tables_text)?),
        None if settings.continue_last => return Err(Error::ContinueNeedsDatabase),
        None => None,
    };
    let mut asked = settings.range_after(start)?;
    let last_restore = state.as_ref().and_then(|state| state.last_restore.as_ref());
    allow_idle_tables(&mut asked, settings, last_restore);
    let mut checked_range = open_range(settings, asked).await?;
    let requested = checked_range.requested_range;
    if requested.is_empty() {
        tracing::warn!("nothing to restore: the range {requested} is empty");
        return Ok(Summary::new(&checked_range));
    }
    let in_place = InPlace::select(settings, &mut checked_range, context).await?;
    let settings = in_place.as_ref().map_or(settings, |in_place| &in_place.settings);
    if state.is_none() {
        // Fail if the destination is the source cluster, before anything is written to it.
        LiveDataCheck::open(settings, &checked_range, in_place.as_ref()).await?;
        state = RestoreState::open(settings).await?;
    }
    // Check again now that the destination is locked, because another restore may have ended there
    // meanwhile.
    let live_check = LiveDataCheck::open(settings, &checked_range, in_place.as_ref()).await?;
    let is_repeated = match &mut state {
        Some(state) => resume_if_repeated(state, settings, &checked_range, context).await?,
        None => false,
    };
    let database = match state {
        Some(state) => {
            let resume_point = state.resume_point(settings, &checked_range).await?;
            Some((state, resume_point))
        }
        None => None,
    };
    let resume_point = database.as_ref().map(|(_, resume_point)| resume_point);
    let resumed_after = resume_point.filter(|point| point.is_resumed).map(|point| point.after);
    if let Some(in_place) = &in_place
        && resumed_after.is_none()
    {
        in_place.check_start(requested.after).await?;
    }
    let earlier_gaps = resume_point.map(|point| point.row.gaps.clone()).unwrap_or_default();
    let first_event_restored = resume_point.is_some_and(ResumePoint::is_first_event_restored);
    if resume_point.is_some_and(ResumePoint::numbers_selected_rows) {
        checked_range.number_selected_rows();
    }
    checked_range.set_begun_jobs(resume_point.map(ResumePoint::begun_jobs).unwrap_or_default());
    // Do not check binlogs that are already restored. They may have been purged since.
    checked_range
        .check_and_wait(resumed_after.unwrap_or(requested.after), settings.range.allow_gaps)
        .await?;
    let mut summary = Summary::new(&checked_range);
    if let Some(in_place) = &in_place {
        summary.notes.extend_from_slice(&in_place.selection.notes);
    }
    if is_repeated {
        summary.notes.push(REPETITION_NOTE.to_owned());
    }
    if resumed_after.is_some() {
        summary.range.after = requested.after;
    }
    summary.resumed_after = resumed_after.filter(|after| *after > requested.after);
    let range = checked_range.range;
    if range.is_empty() && resumed_after.is_none() {
        return Ok(summary);
    }
    let mut range_start = None;
    // An interrupted restore resumes without these checks, because it may have written values that
    // do not occur in the rest of the range. The load of a backup has checked the tables.
    let needs_check = live_check.is_some() || (database.is_some() && !settings.is_newly_loaded);
    if needs_check && !range.is_empty() {
        if is_repeated {
            let live_check = live_check.map(LiveDataCheck::continuing);
            check_destination(settings, &checked_range, live_check, context).await?;
        } else if resumed_after.is_none() {
            range_start = check_destination(settings, &checked_range, live_check, context).await?;
        }
    }
    log.begin(summary.range).await;
    let mut destination = RestoreOutput::open(settings, database, &checked_range, context).await?;
    if let Some(in_place) = &in_place
        && let Some(database) = settings.database()
    {
        in_place.selection.save(database).await?;
        in_place.save_position(Position::Unfinished).await?;
    }
    let doubts = destination.doubts();
    if let Some(range_start) = range_start {
        summary.counts = range_start.counts;
        // Read only the part of the range after the collected rows. That part may be empty.
        checked_range.range.after = range_start.through;
        destination.add_range_start(range_start);
    }
    let mut restorer = Restorer {
        until_next_ddl: settings.until_next_ddl,
        range,
        first_event_restored,
        first_commit_ts: None,
        counts: &mut summary.counts,
        next_ddl: None,
    };
    let result = if range.is_empty() {
        Ok(range.through)
    } else {
        let mut reader = checked_range.open_reader().await?;
        let mut progress = ProgressBar::new(range, "restoring");
        let result = restorer.run(&mut reader, &mut destination, &mut progress, context).await;
        progress.finish();
        summary.gaps.extend_from_slice(reader.gaps());
        result
    };
    summary.next_ddl = restorer.next_ddl;
    summary.set_earlier_gaps(earlier_gaps);
    match result {
        Ok(position) => {
            if let Some(in_place) = &in_place {
                // Positions are saved by table id, so wait for pending DDLs, which may change ids.
                // Save them before `finish`, so that a run that is killed in between can resume.
                while destination.is_writing() {
                    destination.wait_for_progress().await?;
                }
                in_place.save_position(Position::Through(position)).await?;
            }
            destination.finish(position).await?;
            summary.range.through = position;
            summary.add_doubts(&doubts);
            if let Some(database) = settings.database() {
                let notes =
                    drop_from_copies(database, &settings.range, checked_range.feed.cluster()).await;
                summary.notes.extend(notes.map_err(|source| Error::Sink { position, source })?);
            }
        }
        Err(error) => {
            // Return the error that ended the restore, not one from closing the destination.
            // Everything restored so far stays there.
            destination.abandon().await;
            return Err(error);
        }
    }
    summary.elapsed = started.elapsed();
    Ok(summary)
}

/// Opens the range. If the pumps have not reached a new backup yet, waits for them. An empty range
/// would leave no position in the destination, from which a drainer or `-continue` can go on.
async fn open_range(
    settings: &RestoreSettings,
    asked: RangeSettings,
) -> Result<CheckedRange, Error> {
    let opened = CheckedRange::open_unchecked(&asked).await?;
    let range = opened.requested_range;
    let has_backup = settings.backup.is_some() || !settings.loaded_tables.is_empty();
    if !has_backup || asked.bounds.through.is_some() || range.through >= range.after {
        return Ok(opened);
    }
    opened.feed.wait_for_watermark(range.after.ts().next().into()).await?;
    drop(opened);
    Ok(CheckedRange::open_unchecked(&asked).await?)
}

/// The loop that moves batches from the reader to the destination.
struct Restorer<'a> {
    until_next_ddl: bool,
    range: Range,
    /// An earlier run has restored the first event of the range.
    first_event_restored: bool,
    /// The commit_ts of the first event that this run restores.
    first_commit_ts: Option<CommitTs>,
    counts: &'a mut Counts,
    /// The DDL before which the restore stopped.
    next_ddl: Option<(CommitTs, String)>,
}

impl Restorer<'_> {
    /// Passes batches from `reader` to `destination` until the range ends, or with
    /// `-until-next-ddl` until the next DDL. Returns the position where it stopped.
    async fn run(
        &mut self,
        reader: &mut RangeReader,
        destination: &mut RestoreOutput,
        progress: &mut ProgressBar,
        context: &Context,
    ) -> Result<CommitTs, Error> {
        let mut saved_gaps = 0;
        loop {
            let interrupted = Error::Interrupted {
                position: destination.restored_through(reader.position()),
                through: self.range.through,
            };
            let mut batch = loop {
                tokio::select! {
                    () = context.stopped() => return Err(interrupted),
                    batch = reader.next() => match batch {
                        // The reader may be waiting for memory that the destination still uses.
                        Err(binlog_range::Error::Stalled { .. }) if destination.is_writing() => {}
                        batch => break batch?,
                    },
                    // Written batches release the memory that the reader needs.
                    progress = destination.wait_for_progress(), if destination.is_writing() => {
                        progress?;
                    }
                }
            };
            let mut position = reader.position();
            let stop_position = self.truncate_at_next_ddl(&mut batch);
            if let Some(stop_position) = stop_position {
                position = stop_position;
                batch.remarks.truncate(position);
            }
            if self.first_commit_ts.is_none()
                && let Some(first_commit_ts) = batch.events.first().map(Event::commit_ts)
            {
                self.first_commit_ts = Some(first_commit_ts);
                if self.until_next_ddl && !self.first_event_restored {
                    destination.save_first_event(first_commit_ts).await?;
                }
            }
            if reader.gaps().len() > saved_gaps {
                destination.save_gaps(reader.gaps()).await?;
                saved_gaps = reader.gaps().len();
            }
            batch.events.iter().for_each(|event| self.counts.add(event));
            self.counts.skipped += batch.skipped_count;
            let is_last = batch.is_last;
            destination.keep_rows_of_recovered_tables(std::mem::take(&mut batch.recovered_later));
            let is_end = is_last || stop_position.is_some();
            let write = async {
                destination.apply(batch, position).await?;
                if is_end { destination.write_collected_rows(position).await } else { Ok(()) }
            };
            // This may take minutes, because it may write all the rows collected so far.
            tokio::select! {
                () = context.stopped() => return Err(interrupted),
                written = write => written?,
            }
            progress.update(self.counts, self.first_commit_ts, position);
            if is_end {
                return Ok(position);
            }
        }
    }

    /// Removes the next DDL and everything after it from the batch. Returns the position at which
    /// the restore ends, just below that DDL.
    ///
    /// If the restore begins with a DDL, it applies that one and ends before the following one.
    /// Early index drops do not count as DDLs.
    fn truncate_at_next_ddl(&mut self, batch: &mut EventBatch) -> Option<CommitTs> {
        if !self.until_next_ddl {
            return None;
        }
        let mut first_event_restored = self.first_event_restored || self.first_commit_ts.is_some();
        let next_ddl = batch.events.iter().enumerate().find_map(|(index, event)| match event {
            Event::Ddl(ddl) if ddl.early_index_drop => None,
            Event::Ddl(ddl) if first_event_restored => {
                Some((index, ddl.commit_ts, ddl.query.clone()))
            }
            _ => {
                first_event_restored = true;
                None
            }
        });
        let (index, commit_ts, query) = next_ddl?;
        batch.events.truncate(index);
        // Early index drops right before the DDL belong to it. They are part of the restore that
        // applies the DDL.
        while matches!(batch.events.last(), Some(Event::Ddl(ddl)) if ddl.early_index_drop) {
            batch.events.pop();
        }
        self.next_ddl = Some((commit_ts, query));
        Some(commit_ts.ts().prev().into())
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{Chunk, Ddl, Transaction};
    use binlog_types::{JobId, SchemaVersion, StartTs};

    use super::*;

    fn ddl(commit_ts: u64, early_index_drop: bool) -> Event {
        Event::Ddl(Ddl {
            start_ts: StartTs::new(commit_ts - 2),
            commit_ts: CommitTs::new(commit_ts),
            job_id: JobId(1),
            job_type: 8,
            schema: "d".to_owned(),
            schema_version: SchemaVersion(1),
            query: "DROP INDEX".to_owned(),
            user_query: String::new(),
            zone: None,
            changes: Vec::new(),
            early_index_drop,
        })
    }

    fn rows(commit_ts: u64) -> Event {
        Event::Transaction(Transaction {
            start_ts: StartTs::new(commit_ts - 1),
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: Vec::new(),
        })
    }

    /// The position at which the restore ends, and the number of events that stay in the batch.
    fn truncate_at_next_ddl(events: Vec<Event>) -> (Option<u64>, usize) {
        let range = Range { after: CommitTs::new(0), through: CommitTs::new(100) };
        let mut counts = Counts::default();
        let until_next_ddl = true;
        let first_event_restored = false;
        let first_commit_ts = None;
        let next_ddl = None;
        let mut restorer = Restorer {
            until_next_ddl,
            range,
            first_event_restored,
            first_commit_ts,
            counts: &mut counts,
            next_ddl,
        };
        let mut batch = EventBatch::default();
        batch.events.extend(events);
        let stop = restorer.truncate_at_next_ddl(&mut batch);
        (stop.map(|at| at.raw()), batch.events.len())
    }

    #[test]
    fn early_index_drops_do_not_end_the_restore() {
        assert_eq!(
            truncate_at_next_ddl(vec![rows(10), ddl(20, true), rows(20), ddl(30, false)]),
            (Some(29), 3)
        );
        assert_eq!(truncate_at_next_ddl(vec![ddl(20, true), rows(20)]), (None, 2));
        assert_eq!(
            truncate_at_next_ddl(vec![ddl(20, true), ddl(20, false), rows(30)]),
            (None, 3),
            "the DDL is the step itself"
        );
        assert_eq!(
            truncate_at_next_ddl(vec![rows(10), ddl(20, true), ddl(20, false)]),
            (Some(19), 1),
            "it comes again with it"
        );
    }
}
