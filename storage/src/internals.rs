//! The parts without I/O that `testing/simulation` runs. Nothing else may use them from here.
//!
//! This module is internal: its items may change in any release.

pub use crate::format::location::{MarkerLocation, PrewriteLocation};
pub use crate::pairing::Pairing;
pub use crate::pairing::actions::{
    CommitAction, LostOutcomeAction, OldCommitAction, PrewriteAction, RollbackAction,
};
pub use crate::pairing::record::{FinishedRecord, PrewriteInfo, RecordKind};
