//! Selects the tables of a backup to load, and finds the time zone of their TIMESTAMPs.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use binlog_catalog::sql::tokens;
use binlog_formats::backup::{BackupFiles, BackupTable, BatchReader, DataFile, DumpForm};
use binlog_range::RangeSettings;
use sha2::{Digest as _, Sha256};

use crate::error::Error;

const UTC: &str = "+00:00";

/// A backup, limited to the tables that the user selected.
#[derive(Clone, Debug)]
pub(super) struct SelectedBackup {
    pub(super) dir: PathBuf,
    pub(super) files: BackupFiles,
    /// The time zone of the backup's TIMESTAMP values. None: there are no such values.
    pub(super) time_zone: Option<String>,
    /// Identifies the selected files, by their names and sizes.
    pub(super) digest: String,
}

impl SelectedBackup {
    /// Reads the definitions of a backup. `time_zone` is the value of `-backup-time-zone`.
    ///
    /// # Errors
    /// [`Error::Backup`], and [`Error::UnknownTimeZone`] if the backup has TIMESTAMPs and does not name their zone.
    pub(super) fn read(dir: &Path, range: &RangeSettings, time_zone: &str) -> Result<Self, Error> {
        let mut files = BackupFiles::read(dir)?;
        files.databases.retain(|database| range.tables.needs_database(&database.name));
        files.tables.retain(|table| range.tables.allows(&table.database, &table.name));
        files.other_objects.retain(|object| range.tables.allows(&object.database, &object.name));
        let mut digest = Sha256::new();
        for file in files.tables.iter().flat_map(|table| &table.files) {
            digest.update(format!("{}\0{}\0", file.name(), file.bytes));
        }
        let mut digest_text = String::new();
        for byte in digest.finalize().iter().take(8) {
            let _ = write!(digest_text, "{byte:02x}");
        }
        let time_zone = find_time_zone(dir, &files, time_zone)?;
        Ok(SelectedBackup { dir: dir.to_owned(), files, time_zone, digest: digest_text })
    }

    /// Returns all data files, each with the index of its table. The order is stable across runs.
    pub(super) fn data_files(&self) -> Vec<(usize, &DataFile)> {
        let tables = self.files.tables.iter().enumerate();
        tables.flat_map(|(index, table)| table.files.iter().map(move |file| (index, file))).collect()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.data_files().iter().map(|(_, file)| file.bytes).sum()
    }
}

/// Returns the time zone of the TIMESTAMPs. mydumper writes it into the files, Dumpling does not.
fn find_time_zone(dir: &Path, files: &BackupFiles, given: &str) -> Result<Option<String>, Error> {
    let mut tables = files.tables.iter().filter(|table| has_timestamps(table) && !table.files.is_empty());
    let Some((table, file)) = tables.next().and_then(|table| Some((table, table.files.first()?))) else {
        return Ok(None);
    };
    let in_file =
        BatchReader::open(table, file, Vec::new(), DumpForm::default(), Arc::default())?.time_zone()?;
    match (in_file, given) {
        (Some(zone), "") => Ok(Some(zone)),
        (None, "") if files.has_checksums => Ok(Some(UTC.to_owned())),
        (None, "") => Err(Error::UnknownTimeZone {
            backup: dir.to_owned(),
            table: format!("{}.{}", table.database, table.name),
        }),
        (Some(zone), given) if zone != given => Err(Error::Config(format!(
            "-backup-time-zone {given}: the backup says that its times are in {zone}. Leave the flag out"
        ))),
        (_, given) => Ok(Some(given.to_owned())),
    }
}

fn has_timestamps(table: &BackupTable) -> bool {
    tokens(&table.statement).any(|token| token.is_word("timestamp"))
}
