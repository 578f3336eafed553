//! A skip index over the records of a store.
//!
//! The log is ordered by commit_ts, so finding the changes to one table or row would otherwise
//! require a full scan. The index divides the log into *blocks* of about 1 MiB, and stores for each
//! block its tables, its row counts, and a probabilistic filter of its row keys. A scan can then
//! skip irrelevant blocks, or count their changes without reading them.
//!
//! The index is only an optimization, and is built in the background. A wrongly skipped block would
//! hide a change, so the index answers "may contain" whenever it is uncertain.
//!
//! This crate is internal: its items may change in any release.
//!
//! To build a file, the indexer reads records (`records.rs`), decodes their rows (`decoder.rs`),
//! and aggregates them by block (`builder.rs`). A scan asks `plan.rs` whether to read, skip or
//! count each block. The plan tests keys against the block's filter (`key_filter.rs`), and takes
//! counts from `counting.rs`. `summaries.rs` builds hourly and daily summaries, which
//! `layered_plan.rs` consults first.
//!
//! - [`Indexer`] builds the index from the records below the watermark.
//! - [`SelectiveScan`] reads the records that match a [`Selection`], and skips blocks that cannot
//!   contain any.
//! - [`AccidentWatcher`] looks for accidents in the newest records.
//! - [`RowKey`] identifies a row by its key, or encodes a [`Lookup`].
//! - [`possible_duplicates`] finds records that several stores may have.
//!
//! The files are in `DATA-DIR/index/`. They can be deleted at any time: a scan then reads
//! everything, and the pump rebuilds them. A corrupt file is treated as missing. `format.rs`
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
