//! Looks for *accidents* in the newest records of a pump's store: DDLs that remove data, and
//! unusually large deletes or updates. The pump exports them as a metric for alerts.
//!
//! The watcher reads right behind the watermark, and counts the rows of most transactions without
//! decoding them.

use std::collections::HashSet;
use std::time::Duration;

use binlog_anomaly::incidents::{Incident, RecentIncidents, Verb};
use binlog_anomaly::{Accident, AccidentKind, Detector};
use binlog_catalog::names::QualifiedName;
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
use crate::row_counter::RowCounter;
use crate::source::{self, FileId, Level, overview};
use crate::table_names::table_names;

/// At startup, the watcher rereads this far back, so that it misses no accident across a restart.
const REREAD_WINDOW: Duration = Duration::from_secs(10 * 60);
/// How long an accident is reported.
const REPORT_WINDOW: Duration = Duration::from_secs(3600);
/// The detector learns the usual transaction sizes from the last one or two periods of this length.
const BASELINE_PERIOD: Duration = Duration::from_secs(8 * 24 * 3600);
/// How long a DDL whose job is not in the store yet may block the records after it.
const MAX_JOB_WAIT: Duration = Duration::from_secs(20);
/// The schema state in which TiDB writes an extra, early binlog for a DROP COLUMN.
const DELETE_ONLY: i32 = 1;

/// The watcher's memory budgets. They exclude its counters for each table with large changes.
const DEFINITION_BYTES: usize = 6 << 20;
const SAMPLE_BYTES: usize = 4 << 20;
const INCIDENT_BYTES: usize = 14 << 20;
/// The watcher reports its findings after reading this many bytes of payload.
const STEP_BYTES: u64 = 256 << 20;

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
    drop(rough);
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

/// The anomalies found in the hour before the watermark, in commit order.
#[derive(Debug)]
pub struct Findings {
    /// Single transactions and DDLs.
    pub accidents: Vec<Accident>,
    /// Incidents (loops of transactions, and migrations) that are still open and contain no
    /// accident.
    pub incidents: Vec<Incident>,
    /// Whether more records are available immediately.
    pub is_behind: bool,
}

/// Tails a store, and tracks its recent accidents.
#[derive(Debug)]
pub struct AccidentWatcher {
    store: Store,
    directory: IndexDirectory,
    records: RecordReader,
    decoder: Decoder,
    detector: Detector,
    /// The tables of recent accidents. Any of their transactions may be an undo.
    followed: HashSet<TableId>,
    counter: RowCounter,
    incidents: RecentIncidents,
    period_start: CommitTs,
}

impl AccidentWatcher {
    /// Starts shortly before the watermark. The index provides the usual transaction sizes up to
    /// there.
    pub fn new(store: Store, directory: IndexDirectory) -> Self {
        let start = earlier(store.watermark(), REREAD_WINDOW).max(store.safe_point());

        let mut detector = Detector::with_sample_budget(SAMPLE_BYTES);
        let mut counter = RowCounter::new(store.clone());
        let mut incidents = RecentIncidents::new(start, INCIDENT_BYTES);
        let baseline = Range { after: earlier(start, BASELINE_PERIOD), through: CommitTs::MAX };
        for (table, kind, rows) in largest_changes(&directory, baseline).usual_rows() {
            detector.set_usual(table, kind, rows);
        }
        // A loop that ran just before a restart must not become part of the baseline. The margin
        // allows for a summary spanning an hour.
        let before = Range { through: earlier(start, 2 * REPORT_WINDOW), ..baseline };
        for (table, kind, rows) in largest_changes(&directory, before).usual_rows() {
            if let Some(name) = counter.name_of(table) {
                let verb = if kind == AccidentKind::Delete { Verb::Delete } else { Verb::Update };
                incidents.add_earlier_job(&name, verb, rows);
            }
        }
        let records = RecordReader::new(store.clone(), directory.path().to_owned(), start);
        let decoder = Decoder::within(DEFINITION_BYTES, store.clone(), start);
        AccidentWatcher {
            store,
            directory,
            records,
            decoder,
            detector,
            followed: HashSet::new(),
            counter,
            incidents,
            period_start: start,
        }
    }

    /// The approximate read position.
    pub fn position(&self) -> CommitTs {
        self.records.progress()
    }

    /// Reads the new records, or a part of them.
    ///
    /// # Errors
    /// When the store cannot be read. The next call skips the records that this call failed to
    /// read.
    pub fn advance(&mut self, is_stopped: &dyn Fn() -> bool) -> Result<Findings, Error> {
        let watermark = self.store.watermark();
        let oldest = earlier(watermark, REPORT_WINDOW);
        if self.period_start < earlier(watermark, BASELINE_PERIOD) {
            self.detector.begin_period(oldest);
            self.period_start = watermark;
        }
        self.followed = self.detector.lost_rows().map(|(_, table, _)| table.table.id).collect();
        let is_behind = self.read(watermark, is_stopped).inspect_err(|_| {
            self.records =
                RecordReader::new(self.store.clone(), self.directory.path().to_owned(), watermark);
        })?;
        let accidents = self.detector.accidents_after(oldest);
        // A job must not seem to have ended because its later transactions are still unread.
        let through = if is_behind { self.position() } else { watermark };
        let incidents = self.incidents.find(Range { after: oldest, through }, &accidents);
        Ok(Findings { accidents, incidents, is_behind })
    }

    /// Reads records up to `through`. Returns whether it stopped because it reached `STEP_BYTES`.
    fn read(&mut self, through: CommitTs, is_stopped: &dyn Fn() -> bool) -> Result<bool, Error> {
        let mut bytes = 0;
        while bytes < STEP_BYTES
            && !is_stopped()
            && let Some(record) = self.records.next(through)?
        {
            let body = match &record.payload {
                Payload::Memory(bytes) => PrewriteBody::decode(bytes.clone()).ok(),
                Payload::File(_) => None,
            };
            let has_schema = match body {
                Some(body) if record.is_ddl => self.add_ddl(&record, &body, through)?,
                body => self.add_transaction(&record, body, is_stopped)?,
            };
            if !has_schema {
                self.records.put_back(record);
                break;
            }
            bytes += record.payload.len();
        }
        Ok(bytes >= STEP_BYTES)
    }

    /// Returns false if the caller should retry, because the store does not have the schema yet.
    fn add_transaction(
        &mut self,
        record: &StoredRecord,
        body: Option<PrewriteBody>,
        is_stopped: &dyn Fn() -> bool,
    ) -> Result<bool, Error> {
        let value = body
            .and_then(|body| PrewriteValue::decode(body.prewrite_value.unwrap_or_default()).ok());
        self.counter.begin_transaction();
        if let Some(value) = &value {
            self.counter.add_encoded(value);
        }
        if self.counter.may_be_undo() || value.is_none_or(|value| self.needs_decoding(&value)) {
            self.counter.begin_transaction();
            let decoded = self.decoder.decode(record, is_stopped, &mut |txn, _| {
                self.detector.add_transaction(txn);
                self.incidents.add_marks(txn);
                self.counter.add_decoded(txn);
                if let Some(change) = txn.changes.last() {
                    self.followed.insert(change.table.table.id);
                }
            })?;
            if matches!(decoded, Decoded::NeedsSchema) {
                return Ok(false);
            }
        }
        if let Some(rows) = self.counter.end_transaction()
            && self.detector.last_undo != Some(record.id)
        {
            self.incidents.add_transaction(record.id, rows);
        }
        Ok(true)
    }

    /// Whether a transaction changes a followed table, or has enough rows to matter to the
    /// detector.
    fn needs_decoding(&self, value: &PrewriteValue) -> bool {
        value.mutations.iter().any(|rows| {
            let table = TableId(rows.table_id);
            self.followed.contains(&table)
                || self.detector.needs(table, AccidentKind::Delete, rows.deleted_rows.len() as u64)
                || self.detector.needs(table, AccidentKind::Update, rows.updated_rows.len() as u64)
        })
    }

    /// Returns false if the caller should retry, because the store does not have the job yet.
    fn add_ddl(
        &mut self,
        record: &StoredRecord,
        body: &PrewriteBody,
        watermark: CommitTs,
    ) -> Result<bool, Error> {
        let query = String::from_utf8_lossy(body.ddl_query.as_deref().unwrap_or_default());
        if body.ddl_schema_state == DELETE_ONLY {
            return Ok(true);
        }

        match self.decoder.job(JobId(body.ddl_job_id))? {
            Some(job) if !job.effective => {}
            // TiDB sends the value of a sequence as a DDL without a job.
            None if query.to_lowercase().starts_with("select setval") => {}
            None if record.id.commit_ts > earlier(watermark, MAX_JOB_WAIT) => return Ok(false),
            None => self.detector.add_statement(record.id, "?", &query, &[]),
            Some(job) => {
                // A dropped database is an accident anyway, and has many tables to load.
                if job.job_type != binlog_catalog::meta::job_type::DROP_SCHEMA
                    && let Some(ddl) = self.decoder.decode_ddl(record.id, body, &job)?
                {
                    self.incidents.add_ddl(&ddl);
                }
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
