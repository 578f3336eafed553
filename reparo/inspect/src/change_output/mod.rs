//! The output of `look` and `diff`: text, or Parquet files.
//!
//! `writer` defines the trait for both, and implements it for text. `parquet` implements it for
//! Parquet. A build without that feature uses `no_parquet.rs`, which only returns an error.

#[cfg_attr(not(feature = "parquet"), path = "no_parquet.rs")]
mod parquet;
mod writer;

use std::path::Path;

use binlog_error::Error;
use binlog_runner::Context;
use binlog_runner::text_output::{Format, TextWriter};
use binlog_types::Range;

pub(crate) use self::writer::{ChangeWriter, Rows};

/// The output format of `look` and `diff`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeFormat {
    /// Human-readable text, with two lines per change.
    Description,
    /// SQL, JSON or CSV.
    Text(Format),
    /// Parquet files, with a directory for each table.
    Parquet,
}

/// Opens the output for the changes of `range`. An empty `path` is stdout.
///
/// # Errors
/// If the output cannot be created, or already has these changes.
pub(crate) fn open(
    format: ChangeFormat,
    path: &Path,
    rows: Rows,
    range: Range,
    temp_dir: &Path,
    context: &Context,
) -> Result<Box<dyn ChangeWriter>, Error> {
    let format = match format {
        ChangeFormat::Description => Format::Print,
        ChangeFormat::Text(format) => format,
        ChangeFormat::Parquet => return parquet::open(path, rows, range, temp_dir, &context.masks),
    };
    let mut writer = TextWriter::open(format, path, context)?;
    writer.write_header(range)?;
    Ok(Box::new(writer))
}
