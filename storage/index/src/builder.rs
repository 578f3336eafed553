//! Divides a part of the log into blocks, and collects the tables and rows that each block changes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::{
    ChangeKind, Row, RowChange, SYSTEM_SCHEMAS, SchemaHistory, Table, TableRef, Transaction,
};
use binlog_types::{CommitTs, RecordId};

use crate::format::{BlockCounts, BlockEntry, FileCounts, Outline, TableEntry};
use crate::key_filter;
use crate::key_hash::hash_key;
use crate::records::StoredRecord;

/// A block is closed once it has this many bytes of payload.
const BLOCK_BYTES: u64 = 1 << 20;
/// A block never crosses a minute boundary, so changes can be counted per minute.
pub(crate) const BLOCK_MILLIS: u64 = 60_000;
/// A table counts as changed for this long before and after a change to its schema.
///
/// TiDB starts using a new schema some time before it writes the DDL's binlog, which often goes to
/// another pump. So a reader may decode rows in this window with the old or the new schema,
/// depending on where it starts.
pub(crate) const SCHEMA_CHANGE_WINDOW: Duration = Duration::from_secs(120);
/// Limits the memory for a block's keys. If a table has keys beyond this limit, the block's filter
/// is not used for that table.
const MAX_BLOCK_KEYS: usize = 8 << 20;

/// Builds the content of one index file.
#[derive(Debug)]
pub(crate) struct FileBuilder {
    after: CommitTs,
    tables: Vec<TableEntry>,
    table_numbers: HashMap<TableEntry, u32>,
    /// A cache of tables, keyed by the addresses of the table definition and of the database name.
    /// The values keep both allocations alive. The decoder allocates new names when it loads schema
    /// changes, so [`KnownTable::changed_at_millis`] is never stale.
    known_tables: HashMap<(usize, usize), Arc<KnownTable>>,
    blocks: Vec<BlockEntry>,
    counts: Vec<BlockCounts>,
    filters: Vec<u8>,
    block: Option<OpenBlock>,
}

#[derive(Debug)]
struct KnownTable {
    number: u32,
    key_columns: Option<Vec<usize>>,
    is_system: bool,
    /// The times at which the table's name or key changed, in milliseconds since 1970. 0 means that
    /// the time is unknown.
    changed_at_millis: Vec<u64>,
    table: TableRef,
}

/// The block to which records are currently being added.
#[derive(Debug)]
struct OpenBlock {
    entry: BlockEntry,
    totals: BlockCounts,
    tables: BTreeMap<u32, TableChanges>,
    tables_without_keys: BTreeSet<u32>,
    changed_tables: BTreeSet<u32>,
    keys: Vec<u64>,
    /// The rows of the current transaction, by table.
    transaction: BTreeMap<u32, TransactionRows>,
}

#[derive(Clone, Copy, Debug, Default)]
struct TransactionRows {
    inserted: u64,
    updated: u64,
    deleted: u64,
    is_system: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct TableChanges {
    inserted: u64,
    updated: u64,
    deleted: u64,
    transactions: u64,
    most_rows: u64,
    most_deleted: u64,
    longest_millis: u64,
}

impl FileBuilder {
    /// Creates a builder for the records above `after`.
    pub(crate) fn new(after: CommitTs) -> Self {
        FileBuilder {
            after,
            tables: Vec::new(),
            table_numbers: HashMap::new(),
            known_tables: HashMap::new(),
            blocks: Vec::new(),
            counts: Vec::new(),
            filters: Vec::new(),
            block: None,
        }
    }

    /// The number of blocks, including the unfinished one.
    pub(crate) fn block_count(&self) -> usize {
        self.blocks.len() + usize::from(self.block.is_some())
    }

    /// The commit_ts of the first record.
    pub(crate) fn first_commit_ts(&self) -> Option<CommitTs> {
        let first = self.blocks.first().or(self.block.as_ref().map(|block| &block.entry));
        first.map(|block| CommitTs::new(block.first))
    }

    /// The commit_ts of the last record.
    pub(crate) fn last_commit_ts(&self) -> Option<CommitTs> {
        let last = self.block.as_ref().map(|block| &block.entry).or(self.blocks.last());
        last.map(|block| CommitTs::new(block.through))
    }

    /// Whether a record at `commit_ts` begins a new block. All records with one commit_ts are in
    /// the same block, because a scan cannot start between them. DDLs go into separate blocks from
    /// rows, because every reader needs the DDLs.
    pub(crate) fn begins_block(&self, commit_ts: CommitTs, is_ddl: bool) -> bool {
        let minute = |ts: u64| CommitTs::new(ts).ts().physical() / BLOCK_MILLIS;
        self.block.as_ref().is_none_or(|OpenBlock { entry, .. }| {
            commit_ts.raw() > entry.through
                && (entry.bytes >= BLOCK_BYTES
                    || minute(commit_ts.raw()) != minute(entry.first)
                    || is_ddl != entry.has_ddl)
        })
    }

    /// Begins a record.
    pub(crate) fn begin_record(&mut self, record: &StoredRecord) {
        let StoredRecord { id, is_ddl, is_maybe_duplicate, ref payload } = *record;
        if self.begins_block(id.commit_ts, is_ddl) {
            self.finish_block();
        }
        let commit_ts = id.commit_ts.raw();
        let block = self.block.get_or_insert_with(|| OpenBlock::new(commit_ts));
        block.entry.through = commit_ts;
        block.entry.bytes += payload.len();
        block.entry.may_have_duplicates |= is_maybe_duplicate;
        block.entry.has_ddl |= is_ddl;
        block.entry.is_always_read |= is_ddl;
    }

    /// Marks the current block as one that no scan may skip.
    pub(crate) fn mark_always_read(&mut self) {
        if let Some(block) = &mut self.block {
            block.entry.is_always_read = true;
        }
    }

    /// Adds rows of the current record.
    pub(crate) fn add_changes(&mut self, transaction: &Transaction, history: &SchemaHistory) {
        let millis = transaction.commit_ts.ts().physical();
        let mut last: Option<Arc<KnownTable>> = None;
        for change in &transaction.changes {
            let known = match last.take() {
                Some(known) if known.is_same(&change.table) => known,
                _ => self.known_table(&change.table, history),
            };
            if let Some(block) = &mut self.block {
                if known.has_schema_change_near(millis) {
                    block.tables_without_keys.insert(known.number);
                    block.changed_tables.insert(known.number);
                }
                block.add_change(&known, change);
            }
            last = Some(known);
        }
    }

    /// Ends the current record: adds its rows to the counts.
    pub(crate) fn finish_record(&mut self, id: RecordId) {
        if let Some(block) = &mut self.block {
            let start = id.start_ts.ts().physical();
            let end = id.commit_ts.ts().physical();
            block.finish_transaction(Duration::from_millis(end.saturating_sub(start)));
        }
    }

    fn known_table(&mut self, table: &TableRef, history: &SchemaHistory) -> Arc<KnownTable> {
        let address = (Arc::as_ptr(&table.table) as usize, table.schema.as_ptr() as usize);
        if let Some(known) = self.known_tables.get(&address) {
            return Arc::clone(known);
        }
        let key_columns = table.table.key_columns();
        let name =
            |offset: &usize| table.table.columns.get(*offset).map(|column| column.name.clone());
        let entry = TableEntry {
            id: table.table.id.0,
            database: table.schema.to_string(),
            name: table.table.name.clone(),
            key_columns: key_columns.iter().flatten().filter_map(name).collect(),
        };
        let number = *self.table_numbers.entry(entry).or_insert_with_key(|entry| {
            self.tables.push(entry.clone());
            self.tables.len() as u32 - 1
        });
        let is_system =
            SYSTEM_SCHEMAS.iter().any(|schema| schema.eq_ignore_ascii_case(&table.schema));
        let changes = history.identity_changes(table.table.id).into_iter();
        let changed_at_millis = changes.map(|ts| CommitTs::new(ts).ts().physical()).collect();
        let known = Arc::new(KnownTable {
            number,
            key_columns,
            is_system,
            changed_at_millis,
            table: table.clone(),
        });
        binlog_catalog::packed::limit_cache(&mut self.known_tables);
        self.known_tables.insert(address, Arc::clone(&known));
        known
    }

    fn finish_block(&mut self) {
        let Some(block) = self.block.take() else { return };
        let OpenBlock {
            mut entry,
            mut totals,
            tables,
            tables_without_keys,
            changed_tables,
            keys,
            ..
        } = block;
        let mut previous = 0;
        for (position, (number, changes)) in tables.into_iter().enumerate() {
            entry.tables.push(number - previous);
            previous = number;
            if tables_without_keys.contains(&number) {
                entry.tables_without_keys.push(position as u32);
            }
            if changed_tables.contains(&number) {
                entry.changed_tables.push(position as u32);
            }
            totals.inserted.push(changes.inserted);
            totals.updated.push(changes.updated);
            totals.deleted.push(changes.deleted);
            totals.table_transactions.push(changes.transactions);
            totals.table_most_rows.push(changes.most_rows);
            totals.table_most_deleted.push(changes.most_deleted);
            totals.table_longest_millis.push(changes.longest_millis);
        }
        let (key_count, filter) =
            if entry.is_always_read { (0, Vec::new()) } else { key_filter::encode(keys) };
        entry.key_count = key_count;
        entry.filter_len = filter.len() as u64;
        entry.filter_checksum = crc32c::crc32c(&filter);
        self.filters.extend(filter);
        self.blocks.push(entry);
        self.counts.push(totals);
    }

    /// Returns the content of the file, which is complete up to `through`.
    pub(crate) fn finish(mut self, through: CommitTs) -> (Outline, FileCounts, Vec<u8>) {
        self.finish_block();
        let outline = Outline {
            store_uuid: Vec::new(),
            after: self.after.raw(),
            through: through.raw(),
            tables: self.tables,
            blocks: self.blocks,
        };
        (outline, FileCounts { blocks: self.counts }, self.filters)
    }
}

impl KnownTable {
    fn has_schema_change_near(&self, millis: u64) -> bool {
        self.changed_at_millis.iter().any(|change| {
            *change == 0 || Duration::from_millis(change.abs_diff(millis)) <= SCHEMA_CHANGE_WINDOW
        })
    }

    fn is_same(&self, table: &TableRef) -> bool {
        Arc::ptr_eq(&self.table.table, &table.table)
            && Arc::ptr_eq(&self.table.schema, &table.schema)
    }
}

impl OpenBlock {
    fn new(first: u64) -> Self {
        OpenBlock {
            entry: BlockEntry { first, through: first, ..BlockEntry::default() },
            totals: BlockCounts::default(),
            tables: BTreeMap::new(),
            tables_without_keys: BTreeSet::new(),
            changed_tables: BTreeSet::new(),
            keys: Vec::new(),
            transaction: BTreeMap::new(),
        }
    }

    fn add_change(&mut self, known: &KnownTable, change: &RowChange) {
        let rows = self.transaction.entry(known.number).or_default();
        rows.is_system = known.is_system;
        match &change.kind {
            ChangeKind::Insert(row) => {
                rows.inserted += 1;
                self.add_key(known, row);
            }
            ChangeKind::Update { before, after } => {
                rows.updated += 1;
                self.add_key(known, before);
                self.add_key(known, after);
            }
            ChangeKind::Delete(row) => {
                rows.deleted += 1;
                self.add_key(known, row);
            }
        }
    }

    fn add_key(&mut self, known: &KnownTable, row: &Row) {
        let table = &known.table.table;
        match known.key_columns.as_ref().and_then(|columns| row_key_hash(table, columns, row)) {
            // The before and after images of an update usually have the same key.
            Some(hash) if self.keys.last() == Some(&hash) => {}
            Some(hash) if self.keys.len() < MAX_BLOCK_KEYS => self.keys.push(hash),
            _ => {
                self.tables_without_keys.insert(known.number);
            }
        }
    }

    fn finish_transaction(&mut self, duration: Duration) {
        let millis = duration.as_millis() as u64;
        let mut rows = 0;
        let mut deleted = 0;
        for (number, changed) in std::mem::take(&mut self.transaction) {
            let table_rows = changed.inserted + changed.updated + changed.deleted;
            if !changed.is_system {
                rows += table_rows;
                deleted += changed.deleted;
            }
            let table = self.tables.entry(number).or_default();
            table.inserted += changed.inserted;
            table.updated += changed.updated;
            table.deleted += changed.deleted;
            table.transactions += 1;
            table.most_rows = table.most_rows.max(table_rows);
            table.most_deleted = table.most_deleted.max(changed.deleted);
            table.longest_millis = table.longest_millis.max(millis);
        }
        if rows > 0 {
            self.totals.transactions += 1;
            self.totals.most_rows = self.totals.most_rows.max(rows);
            self.totals.most_deleted = self.totals.most_deleted.max(deleted);
            self.totals.longest_millis = self.totals.longest_millis.max(millis);
        }
    }
}

/// Hashes the key of a row. Returns `None` if a key column has no value.
fn row_key_hash(table: &Table, columns: &[usize], row: &Row) -> Option<u64> {
    let text = |offset: &usize| row.get(*offset)?.as_ref()?.to_text(table.columns.get(*offset)?);
    let values: Vec<Vec<u8>> = columns.iter().map(text).collect::<Option<_>>()?;
    Some(hash_key(table.id, values.iter().map(Vec::as_slice)))
}
