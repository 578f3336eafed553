//! The format of `tables.json`: one record with all states, followed by one line for each later
//! save.
//!
//! A save appends only the states that have changed, so its cost does not grow with the number of
//! tables. The file is rewritten once the appended lines outgrow the first. Format 1 consists of
//! only the first record.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use binlog_catalog::names::QualifiedName;
use binlog_types::CommitTs;
use binlog_upstream::Failure;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::state::TableState;

pub(super) const VERSION: u32 = 2;
/// Even a small file may grow by this many bytes before it is written anew.
const MIN_ROOM: usize = 256 << 10;

/// The rounds in which the drainer compares many tables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rounds {
    /// When the schedule last requested comparisons.
    pub(crate) scheduled_at: CommitTs,
    /// When comparisons were last requested for the suspect flags that name no table.
    pub(crate) swept_at: CommitTs,
    /// Whether those suspect flags wait for the results.
    pub(crate) is_sweeping: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) version: u32,
    pub(super) last_ddl: CommitTs,
    #[serde(flatten)]
    pub(super) rounds: Rounds,
    pub(super) tables: Vec<TableState>,
    /// By [`QualifiedName::folded`].
    #[serde(default)]
    pub(super) removed: Vec<QualifiedName>,
}

/// Parses JSON, and refuses it if its field `version` is above `newest_version`.
pub(crate) fn parse_versioned<T: DeserializeOwned>(
    text: &str,
    newest_version: u32,
) -> Result<T, String> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }
    let Versioned { version } = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if version > newest_version {
        return Err(format!("a later version of this program has written it, in format {version}"));
    }
    serde_json::from_str(text).map_err(|error| error.to_string())
}

fn parse(text: &str) -> Result<Vec<Record>, String> {
    // The first record may span several lines.
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    values.next().transpose().map_err(|error| error.to_string())?;
    let (first, later) = text.split_at(values.byte_offset());
    let mut records = vec![parse_versioned(first, VERSION)?];
    let mut lines = later.trim().lines().peekable();
    while let Some(line) = lines.next() {
        match parse_versioned(line, VERSION) {
            // Each line is synced before the next, so a crash can tear only the last one.
            Err(why) if lines.peek().is_none() => {
                tracing::warn!(why, "ignoring the incomplete last line of tables.json");
            }
            record => records.push(record?),
        }
    }
    Ok(records)
}

#[derive(Debug)]
pub(super) struct StateFile {
    path: PathBuf,
    /// How many bytes may still be appended. 0 also while the end of the file may be torn.
    room: usize,
}

impl StateFile {
    pub(super) fn new(path: PathBuf) -> Self {
        StateFile { path, room: 0 }
    }

    pub(super) fn read(&self) -> Result<Vec<Record>, Failure> {
        let bytes = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            bytes => bytes.map_err(file_error("read", &self.path))?,
        };
        parse(&String::from_utf8_lossy(&bytes)).map_err(|why| {
            Failure::Permanent(format!(
                "cannot read {}: {why}. Delete it, and compare the tables again",
                self.path.display()
            ))
        })
    }

    pub(super) fn can_append(&self) -> bool {
        self.room > 0 && self.path.exists()
    }

    pub(super) fn append(&mut self, changes: &Record) -> Result<(), Failure> {
        let room = std::mem::take(&mut self.room);
        let line = self.line_of(changes)?;
        let write = || {
            let mut file = OpenOptions::new().append(true).open(&self.path)?;
            file.write_all(&line)?;
            file.sync_data()
        };
        write().map_err(file_error("write", &self.path))?;
        self.room = room.saturating_sub(line.len());
        Ok(())
    }

    pub(super) fn replace(&mut self, all: &Record) -> Result<(), Failure> {
        self.room = 0;
        let line = self.line_of(all)?;
        binlog_fs::replace_file(&self.path, &line).map_err(file_error("write", &self.path))?;
        self.room = line.len().max(MIN_ROOM);
        Ok(())
    }

    fn line_of(&self, record: &Record) -> Result<Vec<u8>, Failure> {
        let json = serde_json::to_vec(record).map_err(io::Error::from);
        let mut line = json.map_err(file_error("write", &self.path))?;
        line.push(b'\n');
        Ok(line)
    }
}

fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::Permanent(format!("cannot {action} {}: {error}", path.display()))
}
