//! Exports the pairing state machine, which does no I/O. Only `testing/simulation` may use this
//! module.
//!
//! This module is internal: its items may change in any release.

pub use crate::format::location::{MarkerLocation, PrewriteLocation};
pub use crate::pairing::Pairing;
pub use crate::pairing::actions::{
    CommitAction, LostOutcomeAction, OldCommitAction, PrewriteAction, RollbackAction,
};
pub use crate::pairing::record::{FinishedRecord, PrewriteInfo, RecordKind};
