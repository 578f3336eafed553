//! Tracks the age of the drainer's binlog files for their retention period, in a way that is immune
//! to clock jumps. Only the time during which the drainer runs counts.

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The file that stores the ages. The Go version ignores it, because its name ends with
/// `savepoint`.
pub(crate) const FILE_NAME: &str = "ages.savepoint";
/// Files that are completed within this time share a mark.
const MARK_INTERVAL: Duration = Duration::from_secs(3600);
/// A restart loses up to this much of the files' age.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// The ages of the complete files.
#[derive(Debug)]
pub(crate) struct FileAges {
    path: PathBuf,
    retention: Duration,
    /// Sorted by age, oldest first.
    marks: Vec<Mark>,
    /// When the ages in `marks` were last updated. `None` before the first update of this run.
    counted_at: Option<Instant>,
}

/// The files with numbers below `index` are at least `seconds` old.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Mark {
    index: u64,
    seconds: u64,
}

impl FileAges {
    /// Reads the ages from `path`. `index` is the number of the first incomplete file.
    pub(crate) fn open(path: PathBuf, retention: Duration, index: u64) -> Self {
        let mut marks: Vec<Mark> =
            match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
                Ok(marks) => marks,
                // The existing files have no measured age. Treat them as old, so that their
                // modification times decide.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    vec![Mark { index, seconds: u64::MAX }]
                }
                Err(error) => {
                    tracing::warn!(
                        %error, file = %path.display(),
                        "cannot read the ages of the binlog files; their retention begins again"
                    );
                    Vec::new()
                }
            };
        // The marks may be from another directory, whose files had higher numbers.
        for mark in &mut marks {
            mark.index = mark.index.min(index);
        }
        FileAges { path, retention, marks, counted_at: None }
    }

    /// Lets the files age until `now`. `index` is the number of the first incomplete file. Call
    /// this regularly.
    pub(crate) fn advance(&mut self, now: Instant, index: u64) {
        let passed = self.counted_at.map(|counted_at| now.saturating_duration_since(counted_at));
        if passed.is_some_and(|passed| passed < SAVE_INTERVAL) {
            return;
        }
        self.counted_at = Some(now);
        for mark in &mut self.marks {
            mark.seconds = mark.seconds.saturating_add(passed.unwrap_or_default().as_secs());
        }
        if self
            .marks
            .last()
            .is_none_or(|last| last.index < index && last.seconds >= MARK_INTERVAL.as_secs())
        {
            self.marks.push(Mark { index, seconds: 0 });
        }
        let keep_from = self.keep_from();
        self.marks.retain(|mark| mark.index >= keep_from);
        if let Err(error) = self.save() {
            tracing::warn!(
                %error, file = %self.path.display(),
                "cannot save the ages of the binlog files; trying again in a minute"
            );
        }
    }

    /// The number of the first file that may be younger than the retention.
    pub(crate) fn keep_from(&self) -> u64 {
        let old = self.marks.iter().filter(|mark| mark.seconds >= self.retention.as_secs());
        old.map(|mark| mark.index).max().unwrap_or(0)
    }

    /// Saves the ages without a sync. If they are stale or unreadable, files are only kept longer.
    fn save(&self) -> io::Result<()> {
        let temporary = self.path.with_added_extension("tmp");
        fs::write(&temporary, serde_json::to_vec(&self.marks)?)?;
        fs::rename(&temporary, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn files_age_only_while_the_drainer_runs() {
        let dir = tempfile::tempdir().unwrap();
        let start = Instant::now();
        let open = |index| FileAges::open(dir.path().join(FILE_NAME), 24 * HOUR, index);
        // Three files exist already, and each hour completes another one.
        let mut ages = open(3);
        for hour in 0..=30 {
            ages.advance(start + hour * HOUR, 3 + u64::from(hour));
            assert_eq!(ages.keep_from(), 3 + u64::from(hour.saturating_sub(24)));
        }
        assert_eq!(ages.marks.len(), 25);

        let mut ages = open(33);
        ages.advance(start + 1000 * HOUR, 33);
        assert_eq!(ages.keep_from(), 9);
        ages.advance(start + 1002 * HOUR, 33);
        assert_eq!(ages.keep_from(), 11);

        assert_eq!(open(0).keep_from(), 0, "the directory is another one");
        fs::write(dir.path().join(FILE_NAME), "").unwrap();
        assert_eq!(open(33).keep_from(), 0);
    }
}
