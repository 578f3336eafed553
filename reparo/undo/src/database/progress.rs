//! The progress of an undo in a database, and the messages that describe it when the undo stops.

use std::fmt::Write as _;

use binlog_cli::Progress;
use binlog_error::Error;
use binlog_error::undo::UndoError;
use binlog_types::{CommitTs, Ts, local_time};

/// An undo in a database, and its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct UndoProgress {
    /// Identifies the undo for `-of-undo`.
    pub(super) id: String,
    /// Describes the selected changes. Only a command with the same text resumes the undo.
    pub(super) selection: String,
    /// The end of the range with the changes to undo, inclusive.
    pub(super) through: CommitTs,
    /// Later changes were checked for conflicts up to this commit_ts.
    pub(super) conflicts_through: CommitTs,
    /// A hash of the undo's row changes and their order.
    pub(super) plan_digest: String,
    /// The number of rows to change. Each copy of a keyless row counts.
    pub(super) total: u64,
    /// The number of rows that are committed or skipped.
    pub(super) done: u64,
    /// The number of rows that were skipped because another client changed them while the undo ran.
    pub(super) skipped: u64,
    /// The command that reverts this undo. Empty if the pumps do not receive this database's
    /// binlogs.
    pub(super) take_back: String,
    /// The number of rows whose COMMIT was sent but not confirmed. Not stored in the undo table.
    pub(super) unconfirmed: u64,
    /// The number of rows that the plan omits. The last transaction records them as skipped.
    pub(super) left_out: u64,
    /// The ids of the earlier runs whose skipped rows this run retries. Not stored in the undo
    /// table.
    pub(super) earlier_runs: Vec<String>,
}

impl UndoProgress {
    pub(super) fn is_finished(&self) -> bool {
        self.done == self.total
    }

    /// Returns the end of an error message: `conjunction`, followed by how to revert the undo.
    /// Empty if it cannot be reverted.
    pub(super) fn take_back_text(&self, conjunction: &str) -> String {
        if self.take_back.is_empty() {
            return String::new();
        }
        format!("{conjunction} take back what is done: {}", self.take_back)
    }

    /// Wraps `error` with a description of what the undo has changed. `rest` is a sentence about
    /// the remaining changes, or empty.
    pub(super) fn explain(&self, error: Error, rest: &str) -> Error {
        if self.done == 0 && self.unconfirmed == 0 {
            return nothing_changed(error);
        }
        let mut details = String::new();
        if self.skipped > 0 {
            let _ = write!(details, ", and {} are skipped", self.skipped);
        }
        if self.unconfirmed > 0 {
            let _ = write!(
                details,
                ". Perhaps {} more are committed, too: the database did not answer. The same \
                 command finds out",
                self.unconfirmed
            );
        }
        if !rest.is_empty() {
            let _ = write!(details, ". {rest}");
        }
        let error = UndoError::Stopped {
            done: self.done.saturating_sub(self.skipped),
            total: self.total,
            details,
            take_back: if self.done > 0 { self.take_back_text(". Or") } else { String::new() },
            source: Box::new(error),
        };
        error.into()
    }
}

pub(super) fn show(progress: &mut Progress, done: u64, total: u64, verb: &str) {
    let text = || format!("{done} of {total} changes are {verb}");
    if let Some(left) = progress.update(done, text) {
        tracing::info!("{}{left}", text());
    }
}

/// Formats the selection of an undo for display: replaces the TSOs of the range with local times.
pub(super) fn selection_text(selection: &str) -> String {
    let mut parts: Vec<String> = selection.splitn(3, ", ").map(str::to_owned).collect();
    for part in parts.iter_mut().take(2) {
        let (word, number) = part.split_once(' ').unwrap_or_default();
        *part = match (word, number.parse().map(Ts::new)) {
            ("after", Ok(Ts::ZERO)) => "from the beginning".to_owned(),
            // `after` is exclusive, so the start that the user gave is the next TSO.
            ("after", Ok(after)) => format!("from {}", local_time(after.next())),
            ("through", Ok(through)) => format!("to {}", local_time(through)),
            _ => continue,
        };
    }
    parts.join(", ")
}

/// Wraps `error` to say that the undo has changed nothing.
pub(crate) fn nothing_changed(error: Error) -> Error {
    match error {
        // This error already says "nothing was changed", after its report.
        Error::Undo(UndoError::Conflicts { .. }) => error,
        error => UndoError::NothingChanged { source: Box::new(error) }.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selection_is_shown_with_times() {
        let start = Ts::compose(1_700_000_000_000, 0);
        let stop = Ts::compose(1_700_000_060_000, 0);
        let text = selection_text(&format!(
            "after {}, through {stop}, where a = 5, through 7",
            start.prev()
        ));
        assert_eq!(
            text,
            "from 2023-11-14T22:13:20.000Z, to 2023-11-14T22:14:20.000Z, where a = 5, through 7"
        );
        assert_eq!(selection_text("after 0, tables a.b"), "from the beginning, tables a.b");
        assert_eq!(selection_text("the mistake"), "the mistake");
    }

    #[test]
    fn an_error_says_what_has_changed() {
        let text = |done, skipped, unconfirmed| {
            let undo =
                UndoProgress { total: 9, done, skipped, unconfirmed, ..UndoProgress::default() };
            undo.explain(UndoError::Signal.into(), "Not done yet: 1 row to update").to_string()
        };
        assert_eq!(text(0, 0, 0), "nothing was changed");
        assert!(
            text(8, 0, 0).contains("8 of 9 changes are committed. Not done yet"),
            "{}",
            text(8, 0, 0)
        );
        assert!(
            text(8, 2, 0).contains("6 of 9 changes are committed, and 2 are skipped."),
            "{}",
            text(8, 2, 0)
        );
        assert!(
            text(0, 0, 5).contains("0 of 9 changes are committed. Perhaps 5 more"),
            "{}",
            text(0, 0, 5)
        );
    }
}
