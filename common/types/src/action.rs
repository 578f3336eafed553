//! The entries of an action log, which records who changed a database or the cluster with reparo or
//! binlogctl.

use std::fmt;

use jiff::tz::TimeZone;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{CommitTs, Range, Ts, local_time, parse_ts, utc};

/// The maximum length in bytes of each text in an entry, so that the log stays small.
const MAX_TEXT_BYTES: usize = 1000;

/// How an action ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ActionResult {
    /// The action is still running, or was killed.
    #[default]
    Started,
    /// The action is complete.
    Done,
    /// The action failed with an error, possibly after making some changes.
    Failed,
    /// The action was interrupted by a signal, possibly after making some changes.
    Interrupted,
}

/// One change, or attempted change. Its JSON form is both shown to users and stored in databases
/// and registries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ActionEntry {
    /// Identifies the action. The entry written when the action ends replaces the one written at
    /// its start.
    pub id: String,
    /// When it began.
    #[serde(serialize_with = "write_time", deserialize_with = "read_time")]
    pub time: Ts,
    /// How long it took. `None` if it has not ended.
    pub seconds: Option<u64>,
    /// The operating system user who ran the command.
    pub user: String,
    /// The machine on which the command ran.
    pub host: String,
    /// The command line, without passwords.
    pub command: String,
    /// The start of the binlog range that the action covered, exclusive.
    #[serde(serialize_with = "write_commit_ts", deserialize_with = "read_commit_ts")]
    pub after: Option<CommitTs>,
    /// The end of that range, inclusive.
    #[serde(serialize_with = "write_commit_ts", deserialize_with = "read_commit_ts")]
    pub through: Option<CommitTs>,
    /// The number of rows that it changed.
    pub rows: Option<u64>,
    /// How it ended.
    pub result: ActionResult,
    /// The error message, or other details of the result.
    pub detail: String,
}

impl ActionEntry {
    /// Sets the binlog range that the action covers. Zero and the maximum mean unbounded.
    pub fn set_range(&mut self, range: Range) {
        let bound =
            |ts: CommitTs| Some(ts).filter(|ts| ![CommitTs::ZERO, CommitTs::MAX].contains(ts));
        self.after = bound(range.after);
        self.through = bound(range.through);
    }

    /// Records that the action ended at `now`.
    pub fn end(&mut self, now: Ts, result: ActionResult, detail: &str) {
        self.seconds = Some(now.physical().saturating_sub(self.time.physical()) / 1000);
        self.result = result;
        // The last line of a long error says what happened. The lines before it are a report.
        self.detail =
            detail.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default().to_owned();
    }

    /// Returns the entry as it is stored, with `command` and `detail` each truncated and put on one
    /// line.
    #[must_use]
    pub fn shortened(&self) -> Self {
        let shorten = |text: &str| {
            let mut line: String =
                text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
            if line.len() > MAX_TEXT_BYTES {
                line.truncate(line.floor_char_boundary(MAX_TEXT_BYTES));
                line.push('…');
            }
            line
        };
        ActionEntry {
            command: shorten(&self.command),
            detail: shorten(&self.detail),
            ..self.clone()
        }
    }
}

/// Formats the entry as human-readable text, on several lines.
impl fmt::Display for ActionEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let result = match self.result {
            ActionResult::Started => "NOT ENDED: it still runs, or was killed",
            ActionResult::Done => "done",
            ActionResult::Failed => "FAILED",
            ActionResult::Interrupted => "INTERRUPTED",
        };
        write!(f, "{}  {} on {}: {result}", local_time(self.time), self.user, self.host)?;
        if let Some(seconds) = self.seconds {
            write!(f, ", after {seconds} s")?;
        }
        write!(f, "\n  {}", self.command)?;
        if let Some(rows) = self.rows {
            write!(f, "\n  {rows} {}", if rows == 1 { "row" } else { "rows" })?;
        }
        let moment = |ts: CommitTs| format!("{ts} ({})", local_time(ts.ts()));
        match (self.after, self.through) {
            (Some(after), Some(through)) if after.ts().next() == through.ts() => {
                write!(f, "\n  the transaction at {}", moment(through))?;
            }
            (Some(after), Some(through)) => {
                write!(f, "\n  binlogs after {} through {}", moment(after), moment(through))?;
            }
            (Some(after), None) => write!(f, "\n  binlogs after {}", moment(after))?,
            (None, Some(through)) => write!(f, "\n  binlogs through {}", moment(through))?,
            (None, None) => {}
        }
        if self.detail.is_empty() { Ok(()) } else { write!(f, "\n  {}", self.detail) }
    }
}

fn write_time<S: Serializer>(ts: &Ts, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&utc(*ts))
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Ts, D::Error> {
    parse_ts(&String::deserialize(deserializer)?, &TimeZone::UTC).map_err(D::Error::custom)
}

/// Serializes a TSO as a string, because many JSON parsers round large numbers.
fn write_commit_ts<S: Serializer>(ts: &Option<CommitTs>, serializer: S) -> Result<S::Ok, S::Error> {
    ts.map(|ts| ts.to_string()).serialize(serializer)
}

fn read_commit_ts<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<CommitTs>, D::Error> {
    let text: Option<String> = Option::deserialize(deserializer)?;
    text.map(|text| text.parse().map(CommitTs::new).map_err(D::Error::custom)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry() -> ActionEntry {
        ActionEntry {
            id: "1".to_owned(),
            time: Ts::compose(1_795_000_000_000, 0),
            user: "anna".to_owned(),
            host: "db1".to_owned(),
            command: "reparo undo -txn 5".to_owned(),
            ..ActionEntry::default()
        }
    }

    #[test]
    fn an_entry_names_who_did_what() {
        let mut entry = entry();
        assert!(entry.to_string().contains("NOT ENDED"), "{entry}");
        let commit_ts = CommitTs::new(470_000_000_000_000_001);
        entry.set_range(Range { after: commit_ts.ts().prev().into(), through: commit_ts });
        entry.rows = Some(3);
        entry.end(
            Ts::compose(1_795_000_012_345, 0),
            ActionResult::Failed,
            "2 conflicts\nnothing was changed\n",
        );
        let text = entry.to_string();
        let expected = "2026-11-18T11:06:40.000Z  anna on db1: FAILED, after 12 s\n  reparo undo \
                        -txn 5\n  3 rows\n  the transaction at 470000000000000001 (";
        assert!(text.starts_with(expected), "{text}");
        assert!(text.ends_with("\n  nothing was changed"), "{text}");
    }

    #[test]
    fn stored_texts_are_short_and_on_one_line() {
        let mut open = entry();
        open.set_range(Range { after: CommitTs::ZERO, through: CommitTs::MAX });
        assert_eq!((open.after, open.through), (None, None));
        let long = ActionEntry { command: "ü".repeat(600), detail: "a\nb".to_owned(), ..entry() };
        let short = long.shortened();
        assert_eq!((short.command.len(), short.detail.as_str()), (1003, "a b"));
    }
}
