//! Reads the stores of a random log as a client does.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use binlog_catalog::{
    ChangeKind, Event, Interpreted, Interpreter, Row, RowChange, Start, Transaction,
};
use binlog_index::{
    Error, FileId, IndexDirectory, IndexSource, Level, RowKey, Selection, SelectiveScan, fold_text,
};
use binlog_proto::PrewriteBody;
use binlog_proto::store::IntervalCounts;
use binlog_types::{CommitTs, Fragment, Range, StoreUuid};
use prost::Message as _;

use crate::random_log::RandomLog;

/// What a client gets.
#[derive(Default)]
pub(crate) struct Received {
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) counts: Vec<IntervalCounts>,
    pub(crate) read_bytes: u64,
    pub(crate) skipped_bytes: u64,
}

impl Received {
    /// Those of `transactions` that this scan has received, too.
    ///
    /// A reader that starts while a DDL runs learns from the records whether to use the schema
    /// before or after it. So readers with different selections can decode the same rows
    /// differently. Tests of the selection decode them once.
    pub(crate) fn among(&self, transactions: &[Transaction]) -> Vec<Transaction> {
        let id = |txn: &Transaction| (txn.commit_ts, txn.start_ts);
        let received: HashSet<_> = self.transactions.iter().map(id).collect();
        transactions.iter().filter(|txn| received.contains(&id(txn))).cloned().collect()
    }
}

/// Has small windows, and is often unavailable.
#[derive(Debug)]
struct RemoteIndex {
    directory: IndexDirectory,
    fetches: AtomicU64,
}

impl IndexSource for RemoteIndex {
    fn store(&self) -> StoreUuid {
        self.directory.store()
    }

    fn ranges_in(&self, level: Level, range: Range) -> Vec<Range> {
        self.directory.ranges_in(level, range)
    }

    fn fetch(&self, file: FileId) -> Result<PathBuf, Error> {
        if self.fetches.fetch_add(1, Ordering::Relaxed).is_multiple_of(3) {
            return Err(Error::Unavailable);
        }
        self.directory.fetch(file)
    }

    fn files_per_window(&self) -> usize {
        2
    }
}

/// Reads all records in (after, through] that the selection needs.
pub(crate) fn read(log: &RandomLog, range: Range, selection: Option<&Selection>) -> Received {
    let mut received = Received::default();
    let mut fragments: Vec<Fragment> = Vec::new();
    for (store, directory) in log.stores.iter().zip(&log.directories) {
        let selection = selection.cloned().map(Arc::new);
        let mut scan = if log.has_remote_index {
            let index = Arc::new(RemoteIndex { directory: directory.clone(), fetches: 0.into() });
            let range = Range { through: range.through.min(store.watermark()), ..range };
            SelectiveScan::of_source(store.clone(), store, index, selection, range)
        } else {
            SelectiveScan::new(store, directory, true, selection, range).unwrap()
        };
        let mut position = range.after;
        loop {
            let batch = scan.next_batch(1000).unwrap();
            assert!(batch.complete_through >= position);
            assert!(batch.fragments.iter().all(|fragment| fragment.commit_ts > position));
            position = batch.complete_through;
            received.read_bytes += batch.read_bytes;
            received.skipped_bytes += batch.skipped_bytes;
            received.counts.extend(batch.counts);
            fragments.extend(batch.fragments);
            if batch.is_last {
                break;
            }
        }
        assert_eq!(position, range.through.min(store.watermark()));
    }
    fragments.sort_by_key(|fragment| (fragment.commit_ts, fragment.start_ts));
    fragments.dedup_by_key(|fragment| (fragment.commit_ts, fragment.start_ts));
    received.transactions = decode(log, range.after, &fragments);
    received
}

fn decode(log: &RandomLog, after: CommitTs, fragments: &[Fragment]) -> Vec<Transaction> {
    let mut interpreter = Interpreter::new(Start::At(after));
    interpreter.add_schema_objects(log.objects.clone(), log.version).unwrap();
    let mut transactions = Vec::new();
    for fragment in fragments {
        assert!(fragment.last);
        let body = PrewriteBody::decode(fragment.payload.clone()).unwrap();
        match interpreter.interpret(fragment.start_ts, fragment.commit_ts, &body).unwrap() {
            Interpreted::Event(Event::Transaction(transaction)) => transactions.push(transaction),
            Interpreted::Event(Event::Ddl(_)) | Interpreted::Skipped(_) => {}
            other => panic!("{other:?}"),
        }
    }
    transactions
}

/// The key of a row as text, with the names of its columns.
pub(crate) fn key_of(change: &RowChange) -> Option<(Vec<String>, Vec<Vec<u8>>)> {
    let table = &change.table.table;
    let columns = table.key_columns()?;
    let (ChangeKind::Insert(row)
    | ChangeKind::Delete(row)
    | ChangeKind::Update { before: row, .. }) = &change.kind;
    let text = |offset: &usize| row[*offset].as_ref()?.to_text(&table.columns[*offset]);
    let names = columns.iter().map(|offset| table.columns[*offset].name.clone()).collect();
    Some((names, columns.iter().map(text).collect::<Option<_>>()?))
}

/// Whether a change is one of the row with this key. Compares texts as the collation of the column
/// does.
pub(crate) fn is_of_row(change: &RowChange, key: &RowKey) -> bool {
    let table = &change.table.table;
    let columns = match key.columns.is_empty() {
        true => table.key_columns().filter(|columns| columns.len() == key.values.len()),
        false => {
            let offset = |name: &String| {
                table.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name))
            };
            key.columns.iter().map(offset).collect()
        }
    };
    let Some(columns) = columns else { return false };
    let has_key = |row: &Row| {
        columns.iter().zip(&key.values).all(|(offset, wanted)| {
            let column = &table.columns[*offset];
            let text = row[*offset].as_ref().and_then(|value| value.to_text(column));
            text.is_some_and(|text| match column.ty.collate.ends_with("_ci") {
                true => fold_text(&text) == fold_text(wanted),
                false => text == *wanted,
            })
        })
    };
    match &change.kind {
        ChangeKind::Insert(row) | ChangeKind::Delete(row) => has_key(row),
        ChangeKind::Update { before, after } => has_key(before) || has_key(after),
    }
}
