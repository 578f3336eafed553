//! Buffers rows until their Parquet files are written: first in memory, then in a single spill file
//! shared by all tables.

use std::io;
use std::path::Path;

use binlog_fs::{Span, Spool};
use bytes::Bytes;

use super::error::Error;

/// The buffered rows of one Parquet file, in order. The cells of each row are wrapped in one outer
/// cell, which gives the row's length.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    spooled: Vec<Span>,
    /// The newest rows, which follow the spooled ones.
    pub(crate) in_memory: Vec<u8>,
}

impl Rows {
    /// Spills the in-memory rows to the spool.
    pub(crate) fn move_to(&mut self, spool: &mut Spool) -> Result<(), Error> {
        let bytes = std::mem::take(&mut self.in_memory);
        if !bytes.is_empty() {
            self.spooled
                .push(spool.append(&bytes).map_err(|source| error(spool.directory(), source))?);
        }
        Ok(())
    }

    /// Reads all rows back in blocks. No row spans two blocks.
    pub(crate) fn read(self, spool: &Spool) -> impl Iterator<Item = Result<Bytes, Error>> {
        let read = |span: Span| {
            let mut bytes = vec![0; span.len() as usize];
            span.read_at(0, &mut bytes).map_err(|source| error(spool.directory(), source))?;
            Ok(bytes.into())
        };
        self.spooled.into_iter().map(read).chain([Ok(self.in_memory.into())])
    }
}

pub(crate) fn error(directory: &Path, source: io::Error) -> Error {
    Error::TemporaryFile { directory: directory.to_owned(), source }
}
