//! Copies the definition of an old table into the journal, and its rows into the side table.

use std::sync::Arc;

use binlog_catalog::{Column, ColumnType, Row, Table, TableKind, TableRef, Value, tp};
use binlog_changes::codec::row_size;
use binlog_cli::Progress;
use binlog_database::names::backtick;
use binlog_sink::bulk::insert_rows;
use binlog_snapshot::SnapshotReader;
use binlog_task::Error;
use binlog_task::error::undo_ddl::DdlUndoError;
use binlog_types::CommitTs;

use crate::definition::{Definition, split_after_type};
use crate::journal::Stage;
use crate::run::{Run, TableUndo};
use crate::side_table::ROW;

const BATCH_BYTES: usize = 512 << 10;

/// Copies the table from the database `schema` of `reader`. Replaces what an interrupted run has
/// copied. With `is_searched`, the side table gets an index even if it needs none later.
pub(super) async fn fill(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    reader: &mut SnapshotReader,
    schema: &str,
    is_searched: bool,
) -> Result<(), Error> {
    let name = table.before.table.name.clone();
    let definition = reader.create_table_statement(schema, &name).await;
    table.entry.definition = match definition {
        // A backup may lack views and sequences. That must not keep the tables away.
        Err(_)
            if table.before.table.kind != TableKind::Table && *schema != *table.before.schema =>
        {
            String::new()
        }
        definition => definition?,
    };
    if !table.has_side_table() {
        return Ok(());
    }
    let described = reader.describe(schema, &name).await?;
    let columns = described.and_then(|found| saved_columns(table, &found.table));
    let columns = columns.ok_or_else(|| inexact(table, "their source has other columns".into()))?;
    let mut parts = column_definitions(&table.entry.definition, &columns)?;
    if is_searched || !table.damage.columns().is_empty() {
        parts.extend(key_definition(table));
    }
    table.entry.copied_rows = 0;
    table.entry.save(&mut run.server).await?;
    table.entry.side.remove(&mut run.server).await?;
    table.entry.side.create(&mut run.server, &parts).await?;
    copy_rows(run, table, reader, &table_of(schema, &name, columns)).await
}

/// Checks the number of rows, and records that the side table has those of `moment`.
pub(super) async fn finish(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    moment: CommitTs,
) -> Result<(), Error> {
    let found = table.entry.side.count(&mut run.server).await?;
    let expected = table.entry.copied_rows;
    if found != expected {
        return Err(Error::CopyIncomplete { table: table.name(), expected, found });
    }
    table.entry.followed = moment;
    table.entry.set_stage(&mut run.server, Stage::Copied).await
}

fn saved_columns(table: &TableUndo, source: &Table) -> Option<Vec<Column>> {
    table.saved_columns().iter().map(|old| source.column(&old.name).cloned()).collect()
}

/// The columns keep only their types, so that the side table never computes or refuses a value.
fn column_definitions(statement: &str, columns: &[Column]) -> Result<Vec<String>, Error> {
    let definition = Definition::parse(statement)?;
    let define = |column: &Column| {
        let (name_and_type, _) = split_after_type(definition.column(&column.name)?);
        let ColumnType { charset, collate, .. } = &column.ty;
        Ok(match charset.as_str() {
            "binary" => format!("{name_and_type} NULL"),
            _ => format!("{name_and_type} CHARACTER SET {charset} COLLATE {collate} NULL"),
        })
    };
    columns.iter().map(define).collect()
}

/// The index is not unique, because a row may move to the key of a deleted one.
fn key_definition(table: &TableUndo) -> Option<String> {
    let unique_indexes = table.before.table.indexes.iter().filter(|index| index.unique);
    let parts = unique_indexes.flat_map(|index| &index.columns);
    let mut names = Vec::new();
    for column in table.lineage.key_columns() {
        let name = &column.old.name;
        let prefix = parts.clone().filter(|part| part.name == *name).find_map(|part| part.prefix);
        names.push(backtick(name) + &prefix.map_or(String::new(), |length| format!("({length})")));
    }
    (!names.is_empty()).then(|| format!("KEY old_key ({})", names.join(", ")))
}

/// Describes a table for reading and writing. JSON stays the text that the server prints.
fn table_of(schema: &str, name: &str, mut columns: Vec<Column>) -> TableRef {
    for (offset, column) in columns.iter_mut().enumerate() {
        column.offset = offset;
        if column.ty.tp == tp::JSON {
            column.ty = ColumnType::text();
        }
    }
    let table = Table { name: name.to_owned(), columns, ..Table::default() };
    TableRef { schema: schema.into(), table: Arc::new(table) }
}

async fn copy_rows(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    reader: &mut SnapshotReader,
    source: &TableRef,
) -> Result<(), Error> {
    let mut columns = source.table.columns.clone();
    let ty = ColumnType::bigint();
    columns.push(Column { name: ROW.to_owned(), ty, public: true, ..Column::default() });
    let side = table_of(&table.entry.side.schema, &table.entry.side.name, columns);
    let size = reader.table_size(&source.schema, &source.table.name).await?;
    let mut progress = Progress::start(0, size.rows);
    let mut rows = reader.rows_in(source, table.damage.partitions());
    let mut batch = Vec::new();
    let mut bytes = 0;
    while let Some(mut row) = rows.next().await? {
        table.entry.copied_rows += 1;
        row.push(Some(Value::UInt(table.entry.copied_rows)));
        bytes += row_size(&row);
        batch.push(row);
        if bytes >= BATCH_BYTES {
            write(run, table, &side, &std::mem::take(&mut batch)).await?;
            bytes = 0;
            let text = format!("{}: {} old rows are copied", table.name(), table.entry.copied_rows);
            if let Some(time_left) = progress.update(table.entry.copied_rows, || text.clone()) {
                tracing::info!("{text}{time_left}");
            }
        }
    }
    write(run, table, &side, &batch).await
}

async fn write(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    side: &TableRef,
    rows: &[Row],
) -> Result<(), Error> {
    let columns: Vec<usize> = (0..side.table.columns.len()).collect();
    table.entry.begin(&mut run.server).await?;
    let written = Box::pin(insert_rows(&mut run.server.session, side, &columns, rows)).await;
    if let Some(warning) = written.map_err(|source| Error::CopyFailed { source })? {
        return Err(inexact(table, warning));
    }
    table.entry.commit(&mut run.server).await
}

fn inexact(table: &TableUndo, why: String) -> Error {
    DdlUndoError::InexactCopy { table: table.name(), why }.into()
}
