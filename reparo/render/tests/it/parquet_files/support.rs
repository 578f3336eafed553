//! Settings and changes for the tests.

use std::path::Path;
use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_render::parquet::{Content, Error, Limits, Settings, Writer, Written};
use binlog_types::{CommitTs, Range, SchemaVersion, StartTs, TableId};

/// Limits with which each row becomes a file at once.
pub(crate) const NO_WAITING: Limits = Limits { memory_bytes: 1, spool_bytes: 1, files: 1 };

pub(crate) fn settings(place: impl AsRef<Path>, after: u64, through: u64) -> Settings {
    Settings {
        place: place.as_ref().display().to_string(),
        range: Range { after: CommitTs::new(after), through: CommitTs::new(through) },
        content: Content::Changes,
        owner: format!("the run through {through}"),
        temp_dir: std::env::temp_dir(),
        limits: Limits::default(),
    }
}

pub(crate) fn run(settings: &Settings, transactions: &[Transaction]) -> Result<Written, Error> {
    let mut writer = Writer::open(settings)?;
    transactions.iter().try_for_each(|txn| writer.write(txn))?;
    writer.finish()
}

/// A transaction that inserts one row into the table `d.NAME`, which has these columns.
pub(crate) fn insert(
    commit_ts: u64,
    name: &str,
    columns: &[(&str, ColumnType, Value)],
) -> Transaction {
    let table = TableBuilder::new(TableId(1), name, SchemaVersion(1));
    let table = columns.iter().fold(table, |table, (name, ty, _)| table.column(*name, ty.clone()));
    let table = TableRef { schema: "d".into(), table: Arc::new(table.build()) };
    let row = columns.iter().map(|(_, _, value)| Some(value.clone())).collect();
    Transaction {
        start_ts: StartTs::new(commit_ts - 1),
        commit_ts: CommitTs::new(commit_ts),
        schema_version: SchemaVersion(1),
        chunk: Chunk::WHOLE,
        changes: vec![RowChange { table, kind: ChangeKind::Insert(row) }],
    }
}

pub(crate) fn insert_id(commit_ts: u64, name: &str, id: i64) -> Transaction {
    insert(commit_ts, name, &[("id", ColumnType::int(), Value::Int(id))])
}

/// Returns the values of a column below `folder`, in the order of the files. Leaves out NULLs.
pub(crate) fn column(folder: &Path, name: &str) -> Vec<String> {
    crate::parquet_files::reader::rows(folder)
        .into_iter()
        .filter_map(|mut row| row.remove(name))
        .collect()
}
