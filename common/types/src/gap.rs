//! Gaps: ranges of the stream in which records may be missing.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Range;

/// Why records may be missing. In files and messages, the reason is a string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum GapReason {
    /// GC has deleted the binlogs.
    Purged,
    /// A commit arrived, but its prewrite never did.
    MissingPrewrite,
    /// A commit arrived after readers had passed its commit_ts.
    LateCommit,
    /// TiKV no longer knows whether a prewrite committed.
    LostOutcome,
    /// Another pump received the binlogs while running under this pump's node ID.
    OtherPump,
    /// The pump could not capture the changes in this range from TiKV.
    NotCaptured,
    /// Any other reason, as free text.
    Other(String),
}

impl GapReason {
    fn as_str(&self) -> &str {
        match self {
            GapReason::Purged => "purged by gc",
            GapReason::MissingPrewrite => "commit without prewrite",
            GapReason::LateCommit => "a commit arrived after readers had passed its commit_ts",
            GapReason::LostOutcome => "TiKV no longer knows whether a prewrite committed",
            GapReason::OtherPump => "another pump served under this pump's name",
            GapReason::NotCaptured => "the pump could not capture the changes from TiKV",
            GapReason::Other(text) => text,
        }
    }
}

impl fmt::Display for GapReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<String> for GapReason {
    fn from(text: String) -> Self {
        use GapReason::{LateCommit, LostOutcome, MissingPrewrite, NotCaptured, OtherPump, Purged};
        let mut known =
            [Purged, MissingPrewrite, LateCommit, LostOutcome, OtherPump, NotCaptured].into_iter();
        known.find(|reason| reason.as_str() == text).unwrap_or(GapReason::Other(text))
    }
}

impl From<GapReason> for String {
    fn from(reason: GapReason) -> Self {
        reason.to_string()
    }
}

/// A range of the stream in which records may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The range.
    #[serde(flatten)]
    pub range: Range,
    /// Why records may be missing in the range.
    pub reason: GapReason,
}

impl Gap {
    /// Makes a gap with a free-text reason.
    pub fn new(range: Range, reason: impl Into<String>) -> Self {
        Gap { range, reason: reason.into().into() }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.range, self.reason)
    }
}

/// A gap, and the pump, store or files in which it was found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceGap {
    /// The pump, store or files from which the binlogs are missing.
    #[serde(rename = "pump")]
    pub holder: String,
    /// The gap.
    #[serde(flatten)]
    pub gap: Gap,
}

impl fmt::Display for SourceGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.gap, self.holder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_survive_as_text() {
        use GapReason::{
            LateCommit, LostOutcome, MissingPrewrite, NotCaptured, Other, OtherPump, Purged,
        };
        let other = Other("file number 3 is missing".to_owned());
        for reason in
            [Purged, MissingPrewrite, LateCommit, LostOutcome, OtherPump, NotCaptured, other]
        {
            assert_eq!(GapReason::from(reason.to_string()), reason);
        }
    }
}
