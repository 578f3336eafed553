//! The report of `reparo window`, as text and as JSON: which points in time can be restored.
//!
//! A restore *flags* a table as suspect (printed as `IN DOUBT`) if the binlogs may be missing some
//! of its changes, for example after a bulk import that bypassed them.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use binlog_formats::backup::Backup;
use binlog_hints::common_flags::CommonFlags;
use binlog_hints::suggestions;
use binlog_range::Holding;
use binlog_types::{CommitTs, Range, local_time, utc};
use serde_json::{Value, json};

/// A range reaches the present if it ends within this time of the newest binlog. Some lag is
/// normal, because an idle pump advances only every few seconds.
pub(super) const MAX_LAG: Duration = Duration::from_secs(60);

/// The note for pumps that together capture only some tables.
pub(super) const LACKS_TABLES: &str = "note: these pumps do not have all tables";

/// The start of the note for a table that a restore would flag.
pub(super) const IN_DOUBT: &str = "IN DOUBT: ";
/// The start of the problem of a backup whose restore would flag a table.
pub(super) const FLAGS_A_TABLE: &str = "a later restore would flag ";
/// The start of the note for binlogs that could not be searched for imports.
pub(super) const NOT_CHECKED: &str = "note: cannot look for imports: ";

/// The recovery window: the points in time that can be restored.
#[derive(Clone, Debug)]
pub struct Window {
    /// The flags that name the source.
    pub source: String,
    /// The range and the gaps of each pump.
    pub holdings: Vec<Holding>,
    /// The ranges in which no binlog is missing.
    pub complete_ranges: Vec<Range>,
    /// The newest binlog of any pump.
    pub newest: CommitTs,
    /// Notes on whether the sources are complete.
    pub notes: Vec<String>,
    /// The backups, oldest first.
    pub backups: Vec<BackupWindow>,
    /// Whether the user named backups.
    pub names_backups: bool,
}

/// A backup, and the points in time that can be restored from it.
#[derive(Clone, Debug)]
pub struct BackupWindow {
    /// The path of the backup.
    pub path: PathBuf,
    /// The backup's metadata, or `None` if it cannot be read.
    pub backup: Option<Backup>,
    /// Any point in this range can be restored. `None` if the binlogs cannot roll this backup
    /// forward.
    pub range: Option<Range>,
    /// Why `range` is missing, or ends early.
    pub problem: Option<String>,
}

impl BackupWindow {
    fn flags_a_table(&self) -> bool {
        self.problem.as_ref().is_some_and(|problem| problem.starts_with(FLAGS_A_TABLE))
    }
}

impl Window {
    /// Whether a restore up to the present is possible from one of the named backups. If none was
    /// named, assumes that a suitable backup exists. False if the search for imports has failed.
    pub fn reaches_present(&self) -> bool {
        self.has_recent_range() && !self.notes.iter().any(|note| note.starts_with(NOT_CHECKED))
    }

    fn has_recent_range(&self) -> bool {
        let is_recent = |range: &Range| {
            let lag_millis =
                self.newest.ts().physical().saturating_sub(range.through.ts().physical());
            Duration::from_millis(lag_millis) <= MAX_LAG
        };
        if self.names_backups {
            let exact = self.backups.iter().filter(|backup| !backup.flags_a_table());
            exact.filter_map(|backup| backup.range.as_ref()).any(is_recent)
        } else {
            self.complete_ranges.last().is_some_and(is_recent)
        }
    }

    /// A one-sentence summary of the result.
    pub fn verdict(&self) -> &'static str {
        let has_note = |start| self.notes.iter().any(|note| note.starts_with(start));
        match (self.has_recent_range(), self.names_backups) {
            (true, false) if has_note(IN_DOUBT) => {
                "the tables IN DOUBT can be restored only from a full backup that is newer than \
                 their import or gap"
            }
            (false, true) if self.backups.iter().any(BackupWindow::flags_a_table) => {
                "NO BACKUP can be restored up to the present: the tables IN DOUBT need a new one"
            }
            (true, _) if has_note(NOT_CHECKED) => {
                "no binlog is missing up to the present, but it is not known whether an import \
                 has bypassed them"
            }
            (true, _) if has_note(LACKS_TABLES) => {
                "a restore up to the present is possible, but only of the captured tables"
            }
            (true, _) => "a restore up to the present is possible",
            (false, true) => "NO BACKUP can be restored up to the present",
            (false, false) => "BINLOGS ARE MISSING: a restore up to the present is not possible",
        }
    }

    /// Returns the command that restores the newest backup that can be rolled forward, if any.
    pub fn restore_command(&self) -> Option<String> {
        let newest = self.backups.iter().rfind(|backup| backup.range.is_some())?;
        let common = CommonFlags { source: self.source.clone(), ..CommonFlags::default() };
        Some(suggestions::restore_backup(&common, &newest.path))
    }

    /// Returns the report as one JSON object.
    pub fn to_json(&self) -> String {
        let range = |range: &Range| {
            json!({
                "after": range.after.to_string(),
                "after_time": utc(range.after.ts()),
                "through": range.through.to_string(),
                "through_time": utc(range.through.ts()),
            })
        };
        let with = |mut object: Value, name: &str, value: Value| {
            object[name] = value;
            object
        };
        let holdings = self.holdings.iter().map(|holding| {
            let gaps = holding.gaps.iter();
            let gaps =
                gaps.map(|gap| with(range(&gap.range), "reason", gap.reason.to_string().into()));
            let object = with(range(&holding.range), "name", holding.name.clone().into());
            with(object, "gaps", gaps.collect())
        });
        let backups = self.backups.iter().map(|backup| {
            let tso = backup.backup.as_ref().map(|backup| backup.tso);
            json!({
                "path": backup.path.display().to_string(),
                "commit_ts": tso.map(|tso| tso.to_string()),
                "time": tso.map(|tso| utc(tso.ts())),
                "restorable": backup.range.as_ref().map(range),
                "problem": backup.problem,
            })
        });
        let report = json!({
            "binlogs": holdings.collect::<Value>(),
            "complete": self.complete_ranges.iter().map(range).collect::<Value>(),
            "backups": backups.collect::<Value>(),
            "notes": self.notes,
            "reaches_present": self.reaches_present(),
        });
        report.to_string()
    }
}

fn range_text(range: &Range) -> String {
    let start = if range.after == CommitTs::ZERO {
        "the beginning".to_owned()
    } else {
        local_time(range.after.ts())
    };
    format!("{start} to {}", local_time(range.through.ts()))
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "binlogs:")?;
        for holding in &self.holdings {
            writeln!(f, "  {}: {}", holding.name, range_text(&holding.range))?;
            for gap in &holding.gaps {
                writeln!(f, "    GAP: {}: {}", range_text(&gap.range), gap.reason)?;
            }
        }
        for note in &self.notes {
            writeln!(f, "  {note}")?;
        }
        writeln!(f, "complete, in all pumps together:")?;
        for range in &self.complete_ranges {
            writeln!(f, "  {}", range_text(range))?;
        }
        if self.complete_ranges.is_empty() {
            writeln!(f, "  nothing")?;
        }
        if self.backups.is_empty() {
            let hint = "a restore needs a full backup from one of these ranges. -full-backup DIR \
                        checks yours";
            writeln!(f, "{hint}")?;
        } else {
            writeln!(f, "backups:")?;
        }
        for BackupWindow { path, backup, range, problem } in &self.backups {
            write!(f, "  {}", path.display())?;
            if let Some(backup) = backup {
                write!(f, ", from {}", local_time(backup.tso.ts()))?;
            }
            match range {
                Some(range) => write!(f, ": any moment up to {}", local_time(range.through.ts()))?,
                None => write!(f, ": CANNOT BE CONTINUED")?,
            }
            match problem {
                Some(problem) => writeln!(f, ", because {problem}")?,
                None => writeln!(f)?,
            }
        }
        if let Some(command) = self.restore_command() {
            writeln!(f, "to restore:\n  {command}")?;
        }
        f.write_str(self.verdict())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_search_for_imports_promises_no_restore() {
        let newest = CommitTs::new(9);
        let mut window = Window {
            source: String::new(),
            holdings: Vec::new(),
            complete_ranges: vec![Range { after: CommitTs::ZERO, through: newest }],
            newest,
            notes: Vec::new(),
            backups: Vec::new(),
            names_backups: false,
        };
        assert!(window.reaches_present());
        window.notes.push(format!("{NOT_CHECKED}the pump has stopped"));
        assert!(!window.reaches_present() && window.verdict().contains("it is not known"));
    }
}
