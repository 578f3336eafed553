//! Decodes records with the schema history of the store.

use std::sync::Arc;

use binlog_catalog::meta::Job;
use binlog_catalog::{
    Event, Interpreted, InterpretedLarge, Interpreter, PayloadReader as _, SchemaHistory, Start, Transaction,
};
use binlog_proto::PrewriteBody;
use binlog_proto::store::SchemaObject;
use binlog_storage::{SchemaEntry, Store};
use binlog_types::{CommitTs, JobId, SchemaVersion};
use prost::Message as _;

use crate::error::Error;
use crate::records::{Payload, StoredRecord};

/// Decodes the rows of a store.
///
/// A DDL's binlog may be in the store of another pump. So the decoder does not wait for DDLs, but uses the
/// newest schema version of the records that it has decoded.
#[derive(Debug)]
pub(crate) struct Decoder {
    store: Store,
    interpreter: Interpreter,
    /// The version up to which the interpreter has the schema history.
    loaded_version: SchemaVersion,
}

/// The result of [`Decoder::decode`].
#[derive(Debug)]
pub(crate) enum Decoded {
    /// All rows of the record were decoded.
    Done,
    /// The pump does not have the schema of the record yet.
    NeedsSchema,
    /// The record cannot be decoded. The text says why.
    Undecodable(String),
    /// The indexer has to stop.
    Stopped,
}

impl Decoder {
    /// Creates a decoder for the records above `after`.
    pub(crate) fn new(store: Store, after: CommitTs) -> Self {
        let interpreter = Interpreter::new(Start::At(after));
        Decoder { store, interpreter, loaded_version: SchemaVersion(-1) }
    }

    /// The number of rows that were skipped because their table was dropped.
    pub(crate) fn skipped_rows(&self) -> u64 {
        self.interpreter.skipped_rows()
    }

    /// Returns a DDL job. `None`: the store does not have it yet, or it cannot be read.
    pub(crate) fn job(&mut self, id: JobId) -> Result<Option<Arc<Job>>, Error> {
        self.load_schema()?;
        Ok(self.interpreter.history().job(id).and_then(Result::ok))
    }

    /// Loads the schema changes that the store has received since the last load.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub(crate) fn load_schema(&mut self) -> Result<(), Error> {
        if self.store.schema_version() > self.loaded_version {
            self.load_versions(SchemaVersion(0))?;
        }
        Ok(())
    }

    /// Decodes a record. Passes its rows to `add_rows`, in one or more chunks. The record must not be a DDL.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub(crate) fn decode(
        &mut self,
        record: &StoredRecord,
        is_stopped: &dyn Fn() -> bool,
        add_rows: &mut dyn FnMut(&Transaction, &SchemaHistory),
    ) -> Result<Decoded, Error> {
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
            let interpreted = self.interpreter.interpret(record.id.start_ts, record.id.commit_ts, body);
            let has_schema = match interpreted {
                Ok(Interpreted::Event(Event::Transaction(transaction))) => {
                    add_rows(&transaction, self.interpreter.history());
                    return Ok(Decoded::Done);
                }
                Ok(Interpreted::Skipped(_)) => return Ok(Decoded::Done),
                Ok(Interpreted::EarlyIndexDrop(_)) => true,
                Ok(Interpreted::NeedVersion(version)) => self.load_versions(version)?,
                Ok(Interpreted::Event(Event::Ddl(_)) | Interpreted::NeedJob(_)) => {
                    return Ok(Decoded::Undecodable("it is a DDL, but not marked as one".to_owned()));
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

    /// Loads the schema history up to `needed`. Returns `false` if the store does not have that version yet.
    fn load_versions(&mut self, needed: SchemaVersion) -> Result<bool, Error> {
        // Read the version first, so that `entries` includes everything up to that version.
        let complete = self.store.schema_version();
        if complete < needed {
            return Ok(false);
        }
        let entries = self.store.schema(self.loaded_version)?;
        self.interpreter.add_schema_objects(decode_objects(entries)?, complete)?;
        self.loaded_version = complete;
        Ok(true)
    }
}

fn decode_objects(entries: Vec<SchemaEntry>) -> Result<Vec<SchemaObject>, Error> {
    let decode = |entry: SchemaEntry| {
        let id = entry.id;
        SchemaObject::decode(entry.value)
            .map_err(|error| binlog_catalog::Error::Schema(format!("object {id}: {error}")).into())
    };
    entries.into_iter().map(decode).collect()
}
