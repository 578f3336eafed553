//! Decodes the protobuf messages of a relay log or a Kafka topic to events.

use std::collections::HashMap;
use std::mem;

use binlog_catalog::{ChangeKind, Chunk, Ddl, Event, Row, RowChange, TableRef, Transaction};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};
use jiff::tz::TimeZone;
use prost::Message as _;

use crate::messages::message::{self, Binlog, BinlogType, DdlData, Mutation, MutationType};
use crate::messages::{table, value};

/// The capacity of the cache of tables. When the cache is full, it is cleared.
const MAX_TABLES: usize = 4096;

/// The event of a message.
#[derive(Clone, Debug, PartialEq)]
pub enum Decoded {
    /// The message is from our [`Encoder`](crate::messages::Encoder), so the event is complete.
    Exact(Event),
    /// The message was written by the Go implementation, so the event is incomplete:
    ///
    /// - start_ts and schema version are 0.
    /// - A table definition is missing which columns are generated, and the collations and prefix
    ///   lengths of its keys.
    /// - A DDL has its text and its default database, but no schema changes.
    Partial(Event),
}

impl Decoded {
    /// Returns the event, whether it is exact or partial.
    pub fn into_event(self) -> Event {
        let (Decoded::Exact(event) | Decoded::Partial(event)) = self;
        event
    }
}

/// Decodes messages to events, and caches their table definitions.
#[derive(Debug)]
pub struct Decoder {
    zone: TimeZone,
    /// A cache of decoded tables. The key is the encoded table message without its rows.
    tables: HashMap<Vec<u8>, TableRef>,
}

impl Decoder {
    /// Creates a decoder. `zone` is the time zone of the Go drainer's host. Our messages need none.
    pub fn new(zone: TimeZone) -> Self {
        Decoder { zone, tables: HashMap::new() }
    }

    /// Returns the event of a message.
    ///
    /// # Errors
    /// What is wrong with the message.
    pub fn event(&mut self, binlog: Binlog) -> Result<Decoded, String> {
        let commit_ts = CommitTs::new(binlog.commit_ts as u64);
        if let Some(details) = binlog.ddl_details {
            return Ok(Decoded::Exact(Event::Ddl(details.into_ddl(commit_ts)?)));
        }
        match BinlogType::try_from(binlog.tp) {
            Ok(BinlogType::Dml) => {}
            Ok(BinlogType::Ddl) => {
                let ddl = text_ddl(binlog.ddl_data.ok_or("the DDL has no text")?, commit_ts)?;
                return Ok(Decoded::Partial(Event::Ddl(ddl)));
            }
            Err(_) => return Err(format!("unknown type of message {}", binlog.tp)),
        }
        let mut changes = Vec::new();
        for mut fields in binlog.dml_data.unwrap_or_default().tables {
            let mutations = mem::take(&mut fields.mutations);
            let in_table =
                |why| format!("table {}.{}: {why}", fields.schema_name(), fields.table_name());
            let table = self.table(&fields).map_err(in_table)?;
            for mutation in mutations {
                let kind = self.change(mutation, &table).map_err(in_table)?;
                changes.push(RowChange { table: table.clone(), kind });
            }
        }
        let details = binlog.transaction_details.unwrap_or_default();
        let event = Event::Transaction(Transaction {
            start_ts: StartTs::new(details.start_ts),
            commit_ts,
            schema_version: SchemaVersion(details.schema_version),
            chunk: Chunk { before: details.chunk_before, through: details.chunk_through },
            changes,
        });
        Ok(if binlog.transaction_details.is_some() {
            Decoded::Exact(event)
        } else {
            Decoded::Partial(event)
        })
    }

    fn table(&mut self, fields: &message::Table) -> Result<TableRef, String> {
        let description = fields.encode_to_vec();
        if let Some(known) = self.tables.get(&description) {
            return Ok(known.clone());
        }
        if self.tables.len() >= MAX_TABLES {
            self.tables.clear();
        }
        let table = table::decode(fields)?;
        self.tables.insert(description, table.clone());
        Ok(table)
    }

    fn change(&self, mutation: Mutation, table: &TableRef) -> Result<ChangeKind, String> {
        let row = self.row(mutation.row, table)?;
        Ok(match MutationType::try_from(mutation.tp) {
            Ok(MutationType::Insert) => ChangeKind::Insert(row),
            Ok(MutationType::Update) => {
                let before = mutation.change_row.ok_or("an update has no old row")?;
                ChangeKind::Update { before: self.row(before, table)?, after: row }
            }
            Ok(MutationType::Delete) => ChangeKind::Delete(row),
            Err(_) => return Err(format!("unknown type of change {}", mutation.tp)),
        })
    }

    fn row(&self, row: message::Row, table: &TableRef) -> Result<Row, String> {
        let columns = &table.table.columns;
        if row.columns.len() != columns.len() {
            return Err(format!(
                "a row has {} values for {} columns",
                row.columns.len(),
                columns.len()
            ));
        }
        let values = row.columns.into_iter().zip(columns).map(|(fields, column)| {
            value::decode(fields, column, &self.zone)
                .map_err(|why| format!("column {}: {why}", column.name))
        });
        values.collect()
    }
}

fn text_ddl(data: DdlData, commit_ts: CommitTs) -> Result<Ddl, String> {
    let query = String::from_utf8(data.ddl_query.unwrap_or_default().into());
    Ok(Ddl {
        start_ts: StartTs::ZERO,
        commit_ts,
        job_id: JobId(0),
        job_type: 0,
        schema: data.schema_name.unwrap_or_default(),
        schema_version: SchemaVersion(0),
        query: query.map_err(|error| format!("the DDL is not UTF-8: {error}"))?,
        user_query: String::new(),
        zone: None,
        changes: Vec::new(),
        early_index_drop: false,
    })
}
