//! Names the objects of an archive. Each store has a folder of its own, so all pumps can share a
//! prefix.
//!
//! | object in `PREFIX/store-UUID/` | content |
//! |---|---|
//! | `AFTER-THROUGH.sst` | a segment: the records of the range, in RocksDB's format |
//! | `AFTER-THROUGH.empty` | a segment without records |
//! | `AFTER-THROUGH.index` | a file of the store's index |
//! | `AFTER-THROUGH.hour.index`, `.day.index` | a summary of such files |
//! | `NUMBER-THROUGH.schema.gz` | the whole schema history |
//! | `NUMBER-THROUGH.json` | a manifest; the one with the highest number counts |

use std::fmt;

use binlog_index::Level;
use binlog_types::{CommitTs, Range, StoreUuid};

const FOLDER_PREFIX: &str = "store-";

pub(crate) fn folder(store: StoreUuid) -> String {
    format!("{FOLDER_PREFIX}{store}")
}

/// Parses the name of an archive's folder, and returns the UUID of its store.
pub(crate) fn parse_folder(name: &str) -> Option<StoreUuid> {
    let digits = name.strip_prefix(FOLDER_PREFIX).filter(|digits| digits.len() == 32)?;
    Some(StoreUuid(u128::from_str_radix(digits, 16).ok()?.to_be_bytes()))
}

/// Whether a folder with this name is the archive of a pump.
pub fn is_archive_folder(name: &str) -> bool {
    parse_folder(name).is_some()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Records,
    NoRecords,
    Index,
    HourSummary,
    DaySummary,
    Schema,
    Manifest,
}

impl Kind {
    pub(crate) const ALL: [Kind; 7] = [
        Kind::Records,
        Kind::NoRecords,
        Kind::Index,
        Kind::HourSummary,
        Kind::DaySummary,
        Kind::Schema,
        Kind::Manifest,
    ];

    pub(crate) fn of_index(level: Level) -> Kind {
        match level {
            Level::Blocks => Kind::Index,
            Level::Hours => Kind::HourSummary,
            Level::Days => Kind::DaySummary,
        }
    }

    /// Whether the names begin with the start of a range, and not with the number of a manifest.
    pub(crate) fn has_range(self) -> bool {
        !matches!(self, Kind::Schema | Kind::Manifest)
    }

    fn extension(self) -> &'static str {
        match self {
            Kind::Records => "sst",
            Kind::NoRecords => "empty",
            Kind::Index => "index",
            Kind::HourSummary => "hour.index",
            Kind::DaySummary => "day.index",
            Kind::Schema => "schema.gz",
            Kind::Manifest => "json",
        }
    }
}

/// The name of an object. Names of one kind are ordered from old to new.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    /// The start of the range, or the number of the manifest.
    pub(crate) first: u64,
    pub(crate) through: CommitTs,
    pub(crate) kind: Kind,
}

impl Name {
    pub(crate) fn of_range(kind: Kind, range: Range) -> Self {
        Name { first: range.after.raw(), through: range.through, kind }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (numbers, extension) = text.split_once('.')?;
        let (first, through) = numbers.split_once('-')?;
        let kind = Kind::ALL.into_iter().find(|kind| kind.extension() == extension)?;
        let name = Name {
            first: first.parse().ok()?,
            through: CommitTs::new(through.parse().ok()?),
            kind,
        };
        (name.to_string() == text).then_some(name)
    }

    /// The range of a segment or an index file.
    pub(crate) fn range(self) -> Range {
        Range { after: CommitTs::new(self.first), through: self.through }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:020}-{:020}.{}", self.first, self.through.raw(), self.kind.extension())
    }
}
