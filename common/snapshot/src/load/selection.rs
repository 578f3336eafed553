//! Selects the tables of a backup to load, and finds the time zone of their TIMESTAMPs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_catalog::sql::tokens;
use binlog_formats::backup::{BackupFiles, BackupTable, BatchReader, DataFile, DumpForm};
use binlog_types::ByteSize;
use sha2::{Digest as _, Sha256};

use crate::error::Error;

const UTC: &str = "+00:00";

/// A backup, limited to the tables that the user selected.
#[derive(Clone, Debug)]
pub struct SelectedBackup {
    /// Where the backup is.
    pub dir: PathBuf,
    /// The selected part of it.
    pub files: BackupFiles,
    /// The time zone of the backup's TIMESTAMP values. None: there are no such values.
    pub time_zone: Option<String>,
    /// Identifies the selected files, by their names and sizes.
    pub digest: String,
}

impl SelectedBackup {
    /// Reads the definitions of a backup. `time_zone` is the value of `-backup-time-zone`.
    ///
    /// # Errors
    /// [`Error::Backup`], and [`Error::UnknownTimeZone`] if the backup has TIMESTAMPs and does not
    /// specify their time zone.
    pub fn read(dir: &Path, selected: &TableFilter, time_zone: &str) -> Result<Self, Error> {
        let mut files = BackupFiles::read(dir)?;
        files.databases.retain(|database| selected.needs_database(&database.name));
        files.tables.retain(|table| selected.allows(&table.database, &table.name));
        files.other_objects.retain(|object| selected.allows(&object.database, &object.name));
        let mut digest = Sha256::new();
        for file in files.tables.iter().flat_map(|table| &table.files) {
            digest.update(format!("{}\0{}\0", file.name(), file.bytes));
        }
        let digest = hex::encode(&digest.finalize()[..8]);
        let time_zone = find_time_zone(dir, &files, time_zone)?;
        Ok(SelectedBackup { dir: dir.to_owned(), files, time_zone, digest })
    }

    /// Returns all data files, each with the index of its table. The order is stable across runs.
    pub fn data_files(&self) -> Vec<(usize, &DataFile)> {
        let tables = self.files.tables.iter().enumerate();
        tables
            .flat_map(|(index, table)| table.files.iter().map(move |file| (index, file)))
            .collect()
    }

    /// Detects how the backup encodes escapes and NULL, unless `given` already specifies it.
    pub async fn complete_form(self: &Arc<Self>, given: DumpForm) -> Result<DumpForm, Error> {
        if self.files.has_checksums {
            return Ok(given);
        }
        let backup = Arc::clone(self);
        let bytes_read = Arc::new(AtomicU64::new(0));
        let total = ByteSize(backup.bytes());
        let counter = Arc::clone(&bytes_read);
        let (sender, mut result) = tokio::sync::oneshot::channel();
        // Use a plain thread. After a signal, the runtime would wait for a blocking task to finish.
        std::thread::spawn(move || {
            sender.send(
                given.complete(backup.data_files().into_iter().map(|(_, file)| file), &counter),
            )
        });
        loop {
            let Ok(form) = tokio::time::timeout(Duration::from_secs(5), &mut result).await else {
                let read = ByteSize(bytes_read.load(Ordering::Relaxed));
                tracing::info!(
                    "finding out how the backup writes its values: {read} of {total}. \
                     -backup-escapes and -backup-null save this"
                );
                continue;
            };
            let form = form.map_err(|_| Error::Panicked)??;
            if form.has_escapes == Some(false) {
                tracing::info!(
                    "the backup has no escapes, as with Dumpling's --escape-backslash=false"
                );
            }
            return Ok(form);
        }
    }

    /// The size of all data files.
    pub fn bytes(&self) -> u64 {
        self.data_files().iter().map(|(_, file)| file.bytes).sum()
    }
}

/// Returns the time zone of the TIMESTAMPs. mydumper writes it into the files, Dumpling does not.
fn find_time_zone(dir: &Path, files: &BackupFiles, given: &str) -> Result<Option<String>, Error> {
    let mut tables =
        files.tables.iter().filter(|table| has_timestamps(table) && !table.files.is_empty());
    let Some((table, file)) = tables.next().and_then(|table| Some((table, table.files.first()?)))
    else {
        return Ok(None);
    };
    let in_file = BatchReader::open(table, file, Vec::new(), DumpForm::default(), Arc::default())?
        .time_zone()?;
    match (in_file, given) {
        (Some(zone), "") => Ok(Some(zone)),
        (None, "") if files.has_checksums => Ok(Some(UTC.to_owned())),
        (None, "") => Err(Error::UnknownTimeZone {
            backup: dir.to_owned(),
            table: format!("{}.{}", table.database, table.name),
        }),
        (Some(zone), given) if zone != given => Err(Error::Config(format!(
            "-backup-time-zone {given}: the backup says that its times are in {zone}. Leave the \
             flag out"
        ))),
        (_, given) => Ok(Some(given.to_owned())),
    }
}

fn has_timestamps(table: &BackupTable) -> bool {
    tokens(&table.statement).any(|token| token.is_word("timestamp"))
}
