//! Counts the rows of a transaction by table, if possible without decoding them, so that the
//! accident watcher can cheaply detect loops of small transactions.

use std::collections::{BTreeMap, HashMap};

use binlog_anomaly::incidents::{Effect, Verb};
use binlog_catalog::Transaction;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::packed::limit_cache;
use binlog_catalog::undo_marks::is_undo_mark;
use binlog_proto::binlog::PrewriteValue;
use binlog_storage::Store;
use binlog_types::{SchemaVersion, TableId};

use crate::table_names::newest_name;

#[derive(Debug)]
pub(crate) struct RowCounter {
    store: Store,
    /// A cache, for the store's schema at `version`.
    names: HashMap<TableId, Option<QualifiedName>>,
    version: SchemaVersion,
    /// `None` if the current transaction is part of an undo, or changes a table that the store does
    /// not know yet.
    counts: Option<BTreeMap<Effect, u64>>,
}

impl RowCounter {
    pub(crate) fn new(store: Store) -> Self {
        RowCounter { store, names: HashMap::new(), version: SchemaVersion(0), counts: None }
    }

    pub(crate) fn name_of(&mut self, table: TableId) -> Option<QualifiedName> {
        limit_cache(&mut self.names);
        self.names.entry(table).or_insert_with(|| newest_name(&self.store, table.0)).clone()
    }

    pub(crate) fn begin_transaction(&mut self) {
        let version = self.store.schema_version();
        if std::mem::replace(&mut self.version, version) != version {
            self.names.clear();
        }
        self.counts = Some(BTreeMap::new());
    }

    pub(crate) fn add_encoded(&mut self, value: &PrewriteValue) {
        for rows in &value.mutations {
            let table = TableId(rows.table_id);
            self.add(table, Verb::Delete, rows.deleted_rows.len());
            self.add(table, Verb::Update, rows.updated_rows.len());
            self.add(table, Verb::Insert, rows.inserted_rows.len());
        }
    }

    pub(crate) fn add_decoded(&mut self, chunk: &Transaction) {
        let alike = chunk.changes.chunk_by(|one, next| {
            one.table.table.id == next.table.table.id && Verb::of(one) == Verb::of(next)
        });
        for changes in alike {
            self.add(changes[0].table.table.id, Verb::of(&changes[0]), changes.len());
        }
    }

    fn add(&mut self, table: TableId, verb: Verb, rows: usize) {
        if rows == 0 {
            return;
        }
        match (self.name_of(table), &mut self.counts) {
            (Some(name), Some(counts)) if !is_undo_mark(&name.database, &name.table) => {
                *counts.entry(Effect::without_columns(verb, name)).or_default() += rows as u64;
            }
            _ => self.counts = None,
        }
    }

    pub(crate) fn may_be_undo(&self) -> bool {
        self.counts.is_none()
    }

    pub(crate) fn end_transaction(&mut self) -> Option<BTreeMap<Effect, u64>> {
        self.counts.take()
    }
}
