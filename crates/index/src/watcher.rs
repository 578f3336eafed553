//! Looks for accidents in the newest records of a store.
//!
//! The watcher reads right behind the watermark, and counts the rows of most transactions without
//! decoding them.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use binlog_accidents::{Accident, AccidentKind, Detector, deletes_data};
use binlog_catalog::internals::{QualifiedName, is_undo_mark};
use binlog_catalog::packed::limit_cache;
use binlog_proto::PrewriteBody;
use binlog_proto::binlog::PrewriteValue;
use binlog_storage::Store;
use binlog_types::{CommitTs, JobId, Range, TableId, Ts};
use prost::Message as _;

use crate::builder::BLOCK_MILLIS;
use crate::decoder::{Decoded, Decoder};
use crate::directory::IndexDirectory;
use crate::error::Error;
use crate::file_list::overlaps_any;
use crate::large_changes::LargeChanges;
use crate::records::{Payload, RecordReader, StoredRecord};
use crate::source::{self, FileId, Level, overview};
use crate::table_names::table_names;

/// After a start, read this far back, so that a restart hides no accident.
const REREAD_WINDOW: Duration = Duration::from_secs(10 * 60);
/// How long an accident is reported.
const REPORT_WINDOW: Duration = Duration::from_secs(3600);
/// The detector learns the usual transaction sizes from the last one or two periods of this length.
const BASELINE_PERIOD: Duration = Duration::from_secs(8 * 24 * 3600);
/// How long a DDL may hold up the records after it, while the store lacks its job.
const MAX_JOB_WAIT: Duration = Duration::from_secs(20);
/// The schema state in which TiDB writes an extra, early binlog for a DROP COLUMN.
const DELETE_ONLY: i32 = 1;

fn earlier(ts: CommitTs, by: Duration) -> CommitTs {
    Ts::compose(ts.ts().physical().saturating_sub(by.as_millis() as u64), 0).into()
}

/// Finds the busiest minutes of each table in the summaries, and opens only their files.
fn largest_changes(directory: &IndexDirectory, range: Range) -> LargeChanges {
    let rough = changes_in(directory, overview(directory, Level::Hours, range));
    let minute_of = |first: u64| {
        let first = Ts::new(first);
        Range {
            after: first.prev().into(),
            through: Ts::compose(first.physical() + BLOCK_MILLIS, 0).into(),
        }
    };
    let mut minutes: Vec<Range> = rough.usual_blocks().map(minute_of).collect();
    Range::join(&mut minutes);
    let mut files = overview(directory, Level::Blocks, range);
    files.retain(|file| overlaps_any(&minutes, file.range));
    changes_in(directory, files)
}

fn changes_in(directory: &IndexDirectory, files: Vec<FileId>) -> LargeChanges {
    let mut changes = LargeChanges::default();
    for file in files.into_iter().filter_map(|id| source::open(directory, id).ok()) {
        let counts = file.read_counts().unwrap_or_default();
        for (block, counts) in file.outline.blocks.iter().zip(&counts) {
            changes.add(&file.outline.tables, block, counts, |_| true);
        }
    }
    changes
}

/// Follows a store, and knows its recent accidents.
#[derive(Debug)]
pub struct AccidentWatcher {
    store: Store,
    directory: IndexDirectory,
    records: RecordReader,
    decoder: Decoder,
    detector: Detector,
    /// The tables of recent accidents. Any of their transactions may be an undo.
    followed: HashSet<TableId>,
    /// A cache: whether a table has the marks of undos.
    has_marks: HashMap<TableId, bool>,
    period_start: CommitTs,
}

impl AccidentWatcher {
    /// Starts shortly before the watermark. The index provides the usual transaction sizes up to
    /// there.
    pub fn new(store: Store, directory: IndexDirectory) -> Self {
        let start = earlier(store.watermark(), REREAD_WINDOW).max(store.safe_point());

        let mut detector = Detector::default();
        let baseline = Range { after: earlier(start, BASELINE_PERIOD), through: CommitTs::MAX };
        for (table, kind, rows) in largest_changes(&directory, baseline).usual_rows() {
            detector.set_usual(table, kind, rows);
        }
        let records = RecordReader::new(store.clone(), directory.path().to_owned(), start);
        let decoder = Decoder::new(store.clone(), start);
        AccidentWatcher {
            store,
            directory,
            records,
            decoder,
            detector,
            followed: HashSet::new(),
            has_marks: HashMap::new(),
            period_start: start,
        }
    }

    /// Reads the new records. Returns the accidents of the hour before the watermark, in commit
    /// order.
    ///
    /// # Errors
    /// When the store cannot be read. The next call skips the records that this call failed to
    /// read.
    pub fn advance(&mut self, is_stopped: &dyn Fn() -> bool) -> Result<Vec<Accident>, Error> {
        let watermark = self.store.watermark();
        let oldest = earlier(watermark, REPORT_WINDOW);
        if self.period_start < earlier(watermark, BASELINE_PERIOD) {
            self.detector.begin_period(oldest);
            self.period_start = watermark;
        }
        self.update_followed(oldest);
        if let Err(error) = self.read(watermark, is_stopped) {
            self.records =
                RecordReader::new(self.store.clone(), self.directory.path().to_owned(), watermark);
            return Err(error);
        }
        Ok(self
            .detector
            .accidents()
            .into_iter()
            .filter(|accident| accident.record.commit_ts > oldest)
            .collect())
    }

    fn update_followed(&mut self, oldest: CommitTs) {
        let recent = self.detector.lost_rows().filter(|(commit_ts, ..)| *commit_ts > oldest);
        self.followed = recent.map(|(_, table, _)| table.table.id).collect();
    }

    fn read(&mut self, through: CommitTs, is_stopped: &dyn Fn() -> bool) -> Result<(), Error> {
        while !is_stopped()
            && let Some(record) = self.records.next(through)?
        {
            let body = match &record.payload {
                Payload::Memory(bytes) => PrewriteBody::decode(bytes.clone()).ok(),
                Payload::File(_) => None,
            };
            let has_schema = match body {
                Some(body) if record.is_ddl => self.add_ddl(&record, &body, through)?,
                Some(body) if !self.needs_decoding(&body, through) => true,
                _ => {
                    let decoded = self.decoder.decode(&record, is_stopped, &mut |txn, _| {
                        self.detector.add_transaction(txn);
                        if let Some(change) = txn.changes.last() {
                            self.followed.insert(change.table.table.id);
                        }
                    })?;
                    !matches!(decoded, Decoded::NeedsSchema)
                }
            };
            if !has_schema {
                self.records.put_back(record);
                break;
            }
        }
        Ok(())
    }

    /// Whether a transaction changes a followed table, may end the undo of a DDL, or has enough
    /// rows to matter to the detector.
    fn needs_decoding(&mut self, body: &PrewriteBody, watermark: CommitTs) -> bool {
        let needs_marks = self.detector.needs_marks(earlier(watermark, REPORT_WINDOW));
        let value = body.prewrite_value.clone().and_then(|bytes| PrewriteValue::decode(bytes).ok());
        value.iter().flat_map(|value| &value.mutations).any(|rows| {
            let table = TableId(rows.table_id);
            self.followed.contains(&table)
                || needs_marks && self.may_have_marks(table)
                || self.detector.needs(table, AccidentKind::Delete, rows.deleted_rows.len() as u64)
                || self.detector.needs(table, AccidentKind::Update, rows.updated_rows.len() as u64)
        })
    }

    fn may_have_marks(&mut self, table: TableId) -> bool {
        limit_cache(&mut self.has_marks);
        *self.has_marks.entry(table).or_insert_with(|| {
            // The table may be so new that the schema history lacks it.
            let names = table_names(&self.store, table.0).unwrap_or_default();
            names.is_empty() || names.iter().any(|(database, name)| is_undo_mark(database, name))
        })
    }

    /// Passes a DDL to the detector if it deletes data. Returns false if the caller should retry,
    /// because the store does not have the job yet.
    fn add_ddl(
        &mut self,
        record: &StoredRecord,
        body: &PrewriteBody,
        watermark: CommitTs,
    ) -> Result<bool, Error> {
        let query = String::from_utf8_lossy(body.ddl_query.as_deref().unwrap_or_default());
        if body.ddl_schema_state == DELETE_ONLY || !deletes_data(&query) {
            return Ok(true);
        }
        match self.decoder.job(JobId(body.ddl_job_id))? {
            Some(job) if !job.effective => {}
            None if record.id.commit_ts > earlier(watermark, MAX_JOB_WAIT) => return Ok(false),
            None => self.detector.add_statement(record.id, "?", &query, &[]),
            Some(job) => {
                let names = table_names(&self.store, job.table_id).unwrap_or_default();
                let names =
                    names.iter().map(|(database, table)| QualifiedName::new(database, table));
                self.detector.add_statement(
                    record.id,
                    &job.schema_name,
                    &query,
                    &Vec::from_iter(names),
                );
            }
        }
        Ok(true)
    }
}
