//! Copies the definition of an old table into the journal, and its rows into the side table.

use std::sync::Arc;

use binlog_catalog::ddl::with_exact_strings;
use binlog_catalog::{Column, ColumnType, Row, SchemaChange, Table, TableKind, TableRef, Value};
use binlog_cli::Progress;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_net_changes::codec::row_size;
use binlog_row_changes::side_table::ROW;
use binlog_sink::bulk::insert_rows;
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::names::backtick;
use binlog_types::CommitTs;

use crate::definition::{Definition, split_after_type};
use crate::journal::Stage;
use crate::placement;
use crate::run::{Run, TableUndo};

const BATCH_BYTES: usize = 512 << 10;

/// Copies the table from the database `schema` of `reader`, replacing anything that an interrupted
/// run copied. With `is_searched`, the side table gets an index even if later steps do not need
/// one.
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
        // A backup may omit views and sequences, which must not prevent restoring the tables.
        Err(_)
            if table.before.table.kind != TableKind::Table && *schema != *table.before.schema =>
        {
            String::new()
        }
        // TiDB shows the backslashes in ENUM and SET members unescaped.
        definition => {
            with_exact_strings(&definition?, &[SchemaChange::CreateTable(table.before.clone())])
        }
    };
    if !table.has_side_table() {
        return Ok(());
    }
    let described = reader.describe(schema, &name).await?;
    let columns = described.and_then(|found| saved_columns(table, &found.table));
    let columns = columns.ok_or_else(|| inexact(table, "their source has other columns".into()))?;
    create_side_table(run, table, &columns, is_searched).await?;
    copy_rows(run, table, reader, &table_of(schema, &name, columns)).await
}

/// Replaces the side table with an empty one. The entry must contain the old definition.
pub(super) async fn create_side_table(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    columns: &[Column],
    is_searched: bool,
) -> Result<(), Error> {
    let mut parts = column_definitions(&table.entry.definition, columns)?;
    if is_searched || !table.damage.columns().is_empty() {
        parts.extend(key_definition(table));
    }
    table.entry.copied_rows = 0;
    table.entry.save(&mut run.server).await?;
    table.entry.side.remove(&mut run.server).await?;
    let policies = placement::policies(table);
    let side = &table.entry.side;
    if let Some(refusal) = side.create(&mut run.server, &parts, policies.first()).await? {
        run.report
            .warn(format!("NOTE: {side} is missing the placement policy of its rows: {refusal}"));
    }
    Ok(())
}

/// Verifies the row count, and records that the side table has the rows as of the snapshot
/// timestamp `moment`.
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

/// The columns keep only their types, so that the side table never computes or rejects a value.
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

/// Describes a table for reading and writing.
pub(super) fn table_of(schema: &str, name: &str, mut columns: Vec<Column>) -> TableRef {
    for (offset, column) in columns.iter_mut().enumerate() {
        column.offset = offset;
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
    let size = reader.table_size(&source.schema, &source.table.name).await?;
    let mut writer =
        SideWriter::new(table, source.table.columns.clone(), Progress::start(0, size.rows));
    let mut rows = reader.rows_in(source, table.damage.partitions());
    while let Some(row) = rows.next().await? {
        writer.add(run, table, row).await?;
    }
    writer.flush(run, table).await
}

/// Numbers rows, and writes them into a side table in batches.
pub(super) struct SideWriter {
    side: TableRef,
    batch: Vec<Row>,
    bytes: usize,
    progress: Progress,
}

impl SideWriter {
    pub(super) fn new(table: &TableUndo, mut columns: Vec<Column>, progress: Progress) -> Self {
        let ty = ColumnType::bigint();
        columns.push(Column { name: ROW.to_owned(), ty, public: true, ..Column::default() });
        let side = table_of(&table.entry.side.schema, &table.entry.side.name, columns);
        SideWriter { side, batch: Vec::new(), bytes: 0, progress }
    }

    pub(super) async fn add(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        mut row: Row,
    ) -> Result<(), Error> {
        table.entry.copied_rows += 1;
        row.push(Some(Value::UInt(table.entry.copied_rows)));
        self.bytes += row_size(&row);
        self.batch.push(row);
        if self.bytes >= BATCH_BYTES {
            self.flush(run, table).await?;
            let text = format!("{}: {} old rows are copied", table.name(), table.entry.copied_rows);
            if let Some(time_left) = self.progress.update(table.entry.copied_rows, || text.clone())
            {
                tracing::info!("{text}{time_left}");
            }
        }
        Ok(())
    }

    pub(super) async fn flush(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
    ) -> Result<(), Error> {
        let rows = std::mem::take(&mut self.batch);
        self.bytes = 0;
        let columns: Vec<usize> = (0..self.side.table.columns.len()).collect();
        table.entry.begin(&mut run.server).await?;
        let written = insert_rows(&mut run.server.session, &self.side, &columns, &rows).await;
        if let Some(warning) = written.map_err(|source| Error::CopyFailed { source })? {
            return Err(inexact(table, warning));
        }
        table.entry.commit(&mut run.server).await
    }
}

pub(super) fn inexact(table: &TableUndo, why: String) -> Error {
    DdlUndoError::InexactCopy { table: table.name(), why }.into()
}
