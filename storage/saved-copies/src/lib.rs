//! Saves a copy of the data that a DDL removes, before TiKV's GC deletes it.
//!
//! TiKV deletes a dropped table after ten minutes, and the binlog of a DDL does not contain the
//! removed rows. A longer GC life time would slow down the whole cluster, so the pump instead holds
//! back GC with service safe points only while it copies the rows into a second RocksDB database.
//! `docs/design/saving.md` describes the design in detail.
//!
//! This crate is internal: its items may change in any release.
//!
//! The [`Saver`] runs one step at a time. `ddls` finds the DDLs in the pump's store, and `gc`
//! protects their data in TiKV. `plan` chooses the columns and the snapshot timestamp, and `scan`
//! reads the rows into `page`s. The [`CopyStore`] stores the pages, and `eviction` is the eviction
//! policy.
//!
//! **Invariant:** pages are served only from a complete copy. A copy is complete only if, after its
//! last page was read, TiKV's GC has not passed its snapshot timestamp.

mod copy_store;
mod ddls;
mod error;
mod eviction;
#[cfg(test)]
mod fuzz;
mod gc;
mod page;
mod plan;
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
