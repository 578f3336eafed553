//! Groups row changes by table, day and column layout, and writes one file per group.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::{RowChange, Transaction};
use binlog_fs::Spool;
use binlog_types::{Range, Ts, utc};

use crate::parquet::cell::{self, DAY_SECONDS};
use crate::parquet::error::Error;
use crate::parquet::file;
use crate::parquet::layout::{Layout, OTHER_VALUES};
use crate::parquet::names::table_folder;
use crate::parquet::place::Place;
use crate::parquet::run::{Content, FinishedRun, Run};
use crate::parquet::spool::{self, Rows};

const DAY_MILLIS: u64 = DAY_SECONDS as u64 * 1000;

/// What a run writes, and where.
#[derive(Clone, Debug)]
pub struct Settings {
    /// A directory, or the URL of a bucket.
    pub place: String,
    /// The range that the changes come from.
    pub range: Range,
    /// What the rows mean.
    pub content: Content,
    /// A unique name for this process, which other processes see when they find the output locked.
    pub owner: String,
    /// The directory for the temporary file.
    pub temp_dir: PathBuf,
    /// The limits for buffered rows.
    pub limits: Limits,
}

/// The limits for buffered rows. Sizes are measured before compression.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// When the rows in memory reach this size, they spill to the temporary file. A row group has
    /// up to twice this size.
    pub memory_bytes: usize,
    /// When the temporary file reaches this size, all rows are written to their Parquet files.
    pub spool_bytes: u64,
    /// When the buffered rows belong to this many Parquet files, all of these files are written.
    pub files: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { memory_bytes: 32 << 20, spool_bytes: 1 << 30, files: 50_000 }
    }
}

/// What a finished run has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The directory, or the URL without secrets.
    pub place: String,
    /// The number of Parquet files.
    pub files: u64,
    /// The number of rows in them.
    pub rows: u64,
}

/// Writes the changes of one range. All methods block, and so does dropping the writer.
///
/// If a writer is dropped before [`Writer::finish`], the next run with the same output location
/// deletes the orphaned files.
#[derive(Debug)]
pub struct Writer {
    run: Run,
    limits: Limits,
    spool: Spool,
    /// The files that are not written yet, keyed by the table's folder.
    waiting: BTreeMap<String, Vec<WaitingFile>>,
    waiting_files: usize,
    memory_bytes: usize,
    rows: u64,
    /// How many values did not fit their Parquet type, keyed by the table's folder.
    other_values: BTreeMap<String, u64>,
    /// A buffer for the cells of the current row, kept to reuse its allocation.
    cells: Vec<u8>,
}

#[derive(Debug)]
struct WaitingFile {
    /// Days since 1970, in UTC.
    day: u64,
    layout: Arc<Layout>,
    rows: Rows,
}

impl Writer {
    /// Starts a run.
    ///
    /// # Errors
    /// If the output location is not writable, is locked, or already contains changes of this
    /// range.
    pub fn open(settings: &Settings) -> Result<Self, Error> {
        let spool = Spool::create(&settings.temp_dir)
            .map_err(|source| spool::error(&settings.temp_dir, source))?;
        let run = Run::start(
            Place::open(&settings.place)?,
            &settings.owner,
            settings.content,
            settings.range,
        )?;
        Ok(Writer {
            run,
            limits: settings.limits,
            spool,
            waiting: BTreeMap::new(),
            waiting_files: 0,
            memory_bytes: 0,
            rows: 0,
            other_values: BTreeMap::new(),
            cells: Vec::new(),
        })
    }

    /// Adds the changes of a transaction. Transactions may come in any order.
    ///
    /// # Errors
    /// If a file cannot be written. The writer must then be dropped, because rows may be missing.
    pub fn write(&mut self, txn: &Transaction) -> Result<(), Error> {
        for (sequence, change) in (txn.chunk.before + 1..).zip(&txn.changes) {
            self.add_row(txn, sequence, change);
            if self.memory_bytes >= self.limits.memory_bytes {
                for file in self.waiting.values_mut().flatten() {
                    file.rows.move_to(&mut self.spool)?;
                }
                self.memory_bytes = 0;
            }
            if self.spool.span().len() >= self.limits.spool_bytes
                || self.waiting_files >= self.limits.files
            {
                self.write_files()?;
            }
        }
        Ok(())
    }

    /// Writes the buffered rows, and records that the run is finished.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn finish(mut self) -> Result<Written, Error> {
        self.write_files()?;
        for (table, count) in &self.other_values {
            tracing::warn!(
                "{table}: values that do not fit their Parquet type, such as a zero date, are NULL \
                 there, and text in the column {OTHER_VALUES} ({count} in all)"
            );
        }
        let FinishedRun { files, place } = self.run.finish()?;
        Ok(Written { place, files, rows: self.rows })
    }

    fn add_row(&mut self, txn: &Transaction, sequence: u64, change: &RowChange) {
        let table = table_folder(&change.table.schema, &change.table.table.name);
        let day = txn.commit_ts.ts().physical() / DAY_MILLIS;
        let files = self.waiting.entry(table.clone()).or_default();
        let index = files
            .iter()
            .rposition(|file| file.day == day && file.layout.fits(change))
            .unwrap_or_else(|| {
                let layout = match files.iter().rfind(|file| file.layout.fits(change)) {
                    Some(other_day) => other_day.layout.clone(),
                    None => Arc::new(Layout::new(&table, change, self.run.column_names(&table))),
                };
                files.push(WaitingFile { day, layout, rows: Rows::default() });
                self.waiting_files += 1;
                files.len() - 1
            });
        let file = &mut files[index];
        self.cells.clear();
        let other_values = file.layout.push_cells(&mut self.cells, txn, sequence, change);
        cell::push(&mut file.rows.in_memory, &self.cells);
        self.memory_bytes += self.cells.len();
        self.rows += 1;
        if other_values > 0 {
            *self.other_values.entry(table).or_default() += other_values;
        }
    }

    fn write_files(&mut self) -> Result<(), Error> {
        for (table, files) in std::mem::take(&mut self.waiting) {
            for WaitingFile { day, layout, rows } in files {
                let midnight = utc(Ts::compose(day * DAY_MILLIS, 0));
                let folder =
                    format!("{table}/day={}", midnight.split('T').next().unwrap_or_default());
                let parts = rows.read(&self.spool);
                let group_bytes = self.limits.memory_bytes;
                self.run
                    .create_file(&folder, |out| file::write(out, &layout, parts, group_bytes))?;
            }
        }
        self.spool = Spool::new(self.spool.directory());
        self.waiting_files = 0;
        self.memory_bytes = 0;
        Ok(())
    }
}

impl fmt::Display for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = if self.rows == 1 { "row" } else { "rows" };
        let files = if self.files == 1 { "file" } else { "files" };
        write!(f, "wrote {} {rows} in {} Parquet {files} to {}", self.rows, self.files, self.place)
    }
}
