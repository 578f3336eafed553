//! The index of a store. It divides the log into *blocks*, and records which tables and rows each
//! block changes, so that readers can skip irrelevant blocks.
//!
//! This crate is internal: its items may change in any release.
//!
//! To build a file, the indexer reads records (`records.rs`), decodes their rows (`decoder.rs`),
//! and sums them up by block (`builder.rs`). A scan asks `plan.rs` whether to read, skip or count
//! each block. The plan tests keys against the block's filter (`key_filter.rs`), and takes counts
//! from `counting.rs`. `summaries.rs` sums up hours and days, and `layered_plan.rs` asks these
//! first.
//!
//! - [`Indexer`] builds the index from the records below the watermark.
//! - [`SelectiveScan`] reads the records that match a [`Selection`], and skips blocks that cannot
//!   contain any.
//! - [`AccidentWatcher`] looks for accidents in the newest records.
//! - [`RowKey`] names a row by its key, or carries a [`Lookup`].
//! - [`possible_duplicates`] finds records that several stores may have.
//!
//! The files are in `DATA-DIR/index/`. They can be deleted at any time: a scan then reads
//! everything, and the pump builds them again. A damaged file counts as missing. `format.rs`
//! describes the file layout.

mod builder;
mod counting;
mod decoder;
mod directory;
mod duplicates;
mod error;
mod fabrication;
mod file_list;
mod format;
#[cfg(test)]
mod fuzz;
mod indexer;
mod key_filter;
mod key_hash;
mod large_changes;
mod layered_plan;
mod lookup;
mod plan;
mod ranking;
mod records;
mod row_counter;
mod scan;
mod selection;
mod source;
mod summaries;
mod table_names;
mod watcher;

pub use binlog_catalog::equal_keys::fold_text;
pub use decoder::Decoder;
pub use directory::IndexDirectory;
pub use duplicates::{condensed, possible_duplicates};
pub use error::Error;
pub use fabrication::fabricate;
pub use indexer::{Indexer, Progress};
pub use lookup::Lookup;
pub use scan::{RecordSource, ScanBatch, SelectiveScan};
pub use selection::{Counting, RowKey, Selection};
pub use source::{FileId, IndexSource, Level};
pub use summaries::summarize_next;
pub use table_names::{object_name, table_names};
pub use watcher::{AccidentWatcher, Findings};
