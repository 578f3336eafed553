//! The commit protocol of an export. A *run* adds the files of one range to the output location.
//! The ranges of two runs never overlap, so no row is duplicated.
//!
//! 1. The run creates `_reparo/started-T`, where T is the end of its range.
//! 2. It creates its Parquet files, whose names begin with T.
//! 3. It creates the next `_reparo/state-N.json`, which lists the ranges and columns of all runs.
//!    This is the commit point.
//! 4. It deletes the previous state file and `started-T`.
//!
//! If a run finds a `started-T` whose T is not in any finished range, it first deletes the files of
//! that interrupted run. No file is ever overwritten, so the protocol works in object storage as
//! well as in a directory.

use std::collections::BTreeMap;
use std::io::{self, Write};

use binlog_types::{CommitTs, Range};
use serde::{Deserialize, Serialize};

use crate::parquet::error::Error;
use crate::parquet::names::ColumnNames;
use crate::parquet::place::{Lock, OWN_FOLDER, Place};

/// The format version of [`State`] and of the files.
const FORMAT: u32 = 1;

/// What the rows in the files represent. All runs into one directory or bucket must agree on this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// Every change, from `reparo look`.
    Changes,
    /// The first and the last image of each row, from `reparo diff`.
    NetChanges,
}

#[derive(Debug, Serialize, Deserialize)]
struct State {
    format: u32,
    content: Content,
    /// The ranges of the finished runs, sorted and merged.
    ranges: Vec<Range>,
    /// The Parquet columns of each table, keyed by the table's folder.
    columns: BTreeMap<String, ColumnNames>,
}

#[derive(Debug)]
pub(crate) struct Run {
    place: Place,
    lock: Lock,
    range: Range,
    state: State,
    /// The N of each existing `state-N.json`, sorted. A crash can leave more than one.
    state_numbers: Vec<u64>,
    files: u64,
}

pub(crate) struct FinishedRun {
    /// The number of Parquet files that the run has created.
    pub(crate) files: u64,
    /// The name of the place, for messages.
    pub(crate) place: String,
}

impl Run {
    /// Locks the place, checks that the run does not conflict with earlier ones, and deletes the
    /// files of unfinished runs.
    pub(crate) fn start(
        place: Place,
        owner: &str,
        content: Content,
        range: Range,
    ) -> Result<Self, Error> {
        check_has_no_foreign_folders(&place)?;
        let lock = place.lock(owner)?;
        let OwnFiles { state_numbers, started } = own_files(&place)?;
        let state = match state_numbers.last() {
            Some(number) => read_state(&place, *number)?,
            None => State { format: FORMAT, content, ranges: Vec::new(), columns: BTreeMap::new() },
        };
        state.check(&place.name(), content, range)?;
        let run = Run { place, lock, range, state, state_numbers, files: 0 };
        for through in started.into_iter().map(CommitTs::new) {
            if !run.state.ranges.iter().any(|finished| finished.contains(through)) {
                run.delete_files_of(through)?;
            }
            run.place.delete(&run.lock, &started_name(through))?;
        }
        run.place
            .create(&run.lock, &started_name(range.through), |out| writeln!(out, "{owner}"))?;
        Ok(run)
    }

    fn delete_files_of(&self, through: CommitTs) -> Result<(), Error> {
        let prefix = format!("{through}-");
        let mut deleted = 0;
        for folder in self.place.folders()? {
            for file in self.place.files(&folder)? {
                if file
                    .rsplit('/')
                    .next()
                    .is_some_and(|name| name.starts_with(&prefix) && name.ends_with(".parquet"))
                {
                    self.place.delete(&self.lock, &file)?;
                    deleted += 1;
                }
            }
        }
        if deleted > 0 {
            tracing::warn!(
                "{}: deleted the files of an earlier run that did not finish ({deleted} in all)",
                self.place.name()
            );
        }
        Ok(())
    }

    /// Returns the columns that the table in this folder has had in all runs.
    pub(crate) fn column_names(&mut self, table: &str) -> &mut ColumnNames {
        self.state.columns.entry(table.to_owned()).or_default()
    }

    /// Creates the next Parquet file of this run in `folder`.
    pub(crate) fn create_file(
        &mut self,
        folder: &str,
        write: impl FnOnce(&mut (dyn Write + Send)) -> io::Result<()>,
    ) -> Result<(), Error> {
        self.files += 1;
        self.place.create(
            &self.lock,
            &format!("{folder}/{}-{:06}.parquet", self.range.through, self.files),
            write,
        )
    }

    /// Records that the run is finished.
    pub(crate) fn finish(self) -> Result<FinishedRun, Error> {
        let Run { place, lock, range, mut state, state_numbers, files } = self;
        state.ranges.push(range);
        Range::join(&mut state.ranges);
        let json = serde_json::to_vec(&state).map_err(io::Error::from);
        let number = state_numbers.last().map_or(1, |last| last.saturating_add(1));
        place.create(&lock, &state_name(number), |out| out.write_all(&json?))?;
        for obsolete in
            state_numbers.into_iter().map(state_name).chain([started_name(range.through)])
        {
            if let Err(error) = place.delete(&lock, &obsolete) {
                tracing::warn!("{error}. All rows are written, and the next run deletes this file");
            }
        }
        for (before, after) in state.ranges.iter().zip(state.ranges.iter().skip(1)) {
            let missing = Range { after: before.through, through: after.after };
            tracing::warn!("{}: no run has written the changes of {missing}", place.name());
        }
        Ok(FinishedRun { files, place: place.name() })
    }
}

impl State {
    fn check(&self, place: &str, content: Content, range: Range) -> Result<(), Error> {
        let place = place.to_owned();
        if self.content != content {
            let command = if self.content == Content::Changes { "look" } else { "diff" };
            return Err(Error::OtherCommand { place, command });
        }
        match (self.ranges.iter().find(|written| written.overlaps(range)), self.ranges.last()) {
            (Some(written), Some(last)) => {
                Err(Error::Overlap { place, written: *written, end: last.through })
            }
            _ => Ok(()),
        }
    }
}

fn read_state(place: &Place, number: u64) -> Result<State, Error> {
    let name = state_name(number);
    let unreadable = |why| Error::UnreadableState { path: format!("{}/{name}", place.name()), why };
    let state: State = serde_json::from_slice(&place.read(&name)?)
        .map_err(|error| unreadable(error.to_string()))?;
    match state.format {
        FORMAT => Ok(state),
        other => {
            Err(unreadable(format!("it has format {other}, and this version knows only {FORMAT}")))
        }
    }
}

fn state_name(number: u64) -> String {
    format!("{OWN_FOLDER}/state-{number}.json")
}

fn started_name(through: CommitTs) -> String {
    format!("{OWN_FOLDER}/started-{through}")
}

/// The files in `_reparo`.
#[derive(Default)]
struct OwnFiles {
    /// The N of each `state-N.json`, sorted.
    state_numbers: Vec<u64>,
    /// The T of each `started-T`, sorted.
    started: Vec<u64>,
}

fn own_files(place: &Place) -> Result<OwnFiles, Error> {
    let files = place.files(OWN_FOLDER)?;
    let numbers = |prefix: &str, suffix: &str| {
        let prefix = format!("{OWN_FOLDER}/{prefix}");
        let number = |name: &String| name.strip_prefix(&prefix)?.strip_suffix(suffix)?.parse().ok();
        let mut numbers: Vec<u64> = files.iter().filter_map(number).collect();
        numbers.sort_unstable();
        numbers
    };
    Ok(OwnFiles { state_numbers: numbers("state-", ".json"), started: numbers("started-", "") })
}

/// Rejects an output location that has directories, but no record of any run. Their contents are
/// unknown, so a run might duplicate rows.
fn check_has_no_foreign_folders(place: &Place) -> Result<(), Error> {
    let (own, mut others): (Vec<_>, Vec<_>) =
        place.folders()?.into_iter().partition(|name| name == OWN_FOLDER);
    let Some(folder) = others.pop() else { return Ok(()) };
    let files = if own.is_empty() { OwnFiles::default() } else { own_files(place)? };
    if files.state_numbers.is_empty() && files.started.is_empty() {
        return Err(Error::NotEmpty { place: place.name(), folder });
    }
    Ok(())
}
