//! Exports the I/O-free pairing state machine for `testing/simulation`, the feature flags that a
//! pump sets in its store, and the database for the pump's saved copies.
//!
//! This module is internal: its items may change in any release.

pub use crate::format::location::{MarkerLocation, PrewriteLocation};
pub use crate::format::meta::Feature;
pub use crate::pairing::Pairing;
pub use crate::pairing::actions::{
    CommitAction, LostOutcomeAction, OldCommitAction, PrewriteAction, RollbackAction,
};
pub use crate::pairing::record::{FinishedRecord, PrewriteInfo, RecordKind};
pub use crate::rocks::copy_db::{CopyDb, CopyId};
