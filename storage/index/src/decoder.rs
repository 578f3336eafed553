//! Decodes records inside the pump, with the schema history of its store. Used by the indexer, the
//! accident watcher, and the saver of the data that DDLs remove.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use binlog_anomaly::definition_bytes;
use binlog_catalog::meta::{Job, job_type, objects_of_job};
use binlog_catalog::packed::{MAX_CACHED_TABLES, unpack_json};
use binlog_catalog::{
    Ddl, Event, Interpreted, InterpretedLarge, Interpreter, PayloadReader as _, SchemaHistory,
    Start, Transaction,
};
use binlog_proto::PrewriteBody;
use binlog_proto::binlog::PrewriteValue;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_storage::{SchemaEntry, Store};
use binlog_types::{CommitTs, JobId, RecordId, SchemaVersion, TableId};
use prost::Message as _;

use crate::error::Error;
use crate::records::{Payload, StoredRecord};

/// The default memory budget for table definitions.
const DEFINITION_BYTES: usize = 128 << 20;
/// This many tables stay cached regardless of the budget, so that a few huge definitions are not
/// reloaded for every record.
const MIN_CACHED_TABLES: usize = 16;

/// Decodes the rows of a store.
///
/// A DDL's binlog may be in the store of another pump. So the decoder does not wait for DDLs, but
/// uses the newest schema version of the records that it has decoded.
///
/// The decoder loads a table's definitions on demand, at the first row of that table.
#[derive(Debug)]
pub struct Decoder {
    store: Store,
    interpreter: Interpreter,
    /// The version up to which the interpreter has the schema history.
    loaded_version: SchemaVersion,
    /// The tables whose definitions the interpreter has loaded.
    loaded_tables: HashSet<TableId>,
    /// The approximate memory usage of these definitions, and its limit.
    definition_bytes: usize,
    max_definition_bytes: usize,
    /// Maps each schema version to the id of the DDL job that created it.
    jobs: HashMap<i64, i64>,
    /// The number of rows that were skipped before the last reset of the interpreter.
    skipped_before: u64,
}

/// The result of [`Decoder::decode`].
#[derive(Debug)]
pub(crate) enum Decoded {
    /// All rows of the record were decoded.
    Done,
    /// The pump does not have the schema of the record yet.
    NeedsSchema,
    /// The record cannot be decoded, for the given reason.
    Undecodable(String),
    /// The indexer has to stop.
    Stopped,
}

impl Decoder {
    /// Creates a decoder for the records above `after`.
    pub fn new(store: Store, after: CommitTs) -> Self {
        Self::within(DEFINITION_BYTES, store, after)
    }

    /// Like [`Decoder::new`], but with a custom memory budget for table definitions.
    pub(crate) fn within(max_definition_bytes: usize, store: Store, after: CommitTs) -> Self {
        let interpreter = Interpreter::new(Start::At(after));
        Decoder {
            store,
            interpreter,
            loaded_version: SchemaVersion(-1),
            loaded_tables: HashSet::new(),
            definition_bytes: 0,
            max_definition_bytes,
            jobs: HashMap::new(),
            skipped_before: 0,
        }
    }

    /// The number of rows that were skipped because their table was dropped.
    pub(crate) fn skipped_rows(&self) -> u64 {
        self.skipped_before + self.interpreter.skipped_rows()
    }

    /// Returns a DDL job, or `None` if the store does not have it yet or it cannot be parsed.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn job(&self, id: JobId) -> Result<Option<Job>, Error> {
        let objects = decode_objects(self.store.schema_object(ObjectKind::Job as u8, id.0)?)?;
        Ok(objects.first().and_then(|object| Job::parse(&object.json).ok()))
    }

    /// Decodes a DDL. Returns `None` if it has no effect, or if the store is missing a schema
    /// object that it needs.
    ///
    /// This uses a separate interpreter, because the preceding DDLs may be in other pumps.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn decode_ddl(
        &self,
        record: RecordId,
        body: &PrewriteBody,
        job: &Job,
    ) -> Result<Option<Ddl>, Error> {
        let mut objects = Vec::new();
        for (kind, id) in [(ObjectKind::Database, job.schema_id), (ObjectKind::Job, job.id)] {
            objects.extend(decode_objects(self.store.schema_object(kind as u8, id)?)?);
        }
        for table in self.tables_of(job, &objects)? {
            objects.extend(self.history_of(table, SchemaVersion(-1))?);
        }
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(job.version.0 - 1)));
        interpreter.set_table_filter(|_, _| false);
        if interpreter.add_schema_objects(objects, job.version).is_err() {
            return Ok(None);
        }
        Ok(match interpreter.interpret(record.start_ts, record.commit_ts, body) {
            Ok(Interpreted::Event(Event::Ddl(ddl))) => Some(ddl),
            _ => None,
        })
    }

    /// Returns the tables that a job affects. `objects` must contain the job. For a dropped
    /// database, the result may also include unrelated tables.
    fn tables_of(&self, job: &Job, objects: &[SchemaObject]) -> Result<BTreeSet<TableId>, Error> {
        let jobs = objects.iter().filter(|object| object.kind() == ObjectKind::Job);
        let described = jobs.flat_map(|job| objects_of_job(&job.json).unwrap_or_default());
        let described = described.filter(|object| object.kind() == ObjectKind::Table);
        let mut ids = BTreeSet::from_iter(described.map(|table| TableId(table.id)));
        ids.insert(TableId(job.table_id));
        if job.job_type == job_type::DROP_SCHEMA {
            let all = self.store.schema_ids(SchemaVersion(-1))?.into_iter();
            for id in all.filter(|id| id.kind == ObjectKind::Table as u8) {
                let table = decode_objects(Vec::from_iter(self.store.schema_entry(id)?))?.pop();
                let own = table.filter(|table| [0, job.schema_id].contains(&table.parent_id));
                ids.extend(own.map(|table| TableId(table.id)));
            }
        }
        Ok(ids)
    }

    /// Loads the schema changes that the store has received since the last load.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub fn load_schema(&mut self) -> Result<(), Error> {
        if self.has_newer_schema() {
            self.load_versions(SchemaVersion(0))?;
        }
        Ok(())
    }

    fn has_newer_schema(&self) -> bool {
        self.store.schema_version() > self.loaded_version
    }

    /// Decodes a record. Passes its rows to `add_rows`, in one or more chunks. The record must not
    /// be a DDL.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub(crate) fn decode(
        &mut self,
        record: &StoredRecord,
        is_stopped: &dyn Fn() -> bool,
        add_rows: &mut dyn FnMut(&Transaction, &SchemaHistory),
    ) -> Result<Decoded, Error> {
        // Reset the interpreter, to bound the memory for table definitions.
        if self.loaded_tables.len() > MAX_CACHED_TABLES / 2
            || self.loaded_tables.len() > MIN_CACHED_TABLES
                && self.definition_bytes > self.max_definition_bytes
        {
            let after = record.id.commit_ts.ts().prev().into();
            *self = Decoder {
                skipped_before: self.skipped_rows(),
                ..Decoder::within(self.max_definition_bytes, self.store.clone(), after)
            };
        }
        if self.loaded_version.0 < 0 {
            self.load_schema()?;
        }
        match &record.payload {
            Payload::Memory(bytes) => match PrewriteBody::decode(bytes.clone()) {
                Ok(body) => self.decode_body(record, &body, add_rows),
                Err(error) => Ok(Decoded::Undecodable(error.to_string())),
            },
            Payload::File(_) => self.decode_large(record, is_stopped, add_rows),
        }
    }

    fn decode_body(
        &mut self,
        record: &StoredRecord,
        body: &PrewriteBody,
        add_rows: &mut dyn FnMut(&Transaction, &SchemaHistory),
    ) -> Result<Decoded, Error> {
        loop {
            let interpreted =
                self.interpreter.interpret(record.id.start_ts, record.id.commit_ts, body);
            let has_schema = match interpreted {
                Ok(Interpreted::Event(Event::Transaction(transaction))) => {
                    // A job on several tables may have loaded only some versions of these tables.
                    // Load their whole history, and decode again.
                    let tables =
                        transaction.changes.chunk_by(|a, b| a.table.table.id == b.table.table.id);
                    if self.load_tables(tables.map(|rows| rows[0].table.table.id))? {
                        continue;
                    }
                    add_rows(&transaction, self.interpreter.history());
                    return Ok(Decoded::Done);
                }
                Ok(Interpreted::Skipped(_)) => return Ok(Decoded::Done),
                Ok(Interpreted::EarlyIndexDrop(_)) => true,
                Ok(Interpreted::NeedVersion(version)) => self.load_versions(version)?,
                Ok(Interpreted::NeedJob(job)) if body.ddl_job_id == 0 => self.load_job(job)?,
                Ok(Interpreted::Event(Event::Ddl(_)) | Interpreted::NeedJob(_)) => {
                    return Ok(Decoded::Undecodable(
                        "it is a DDL, but not marked as one".to_owned(),
                    ));
                }
                Err(binlog_catalog::Error::UnknownTable { table, .. })
                    if !self.loaded_tables.contains(&table) =>
                {
                    let value = body
                        .prewrite_value
                        .clone()
                        .and_then(|bytes| PrewriteValue::decode(bytes).ok());
                    let mutations = value.unwrap_or_default().mutations.into_iter();
                    self.load_tables(mutations.map(|rows| TableId(rows.table_id)).chain([table]))?;
                    true
                }
                Err(binlog_catalog::Error::UnknownTable { .. }) if self.has_newer_schema() => {
                    self.load_schema()?;
                    true
                }
                Err(error) => return Ok(Decoded::Undecodable(error.to_string())),
            };
            if !has_schema {
                return Ok(Decoded::NeedsSchema);
            }
        }
    }

    fn decode_large(
        &mut self,
        record: &StoredRecord,
        is_stopped: &dyn Fn() -> bool,
        add_rows: &mut dyn FnMut(&Transaction, &SchemaHistory),
    ) -> Result<Decoded, Error> {
        let Payload::File(payload) = &record.payload else { return Ok(Decoded::Done) };
        let mut large = loop {
            let reader = Arc::clone(payload);
            match self.interpreter.begin_large(record.id.start_ts, record.id.commit_ts, reader) {
                Ok(InterpretedLarge::Rows(large)) => break large,
                Ok(InterpretedLarge::EarlyIndexDrop(_)) => {}
                Ok(InterpretedLarge::NeedVersion(version)) => {
                    if !self.load_versions(version)? {
                        return Ok(Decoded::NeedsSchema);
                    }
                }
                Err(binlog_catalog::Error::UnknownTable { table, .. })
                    if !self.loaded_tables.contains(&table) =>
                {
                    self.load_tables([table])?;
                }
                Err(binlog_catalog::Error::UnknownTable { .. }) if self.has_newer_schema() => {
                    self.load_schema()?;
                }
                Ok(InterpretedLarge::NoRows) => {
                    let mut bytes = vec![0; payload.len() as usize];
                    if let Err(error) = payload.read_at(0, &mut bytes) {
                        return Ok(Decoded::Undecodable(error.to_string()));
                    }
                    return match PrewriteBody::decode(bytes::Bytes::from(bytes)) {
                        Ok(body) => self.decode_body(record, &body, add_rows),
                        Err(error) => Ok(Decoded::Undecodable(error.to_string())),
                    };
                }
                Err(error) => return Ok(Decoded::Undecodable(error.to_string())),
            }
        };
        self.load_tables(large.table_ids())?;
        loop {
            if is_stopped() {
                return Ok(Decoded::Stopped);
            }
            match self.interpreter.next_chunk(&mut large) {
                Ok(Some((chunk, _))) => add_rows(&chunk, self.interpreter.history()),
                Ok(None) => return Ok(Decoded::Done),
                Err(error) => return Ok(Decoded::Undecodable(error.to_string())),
            }
        }
    }

    /// Loads the schema history up to `needed`. Returns `false` if the store does not have that
    /// version yet.
    fn load_versions(&mut self, needed: SchemaVersion) -> Result<bool, Error> {
        // Read the version first, so that the ids below include everything up to that version.
        let complete = self.store.schema_version();
        if complete < needed {
            return Ok(false);
        }
        let mut databases = Vec::new();
        let mut changed = HashSet::new();
        for id in self.store.schema_ids(self.loaded_version)? {
            match ObjectKind::try_from(i32::from(id.kind)) {
                Ok(ObjectKind::Database) => databases.extend(self.store.schema_entry(id)?),
                Ok(ObjectKind::Table) if self.loaded_tables.contains(&TableId(id.id)) => {
                    changed.insert(TableId(id.id));
                }
                // A marker has a negative ID, and is superseded once its version has a real job.
                Ok(ObjectKind::Job) => {
                    let job = self.jobs.entry(id.schema_version.0).or_insert(id.id);
                    *job = id.id.max(*job);
                }
                _ => {}
            }
        }
        let mut objects = decode_objects(databases)?;
        for id in changed {
            objects.extend(self.history_of(id, self.loaded_version)?);
        }
        self.interpreter.add_schema_objects(objects, complete)?;
        self.loaded_version = complete;
        Ok(true)
    }

    /// Loads a job that was unfinished when its version was stored. Returns `false` if it still is.
    fn load_job(&mut self, id: JobId) -> Result<bool, Error> {
        let job = decode_objects(self.store.schema_object(ObjectKind::Job as u8, id.0)?)?;
        let Some(version) = job.first().map(|job| job.schema_version) else { return Ok(false) };
        self.jobs.insert(version, id.0);
        self.interpreter.add_schema_objects(job, self.loaded_version)?;
        Ok(true)
    }

    /// Loads the schema history of the tables that are not loaded yet. Returns whether there was
    /// any such table.
    fn load_tables(&mut self, ids: impl IntoIterator<Item = TableId>) -> Result<bool, Error> {
        let count = self.loaded_tables.len();
        for id in ids {
            if !self.loaded_tables.contains(&id) {
                let history = self.history_of(id, SchemaVersion(-1))?;
                self.definition_bytes += memory_of(&history);
                self.interpreter.add_table(id, history)?;
                self.loaded_tables.insert(id);
            }
        }
        Ok(self.loaded_tables.len() > count)
    }

    /// Returns the versions of a table above `after`, the jobs that changed it, and the other
    /// tables of those jobs. After a job on several tables, the interpreter needs all of that to
    /// find each table's database.
    fn history_of(&self, id: TableId, after: SchemaVersion) -> Result<Vec<SchemaObject>, Error> {
        let stored =
            |kind: ObjectKind, id| decode_objects(self.store.schema_object(kind as u8, id)?);
        let mut objects = stored(ObjectKind::Table, id.0)?;
        let changes = objects.iter().enumerate().filter(|(at, table)| {
            (*at > 0 || table.parent_id == 0) && table.schema_version > after.0
        });
        let jobs: Vec<(i64, bool)> = changes
            .filter_map(|(_, table)| Some((*self.jobs.get(&table.schema_version)?, table.dropped)))
            .collect();
        objects.retain(|table| table.schema_version > after.0);
        for (job, removes_id) in jobs {
            let Some(job) = stored(ObjectKind::Job, job)?.pop() else { continue };
            // Of the jobs that remove the id, only those that move its rows to another id matter.
            let drops_rows = |job: Job| job.effective && job.successor_of(id).is_none();
            if removes_id && Job::parse(&job.json).is_ok_and(drops_rows) {
                continue;
            }
            for other in objects_of_job(&job.json).unwrap_or_default() {
                if other.kind() == ObjectKind::Table && other.id != id.0 {
                    objects.extend(stored(ObjectKind::Table, other.id)?);
                }
            }
            objects.push(job);
        }
        Ok(objects)
    }
}

/// Estimates the memory usage of a table's history. All versions stay packed except the one in use.
fn memory_of(history: &[SchemaObject]) -> usize {
    let in_use = history.first().map_or(0, |table| definition_bytes(&unpack_json(&table.json)));
    in_use + history.iter().map(|object| object.json.len()).sum::<usize>()
}

fn decode_objects(entries: Vec<SchemaEntry>) -> Result<Vec<SchemaObject>, Error> {
    let decode = |entry: SchemaEntry| {
        let id = entry.id;
        SchemaObject::decode(entry.value)
            .map_err(|error| binlog_catalog::Error::Schema(format!("object {id}: {error}")).into())
    };
    entries.into_iter().map(decode).collect()
}
