//! The transactions between a snapshot or a backup and the DDL.
//!
//! A transaction that began before a DROP may commit after TiDB has hidden the table or the column:
//! <https://docs.pingcap.com/tidb/stable/metadata-lock/>. No snapshot shows its rows, but the
//! binlogs have them.

use std::collections::BTreeSet;

use binlog_catalog::meta::job_type;
use binlog_catalog::{ChangeKind, Column, Ddl, Event, Row, RowChange, Transaction, Value, tp};
use binlog_database::literal::push_literal;
use binlog_database::names::backtick;
use binlog_types::{CommitTs, Range, TableId};

use crate::commands::undo_ddl::binlogs::{Binlogs, name_of, range_of};
use crate::commands::undo_ddl::run::{Run, TableUndo};
use crate::commands::undo_ddl::side_table::ROW;
use crate::error::Error;
use crate::error::undo_ddl::DdlUndoError;

/// DROP COLUMN makes four schema versions. Under the last three, TiDB writes rows without the
/// column: see `onDropColumn` in <https://github.com/pingcap/tidb/blob/v7.1.0/ddl/column.go>.
const VERSIONS_WITHOUT_VALUES: i64 = 3;

pub(super) struct LastWrites {
    /// It ends before the DDL, or before the first row that lacks the dropped column.
    pub(super) range: Range,
    /// The DDLs in the range.
    pub(super) ddls: Vec<Ddl>,
    written_tables: BTreeSet<TableId>,
}

impl LastWrites {
    pub(super) async fn read(
        run: &mut Run<'_>,
        tables: &[&TableUndo],
        after: CommitTs,
    ) -> Result<Self, Error> {
        let range = Range { after, through: run.ddl.commit_ts.ts().prev().into() };
        let mut writes = LastWrites { range, ddls: Vec::new(), written_tables: BTreeSet::new() };
        if range.is_empty() {
            return Ok(writes);
        }
        let names = tables.iter().map(|table| name_of(&table.before)).collect();
        let settings = range_of(&run.settings.range, &names, after, Some(range.through))?;
        let mut binlogs = Box::pin(Binlogs::open(&settings)).await?;
        while let Some(batch) = binlogs.next().await? {
            for event in &batch.events {
                match event {
                    Event::Ddl(ddl) => writes.ddls.push(ddl.clone()),
                    Event::Transaction(txn) if lacks_values(txn, &run.ddl, tables) => {
                        writes.range.through = txn.commit_ts.ts().prev().into();
                        return Ok(writes);
                    }
                    Event::Transaction(txn) => {
                        writes.written_tables.extend(txn.changes.iter().map(|c| c.table.table.id));
                    }
                }
            }
        }
        Ok(writes)
    }

    pub(super) fn concern(&self, table: &TableUndo) -> bool {
        table.has_side_table() && self.written_tables.contains(&table.before.table.id)
    }

    /// Repeats the changes in the side table, which has the rows of the snapshot.
    pub(super) async fn apply(
        &self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
    ) -> Result<(), Error> {
        if !table.damage.partitions().is_empty() {
            run.report.say(format!(
                "{}: transactions in {} committed while the DDL ran. What they wrote into the lost \
                 partitions does not come back: `reparo look` shows it",
                table.name(),
                self.range
            ));
            return Ok(());
        }
        let names = BTreeSet::from([name_of(&table.before)]);
        let Range { after, through } = self.range;
        let settings = range_of(&run.settings.range, &names, after, Some(through))?;
        let mut binlogs = Box::pin(Binlogs::open(&settings)).await?;
        let mut last_row = table.entry.copied_rows;
        while let Some(batch) = binlogs.next().await? {
            table.entry.begin(&mut run.server).await?;
            for event in &batch.events {
                let Event::Transaction(txn) = event else { continue };
                for change in &txn.changes {
                    if change.table.table.id == table.before.table.id {
                        last_row += 1;
                        repeat(run, table, change, last_row).await?;
                    }
                }
            }
            table.entry.commit(&mut run.server).await?;
        }
        Ok(())
    }
}

fn lacks_values(txn: &Transaction, ddl: &Ddl, tables: &[&TableUndo]) -> bool {
    let [table] = tables else { return false };
    let before = &table.before.table;
    let last_with_values = ddl.schema_version.0 - VERSIONS_WITHOUT_VALUES;
    let is_too_new = matches!(ddl.job_type, job_type::DROP_COLUMN | job_type::DROP_COLUMNS)
        && (before.version.0 + 1..txn.schema_version.0).contains(&last_with_values);
    let has_no_value = |change: &RowChange| {
        let (ChangeKind::Insert(row)
        | ChangeKind::Delete(row)
        | ChangeKind::Update { after: row, .. }) = &change.kind;
        let mut dropped = table.damage.columns().iter().filter(|column| column.is_writable());
        dropped.any(|column| value_of(change, row, column).is_none())
    };
    let mut changes = txn.changes.iter().filter(|change| change.table.table.id == before.id);
    txn.schema_version > before.version && changes.any(|change| is_too_new || has_no_value(change))
}

fn value_of<'a>(change: &RowChange, row: &'a Row, column: &Column) -> Option<&'a Value> {
    let offset = change.table.table.columns.iter().position(|other| other.id == column.id)?;
    row.get(offset)?.as_ref()
}

/// Repeats a change. Its new image gets the row number `number`.
async fn repeat(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    change: &RowChange,
    number: u64,
) -> Result<(), Error> {
    if let ChangeKind::Delete(row) | ChangeKind::Update { before: row, .. } = &change.kind {
        let sql = delete_statement(table, change, row)?;
        if run.server.execute(&sql).await? != 1 {
            return Err(inexact(table, "the snapshot lacks a row that changed during the DDL"));
        }
        table.entry.copied_rows -= 1;
    }
    if let ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } = &change.kind {
        let mut assignments = format!("{ROW} = {number}");
        for column in table.saved_columns() {
            let value = literal_of(table, change, row, column)?;
            assignments += &format!(", {} = {value}", backtick(&column.name));
        }
        let sql = format!("INSERT INTO {} SET {assignments}", table.entry.side.quoted());
        run.server.execute(&sql).await?;
        table.entry.copied_rows += 1;
    }
    Ok(())
}

fn delete_statement(table: &TableUndo, change: &RowChange, row: &Row) -> Result<String, Error> {
    let key: Vec<&Column> = table.lineage.key_columns().iter().map(|part| &part.old).collect();
    let mut conditions = Vec::new();
    for column in if key.is_empty() { table.saved_columns() } else { key } {
        let name = backtick(&column.name);
        let value = literal_of(table, change, row, column)?;
        conditions.push(match column.ty.tp {
            tp::JSON => format!("{name} <=> CAST({value} AS JSON)"),
            _ if column.ty.is_text() => format!(
                "{name} <=> {value} AND CAST(CONVERT({name} USING utf8mb4) AS BINARY) <=> {value}"
            ),
            _ => format!("{name} <=> {value}"),
        });
    }
    let side = table.entry.side.quoted();
    Ok(format!("DELETE FROM {side} WHERE {} LIMIT 1", conditions.join(" AND ")))
}

fn literal_of(
    table: &TableUndo,
    change: &RowChange,
    row: &Row,
    column: &Column,
) -> Result<String, Error> {
    let value = value_of(change, row, column);
    let value = value.ok_or_else(|| inexact(table, "a binlog during the DDL lacks a value"))?;
    let mut literal = String::new();
    push_literal(&mut literal, value, column);
    Ok(literal)
}

fn inexact(table: &TableUndo, why: &str) -> Error {
    DdlUndoError::InexactCopy { table: table.name(), why: why.to_owned() }.into()
}
