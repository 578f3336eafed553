//! The range of binlogs that one part of a source holds.

use binlog_types::{Gap, Range};

/// The binlogs held by a pump, a pump's store, or a directory of files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The name of the pump, store or directory, such as `pump p1`.
    pub name: String,
    /// The range of the binlogs, which is complete except for `gaps`. A start of 0 is unknown.
    pub range: Range,
    /// Ranges in which binlogs may be missing.
    pub gaps: Vec<Gap>,
}
