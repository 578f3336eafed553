//! The journal entry for the initial load.

use binlog_catalog::names::QualifiedName;
use binlog_types::CommitTs;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FirstCopy {
    pub(crate) snapshot: CommitTs,
    /// Format 1 has these in place of `claims`: the statements that drop or empty all its tables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) undo: Vec<String>,
    /// Whether the fill can resume: all tables exist, and their rows match the progress table.
    pub(crate) has_tables: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) claims: Vec<Claim>,
    /// The last catch-up that has ended. Its checkpoint may still have to be dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ended_catch_up: Option<CommitTs>,
}

/// An object of the destination that the initial load creates or fills.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// Its name in the source.
    pub(crate) table: QualifiedName,
    /// Its name in the destination.
    pub(crate) target: QualifiedName,
    /// The statement that drops it, or empties it if it is the user's.
    pub(crate) undo: String,
    pub(crate) content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Content {
    /// A view, a sequence or a temporary table.
    Definition,
    /// A table whose rows an event rule leaves out.
    NoRows,
    /// The progress table has its entries under these ids.
    Filling {
        parts: Vec<i64>,
    },
    Finished(Finished),
    /// Rows of an earlier snapshot that are to be removed.
    Obsolete,
}

/// A table that the fill of an earlier snapshot has completed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finished {
    pub(crate) as_of: CommitTs,
    pub(crate) rows: u64,
    /// The destination's first warning about a coerced value.
    pub(crate) warning: Option<String>,
    /// The id of a catch-up that has begun to apply the changes after `as_of`.
    pub(crate) catch_up: Option<CommitTs>,
}

impl Claim {
    pub(crate) fn finished(&self) -> Option<&Finished> {
        match &self.content {
            Content::Finished(finished) => Some(finished),
            _ => None,
        }
    }
}

impl FirstCopy {
    /// The copy needs the binlogs after this position.
    pub(crate) fn kept_binlogs_after(&self) -> CommitTs {
        let finished = self.claims.iter().filter_map(Claim::finished);
        finished.map(|table| table.as_of).fold(self.snapshot, CommitTs::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_of_version_2_opens_whole() {
        let file = binlog_testkit::fixtures::testdata_dir().join("formats/first-copy-2.json");
        let text = std::fs::read_to_string(file).unwrap();
        let copy: FirstCopy = serde_json::from_str(&text).unwrap();
        assert_eq!(serde_json::to_string(&copy).unwrap(), text.trim_end());
        assert_eq!(copy.kept_binlogs_after(), CommitTs::new(5));
    }
}
