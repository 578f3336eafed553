//! `checksums.json`, which `reparo backup` writes: the number of rows of each table, and the size and SHA-256 of each file.

use std::io::{ErrorKind, Read as _};

use binlog_bucket::Location;
use serde::Deserialize;

use crate::error::Error;

/// The name of the file.
const FILE_NAME: &str = "checksums.json";

#[derive(Debug, Default, Deserialize)]
pub(crate) struct Checksums {
    /// The files with CREATE statements. Earlier versions of reparo did not list them.
    #[serde(default)]
    pub(crate) definitions: Vec<FileChecksum>,
    pub(crate) tables: Vec<TableChecksums>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct TableChecksums {
    pub(crate) db: String,
    pub(crate) table: String,
    pub(crate) rows: u64,
    pub(crate) files: Vec<FileChecksum>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct FileChecksum {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) sha256: String,
}

impl Checksums {
    /// Reads the file of a backup. None: the backup has none.
    pub(crate) fn read(dir: &Location) -> Result<Option<Self>, Error> {
        let (file, mut text) = (dir.join(FILE_NAME), Vec::new());
        match file.open().and_then(|mut content| content.read_to_end(&mut text)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(Error::reading(&file))?,
        };
        serde_json::from_slice(&text)
            .map(Some)
            .map_err(|error| Error::invalid(&file, format!("it has an unknown form: {error}")))
    }
}
