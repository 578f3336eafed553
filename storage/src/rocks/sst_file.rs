//! Writes a standalone SST file, and ingests such a file into a database.

use std::path::Path;

use rocksdb::{IngestExternalFileOptions, SstFileWriter};

use super::column_family::Cf;
use super::error::db_error;
use super::{Db, DbSettings, trailer};
use crate::Error;

/// Appends an entry. Its key must be above all earlier ones.
pub(crate) type Put<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), Error>;

/// Writes an SST file with the options of the column family `log`. `fill` supplies the entries, and
/// must supply at least one.
pub(crate) fn write_sst_file<T>(
    path: &Path,
    settings: &DbSettings,
    fill: impl FnOnce(Put<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let options = settings.family_options(Cf::Log);
    let error = db_error("export records", path);
    let mut writer = SstFileWriter::create(&options);
    writer.open(path).map_err(&error)?;
    let result = fill(&mut |key, value| writer.put(key, value).map_err(&error))?;
    writer.finish().map_err(&error)?;
    Ok(result)
}

impl Db {
    /// Moves a file of [`write_sst_file`] into the column family `log`.
    pub(crate) fn ingest(&self, path: &Path) -> Result<(), Error> {
        if trailer::find_flaw(path).is_some() {
            let problem = "a checksum does not match".to_owned();
            return Err(Error::Corrupt { position: "the end of the file".to_owned(), problem });
        }
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        self.db
            .ingest_external_file_cf_opts(self.family(Cf::Log), &options, vec![path])
            .map_err(db_error("import records", path))
    }
}
