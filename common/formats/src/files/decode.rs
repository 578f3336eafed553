//! Converts records of binlog files to events.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use binlog_catalog::ddl::{Name, Statement, StatementEffect, Subject};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{
    ChangeKind, Column, Ddl, Event, Index, IndexColumn, Row, RowChange, Table, TableRef,
    Transaction, tp,
};
use binlog_proto::pb_binlog::{self, ColumnFlag};
use binlog_types::{JobId, SchemaVersion, TableId};
use bytes::Bytes;
use jiff::tz::TimeZone;
use prost::{DecodeError, Message};

use crate::files::column::{ValueFormat, column, is_virtual, to_column_type};
use crate::files::{Error, Part};

/// Converts records of binlog files to events. Records written by our drainer yield the same events
/// as a pump. Those written by the Go drainer carry less information:
///
/// - A table has only the columns that are in the row, and no key. See [`has_definition`].
/// - The schema version is 0.
/// - A DDL has its text, which may start with `use …`, but no schema changes.
#[derive(Debug)]
pub struct Decoder {
    format: ValueFormat,
    tables: HashMap<(String, String), Vec<TableRef>>,
    /// The generated columns by (database, table), from earlier DDLs. All names are in lower case.
    generated: HashMap<(String, String), HashSet<String>>,
}

/// How many column sets to keep for each table. Rows of the same table may differ in their columns.
const MAX_COLUMN_SETS: usize = 8;

/// The fields of a `pb_binlog.Column` that a row with a known table definition needs. Decoding them
/// allocates nothing.
#[derive(Message)]
struct ColumnValues {
    #[prost(bytes = "bytes", tag = "1")]
    name: Bytes,
    #[prost(bytes = "bytes", optional, tag = "4")]
    value: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    changed_value: Option<Bytes>,
    #[prost(sint32, optional, tag = "101")]
    value_utc_offset: Option<i32>,
    #[prost(sint32, optional, tag = "102")]
    changed_value_utc_offset: Option<i32>,
}

impl From<pb_binlog::Column> for ColumnValues {
    fn from(column: pb_binlog::Column) -> Self {
        ColumnValues {
            name: column.name.into(),
            value: column.value,
            changed_value: column.changed_value,
            value_utc_offset: column.value_utc_offset,
            changed_value_utc_offset: column.changed_value_utc_offset,
        }
    }
}

impl Decoder {
    /// Creates a decoder that keeps the Go drainer's values as stored, to match the output of the
    /// Go reparo.
    pub fn as_written() -> Self {
        Self::new(ValueFormat::Text)
    }

    /// Creates a decoder that returns values as pumps send them. TIMESTAMPs in the files are in
    /// `zone`, the time zone of the drainer's host, and are converted to UTC. Records of our
    /// drainer need no `zone`.
    pub fn typed(zone: TimeZone) -> Self {
        Self::new(ValueFormat::Typed(zone))
    }

    fn new(format: ValueFormat) -> Self {
        Decoder { format, tables: HashMap::new(), generated: HashMap::new() }
    }

    /// Tracks which columns are generated. Rows contain values for these columns, but statements
    /// must not write them.
    fn track_generated_columns(&mut self, query: &str) {
        let statement = Statement::parse(query);
        let lower =
            |(schema, table): &Name| (schema.clone().unwrap_or_default().folded(), table.folded());
        for effect in statement.effects() {
            match effect {
                StatementEffect::DropDatabase(schema) => {
                    self.generated.retain(|(known, _), _| *known != schema.folded());
                }
                StatementEffect::CreateTable(name)
                | StatementEffect::CreateViewOrSequence(name)
                | StatementEffect::Drop(name) => {
                    self.generated.remove(&lower(&name));
                }
                StatementEffect::Rename { from, to } => {
                    if let Some(columns) = self.generated.remove(&lower(&from)) {
                        self.generated.insert(lower(&to), columns);
                    }
                }
                StatementEffect::ChangeColumns(name, columns) => {
                    if let Some(known) = self.generated.get_mut(&lower(&name)) {
                        known.retain(|known| !columns.iter().any(|c| c.is_same_name(known)));
                    }
                }
                _ => {}
            }
        }
        let (columns, like) = statement.generated_columns();
        let copied =
            like.and_then(|like| self.generated.get(&lower(&like)).cloned()).unwrap_or_default();
        if let Subject::Tables(tables) = &statement.subject
            && let Some(table) = tables.first()
            && !(columns.is_empty() && copied.is_empty())
        {
            let known = self.generated.entry(lower(table)).or_default();
            known.extend(columns.iter().map(|column| column.folded()).chain(copied));
        }
        self.tables.clear();
    }

    /// Converts a record to its event, preceded by any early index drops that the record carries.
    ///
    /// # Errors
    /// [`Error::Unreadable`].
    pub fn events(&mut self, part: Part) -> Result<Vec<Event>, Error> {
        let commit_ts = part.commit_ts();
        let Part { path, offset, binlog, start_ts, ddls, schema_version, chunk, tables, .. } = part;
        let unreadable =
            |what: String| Error::Unreadable { path: path.clone(), offset, commit_ts, what };
        let mut events: Vec<Event> = ddls.into_iter().map(Event::Ddl).collect();
        match pb_binlog::BinlogType::try_from(binlog.tp) {
            Ok(pb_binlog::BinlogType::Ddl) => {
                let query = String::from_utf8(binlog.ddl_query.unwrap_or_default().into());
                let query =
                    query.map_err(|error| unreadable(format!("the DDL is not UTF-8: {error}")))?;
                self.track_generated_columns(&query);
                if events.is_empty() {
                    events.push(Event::Ddl(Ddl {
                        start_ts,
                        commit_ts,
                        job_id: JobId(0),
                        job_type: 0,
                        schema: String::new(),
                        schema_version: SchemaVersion(0),
                        query,
                        user_query: String::new(),
                        zone: None,
                        changes: Vec::new(),
                        early_index_drop: false,
                    }));
                }
            }
            Ok(pb_binlog::BinlogType::Dml) => {
                let has_details = binlog.has_details();
                let rows = binlog.dml_data.unwrap_or_default().events.into_iter().zip(tables);
                let changes = rows.map(|(event, table)| self.change(event, table, has_details));
                let changes = changes.collect::<Result<_, String>>().map_err(unreadable)?;
                events.push(Event::Transaction(Transaction {
                    start_ts,
                    commit_ts,
                    schema_version,
                    chunk,
                    changes,
                }));
            }
            Err(_) => return Err(unreadable(format!("unknown record type {}", binlog.tp))),
        }
        Ok(events)
    }

    fn change(
        &mut self,
        event: pb_binlog::Event,
        definition: Option<TableRef>,
        has_details: bool,
    ) -> Result<RowChange, String> {
        let schema = event.schema_name.unwrap_or_default();
        let name = event.table_name.unwrap_or_default();
        let full_name = format_args!("{schema}.{name}");
        let kind = pb_binlog::EventType::try_from(event.tp)
            .map_err(|_| format!("{full_name}: unknown event type {}", event.tp))?;
        let undecodable = |error| format!("{full_name}: cannot decode a column: {error}");
        let is_defined = definition.is_some();
        let (table, entries): (_, Vec<ColumnValues>) = match definition {
            Some(table) => (table, decode_all(event.row).map_err(undecodable)?),
            None => {
                let entries = decode_all(event.row).map_err(undecodable)?;
                let table = self.table(&schema, &name, &entries, has_details)?;
                (table, entries.into_iter().map(ColumnValues::from).collect())
            }
        };
        let format = if is_defined { &ValueFormat::Text } else { &self.format };
        let converts_timestamps =
            is_defined || has_details && matches!(format, ValueFormat::Typed(_));
        let is_update = kind == pb_binlog::EventType::Update;
        let width = table.table.columns.len();
        let mut before: Row = vec![None; width];
        let mut after: Row = vec![None; if is_update { width } else { 0 }];
        // The entries are in the order of the columns, but some may be missing.
        let mut columns = table.table.columns.iter().enumerate();
        for pb in entries {
            let Some((at, column)) = columns.find(|(_, column)| column.name == pb.name) else {
                let name = String::from_utf8_lossy(&pb.name);
                return Err(format!("{full_name}: the table's definition has no column {name}"));
            };
            if is_defined && is_virtual(column) {
                continue;
            }
            let read = |bytes: Option<Bytes>, utc_offset: Option<i32>| {
                let bytes = bytes.unwrap_or_default();
                let value = if !converts_timestamps || column.ty.tp != tp::TIMESTAMP {
                    format.value(column, bytes)
                } else if let Some(seconds) = utc_offset {
                    ValueFormat::at_utc_offset(seconds).and_then(|at| at.value(column, bytes))
                } else {
                    ValueFormat::Text.value(column, bytes)
                };
                let value = if is_defined {
                    value.and_then(|value| to_column_type(value, column))
                } else {
                    value
                };
                value.map_err(|e| format!("{full_name}, column {}: {e}", column.name))
            };
            before[at] = Some(read(pb.value, pb.value_utc_offset)?);
            if is_update {
                after[at] = Some(read(pb.changed_value, pb.changed_value_utc_offset)?);
            }
        }
        let kind = match kind {
            pb_binlog::EventType::Insert => ChangeKind::Insert(before),
            pb_binlog::EventType::Update => ChangeKind::Update { before, after },
            pb_binlog::EventType::Delete => ChangeKind::Delete(before),
        };
        Ok(RowChange { table, kind })
    }

    /// Returns a table definition with these columns. Rows with the same columns share one cached
    /// definition.
    fn table(
        &mut self,
        schema: &str,
        name: &str,
        entries: &[pb_binlog::Column],
        has_details: bool,
    ) -> Result<TableRef, String> {
        let new_column = |(at, pb): (usize, &pb_binlog::Column)| {
            let type_byte = pb.tp.as_ref().and_then(|tp| tp.first().copied());
            let type_byte = type_byte.ok_or_else(|| {
                format!("{schema}.{name}, column {}: the type is missing", pb.name)
            })?;
            let mut column = column(at, &pb.name, type_byte, &pb.mysql_type);
            if has_flag(pb, ColumnFlag::Unsigned) {
                column.ty = column.ty.unsigned();
            }
            Ok(column)
        };
        let mut columns: Vec<Column> =
            entries.iter().enumerate().map(new_column).collect::<Result<_, String>>()?;
        // Our drainer flags generated columns. For the Go version, only earlier DDLs reveal them.
        let generated =
            if has_details { None } else { self.generated.get(&(schema.folded(), name.folded())) };
        let mut key = Vec::new();
        for (column, pb) in columns.iter_mut().zip(entries) {
            if has_flag(pb, ColumnFlag::Generated)
                || generated.is_some_and(|names| names.contains(&pb.name.folded()))
            {
                "(in the table's definition)".clone_into(&mut column.generated_expr);
            }
            if has_flag(pb, ColumnFlag::Key) {
                key.push(IndexColumn {
                    name: pb.name.clone(),
                    offset: column.offset,
                    prefix: None,
                });
            }
        }
        let indexes = if key.is_empty() { Vec::new() } else { vec![primary_key(key)] };
        let column_sets = self.tables.entry((schema.to_owned(), name.to_owned())).or_default();
        if let Some(known) = column_sets
            .iter()
            .find(|known| known.table.columns == columns && known.table.indexes == indexes)
        {
            return Ok(known.clone());
        }
        let name = name.to_owned();
        let table = Table { id: TableId(0), name, columns, indexes, ..Table::default() };
        let table = TableRef { schema: schema.into(), table: Arc::new(table) };
        if column_sets.len() == MAX_COLUMN_SETS {
            column_sets.remove(0);
        }
        column_sets.push(table.clone());
        Ok(table)
    }
}

/// Whether a row from a binlog file carries the full definition of its table, rather than only the
/// columns present in the row.
pub fn has_definition(change: &RowChange) -> bool {
    change.table.table.id != TableId(0)
}

fn decode_all<M: Message + Default>(entries: Vec<Bytes>) -> Result<Vec<M>, DecodeError> {
    let mut decoded = Vec::with_capacity(entries.len());
    for entry in entries {
        decoded.push(M::decode(entry)?);
    }
    Ok(decoded)
}

fn has_flag(column: &pb_binlog::Column, flag: ColumnFlag) -> bool {
    column.flags() & flag as u32 != 0
}

fn primary_key(columns: Vec<IndexColumn>) -> Index {
    let name = "PRIMARY".to_owned();
    let comment = String::new();
    Index {
        id: 1,
        name,
        columns,
        unique: true,
        primary: true,
        public: true,
        invisible: false,
        comment,
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::codec::Datum;
    use binlog_catalog::tp;

    use super::*;
    use crate::files::part::Rows;
    use crate::files::splitter::Splitter;

    fn event(decoder: &mut Decoder, binlog: pb_binlog::Binlog) -> Event {
        let mut parts = Splitter::Small(Some(binlog.encode_to_vec().into()));
        let part =
            Part::read("binlog-1".as_ref(), 0, &mut parts, &mut HashMap::new(), Rows::Decode)
                .unwrap()
                .unwrap();
        decoder.events(part).unwrap().remove(0)
    }

    fn ddl(decoder: &mut Decoder, query: &str) {
        let query = Some(Bytes::copy_from_slice(query.as_bytes()));
        let tp = pb_binlog::BinlogType::Ddl as i32;
        event(decoder, pb_binlog::Binlog { tp, ddl_query: query, ..Default::default() });
    }

    /// Whether column `g` of the next row is a generated one.
    fn is_generated(decoder: &mut Decoder) -> bool {
        let mut value = Vec::new();
        Datum::Int(1).encode(&mut value);
        let column = pb_binlog::Column {
            name: "g".to_owned(),
            tp: Some(vec![tp::LONG].into()),
            mysql_type: "int".to_owned(),
            value: Some(value.into()),
            ..Default::default()
        };
        let row = pb_binlog::Event {
            schema_name: Some("d".to_owned()),
            table_name: Some("t".to_owned()),
            tp: pb_binlog::EventType::Insert as i32,
            row: vec![column.encode_to_vec().into()],
        };
        let data = Some(pb_binlog::DmlData { events: vec![row] });
        let tp = pb_binlog::BinlogType::Dml as i32;
        let binlog = pb_binlog::Binlog { tp, dml_data: data, ..Default::default() };
        let Event::Transaction(txn) = event(decoder, binlog) else { panic!("a transaction") };
        txn.changes[0].table.table.columns[0].is_generated()
    }

    #[test]
    fn a_generated_column_may_become_a_plain_one() {
        let mut decoder = Decoder::as_written();
        assert!(!is_generated(&mut decoder));
        ddl(&mut decoder, "use `d`; CREATE TABLE t (a INT, g INT AS (a + 1) STORED)");
        assert!(is_generated(&mut decoder));
        ddl(&mut decoder, "use `d`; ALTER TABLE t MODIFY COLUMN g INT");
        assert!(!is_generated(&mut decoder));
    }
}
