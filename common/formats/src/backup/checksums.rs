//! `checksums.json`, which `reparo backup` writes: the number of rows of each table, and the size
//! and SHA-256 of each file.

use std::io::{BufReader, ErrorKind, Seek as _, SeekFrom};

use binlog_object_store::Location;
use serde::Deserialize;

use crate::backup::error::Error;

/// The name of the file.
const FILE_NAME: &str = "checksums.json";
/// The size limit of the file. It is enough for a million tables.
const MAX_MIB: u64 = 512;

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
    /// Reads `checksums.json` from `dir`. Returns `None` if the backup has no such file.
    pub(crate) fn read(dir: &Location) -> Result<Option<Self>, Error> {
        let file = dir.join(FILE_NAME);
        let mut content = match file.open() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(Error::reading(&file))?,
        };
        let size = content.seek(SeekFrom::End(0)).map_err(Error::reading(&file))?;
        if size > MAX_MIB << 20 {
            return Err(Error::invalid(
                &file,
                format!("it has {size} bytes, and the limit is {MAX_MIB} MiB"),
            ));
        }
        content.rewind().map_err(Error::reading(&file))?;
        serde_json::from_reader(BufReader::new(content)).map(Some).map_err(|error| {
            if error.is_io() {
                Error::reading(&file)(error.into())
            } else {
                Error::invalid(&file, format!("it has an unknown form: {error}"))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_huge_file_is_refused_by_its_size() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::File::create(dir.path().join(FILE_NAME)).unwrap().set_len(1 << 30).unwrap();
        let error = Checksums::read(&Location::local(dir.path())).unwrap_err().to_string();
        assert!(error.contains("the limit is 512 MiB"), "{error}");
    }
}
