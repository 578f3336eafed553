//! Reads the files of a backup on several threads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use binlog_formats::backup::{Batch, BatchReader, DumpForm};
use binlog_sql_client::DbKind;
use tokio::sync::mpsc::Sender;

use super::json_doubles;
use super::selection::SelectedBackup;
use super::table::LoadedParts;
use super::typed_columns::TypedColumns;
use super::vectors::VectorColumns;
use crate::error::Error;

/// What a reader sends to the writers.
#[derive(Debug)]
pub(super) enum Part {
    /// Rows that are not loaded yet.
    Rows { file: usize, number: u64, table: usize, batch: Batch },
    /// The file has no more batches.
    End { file: usize, batches: u64, rows: u64 },
}

/// The work queue of files that are not fully loaded. All readers share it.
#[derive(Debug)]
pub(super) struct FilesToRead {
    pub(super) backup: Arc<SelectedBackup>,
    /// The columns of each table in the destination.
    pub(super) columns: Vec<Vec<String>>,
    form: DumpForm,
    destination: DbKind,
    pub(super) loaded: LoadedParts,
    /// The numbers of the files, in the order of reading.
    order: Vec<usize>,
    next: AtomicUsize,
    /// The bytes that all readers have read from the disk.
    pub(super) bytes_read: Arc<AtomicU64>,
}

impl FilesToRead {
    pub(super) fn new(
        backup: Arc<SelectedBackup>,
        columns: Vec<Vec<String>>,
        form: DumpForm,
        loaded: LoadedParts,
        destination: DbKind,
    ) -> Self {
        let files = backup.data_files();
        let mut order: Vec<usize> =
            (0..files.len()).filter(|file| !loaded.files.contains_key(file)).collect();
        // Read the largest files first, so that no large file is still loading after all others are
        // done.
        order.sort_by_key(|file| std::cmp::Reverse(files.get(*file).map(|(_, file)| file.bytes)));
        let complete = loaded.files.keys().filter_map(|file| Some(files.get(*file)?.1.bytes)).sum();
        let bytes_read = Arc::new(AtomicU64::new(complete));
        drop(files);
        let next = AtomicUsize::new(0);
        FilesToRead { backup, columns, form, destination, loaded, order, next, bytes_read }
    }

    /// Reads files from the queue until it is empty or the writers stop. Runs on its own thread.
    pub(super) fn read(&self, sender: &Sender<Result<Part, Error>>) {
        while let Some(file) = self.order.get(self.next.fetch_add(1, Ordering::Relaxed)) {
            let result = self.read_file(*file, sender);
            if let Err(error) = result {
                // The send fails only if the load has already ended.
                let _ = sender.blocking_send(Err(error));
                return;
            }
        }
    }

    fn read_file(&self, file: usize, sender: &Sender<Result<Part, Error>>) -> Result<(), Error> {
        let files = self.backup.data_files();
        let Some((table, data_file)) = files.get(file).copied() else { return Ok(()) };
        let (Some(definition), Some(columns)) =
            (self.backup.files.tables.get(table), self.columns.get(table))
        else {
            return Ok(());
        };
        let send = |part| sender.blocking_send(Ok(part)).map_err(|_| Error::ReceiverClosed);
        let mut reader = BatchReader::open(
            definition,
            data_file,
            columns.clone(),
            self.form.clone(),
            Arc::clone(&self.bytes_read),
        )?;
        if let (Some(found), Some(expected)) = (reader.time_zone()?, &self.backup.time_zone)
            && found != *expected
        {
            return Err(Error::Config(format!(
                "{}: its times are in the zone {found}, but those of other files in {expected}",
                data_file.location.path().display()
            )));
        }
        let no_batches = BTreeMap::new();
        let loaded = self.loaded.batches.get(&file).unwrap_or(&no_batches);
        let mut number = 0;
        let mut rows = 0;
        let vectors = VectorColumns::of(&definition.statement);
        let json = TypedColumns::of(&definition.statement, "json")
            .filter(|_| self.destination == DbKind::MySql);
        while let Some(mut batch) = reader.next_batch()? {
            if let Some(vectors) = &vectors {
                vectors.convert(&mut batch);
            }
            if let Some(json) = &json {
                json_doubles::keep_exact(json, &mut batch);
            }
            rows += batch.rows;
            if !loaded.contains_key(&number) {
                send(Part::Rows { file, number, table, batch })?;
            }
            number += 1;
        }
        send(Part::End { file, batches: number, rows })
    }
}
