//! Encodes events as the protobuf messages of the drainer's relay log.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Ddl, Event, Row, RowChange, TableRef, Transaction};
use binlog_types::TableId;
use jiff::tz::TimeZone;

use crate::files::conventions::{DdlText, ddl_text};
use crate::messages::message::{
    self, Binlog, BinlogType, DdlData, DmlData, Mutation, MutationType, TransactionDetails,
};
use crate::messages::{table, value};

/// Encodes events as messages with our extension fields (*details*), for the relay log.
#[derive(Debug)]
pub struct Encoder {
    zone: TimeZone,
    /// A cache of table messages without rows. Each DDL clears it.
    tables: HashMap<TableId, (TableRef, message::Table)>,
}

impl Encoder {
    /// Creates an encoder that writes TIMESTAMPs as local times in `zone`.
    pub fn new(zone: TimeZone) -> Self {
        Encoder { zone, tables: HashMap::new() }
    }

    /// Returns the message for an event, or `None` if the event changes nothing, for example
    /// because of a filter.
    pub fn message(&mut self, event: &Event) -> Option<Binlog> {
        match event {
            Event::Transaction(txn) => (!txn.changes.is_empty()).then(|| self.transaction(txn)),
            Event::Ddl(ddl) => {
                self.tables.clear();
                (!ddl.changes.is_empty()).then(|| ddl_message(ddl))
            }
        }
    }

    fn transaction(&mut self, txn: &Transaction) -> Binlog {
        let of_one_table = txn.changes.chunk_by(|a, b| is_same_table(&a.table, &b.table));
        let tables = of_one_table.filter_map(|changes| self.table(changes)).collect();
        Binlog {
            tp: BinlogType::Dml.into(),
            commit_ts: txn.commit_ts.as_i64(),
            dml_data: Some(DmlData { tables }),
            transaction_details: Some(TransactionDetails {
                start_ts: txn.start_ts.raw(),
                schema_version: txn.schema_version.0,
                chunk_before: txn.chunk.before,
                chunk_through: txn.chunk.through,
            }),
            ..Binlog::default()
        }
    }

    fn table(&mut self, changes: &[RowChange]) -> Option<message::Table> {
        let table = &changes.first()?.table;
        let describe = || (table.clone(), table::encode(table));
        binlog_catalog::packed::limit_cache(&mut self.tables);
        let known = self.tables.entry(table.table.id).or_insert_with(describe);
        if !is_same_table(&known.0, table) {
            *known = describe();
        }
        let row = |row: &Row| {
            let values = row.iter().zip(&table.table.columns);
            let columns =
                values.map(|(value, column)| value::encode(value.as_ref(), column, &self.zone));
            message::Row { columns: columns.collect() }
        };
        let mutation = |change: &RowChange| {
            let (tp, first, second) = images(&change.kind);
            Mutation { tp: tp.into(), row: row(first), change_row: second.map(row) }
        };
        let mutations = changes.iter().map(mutation).collect();
        Some(message::Table { mutations, ..known.1.clone() })
    }
}

/// Returns the `tp`, `row` and `change_row` of the [`Mutation`] for a change.
pub(crate) fn images(change: &ChangeKind) -> (MutationType, &Row, Option<&Row>) {
    match change {
        ChangeKind::Insert(new) => (MutationType::Insert, new, None),
        ChangeKind::Update { before, after } => (MutationType::Update, after, Some(before)),
        ChangeKind::Delete(old) => (MutationType::Delete, old, None),
    }
}

impl From<DdlText<'_>> for DdlData {
    fn from(DdlText { database, table, query }: DdlText<'_>) -> Self {
        DdlData {
            schema_name: Some(database.to_owned()),
            table_name: Some(table.to_owned()),
            ddl_query: Some(query.into()),
        }
    }
}

pub(crate) fn is_same_table(a: &TableRef, b: &TableRef) -> bool {
    Arc::ptr_eq(&a.table, &b.table) && (Arc::ptr_eq(&a.schema, &b.schema) || a.schema == b.schema)
}

/// Encodes a DDL. If the Go implementation must not execute it, the DDL is only in the details, and
/// the Go implementation sees an empty transaction.
fn ddl_message(ddl: &Ddl) -> Binlog {
    let ddl_data = ddl_text(ddl).map(DdlData::from);
    Binlog {
        tp: if ddl_data.is_some() { BinlogType::Ddl } else { BinlogType::Dml }.into(),
        commit_ts: ddl.commit_ts.as_i64(),
        dml_data: ddl_data.is_none().then(DmlData::default),
        ddl_data,
        ddl_details: Some(ddl.into()),
        ..Binlog::default()
    }
}
