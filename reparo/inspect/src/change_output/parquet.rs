//! `-format parquet`: writes masked row changes to Parquet files, and omits DDLs.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_render::masks::{EventMask, Masks};
use binlog_render::parquet::{Content, Limits, Settings, Writer};
use binlog_types::Range;

use super::writer::{ChangeWriter, Rows};

struct ParquetOutput {
    writer: Writer,
    mask: EventMask,
}

/// Opens the output at `place`, which is a directory or the URL of a bucket.
pub(super) fn open(
    place: &Path,
    rows: Rows,
    range: Range,
    temp_dir: &Path,
    masks: &Masks,
) -> Result<Box<dyn ChangeWriter>, Error> {
    let host = binlog_cli::hostname().unwrap_or_default();
    let process = std::process::id();
    // Two containers can have the same host name and process id.
    let random = RandomState::new().hash_one(process);
    let settings = Settings {
        place: place.to_string_lossy().into_owned(),
        range,
        content: match rows {
            Rows::Changes => Content::Changes,
            Rows::NetChanges => Content::NetChanges,
        },
        owner: format!("reparo on {host}, process {process}, run {random:016x}"),
        temp_dir: temp_dir.to_owned(),
        limits: Limits::default(),
    };
    let writer = Writer::open(&settings).map_err(boxed)?;
    Ok(Box::new(ParquetOutput { writer, mask: EventMask::new(masks.clone()) }))
}

impl ChangeWriter for ParquetOutput {
    fn write(&mut self, event: Event) -> Result<(), Error> {
        match &*self.mask.apply(&event) {
            Event::Transaction(txn) => self.writer.write(txn).map_err(boxed),
            Event::Ddl(_) => Ok(()),
        }
    }

    fn finish(self: Box<Self>) -> Result<(), Error> {
        let written = self.writer.finish().map_err(boxed)?;
        tracing::info!("{written}");
        Ok(())
    }
}

fn boxed(error: binlog_render::parquet::Error) -> Error {
    Error::Parquet(error.into())
}
