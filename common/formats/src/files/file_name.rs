//! Formats and parses the names of binlog files.

use std::fmt;

use binlog_types::CommitTs;

/// The name of a binlog file: `binlog-INDEX[-YYYYMMDDhhmmss[-TSO]][.gz|.tar.gz]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName {
    /// The file's number in its directory, from 0.
    pub index: u64,
    /// The commit_ts of the file's first record, if the name has it.
    pub first: Option<CommitTs>,
    /// The whole name.
    pub text: String,
}

/// The text is not the name of a binlog file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not the name of a binlog file")]
pub struct InvalidFileName(pub String);

/// The maximum number of digits in an index.
const MAX_INDEX_DIGITS: usize = 16;

impl FileName {
    /// The name of a new file. `created` is a local time.
    pub(crate) fn new(index: u64, created: jiff::civil::DateTime) -> Self {
        let text =
            format!("binlog-{index:0MAX_INDEX_DIGITS$}-{}", created.strftime("%Y%m%d%H%M%S"));
        FileName { index, first: None, text }
    }

    /// Parses a name as the Go drainer does.
    ///
    /// # Errors
    /// [`InvalidFileName`].
    pub fn parse(text: &str) -> Result<Self, InvalidFileName> {
        let invalid = || InvalidFileName(text.to_owned());
        let parts: Vec<&str> = text.split('-').collect();
        let [prefix, index, rest @ ..] = parts.as_slice() else { return Err(invalid()) };
        if *prefix != "binlog" || rest.len() > 2 {
            return Err(invalid());
        }
        let digits: String =
            index.chars().take(MAX_INDEX_DIGITS).take_while(char::is_ascii_digit).collect();
        let index: u64 = digits.parse().map_err(|_| invalid())?;
        let first = match rest {
            [_, last] => {
                let number = last.split('.').next().unwrap_or_default();
                let number: u64 = number.parse().map_err(|_| invalid())?;
                (number > 0).then(|| CommitTs::new(number))
            }
            _ => None,
        };
        Ok(FileName { index, first, text: text.to_owned() })
    }

    /// Whether `text` names one of the drainer's auxiliary files, such as a lock file or a
    /// checkpoint.
    pub fn is_companion(text: &str) -> bool {
        [".lock", ".tmp", "checkpoint", "savepoint", "pumps.json"]
            .iter()
            .any(|end| text.ends_with(end))
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_parsed_as_in_the_original() {
        let read =
            |text: &str| FileName::parse(text).map(|n| (n.index, n.first.map(CommitTs::raw)));
        assert_eq!(read("binlog-0000000000000000-20190101010101"), Ok((0, None)));
        assert_eq!(read("binlog-0000000000000012"), Ok((12, None)));
        assert_eq!(read("binlog-0000000000000001.gz"), Ok((1, None)));
        let four = "binlog-0000000000000002-20190101010101-407623959013752832.tar.gz";
        assert_eq!(read(four), Ok((2, Some(407_623_959_013_752_832))));
        assert_eq!(read("binlog-0000000000000002-20190101010101-0"), Ok((2, None)));
        for bad in [
            "binlog",
            "binlog-",
            "binlog-x",
            "xbinlog-1",
            "binlog-1-2-3-4",
            "binlog-1-2-x",
            "savepoint",
        ] {
            assert_eq!(read(bad), Err(InvalidFileName(bad.to_owned())));
        }
    }
}
