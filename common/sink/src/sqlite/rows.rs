//! Writes rows to a SQLite file with multi-row statements.

use binlog_catalog::{ChangeKind, IndexColumn, Row};
use binlog_sql_client::names::{double_quote, sqlite_table};
use binlog_types::CommitTs;
use sqlx::query::Query;
use sqlx::sqlite::{Sqlite, SqliteArguments, SqliteConnection};
use sqlx::{AssertSqlSafe, Row as _};

use super::search_index;
use super::value::bind;
use crate::Error;
use crate::ddl::row_id;
use crate::dml::batch::{Batch, KeyedTable};
use crate::dml::copy_counts::{CopyCount, net_copy_counts};
use crate::dml::net_changes::NetChange;
use crate::dml::ordered_change::OrderedChange;
use crate::dml::placeholder::with_placeholders;
use crate::doubts::{Copies, Doubts};
use crate::sql::layout::Layout;
use crate::sql::pattern::RowPattern;

/// Maximum number of bound values in a statement. SQLite's own limit is 32,766.
const MAX_BOUND_VALUES: usize = 4000;

/// Applies a batch. Must run in a transaction.
pub(super) async fn apply_batch(
    connection: &mut SqliteConnection,
    doubts: &Doubts,
    batch: &Batch<'_>,
) -> Result<(), Error> {
    for table in &batch.keyed {
        match table {
            KeyedTable::NetChanges(changes) => {
                delete_rows(connection, &changes.layout, &changes.deletes).await?;
                insert_or_replace(connection, &changes.layout, &changes.puts).await?;
            }
            KeyedTable::OneByOne(changes) => apply_one_by_one(connection, doubts, changes).await?,
        }
    }
    let indexes = search_index::create(connection, &batch.keyless).await?;
    match net_copy_counts(&batch.keyless) {
        None => apply_one_by_one(connection, doubts, &batch.keyless).await?,
        Some(counts) => {
            for count in &counts {
                insert_or_delete_copies(connection, doubts, count).await?;
            }
        }
    }
    search_index::remove(connection, indexes).await
}

async fn insert_or_delete_copies(
    connection: &mut SqliteConnection,
    doubts: &Doubts,
    count: &CopyCount<'_>,
) -> Result<(), Error> {
    let layout = &*count.layout;
    let row = count.row;
    let copies = count.difference.unsigned_abs();
    if count.difference > 0 {
        let columns = layout.columns_with_value(row);
        let sql = insert_statement("INSERT", layout, &columns, 1);
        for _ in 0..copies {
            let result =
                execute(connection, layout, count.commit_ts, &sql, &[(&columns, row)]).await;
            skip_collision(doubts, layout, count.commit_ts, result)?;
        }
        return Ok(());
    }
    let (condition, columns) = row_condition(layout, row, copies);
    let sql = format!("DELETE FROM {} WHERE {condition}", quoted_table(layout));
    let deleted = execute(connection, layout, count.commit_ts, &sql, &[(&columns, row)]).await?;
    let location = layout.location_at(count.commit_ts);
    doubts.check_copies(&location, "delete", Copies { expected: copies, found: deleted }, &sql)
}

/// Turns the collision of a keyless row into no changed row, if a suspect flag explains it.
fn skip_collision(
    doubts: &Doubts,
    layout: &Layout,
    commit_ts: CommitTs,
    result: Result<u64, Error>,
) -> Result<u64, Error> {
    let collides = layout.key_offsets.is_none() && result.as_ref().is_err_and(is_duplicate);
    if collides && doubts.accept_collision(&layout.location_at(commit_ts)) { Ok(0) } else { result }
}

fn quoted_table(layout: &Layout) -> String {
    sqlite_table(&layout.table.schema, &layout.table.table.name)
}

fn quoted_column(layout: &Layout, offset: usize) -> String {
    layout.column(offset).map(|c| double_quote(&c.name)).unwrap_or_default()
}

fn quoted_columns(layout: &Layout, columns: &[usize]) -> String {
    columns.iter().map(|offset| quoted_column(layout, *offset)).collect::<Vec<_>>().join(",")
}

/// Returns `(?,?),(?,?)`.
fn placeholders(rows: usize, columns: usize) -> String {
    let row_placeholders = format!("({})", vec!["?"; columns].join(","));
    vec![row_placeholders; rows].join(",")
}

type BoundQuery<'q> = Query<'q, Sqlite, SqliteArguments>;

fn bind_columns<'q>(
    mut query: BoundQuery<'q>,
    layout: &Layout,
    columns: &[usize],
    row: &Row,
) -> BoundQuery<'q> {
    for offset in columns {
        if let Some(column) = layout.column(*offset) {
            query = bind(query, row.get(*offset).and_then(Option::as_ref), column);
        }
    }
    query
}

/// Runs a statement with the values of these columns and rows. Returns the number of changed rows.
pub(crate) async fn execute<C: AsRef<[usize]>>(
    connection: &mut SqliteConnection,
    layout: &Layout,
    commit_ts: CommitTs,
    sql: &str,
    values: &[(C, &Row)],
) -> Result<u64, Error> {
    let mut query = sqlx::query(AssertSqlSafe(sql.to_owned()));
    for (columns, row) in values {
        query = bind_columns(query, layout, columns.as_ref(), row);
    }
    let result = query.execute(connection).await.map(|done| done.rows_affected());
    result.map_err(|source| Error::statement(&layout.location_at(commit_ts), sql, source))
}

async fn delete_rows(
    connection: &mut SqliteConnection,
    layout: &Layout,
    deletes: &[NetChange<'_>],
) -> Result<(), Error> {
    let key = layout.key_offsets.clone().unwrap_or_default();
    for chunk in deletes.chunks((MAX_BOUND_VALUES / key.len().max(1)).max(1)) {
        let Some(last) = chunk.last() else { continue };
        let names = quoted_columns(layout, &key);
        let placeholders = placeholders(chunk.len(), key.len());
        let sql = format!(
            "DELETE FROM {} WHERE ({names}) IN (VALUES {placeholders})",
            quoted_table(layout)
        );
        let values: Vec<_> = chunk.iter().map(|delete| (&key, delete.key_row)).collect();
        execute(connection, layout, last.commit_ts, &sql, &values).await?;
    }
    Ok(())
}

async fn insert_or_replace(
    connection: &mut SqliteConnection,
    layout: &Layout,
    puts: &[NetChange<'_>],
) -> Result<(), Error> {
    let max_rows = (MAX_BOUND_VALUES / layout.written_columns.len().max(1)).max(1);
    let rows: Vec<(CommitTs, &Row)> =
        puts.iter().filter_map(|put| Some((put.commit_ts, put.final_row?))).collect();
    let columns_of = |row: &(CommitTs, &Row)| layout.columns_with_value(row.1);
    for chunk in rows.chunk_by(|a, b| columns_of(a) == columns_of(b)) {
        let Some(columns) = chunk.first().map(columns_of) else { continue };
        for chunk in chunk.chunks(max_rows) {
            let Some((commit_ts, _)) = chunk.last() else { continue };
            let sql = insert_statement("INSERT OR REPLACE", layout, &columns, chunk.len());
            let values: Vec<_> = chunk.iter().map(|(_, row)| (&columns, *row)).collect();
            execute(connection, layout, *commit_ts, &sql, &values).await?;
        }
    }
    Ok(())
}

/// Inserts rows that the table does not have yet.
pub(crate) async fn insert(
    connection: &mut SqliteConnection,
    layout: &Layout,
    columns: &[usize],
    rows: &[Row],
) -> Result<(), Error> {
    for chunk in rows.chunks(MAX_BOUND_VALUES.checked_div(columns.len()).unwrap_or(1).max(1)) {
        let sql = insert_statement("INSERT", layout, columns, chunk.len());
        let values: Vec<_> = chunk.iter().map(|row| (columns, row)).collect();
        execute(connection, layout, CommitTs::ZERO, &sql, &values).await?;
    }
    Ok(())
}

fn insert_statement(verb: &str, layout: &Layout, columns: &[usize], rows: usize) -> String {
    if columns.is_empty() {
        return format!("{verb} INTO {} DEFAULT VALUES", quoted_table(layout));
    }
    let names = quoted_columns(layout, columns);
    let placeholders = placeholders(rows, columns.len());
    format!("{verb} INTO {} ({names}) VALUES {placeholders}", quoted_table(layout))
}

/// Applies changes in their order. In a keyless table, each must change exactly one row.
async fn apply_one_by_one(
    connection: &mut SqliteConnection,
    doubts: &Doubts,
    changes: &[OrderedChange<'_>],
) -> Result<(), Error> {
    for change in changes {
        let layout = &*change.layout;
        if layout.is_guarded()
            && let ChangeKind::Insert(before @ after) | ChangeKind::Update { before, after } =
                change.kind
        {
            write_guarded(connection, doubts, change, before, after).await?;
            continue;
        }
        let table = quoted_table(layout);
        let has_key = layout.key_offsets.is_some();
        let inserted;
        let (action, sql, values) = match change.kind {
            ChangeKind::Insert(row) => {
                inserted = with_placeholders(layout, row, change.progress_after);
                let columns = layout.columns_with_value(&inserted);
                let verb = if has_key { "INSERT OR REPLACE" } else { "INSERT" };
                ("insert", insert_statement(verb, layout, &columns, 1), vec![(columns, &inserted)])
            }
            ChangeKind::Delete(row) => {
                let (condition, columns) = row_condition(layout, row, 1);
                ("delete", format!("DELETE FROM {table} WHERE {condition}"), vec![(columns, row)])
            }
            ChangeKind::Update { before, after } => {
                let columns = layout.columns_with_value(after);
                let assignments = equations(layout, &columns).join(",");
                let (condition, condition_columns) = row_condition(layout, before, 1);
                // In a table with a key, replace rows that conflict. They are older states of other
                // rows.
                let verb = if has_key { "UPDATE OR REPLACE" } else { "UPDATE" };
                let sql = format!("{verb} {table} SET {assignments} WHERE {condition}");
                ("update", sql, vec![(columns, after), (condition_columns, before)])
            }
        };
        let result = execute(connection, layout, change.commit_ts, &sql, &values).await;
        let changed_rows = skip_collision(doubts, layout, change.commit_ts, result)?;
        if !has_key {
            doubts.check_copies(
                &layout.location_at(change.commit_ts),
                action,
                Copies { expected: 1, found: changed_rows },
                &sql,
            )?;
        } else if changed_rows == 0
            && let ChangeKind::Update { before, after } = change.kind
            && layout.has_key_values(before)
        {
            // The row is missing. With `late_rows`, changes can be replayed, and another row may
            // have replaced this one. Insert it again.
            let row = with_placeholders(layout, after, change.progress_after);
            let columns = layout.columns_with_value(&row);
            let sql = insert_statement("INSERT OR REPLACE", layout, &columns, 1);
            execute(connection, layout, change.commit_ts, &sql, &[(columns, &row)]).await?;
        }
    }
    Ok(())
}

/// Returns `"a" = ?` for each column.
fn equations(layout: &Layout, columns: &[usize]) -> Vec<String> {
    columns.iter().map(|offset| format!("{} = ?", quoted_column(layout, *offset))).collect()
}

/// Writes a row without REPLACE: see [`Layout::is_guarded`]. For an insert, `before` is `after`.
async fn write_guarded(
    connection: &mut SqliteConnection,
    doubts: &Doubts,
    change: &OrderedChange<'_>,
    before: &Row,
    after: &Row,
) -> Result<(), Error> {
    let layout = &*change.layout;
    let location = layout.location_at(change.commit_ts);
    let offsets = |key: &[IndexColumn]| Vec::from_iter(key.iter().map(|column| column.offset));
    // A row that collides in a key of the source is outdated, and goes without a report.
    let mut keys = Vec::from_iter(layout.unique_keys.key_columns().map(|key| (None, offsets(key))));
    keys.extend(layout.displacing_indexes().iter().map(|(name, key)| (Some(*name), offsets(key))));
    keys.retain(|(_, key)| key.iter().all(|at| layout.column(*at).is_some_and(|c| c.is_visible())));
    for (own_index, key) in keys {
        match update_or_insert(connection, change, before, after).await {
            Err(error) if is_duplicate(&error) => {}
            result => return result,
        }
        let (same_row, row_key) = row_condition(layout, before, 1);
        let literal = |offset: &usize| format!("quote({})", quoted_column(layout, *offset));
        let sql = format!(
            "DELETE FROM {} WHERE {} AND NOT ({same_row}) RETURNING {}",
            quoted_table(layout),
            equations(layout, &key).join(" AND "),
            Vec::from_iter(layout.written_columns.iter().map(literal)).join(",")
        );
        let with_statement = |source| Error::statement(&location, &sql, source);
        let query = bind_columns(sqlx::query(AssertSqlSafe(sql.clone())), layout, &key, after);
        let query = bind_columns(query, layout, &row_key, before);
        for row in query.fetch_all(&mut *connection).await.map_err(with_statement)? {
            let Some(index) = own_index else { continue };
            let text = |at| row.try_get_unchecked::<&[u8], usize>(at).map(String::from_utf8_lossy);
            let values: Result<Vec<_>, _> = (0..row.len()).map(text).collect();
            doubts.add_displaced_row(&location, index, &values.map_err(with_statement)?.join(","));
        }
    }
    update_or_insert(connection, change, before, after).await
}

fn is_duplicate(error: &Error) -> bool {
    let answer = error.statement_error().and_then(sqlx::Error::as_database_error);
    answer.is_some_and(|answer| answer.is_unique_violation())
}

/// OR ABORT overrides an ON CONFLICT clause in the table's definition.
async fn update_or_insert(
    connection: &mut SqliteConnection,
    change: &OrderedChange<'_>,
    before: &Row,
    after: &Row,
) -> Result<(), Error> {
    let layout = &*change.layout;
    let has_key = layout.has_key_values(before);
    if has_key || matches!(change.kind, ChangeKind::Update { .. }) {
        let columns = layout.columns_with_value(after);
        let assignments = equations(layout, &columns).join(",");
        let (condition, key) = row_condition(layout, before, 1);
        let table = quoted_table(layout);
        let sql = format!("UPDATE OR ABORT {table} SET {assignments} WHERE {condition}");
        let values = [(columns, after), (key, before)];
        if execute(connection, layout, change.commit_ts, &sql, &values).await? > 0 || !has_key {
            return Ok(());
        }
    }
    let row = with_placeholders(layout, after, change.progress_after);
    let columns = layout.columns_with_value(&row);
    let sql = insert_statement("INSERT OR ABORT", layout, &columns, 1);
    execute(connection, layout, change.commit_ts, &sql, &[(columns, &row)]).await.map(drop)
}

/// Counts the rows that match at least one of `patterns`.
pub(crate) async fn count_matching(
    connection: &mut SqliteConnection,
    layout: &Layout,
    patterns: &[RowPattern<'_>],
) -> Result<u64, Error> {
    let max_rows = (MAX_BOUND_VALUES / layout.written_columns.len().max(1)).max(1);
    let mut found = 0;
    for chunk in patterns.chunks(max_rows) {
        let condition = |pattern: &RowPattern<'_>| {
            let same_values =
                equal_values_condition(layout, &layout.columns_with_value(pattern.values));
            format!("({same_values}{})", pattern.sqlite_lengths(layout))
        };
        let conditions: Vec<String> = chunk.iter().map(condition).collect();
        let sql = format!(
            "SELECT COUNT(*) FROM {} WHERE {}",
            quoted_table(layout),
            conditions.join(" OR ")
        );
        let mut query = sqlx::query(AssertSqlSafe(sql.clone()));
        for pattern in chunk {
            query = bind_columns(
                query,
                layout,
                &layout.columns_with_value(pattern.values),
                pattern.values,
            );
        }
        let with_statement = &binlog_sql_client::Error::in_statement(&sql);
        let row = query.fetch_one(&mut *connection).await.map_err(with_statement)?;
        found += u64::try_from(row.try_get::<i64, _>(0).map_err(with_statement)?).unwrap_or(0);
    }
    Ok(found)
}

/// Writes the condition that finds rows by the bound values of these columns.
fn equal_values_condition(layout: &Layout, columns: &[usize]) -> String {
    if columns.is_empty() {
        return "1".to_owned();
    }
    let conditions =
        columns.iter().map(|offset| format!("{} IS ?", quoted_column(layout, *offset)));
    conditions.collect::<Vec<_>>().join(" AND ")
}

/// Writes the condition that finds `copies` copies of a row. Also returns the columns whose values
/// must be bound to it.
fn row_condition(layout: &Layout, row: &Row, copies: u64) -> (String, Vec<usize>) {
    match &layout.key_offsets {
        Some(key) if layout.has_key_values(row) => {
            (equal_values_condition(layout, key), key.clone())
        }
        // The table has no key, or the row has no values for it.
        _ => {
            let table = quoted_table(layout);
            let columns = layout.columns_with_value(row);
            let id = row_id(&layout.table.table).unwrap_or("rowid");
            let same_values = equal_values_condition(layout, &columns);
            (
                format!("{id} IN (SELECT {id} FROM {table} WHERE {same_values} LIMIT {copies})"),
                columns,
            )
        }
    }
}
