//! A stub that replaces `parquet.rs` in builds without the `parquet` feature.

use std::path::Path;

use binlog_error::Error;
use binlog_render::masks::Masks;
use binlog_types::Range;

use super::writer::{ChangeWriter, Rows};

pub(super) fn open(
    _: &Path,
    _: Rows,
    _: Range,
    _: &Path,
    _: &Masks,
) -> Result<Box<dyn ChangeWriter>, Error> {
    let text = "this reparo cannot write Parquet: it was built without the feature parquet. \
                Use a full build";
    Err(Error::Config(text.to_owned()))
}
