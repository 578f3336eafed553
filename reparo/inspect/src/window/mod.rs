//! `reparo window`: shows the recovery window. Lists each pump's binlogs and gaps, and how far each
//! full backup can be rolled forward.
//!
//! This file reads the pumps and the backups. `suspects` looks for imports between them. `report`
//! formats the result as text or JSON.

mod report;
mod suspects;

use std::path::PathBuf;

use binlog_error::Error;
use binlog_formats::backup::{Backup, BackupFiles, BackupKind, find_backups};
use binlog_hints::common_flags::CommonFlags;
use binlog_range::{RangeFeed, RangeSettings, UnreachablePump};
use binlog_runner::Context;
use binlog_types::{CommitTs, Range, Ts};

pub use report::{BackupWindow, Window};

/// Compares the ranges that the pumps hold with the positions of the backups. Changes nothing. A
/// path is a backup, or a directory with several.
///
/// # Errors
/// [`Error`] if the source cannot be read, or if a path neither is a backup nor contains one.
pub async fn window(range: &RangeSettings, backups: &[PathBuf]) -> Result<Window, Error> {
    let (mut window, mut feed) = open(range, backups).await?;
    if let Err(error) = Box::pin(add_suspects(&mut window, &mut feed)).await {
        window.notes.push(format!("{}{error}", report::NOT_CHECKED));
    }
    Ok(window)
}

/// Like [`window`], but reads no binlogs, and so does not detect imports.
///
/// # Errors
/// As [`window`].
pub async fn window_of_ranges(range: &RangeSettings, backups: &[PathBuf]) -> Result<Window, Error> {
    Ok(open(range, backups).await?.0)
}

/// Ends the range of each backup before the first table that its restore would flag. Notes the
/// flags of the longest restore up to the present.
async fn add_suspects(window: &mut Window, feed: &mut RangeFeed) -> Result<(), Error> {
    let Some(&last) = window.complete_ranges.last() else { return Ok(()) };
    // The registry may have imports that the watermark has not reached.
    let present = Ts::compose(last.through.ts().physical() + report::MAX_LAG.as_millis() as u64, 0);
    feed.wait_for_imports(Range { after: CommitTs::ZERO, through: present.into() }).await?;
    let recent = feed.noted_imports(Range { after: last.through, through: CommitTs::MAX });
    let mut longest = Vec::new();
    if !window.names_backups {
        longest = suspects::find(feed, &[last.after], last.through, &recent).await?.concat();
    }
    let mut usable: Vec<_> =
        window.backups.iter_mut().filter_map(|backup| Some((backup.range?, backup))).collect();
    for backups in usable.chunk_by_mut(|a, b| a.0.through == b.0.through) {
        let starts = Vec::from_iter(backups.iter().map(|(range, _)| range.after));
        let through = backups[0].0.through;
        let recent = if through < last.through { &[][..] } else { &recent };
        let found = suspects::find(feed, &starts, through, recent).await?;
        for ((range, backup), doubts) in backups.iter_mut().zip(&found) {
            let Some(first) = doubts.first() else { continue };
            let before = CommitTs::from(first.since.ts().prev());
            backup.range = Some(Range { through: before.clamp(range.after, through), ..*range });
            backup.problem = Some(format!("{}{first}", report::FLAGS_A_TABLE));
        }
        longest = found.into_iter().next().unwrap_or_default();
    }
    window.notes.extend(longest.iter().map(|doubt| format!("{}{doubt}", report::IN_DOUBT)));
    Ok(())
}

async fn open(range: &RangeSettings, backups: &[PathBuf]) -> Result<(Window, RangeFeed), Error> {
    let source = CommonFlags::of_report(range, &Context::default()).source;
    let names_backups = !backups.is_empty();
    // Report an unreachable pump instead of failing. For stores, see
    // `CheckedRange::open_with_gaps`.
    let allow_gaps = range.allow_gaps || !range.source.has_stores();
    let range = RangeSettings { allow_gaps, ..range.clone() };
    let feed = RangeFeed::open(&range).await?;
    let paths = backups.to_vec();
    let backups = tokio::task::spawn_blocking(move || read_backups(&paths)).await;
    let backups =
        backups.map_err(|_| Error::ReaderPanicked { position: feed.newest_commit_ts() })??;
    let complete_ranges = feed.complete_ranges();
    let through = complete_ranges.last().map_or(feed.newest_commit_ts(), |range| range.through);
    let mut notes = feed.notes(Range { after: through, through });
    let mut newest = feed.newest_commit_ts();
    let selections =
        feed.notes_on_tables(Range { after: newest.ts().prev().into(), through: newest });
    if !selections.is_empty() {
        notes.extend(selections);
        notes.push(report::LACKS_TABLES.to_owned());
    }
    if let RangeFeed::Pumps(pumps) = &feed {
        // The source ends earlier if the only pump of some tables lags.
        newest = pumps.running.iter().map(|pump| pump.watermark).fold(newest, Ord::max);
        // An unreachable pump is missing from the report, so say why the ranges are incomplete. If
        // the pumps are replicas, `feed.notes` has already returned this note.
        for UnreachablePump { host, message, .. } in &pumps.unreachable {
            let note = format!("note: pump {host} is not read: {message}");
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
    }
    let mut windows = Vec::new();
    for (path, backup) in backups {
        windows.push(match backup {
            Ok(backup) => backup_window(path, backup, &feed).await?,
            Err(error) => {
                BackupWindow { path, backup: None, range: None, problem: Some(error.to_string()) }
            }
        });
    }
    windows.sort_by_key(|window| window.backup.as_ref().map(|backup| backup.tso));
    let window = Window {
        source,
        holdings: feed.holdings(),
        complete_ranges,
        newest,
        notes,
        backups: windows,
        names_backups,
    };
    Ok((window, feed))
}

type ReadBackup = (PathBuf, Result<Backup, binlog_formats::backup::Error>);

fn read_backups(paths: &[PathBuf]) -> Result<Vec<ReadBackup>, Error> {
    let mut backups = Vec::new();
    for path in paths {
        for backup in find_backups(path)? {
            let read = Backup::read(&backup).and_then(check_loadable);
            backups.push((backup, read));
        }
    }
    Ok(backups)
}

/// Checks that a restore could load the files of a dump. Reads no rows.
fn check_loadable(backup: Backup) -> Result<Backup, binlog_formats::backup::Error> {
    let BackupKind::Directory(path) = &backup.kind else { return Ok(backup) };
    let files = BackupFiles::read(path)?;
    if !files.has_checksums
        && !files.tables.is_empty()
        && files.tables.iter().all(|table| table.files.is_empty())
    {
        let why = "it has tables, but no file with rows. Was it made with --no-data?".to_owned();
        return Err(binlog_formats::backup::Error::Invalid { path: path.clone(), why });
    }
    Ok(backup)
}

/// Determines how far the binlogs can roll `backup` forward.
async fn backup_window(
    path: PathBuf,
    backup: Backup,
    feed: &RangeFeed,
) -> Result<BackupWindow, Error> {
    let problem = |text: String| (None, Some(text));
    let mut clusters = None;
    if let Some(own) = backup.cluster {
        clusters = feed.cluster_after(backup.tso).await?.map(|cluster| (own, cluster));
    }
    let (range, problem) = match (clusters, &backup.kind) {
        (Some((other, cluster)), _) if other != cluster => problem(format!(
            "it is a backup of cluster {other}, but the binlogs are from cluster {cluster}"
        )),
        (_, BackupKind::Br { is_incremental: true, .. }) => {
            problem("it is incremental. Name the full backup that it continues".to_owned())
        }
        _ => {
            let (range, error) = feed.complete_after(backup.tso);
            let text = error.map(|error| error.to_string());
            if range.is_empty() {
                let newer =
                    "it is newer than all binlogs, so it can only be restored as it is".to_owned();
                problem(text.unwrap_or(newer))
            } else {
                (Some(range), text)
            }
        }
    };
    Ok(BackupWindow { path, backup: Some(backup), range, problem })
}
