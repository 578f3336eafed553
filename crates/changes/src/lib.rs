//! Reduces the changes of rows to one change for each key, within a memory limit.
//!
//! This crate is internal: its items may change in any release.
//!
//! - [`NetChangeBuilder`] keeps the first and the last image of each row. A diff and a check need
//!   both.
//! - [`LastImages`] keeps only the last image, so that a restore writes each row once.
//! - [`RowHistories`] keeps every change, sorted by row. An undo must know who changed which
//!   column.
//!
//! Rows that do not fit into memory go to temporary files, as sorted runs. All use the same code
//! for that: `runs`.

pub mod codec;
mod error;
mod histories;
mod last_images;
mod limits;
mod net_changes;
mod runs;
mod versions;

#[doc(hidden)]
pub mod internals;

pub use error::Error;
pub use histories::{HistoryEntry, RowHistories};
pub use last_images::{LastImages, MAX_BYTES, OrderedImages, Step, TableImages};
pub use limits::MemoryLimits;
pub use net_changes::{Image, NetChange, NetChangeBuilder, NetChanges, UnselectedChanges};
pub use versions::{TableVersion, TableVersions, VersionId};
