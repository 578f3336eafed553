//! The journal's JSON formats. Format 1 holds at most one copy, and format 2 any number.

use binlog_types::CommitTs;
use serde::{Deserialize, Serialize};

use super::entry::TableCopy;
use super::first::FirstCopy;
use super::selection::Selection;
use crate::table_states::parse_versioned;

const VERSION: u32 = 2;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Contents {
    pub(super) selection: Option<Selection>,
    pub(super) first_copy: Option<FirstCopy>,
    pub(super) copies: Vec<TableCopy>,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    version: u32,
    #[serde(flatten)]
    contents: Contents,
    #[serde(default, skip_serializing)]
    work: Option<Work>,
}

/// The running copy in format 1.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Work {
    First(FirstCopy),
    Again(Box<TableCopy>),
}

impl Contents {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let Saved { mut contents, work, .. } = parse_versioned(text, VERSION)?;
        match work {
            Some(Work::First(first)) => contents.first_copy = Some(first),
            Some(Work::Again(copy)) => {
                contents.copies.push(TableCopy { id: copy.snapshot, ..*copy })
            }
            None => {}
        }
        Ok(contents)
    }

    pub(super) fn to_text(&self) -> Result<String, serde_json::Error> {
        serde_json::to_string(&Saved { version: VERSION, contents: self.clone(), work: None })
    }

    /// Returns the position after which the copies need all binlogs.
    pub(super) fn needs_binlogs_after(&self) -> Option<CommitTs> {
        let first = self.first_copy.as_ref().map(FirstCopy::kept_binlogs_after);
        let unswapped = self.copies.iter().filter(|copy| !copy.is_swapped());
        unswapped.map(|copy| copy.snapshot).chain(first).min()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn fixture(version: u32) -> String {
        let name = format!("formats/copy-journal-{version}.jsonl");
        std::fs::read_to_string(binlog_testkit::fixtures::testdata_dir().join(name)).unwrap()
    }

    #[test]
    fn version_1_opens_whole() {
        for line in fixture(1).lines() {
            let contents = Contents::parse(line).unwrap();
            assert_eq!(contents.needs_binlogs_after(), Some(CommitTs::new(5)));
            let old: Value = serde_json::from_str(line).unwrap();
            let new = serde_json::to_value(&contents).unwrap();
            assert_eq!(new["selection"], old["selection"]);
            for (was, is) in [("first", &new["first_copy"]), ("again", &new["copies"][0])] {
                for (field, value) in old["work"][was].as_object().into_iter().flatten() {
                    assert_eq!(&is[field], value, "{field}");
                }
            }
            for copy in contents.copies {
                assert_eq!(copy.temporary_name().table, "_binlog_copy_5");
                assert_eq!(copy.can_resume(), line.contains("filling"));
            }
        }
    }

    #[test]
    fn version_2_opens_whole() {
        for line in fixture(2).lines() {
            assert_eq!(Contents::parse(line).unwrap().to_text().unwrap(), line);
        }
    }
}
