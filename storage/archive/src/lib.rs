//! A pump's history: the records in its store, and the older ones in its archive.
//!
//! This crate is internal: its items may change in any release.
//!
//! The archive is a folder in an object storage bucket, which keeps records available after the
//! store has purged them or its disk is lost. The pump uploads its records there as a sequence of
//! *segments*: SST files that each cover one range. Segments are exported by a scan, because the
//! store's own SST files are rewritten by compactions and so are unsuitable. After each segment the
//! pump uploads a *manifest*, which describes the whole archive and is the commit point.
//!
//! - [`Archiver`] writes the archive.
//! - [`History`] is a store together with its archive. A [`Snapshot`] of it reports its gaps, and
//!   starts a [`HistoryScan`].
//! - [`Archive`] opens the archive of a pump that no longer exists.
//!
//! `names.rs` describes the objects. After each upload, the archiver publishes a catalog
//! (`catalog.rs`): the newest manifest and the list of objects. A scan finds its segments in the
//! catalog, and downloads them through `cache.rs`. `cleanup.rs` picks the objects to delete.
//!
//! **Invariant:** the newest manifest defines the archive's contents. It is uploaded after
//! everything that it refers to, and before any object that it drops is deleted.
//!
//! **Invariant:** each commit_ts in the manifest's range is in a segment, or in a gap.

mod archive;
mod archiver;
mod cache;
mod catalog;
mod cleanup;
mod error;
#[cfg(test)]
mod fuzz;
mod history;
mod index_files;
mod manifest;
mod names;
mod objects;
mod scan;
mod schema;
mod snapshot;

pub use archive::Archive;
pub use archiver::{Archiver, Upload};
pub use error::Error;
pub use history::History;
pub use history::captured_tables_of;
pub use names::is_archive_folder;
pub use scan::HistoryScan;
pub use snapshot::Snapshot;
