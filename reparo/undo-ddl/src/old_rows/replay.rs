//! Applies the row changes that committed while a DDL was running to the *side table*, which stages
//! a snapshot of the data that the DDL removed. The undo then restores these last writes too.

use binlog_catalog::{ChangeKind, Column, Row, RowChange, Transaction, Value};
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_row_changes::side_table::{ROW, RowState, WRITTEN};
use binlog_sink::row_sql::{Layout, json_condition, json_value};
use binlog_sql_client::literal::push_literal;
use binlog_sql_client::names::backtick;
use binlog_types::{CommitTs, StartTs};

use crate::columns::why_values_stay;
use crate::run::TableUndo;
use crate::server::Server;
use crate::side_table::among;

pub(super) fn old_image(change: &RowChange) -> Option<&Row> {
    match &change.kind {
        ChangeKind::Delete(row) | ChangeKind::Update { before: row, .. } => Some(row),
        ChangeKind::Insert(_) => None,
    }
}

pub(super) fn new_image(change: &RowChange) -> Option<&Row> {
    match &change.kind {
        ChangeKind::Insert(row) | ChangeKind::Update { after: row, .. } => Some(row),
        ChangeKind::Delete(_) => None,
    }
}

pub(super) fn value_of<'a>(change: &RowChange, row: &'a Row, column: &Column) -> Option<&'a Value> {
    let offset = change.table.table.columns.iter().position(|other| other.id == column.id)?;
    row.get(offset)?.as_ref()
}

pub(super) struct Replay<'a> {
    pub(super) server: &'a mut Server,
    pub(super) table: &'a mut TableUndo,
    /// The snapshot timestamp of the side table's rows before the replay.
    moment: CommitTs,
    last_row: u64,
    /// The last transaction that has deleted a row. Its inserts may be old rows with new keys.
    last_deleter: Option<StartTs>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(server: &'a mut Server, table: &'a mut TableUndo, moment: CommitTs) -> Self {
        let last_row = table.entry.copied_rows;
        Replay { server, table, moment, last_row, last_deleter: None }
    }

    pub(super) async fn repeat(
        &mut self,
        txn: &Transaction,
        change: &RowChange,
    ) -> Result<(), Error> {
        match &change.kind {
            ChangeKind::Insert(row) => {
                let mut assignments = self.assignments(change, row)?;
                if self.last_deleter != Some(txn.start_ts) {
                    assignments.push(self.keep_defaults(txn, change, row));
                }
                self.insert(&assignments).await
            }
            ChangeKind::Update { before, after } => {
                let rows = self.require(change, before).await?;
                let mut assignments = self.assignments(change, after)?;
                if !self.keeps_dropped_values(change) {
                    assignments.push(format!("{WRITTEN} = NULL"));
                }
                let side = &self.table.entry.side;
                side.update(self.server, &assignments.join(", "), &among(&rows)).await
            }
            ChangeKind::Delete(row) => {
                self.last_deleter = Some(txn.start_ts);
                let rows = self.require(change, row).await?;
                let entry = &mut self.table.entry;
                entry.copied_rows -= entry.side.delete(self.server, &rows).await?;
                Ok(())
            }
        }
    }

    /// Keeps both images of a change that may or may not apply, and marks them as ambiguous.
    pub(super) async fn keep_both(
        &mut self,
        change: &RowChange,
        may_be_lost: impl Fn(&Row) -> bool,
    ) -> Result<(), Error> {
        if let Some(row) = old_image(change).filter(|row| may_be_lost(row)) {
            let rows = self.find(change, row).await?;
            self.table.entry.side.mark(self.server, &rows, RowState::Ambiguous).await?;
        }
        if let Some(row) = new_image(change).filter(|row| may_be_lost(row)) {
            let mut assignments = self.assignments(change, row)?;
            assignments.push(RowState::Ambiguous.sql());
            self.insert(&assignments).await?;
        }
        Ok(())
    }

    /// Whether the DDL dropped columns, and this is an update that leaves them unchanged.
    pub(super) fn keeps_dropped_values(&self, change: &RowChange) -> bool {
        let ChangeKind::Update { before, after } = &change.kind else { return false };
        let dropped = self.table.damage.columns();
        let is_kept = |column| value_of(change, before, column) == value_of(change, after, column);
        !dropped.is_empty() && dropped.iter().all(is_kept)
    }

    /// Whether a transaction that still saw the dropped columns gives one of them a value.
    pub(super) fn writes_dropped_values(&self, txn: &Transaction, change: &RowChange) -> bool {
        self.table.dropped_columns().into_iter().any(|column| {
            let value = |row| value_of(change, row, column);
            match &change.kind {
                ChangeKind::Update { before, after } => {
                    value(after).is_some() && value(after) != value(before)
                }
                ChangeKind::Insert(row) => value(row).is_some_and(|value| {
                    *value != Value::Null || txn.start_ts.ts() <= self.moment.ts()
                }),
                ChangeKind::Delete(_) => false,
            }
        })
    }

    /// Returns the assignment that lets a new row keep the defaults of the columns that it never
    /// saw. TiDB fills a hidden column with NULL: see `AddRecord` in
    /// <https://github.com/pingcap/tidb/blob/v7.1.0/table/tables/tables.go>.
    fn keep_defaults(&self, txn: &Transaction, change: &RowChange, row: &Row) -> String {
        let is_newer = txn.start_ts.ts() > self.moment.ts();
        let is_unseen = |column: &&Column| {
            value_of(change, row, column).is_none_or(|value| is_newer && *value == Value::Null)
        };
        let unseen = self.table.damage.columns().iter().filter(is_unseen);
        let ids: Vec<String> = unseen.map(|column| column.id.to_string()).collect();
        format!("{WRITTEN} = '{}'", ids.join(","))
    }

    /// Like [`Replay::keep_defaults`], for a new row that is already in the side table.
    pub(super) async fn mark_unseen(&mut self, change: &RowChange, row: &Row) -> Result<(), Error> {
        let rows = self.find(change, row).await?;
        let dropped = self.table.damage.columns().iter().filter(|column| column.is_writable());
        let ids = dropped
            .map(|column| format!("IF({} IS NULL, {}, NULL)", backtick(&column.name), column.id));
        let assignment = format!("{WRITTEN} = CONCAT_WS(',', {})", Vec::from_iter(ids).join(", "));
        self.table.entry.side.update(self.server, &assignment, &among(&rows)).await
    }

    async fn insert(&mut self, assignments: &[String]) -> Result<(), Error> {
        self.last_row += 1;
        let side = self.table.entry.side.quoted();
        let sql =
            format!("INSERT INTO {side} SET {ROW} = {}, {}", self.last_row, assignments.join(", "));
        self.table.entry.copied_rows += self.server.execute(&sql).await?;
        Ok(())
    }

    /// Like [`Replay::find`], but a missing row is an error if the side table's rows are going to
    /// be restored.
    async fn require(&mut self, change: &RowChange, row: &Row) -> Result<Vec<u64>, Error> {
        let rows = self.find(change, row).await?;
        if rows.is_empty() && why_values_stay(self.table).is_none() {
            return Err(self.inexact("the snapshot is missing a row that changed during the DDL"));
        }
        Ok(rows)
    }

    /// Returns the number of one row that matches `row` by key or, in a keyless table, by all
    /// values.
    async fn find(&mut self, change: &RowChange, row: &Row) -> Result<Vec<u64>, Error> {
        let key = self.table.lineage.key_columns();
        let key: Vec<&Column> = key.iter().map(|part| &part.old).collect();
        let mut conditions = Vec::new();
        for column in if key.is_empty() { self.table.saved_columns() } else { key } {
            let name = backtick(&column.name);
            let Some(value) = self.literal(change, row, column)? else { continue };
            conditions.push(match value_of(change, row, column) {
                Some(Value::Json(json)) => {
                    json_condition(&Layout::for_server(&change.table, None), &name, json)
                }
                _ if column.ty.is_text() => format!(
                    "{name} <=> {value} AND CAST(CONVERT({name} USING utf8mb4) AS BINARY) <=> \
                     {value}"
                ),
                _ => format!("{name} <=> {value}"),
            });
        }
        let side = self.table.entry.side.quoted();
        let sql = format!("SELECT {ROW} FROM {side} WHERE {} LIMIT 1", conditions.join(" AND "));
        self.server.values(&sql).await
    }

    fn assignments(&self, change: &RowChange, row: &Row) -> Result<Vec<String>, Error> {
        let mut assignments = Vec::new();
        for column in self.table.saved_columns() {
            if let Some(value) = self.literal(change, row, column)? {
                assignments.push(format!("{} = {value}", backtick(&column.name)));
            }
        }
        Ok(assignments)
    }

    /// Formats a value as a SQL literal. Only a dropped column may have no value.
    fn literal(
        &self,
        change: &RowChange,
        row: &Row,
        column: &Column,
    ) -> Result<Option<String>, Error> {
        match value_of(change, row, column) {
            Some(Value::Json(json)) => {
                Ok(Some(json_value(&Layout::for_server(&change.table, None), json)))
            }
            Some(value) => {
                let mut literal = String::new();
                push_literal(&mut literal, value, column);
                Ok(Some(literal))
            }
            None if self.table.damage.columns().contains(column) => Ok(None),
            None => Err(self.inexact("a binlog during the DDL is missing a value")),
        }
    }

    fn inexact(&self, why: &str) -> Error {
        DdlUndoError::InexactCopy { table: self.table.name(), why: why.to_owned() }.into()
    }
}
