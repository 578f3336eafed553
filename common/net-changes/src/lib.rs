//! Reduces row changes to one change per key, in bounded memory.
//!
//! This crate is internal: its items may change in any release.
//!
//! A range of binlogs is in commit order and may be much larger than memory, but its consumers need
//! the changes grouped by row. The crate provides four collectors:
//!
//! - [`NetChangeBuilder`] keeps the first and the last image of each row. `reparo diff` and `reparo
//!   check` need both images.
//! - [`LastImages`] keeps only the last image, so that a restore writes each row once.
//! - [`RowHistories`] keeps every change, sorted by row, because an undo must know which
//!   transaction changed which column.
//! - [`Sorter`] sorts arbitrary key-value pairs.
//!
//! All four work like an external merge sort: rows that exceed the memory `limits` are spilled to
//! temporary files as sorted `runs`. `codec` encodes the rows, and `versions` tracks which columns
//! identify a row. `equal_values` compares keys as the database does.

pub mod codec;
pub mod equal_values;
mod error;
mod histories;
mod last_images;
mod limits;
mod net_changes;
mod runs;
mod sorter;
mod versions;

#[doc(hidden)]
pub mod internals;

pub use error::Error;
pub use histories::{ChangeLabel, HistoryEntry, KeyedChange, RowHistories};
pub use last_images::{LastImages, MAX_TRANSACTION_BYTES, OrderedImages, Step, TableImages};
pub use limits::MemoryLimits;
pub use net_changes::{Image, NetChange, NetChangeBuilder, NetChanges, UnselectedChanges};
pub use sorter::Sorter;
pub use versions::{TableVersion, TableVersions, VersionId};
