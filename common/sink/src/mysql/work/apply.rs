//! Writes the statements for the row changes of tables with a key. Records which rows each one
//! changes (its *claim*).

use std::sync::Arc;

use binlog_catalog::{ChangeKind, Column, Row, Value, flag};

use crate::Error;
use crate::dml::batch::KeyedTable;
use crate::dml::key_list::KeyList;
use crate::dml::net_changes::{NetChange, NetChanges};
use crate::dml::ordered_change::OrderedChange;
use crate::dml::placeholder::with_placeholders;
use crate::dml::statement;
use crate::mysql::session::server::Server;
use crate::mysql::work::guard::Guard;
use crate::mysql::work::job::{Job, PlannedJob};
use crate::mysql::work::row_statement::{
    OnDuplicate, RowStatement, SingleRowStatement, check_length,
};
use crate::schedule::Claim;
use crate::sql::layout::Layout;
use crate::sql::names::TableName;

/// Writes statements for one server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StatementWriter<'a> {
    pub(crate) server: &'a Server,
    /// Maximum number of rows in a statement.
    pub(crate) max_rows: usize,
    /// A comment to write into each statement, by which a later run finds it. May be empty.
    pub(crate) run_comment: &'a str,
    /// Whether the caller submits net changes. A delete may then stand for a row that was inserted
    /// and deleted, and never reached the destination.
    pub(crate) gets_net_changes: bool,
}

/// How to write rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteMode {
    /// INSERT of rows that should not exist.
    Insert,
    /// REPLACE, which deletes all rows with the same value in a unique key.
    Replace,
    /// INSERT … ON DUPLICATE KEY UPDATE, which keeps the values of columns that only the
    /// destination has.
    Upsert,
}

/// A statement to which more rows may be appended.
struct OpenStatement<'a> {
    sql: String,
    columns: Vec<usize>,
    last_change: &'a NetChange<'a>,
    conflict_keys: Vec<u64>,
    rows: usize,
    /// See [`RowStatement::deleted_rows`].
    deleted_rows: u64,
}

impl<'a> OpenStatement<'a> {
    fn new(sql: String, columns: Vec<usize>, first_change: &'a NetChange<'a>) -> Self {
        OpenStatement {
            sql,
            columns,
            last_change: first_change,
            conflict_keys: Vec::new(),
            rows: 0,
            deleted_rows: 0,
        }
    }

    /// Records that a row was appended to the SQL. False: the row has no conflict key.
    fn record_row(&mut self, layout: &Layout, change: &'a NetChange<'a>) -> bool {
        self.last_change = change;
        self.rows += 1;
        let row = change.final_row.unwrap_or(change.key_row);
        let is_written = change.final_row.is_some();
        layout.unique_keys.push_conflict_keys(
            &layout.table.table,
            row,
            is_written,
            &mut self.conflict_keys,
        )
    }
}

impl StatementWriter<'_> {
    /// Appends the jobs for one table.
    pub(crate) fn plan_table(
        &self,
        table: &KeyedTable<'_>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        match table {
            KeyedTable::NetChanges(changes) => self.plan_net_changes(changes, jobs),
            KeyedTable::OneByOne(changes) => {
                let Some(first) = changes.first() else { return Ok(()) };
                let claim = Claim::Tables(vec![TableName::of(&first.layout.table)]);
                let statements =
                    changes.iter().map(|c| self.plan_single_change(c)).collect::<Result<_, _>>()?;
                jobs.push((Job::SingleRows(statements), claim));
                Ok(())
            }
        }
    }

    fn plan_net_changes(
        &self,
        changes: &NetChanges<'_>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        let layout = &*changes.layout;
        self.plan_highest_id(changes, jobs)?;
        let first_delete = jobs.len();
        let (new_rows, existing_rows): (Vec<_>, Vec<_>) =
            changes.puts.iter().partition(|put| put.is_new);
        let (upserts, replaces): (Vec<&NetChange<'_>>, Vec<_>) =
            existing_rows.into_iter().partition(|put| put.only_updated && layout.has_extra_columns);
        let mut all_have_keys = self.plan_deletes(layout, &changes.deletes, jobs)?;
        let first_put = jobs.len();
        all_have_keys &= self.plan_puts(layout, &upserts, WriteMode::Upsert, jobs)?;
        all_have_keys &= self.plan_puts(layout, &replaces, WriteMode::Replace, jobs)?;
        all_have_keys &= self.plan_puts(layout, &new_rows, WriteMode::Insert, jobs)?;
        if !all_have_keys {
            // Without conflict keys, the scheduler cannot tell which rows must stay in order. So
            // put fences between four groups: the table's earlier changes, these deletes, these
            // puts, and the table's later changes. Within a group, the order does not matter.
            let name = TableName::of(&layout.table);
            let fence = || (Job::Fence, Claim::Tables(vec![name.clone()]));
            for (_, claim) in jobs.iter_mut().skip(first_delete) {
                *claim = Claim::Rows(name.clone(), Vec::new());
            }
            jobs.push(fence());
            jobs.insert(first_put, fence());
            jobs.insert(first_delete, fence());
        }
        Ok(())
    }

    /// Plans to write the row with the highest AUTO_INCREMENT value, if the batch inserts and
    /// deletes that row. Otherwise the destination's counter would stay below the value, and hand
    /// it out again. The REPLACE is safe: only rows that the batch changes can conflict with it.
    fn plan_highest_id(
        &self,
        changes: &NetChanges<'_>,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<(), Error> {
        let layout = &*changes.layout;
        let has_counter = |column: &Column| column.ty.flag & flag::AUTO_INCREMENT != 0;
        let Some(offset) = layout.table.table.columns.iter().position(has_counter) else {
            return Ok(());
        };
        let id = |row: &Row| match row.get(offset) {
            Some(Some(Value::Int(id))) => i128::from(*id),
            Some(Some(Value::UInt(id))) => i128::from(*id),
            _ => 0,
        };
        let unwritten =
            changes.deletes.iter().filter(|delete| delete.is_new || self.gets_net_changes);
        let Some(delete) = unwritten.max_by_key(|delete| id(delete.key_row)) else { return Ok(()) };
        let written =
            changes.puts.iter().filter_map(|put| put.final_row).map(id).max().unwrap_or(0);
        if id(delete.key_row) > written
            && !layout.has_extra_columns
            && layout.has_all_values(delete.key_row)
        {
            let put = NetChange { final_row: Some(delete.key_row), ..delete.clone() };
            if !self.plan_puts(layout, &[&put], WriteMode::Replace, jobs)?
                && let Some((_, claim)) = jobs.last_mut()
            {
                *claim = Claim::Tables(vec![TableName::of(&layout.table)]);
            }
        }
        Ok(())
    }

    /// Plans deletes. Returns whether all rows have conflict keys.
    fn plan_deletes(
        &self,
        layout: &Layout,
        deletes: &[NetChange<'_>],
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<bool, Error> {
        let mut all_have_keys = true;
        let mut open = None::<(OpenStatement<'_>, KeyList)>;
        for delete in deletes {
            let appended = open.as_mut().is_some_and(|(statement, keys)| {
                !self.is_full(statement, 0) && keys.push(&mut statement.sql, layout, delete.key_row)
            });
            if !appended {
                jobs.extend(self.finish_delete(layout, open.take())?);
            }
            let (statement, _) = open.get_or_insert_with(|| {
                let mut sql = statement::delete_head(self.run_comment, layout);
                let mut keys = KeyList::default();
                keys.push(&mut sql, layout, delete.key_row);
                (OpenStatement::new(sql, Vec::new(), delete), keys)
            });
            if !delete.is_new && !self.gets_net_changes {
                statement.deleted_rows += 1;
            }
            all_have_keys &= statement.record_row(layout, delete);
        }
        jobs.extend(self.finish_delete(layout, open)?);
        Ok(all_have_keys)
    }

    fn finish_delete(
        &self,
        layout: &Layout,
        open: Option<(OpenStatement<'_>, KeyList)>,
    ) -> Result<Option<PlannedJob>, Error> {
        self.finish(
            layout,
            open.map(|(statement, _)| statement),
            KeyList::CLOSING,
            OnDuplicate::Error,
        )
    }

    /// Plans inserts or replaces. Returns whether all rows have conflict keys.
    fn plan_puts(
        &self,
        layout: &Layout,
        puts: &[&NetChange<'_>],
        mode: WriteMode,
        jobs: &mut Vec<PlannedJob>,
    ) -> Result<bool, Error> {
        let mut all_have_keys = true;
        let mut open = None::<OpenStatement<'_>>;
        let verb = if mode == WriteMode::Replace { "REPLACE" } else { "INSERT" };
        let mut values = String::new();
        for put in puts {
            let Some(row) = put.final_row else { continue };
            let columns = layout.columns_with_value(row);
            values.clear();
            statement::push_row(&mut values, layout, &columns, row);
            if open.as_ref().is_some_and(|o| o.columns != columns || self.is_full(o, values.len()))
            {
                jobs.extend(self.finish_put(layout, open.take(), mode)?);
            }
            let statement = open.get_or_insert_with(|| {
                let sql =
                    statement::insert_head_with_comment(verb, self.run_comment, layout, &columns);
                OpenStatement::new(sql, columns, put)
            });
            if statement.rows > 0 {
                statement.sql.push(',');
            }
            statement.sql.push_str(&values);
            all_have_keys &= statement.record_row(layout, put);
        }
        jobs.extend(self.finish_put(layout, open, mode)?);
        Ok(all_have_keys)
    }

    fn is_full(&self, statement: &OpenStatement<'_>, more_bytes: usize) -> bool {
        statement.rows >= self.max_rows
            || statement.sql.len() + more_bytes >= self.server.max_statement_bytes
    }

    fn finish_put(
        &self,
        layout: &Layout,
        open: Option<OpenStatement<'_>>,
        mode: WriteMode,
    ) -> Result<Option<PlannedJob>, Error> {
        let Some(statement) = open else { return Ok(None) };
        let update_clause = statement::update_from_values(layout, &statement.columns);
        let (end, on_duplicate) = match mode {
            WriteMode::Replace => ("", OnDuplicate::Error),
            WriteMode::Upsert => (&*update_clause, OnDuplicate::Error),
            WriteMode::Insert
                if layout.has_extra_columns && !layout.unique_keys.has_more_than_row_key() =>
            {
                ("", OnDuplicate::Update(Arc::from(&*update_clause)))
            }
            WriteMode::Insert => ("", OnDuplicate::Replace),
        };
        self.finish(layout, Some(statement), end, on_duplicate)
    }

    fn finish(
        &self,
        layout: &Layout,
        open: Option<OpenStatement<'_>>,
        end: &str,
        on_duplicate: OnDuplicate,
    ) -> Result<Option<PlannedJob>, Error> {
        let Some(mut open) = open else { return Ok(None) };
        open.sql.push_str(end);
        let location = layout.location_at(open.last_change.commit_ts);
        check_length(&open.sql, &location, self.server.max_packet_bytes)?;
        let statement = RowStatement {
            sql: Arc::new(open.sql),
            location,
            on_duplicate,
            deleted_rows: open.deleted_rows,
        };
        Ok(Some((
            Job::Rows(statement),
            Claim::Rows(TableName::of(&layout.table), open.conflict_keys),
        )))
    }

    /// Writes the condition that finds a row by its key, or by all its values if a key value is
    /// missing.
    fn row_condition(&self, layout: &Layout, row: &Row) -> String {
        if layout.has_key_values(row) {
            return statement::key_condition(layout, row);
        }
        let all_values = statement::equal_row_condition(layout, row);
        if all_values.is_empty() {
            "TRUE LIMIT 1".to_owned()
        } else {
            format!("{all_values} LIMIT 1")
        }
    }

    /// Writes the statement for one change. It keeps the values of columns that only the
    /// destination has.
    fn plan_single_change(&self, change: &OrderedChange<'_>) -> Result<SingleRowStatement, Error> {
        let layout = &*change.layout;
        let table = statement::quoted_table(layout);
        let upsert = |row: &Row| {
            let assignments = statement::assignments(layout, row);
            format!(
                "{} ON DUPLICATE KEY UPDATE {assignments}",
                statement::insert_row("INSERT", layout, row)
            )
        };
        let update = |before: &Row, after: &Row| {
            let assignments = statement::assignments(layout, after);
            format!("UPDATE {table} SET {assignments} WHERE {}", self.row_condition(layout, before))
        };
        let mut if_no_row_changed = None;
        let mut delete_conflicting_rows = None;
        let mut guard = None;
        let sql = match change.kind {
            ChangeKind::Insert(row) if layout.is_guarded() => {
                let row = with_placeholders(layout, row, change.progress_after);
                guard = Some(Guard::new(layout, &row, &row, self.run_comment));
                if_no_row_changed = Some(statement::insert_row("INSERT", layout, &row));
                delete_conflicting_rows = statement::delete_conflicting_rows(layout, &row, &row);
                update(&row, &row)
            }
            ChangeKind::Insert(row) => {
                let row = with_placeholders(layout, row, change.progress_after);
                if layout.has_extra_columns {
                    delete_conflicting_rows =
                        statement::delete_conflicting_rows(layout, &row, &row);
                    upsert(&row)
                } else {
                    statement::insert_row("REPLACE", layout, &row)
                }
            }
            ChangeKind::Delete(row) => {
                format!("DELETE FROM {table} WHERE {}", self.row_condition(layout, row))
            }
            ChangeKind::Update { before, after } => {
                if layout.has_key_values(before) {
                    // If the sink repeats this update after a crash, a later change may have
                    // deleted the row or changed its key. In that case, insert the row. The sink
                    // will repeat the later change, too.
                    if layout.is_guarded() {
                        guard = Some(Guard::new(layout, before, after, self.run_comment));
                        if_no_row_changed = Some(statement::insert_row("INSERT", layout, after));
                    } else {
                        if_no_row_changed = Some(upsert(after));
                    }
                    delete_conflicting_rows =
                        statement::delete_conflicting_rows(layout, before, after);
                }
                update(before, after)
            }
        };
        let with_comment = |sql: String| Arc::new(format!("{}{sql}", self.run_comment));
        let statement = SingleRowStatement {
            sql: with_comment(sql),
            location: layout.location_at(change.commit_ts),
            if_no_row_changed: if_no_row_changed.map(with_comment),
            delete_conflicting_rows: delete_conflicting_rows.map(with_comment),
            logs_displaced_rows: layout.lacks_changes,
            guard,
        };
        let others = [&statement.if_no_row_changed, &statement.delete_conflicting_rows];
        for sql in std::iter::once(&statement.sql).chain(others.into_iter().flatten()) {
            check_length(sql, &statement.location, self.server.max_packet_bytes)?;
        }
        Ok(statement)
    }
}
