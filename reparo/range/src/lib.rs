//! Reads a range of binlogs from pumps, store directories, binlog files or TiKV, after checking
//! that none are missing.
//!
//! A restore or an undo that silently misses binlogs produces wrong data. Binlogs may have been
//! purged, lie in a gap, or be held by a pump that is down. Opening a range therefore compares it
//! with what each part of the source holds, and waits for the watermarks to reach its end. Missing
//! binlogs are an error unless the caller accepts them as gaps.
//!
//! - [`RangeSettings`]: the source, the bounds and the tables, from a program's flags.
//! - [`Bounds`]: the start and the end as TSOs. A [full backup](binlog_formats::backup::Backup) can
//!   be the start.
//! - [`CheckedRange`]: the validated range. Start here.
//! - [`RangeReader`]: reads the events of the range, in order.
//! - [`Holding`]: the range and the gaps of each pump in the source.
//! - [`RangeFeed`]: the source: running pumps, store directories, TiKV, or a drainer's binlog files
//!   or relay log, including those of the Go implementation.
//!
//! This crate never modifies the binlogs that it reads.
//!
//! ```
//! use binlog_range::{Bounds, CheckedRange, ClusterAccess, RangeSettings, Source};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let files = tempfile::tempdir()?;
//! # binlog_testkit::fixtures::unpack_drainer_files("seed", files.path())?;
//! # let dir = files.path().to_owned();
//! // `dir` has binlog files of the original drainer.
//! let source = Source::Files { dir, decoding: Default::default() };
//! let settings = RangeSettings::new(source, ClusterAccess::default(), Bounds::default());
//!
//! let range = CheckedRange::open(&settings).await?;
//! let mut reader = range.open_reader().await?;
//! let first = reader.next().await?;
//! assert!(!first.events.is_empty());
//! # Ok(())
//! # }
//! ```
//!
//! `examples/` has complete programs: `print_binlogs.rs` prints the data directories of pumps,
//! `decode_rows.rs` decodes a range into rows, and `follow_pump.rs` is a custom CDC consumer.

mod bounds;
mod checked_range;
mod complete_ranges;
mod directory_content;
mod error;
mod feed;
mod holding;
mod missing_binlogs;
mod named_sources;
mod names;
mod reader;
mod renames;
#[doc(hidden)]
pub mod saved;
mod scan_totals;
mod settings;

pub use binlog_formats::backup::Backup;
pub use binlog_index::{Counting, RowKey, Selection, fold_text};
pub use bounds::{Bounds, BoundsSettings};
pub use checked_range::CheckedRange;
pub use error::Error;
pub use feed::RangeFeed;
pub use feed::files::Files;
pub use feed::pump_info::{PumpInfo, UnreachablePump};
pub use feed::pumps::Pumps;
pub use feed::store_dir::StoreDir;
pub use holding::Holding;
pub use named_sources::NamedSources;
pub use names::RequiredNames;
pub use reader::RangeReader;
pub use renames::Renames;
pub use scan_totals::{CountedInterval, ReadBytes};
pub use settings::{ClusterAccess, FileDecoding, RangeSettings, RunningPumps, Source};
