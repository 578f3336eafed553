//! Saves what a DDL has removed, before TiKV's GC deletes it. `docs/design/saving.md` has the
//! rules.
//!
//! This crate is internal: its items may change in any release.
//!
//! The [`Saver`] takes one step at a time. `ddls` finds the DDLs in the pump's store, and `gc`
//! keeps their data in TiKV. `plan` decides what to read at which moment, and `scan` reads it into
//! `page`s. The [`CopyStore`] keeps the pages, and `room` decides which copy has to go.
//!
//! **Invariant:** only a complete copy gives out pages. A copy is complete only if, after its last
//! page, TiKV's GC has not passed its snapshot.

mod copy_store;
mod ddls;
mod error;
#[cfg(test)]
mod fuzz;
mod gc;
mod page;
mod plan;
mod room;
mod saver;
mod scan;
#[cfg(test)]
mod tests;
mod tikv;

pub use binlog_proto::saved::{Page, SavedCopy, State};
pub use binlog_storage::internals::CopyId;
pub use copy_store::{CopyStore, DIRECTORY, FORMAT, describe_state, id_of};
pub use error::Error;
pub use page::{check_page, rows_of};
pub use saver::{Host, Saver, SavingSettings};
