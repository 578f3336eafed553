//! Checks that a relay log has all events after a checkpoint, and finds its end.

use std::path::Path;

use binlog_formats::files::framing::list_files;
use binlog_formats::relay::{Bookmark, Coverage, Error as LogError, Reader};
use binlog_types::{CommitTs, Range};
use jiff::tz::TimeZone;

use super::error::RelayError;

#[derive(Clone, Copy, Debug)]
pub(super) struct Survey {
    /// Where to begin reading.
    pub(super) start: Bookmark,
    /// The end of the last complete commit_ts, which is not below the checkpoint. Anything after it
    /// is an incomplete tail left by a crash.
    pub(super) end: Bookmark,
    /// The range that the log covers. `None` if a Go drainer wrote the log last; the checks then
    /// rely on the records alone.
    pub(super) coverage: Option<Coverage>,
}

impl Survey {
    /// Reads and checks the whole log. `coverage` is the one that is saved in `dir`.
    pub(super) fn take(
        dir: &Path,
        coverage: Option<Coverage>,
        checkpoint: CommitTs,
    ) -> Result<Self, RelayError> {
        let first_file = coverage.map_or(0, |coverage| coverage.first_file);
        let file =
            list_files(dir)?.iter().map(|file| file.name.index).find(|index| *index >= first_file);
        let file = file.ok_or_else(|| RelayError::NoLog { dir: dir.to_owned() })?;
        let start = Bookmark { commit_ts: checkpoint, file, offset: 0 };
        // If the checkpoint is above the coverage, also read the records in between. They show
        // whether a Go drainer has moved the checkpoint.
        let commit_ts = coverage.map_or(checkpoint, |coverage| coverage.through.min(checkpoint));
        let mut reader =
            Reader::open(dir, Bookmark { commit_ts, ..start }, CommitTs::MAX, TimeZone::UTC)?;
        if coverage.is_some() {
            reader.skip_earlier_files();
        }
        let mut coverage = coverage;
        while let Some(message) = reader.next_message()? {
            // A message without our extension fields was written by a Go drainer.
            if !message.has_details() {
                coverage = None;
            }
        }
        let end = reader.complete();
        if let Some(Coverage { after, through, .. }) = coverage {
            if file != first_file {
                let missing = LogError::MissingFile {
                    dir: dir.to_owned(),
                    index: first_file,
                    through: after,
                };
                return Err(missing.into());
            }
            if !(after..=end.commit_ts).contains(&checkpoint) {
                return Err(RelayError::NotCovered {
                    checkpoint,
                    covered: Range { after, through: through.max(end.commit_ts) },
                });
            }
        }
        Ok(Survey {
            start,
            end: Bookmark { commit_ts: end.commit_ts.max(checkpoint), ..end },
            coverage,
        })
    }
}
