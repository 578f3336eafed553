//! Recognizes the transactions of an undo by their marker, which is a write to the undo table.
//!
//! Read with a filter from [`TableFilter::with_undo_marks`]. Only then is the marker in the first
//! chunk of its transaction.

use std::borrow::Cow;

use binlog_catalog::undo_marks::{UndoMark, is_undo_mark};
use binlog_catalog::{Event, SchemaChange, TableFilter, Transaction};
use binlog_pump_client::filter_event;
use binlog_types::RecordId;

/// Identifies the events in a stream that belong to an undo, and strips their markers.
#[derive(Debug)]
pub struct OwnUndos {
    tables: TableFilter,
    last_marked: Option<RecordId>,
}

/// An event with only the tables that the user has selected.
#[derive(Debug)]
pub struct SeenEvent<'a> {
    /// The event.
    pub event: Cow<'a, Event>,
    /// Whether it is a transaction of an undo, or a chunk of one.
    pub is_undo: bool,
}

impl OwnUndos {
    /// `tables` is the user's filter, without the markers.
    pub fn new(tables: TableFilter) -> Self {
        OwnUndos { tables, last_marked: None }
    }

    /// Call this for each event, in order. Returns `None` if the event contains only markers.
    pub fn classify<'a>(&mut self, event: &'a Event) -> Option<SeenEvent<'a>> {
        match event {
            Event::Transaction(txn) => self.classify_transaction(event, txn),
            Event::Ddl(ddl) => {
                let mut tables = ddl.changes.iter().flat_map(SchemaChange::tables);
                if !tables.any(|table| is_undo_mark(&table.schema, &table.table.name)) {
                    return Some(SeenEvent { event: Cow::Borrowed(event), is_undo: false });
                }
                let selected = filter_event(event.clone(), &self.tables)?;
                Some(SeenEvent { event: Cow::Owned(selected), is_undo: false })
            }
        }
    }

    fn classify_transaction<'a>(
        &mut self,
        event: &'a Event,
        txn: &Transaction,
    ) -> Option<SeenEvent<'a>> {
        let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        if UndoMark::of(txn).next().is_none() {
            let is_undo = self.last_marked == Some(record);
            return Some(SeenEvent { event: Cow::Borrowed(event), is_undo });
        }
        self.last_marked = Some(record);
        let mut selected = txn.clone();
        // Ask the filter only about the marks: `-rename` may have changed the other names.
        selected.changes.retain(|change| {
            let database = &change.table.schema;
            let table = &change.table.table.name;
            !is_undo_mark(database, table) || self.tables.allows(database, table)
        });
        if selected.changes.is_empty() {
            return None;
        }
        Some(SeenEvent { event: Cow::Owned(Event::Transaction(selected)), is_undo: true })
    }
}
