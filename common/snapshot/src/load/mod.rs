//! Loads a full backup into a server: creates the tables, writes the rows over several connections,
//! and counts them.
//!
//! `selection` chooses the tables, and `schema` creates them, with help from `sequence_defaults`.
//! The threads of `reader` parse the files into batches, and the connections of `writer` commit
//! them. Each batch commits together with a progress entry ([`table`]), so a later run can resume
//! an interrupted load.

mod json_doubles;
mod reader;
mod schema;
mod selection;
mod sequence_defaults;
mod table;
mod typed_columns;
mod vectors;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_cli::Progress;
use binlog_cli::text::counted;
use binlog_formats::backup::DumpForm;
use binlog_sink::{Doubts, TableMapper};
use binlog_sql_client::Destination;
use binlog_types::ByteSize;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::reader::FilesToRead;
use self::schema::SchemaWriter;
use self::writer::{BatchWriter, CommittedFiles};
use crate::error::Error;
use crate::new_name::{NewName, renamed};

pub use self::selection::SelectedBackup;
pub use self::table::{LOAD_TABLES, LoadRow, LoadTable, SCHEMA};

/// More reader threads would not help: a single one parses rows faster than most servers can insert
/// them.
const MAX_READERS: usize = 4;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// What to load, and where to.
pub struct Load<'a> {
    /// The backup.
    pub backup: &'a Arc<SelectedBackup>,
    /// How the backup encodes escapes and NULL.
    pub form: DumpForm,
    /// The server.
    pub destination: &'a Destination,
    /// The databases that are renamed there.
    pub new_name: NewName<'a>,
    /// Connections that write in parallel.
    pub workers: usize,
    /// The upstream compares strings bytewise, regardless of their collation.
    pub compares_bytes: bool,
    /// Whether to translate a table only if the downstream rejects its definition. That is needed
    /// if the DDL after the backup may exist only as text, as in the Go implementation's files. See
    /// [`binlog_sink::TableMapper::translating_tables`].
    pub keeps_definitions: bool,
    /// Collects the views, sequences and defaults that are not created downstream.
    pub omissions: Doubts,
}

impl Load<'_> {
    /// Loads everything that earlier runs have not loaded, and verifies the row counts. The caller
    /// must lock out other loads. This run or an earlier one must have called
    /// [`LoadTable::save_start`].
    pub async fn run(&self, load_table: &mut LoadTable) -> Result<(), Error> {
        let backup = self.backup;
        let started_at = Instant::now();
        let names =
            backup.files.tables.iter().map(|table| {
                QualifiedName::new(&renamed(self.new_name, &table.database), &table.name)
            });
        let names: Arc<Vec<QualifiedName>> = Arc::new(names.collect());

        let databases: Vec<String> = names.iter().map(|name| name.database.clone()).collect();
        let existing_databases = load_table.databases().await?;
        let existing_tables = load_table.existing_tables(&databases).await?;
        let mut schema = self.schema_writer().await?;
        let created = schema.create_tables(backup, &existing_databases, &existing_tables).await;
        schema.close().await;
        created?;

        self.load_rows(&names, load_table).await?;
        let rows = check_rows(&names, backup, load_table).await?;

        let mut schema = self.schema_writer().await?;
        let created = schema.create_views(backup).await;
        schema.close().await;
        created?;

        load_table.save_end().await?;
        let seconds = started_at.elapsed().as_secs_f64();
        tracing::info!(
            "loaded and counted {} of {} in {seconds:.1} s",
            counted(rows, "row"),
            counted(names.len(), "table")
        );
        Ok(())
    }

    async fn schema_writer(&self) -> Result<SchemaWriter<'_>, Error> {
        let mut mapper = TableMapper::open(self.destination, self.compares_bytes).await?;
        if !self.keeps_definitions {
            // The schema writer removes the defaults of missing sequences.
            mapper = mapper.translating_tables(true);
        }
        Ok(SchemaWriter::new(mapper, self.new_name, self.omissions.clone()))
    }

    /// Writes all rows that earlier runs have not written.
    async fn load_rows(
        &self,
        names: &Arc<Vec<QualifiedName>>,
        load_table: &mut LoadTable,
    ) -> Result<(), Error> {
        let Load { backup, workers, .. } = *self;
        let loaded = load_table.read_parts().await?;
        let mut columns = Vec::with_capacity(names.len());
        for (name, definition) in names.iter().zip(&backup.files.tables) {
            // The column names are only needed to detect the header line of a CSV file.
            let has_csv = definition.files.iter().any(|file| file.is_csv);
            columns.push(if has_csv { load_table.columns(name).await? } else { Vec::new() });
        }
        let committed = Arc::new(CommittedFiles::new(&loaded));
        let kind = load_table.session.kind();
        let files = FilesToRead::new(Arc::clone(backup), columns, self.form.clone(), loaded, kind);
        let files = Arc::new(files);
        // Earlier runs have loaded the first bytes, so they say nothing about the speed.
        let start = files.bytes_read.load(Ordering::Relaxed);
        let total = backup.bytes();
        let mut progress = Progress::start(start, total);
        let destination = with_time_zone(self.destination, backup.time_zone.as_deref());
        let (sender, receiver) = mpsc::channel(workers);
        let receiver = Arc::new(tokio::sync::Mutex::new(receiver));
        let mut writers = JoinSet::new();
        for _ in 0..workers {
            let writer =
                BatchWriter::open(&destination, Arc::clone(names), Arc::clone(&committed)).await?;
            writers.spawn(writer.run(Arc::clone(&receiver)));
        }
        drop(receiver);
        for _ in 0..workers.min(MAX_READERS) {
            let files = Arc::clone(&files);
            let sender = sender.clone();
            tokio::task::spawn_blocking(move || files.read(&sender));
        }
        drop(sender);
        let mut ticks = interval(PROGRESS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let read = files.bytes_read.load(Ordering::Relaxed);
                    let text = format!("loaded {} of {}", ByteSize(read), ByteSize(total));
                    if let Some(time_left) = progress.update(read, || text.clone()) {
                        tracing::info!("{text}{time_left}");
                    }
                }
                ended = writers.join_next() => match ended {
                    None => break Ok(()),
                    Some(Ok(Ok(()))) => {}
                    Some(Ok(Err(error))) => break Err(error),
                    Some(Err(_)) => break Err(Error::Panicked),
                },
            }
        }
    }
}

/// Returns `destination`, configured so that every new session uses the time zone of the backup's
/// TIMESTAMPs.
fn with_time_zone(destination: &Destination, time_zone: Option<&str>) -> Destination {
    let mut destination = destination.clone();
    if let (Destination::MySql(server), Some(time_zone)) = (&mut destination, time_zone) {
        server.session_variables.push(("time_zone".to_owned(), time_zone.to_owned()));
    }
    destination
}

/// Verifies each table's row count against the backup. Returns the total number of rows.
async fn check_rows(
    names: &[QualifiedName],
    backup: &SelectedBackup,
    load_table: &mut LoadTable,
) -> Result<u64, Error> {
    let parts = load_table.read_parts().await?;
    let mut rows_read: BTreeMap<usize, u64> = BTreeMap::new();
    for (file, (table_index, data_file)) in backup.data_files().into_iter().enumerate() {
        let Some(rows) = parts.files.get(&file) else {
            let why = format!("{} was not read to its end", data_file.location.path().display());
            return Err(Error::WrongRowCount { why });
        };
        *rows_read.entry(table_index).or_default() += rows;
    }
    for (index, (name, definition)) in names.iter().zip(&backup.files.tables).enumerate() {
        let read = rows_read.get(&index).copied().unwrap_or(0);
        if let Some(expected) = definition.rows.filter(|expected| *expected != read) {
            let why = format!(
                "the files of {name} have {read} rows, but checksums.json says \
                 {expected}"
            );
            return Err(Error::WrongRowCount { why });
        }
        let found = load_table.count_rows(&name.database, &name.table).await?;
        if found != read {
            let why = format!("{name} has {found} rows, but its files have {read}");
            return Err(Error::WrongRowCount { why });
        }
    }
    Ok(rows_read.values().sum())
}
