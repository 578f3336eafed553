//! Counts the downstream rows that match given values. Check and undo use this to compare rows
//! without fetching them.

use binlog_catalog::{Row, TableRef, Value};
use binlog_sql_client::{DbKind, Session};

use crate::Error;
use crate::dml::statement;
use crate::sql::fingerprints::Fingerprints;
use crate::sql::json;
use crate::sql::layout::Layout;
use crate::sql::pattern::{self, RowPattern};
use crate::sqlite::rows;

pub use crate::sql::pattern::{copy_counts, only_keys};

/// The query of [`count_matching`] for a server.
pub fn count_any_query(table: &TableRef, kind: DbKind, patterns: &[RowPattern<'_>]) -> String {
    pattern::count_any_query(&Layout::new(table).with_kind(kind), patterns)
}

/// The query of [`count_copies`] for a server. [`copy_counts`] reads its result.
pub fn count_copies_query(table: &TableRef, kind: DbKind, patterns: &[RowPattern<'_>]) -> String {
    pattern::count_copies_query(&Layout::new(table).with_kind(kind), patterns)
}

/// Counts the rows of `table` that equal one of `rows`, byte for byte. Skips columns without a
/// value in `rows`.
pub async fn count_equal(
    session: &mut Session,
    table: &TableRef,
    rows: &[&Row],
) -> Result<u64, Error> {
    let patterns: Vec<RowPattern<'_>> = rows.iter().map(|row| RowPattern::from(*row)).collect();
    count_matching(session, table, &patterns).await
}

/// Counts the rows of `table` that match at least one of `patterns`.
pub async fn count_matching(
    session: &mut Session,
    table: &TableRef,
    patterns: &[RowPattern<'_>],
) -> Result<u64, Error> {
    let layout = Layout::new(table).with_kind(session.kind());
    if let Some(connection) = session.sqlite_connection() {
        return rows::count_matching(connection, &layout, patterns).await;
    }
    Ok(session.fetch_number(&pattern::count_any_query(&layout, patterns)).await?)
}

/// Counts the matching rows of `table` for each pattern. On a server, a single scan counts all
/// patterns, so a row counts only toward the first pattern that it matches.
pub async fn count_copies(
    session: &mut Session,
    table: &TableRef,
    patterns: &[RowPattern<'_>],
) -> Result<Vec<u64>, Error> {
    let layout = Layout::new(table).with_kind(session.kind());
    if let Some(connection) = session.sqlite_connection() {
        let mut copies = vec![0; patterns.len()];
        for (copies, pattern) in copies.iter_mut().zip(patterns) {
            *copies =
                rows::count_matching(connection, &layout, std::slice::from_ref(pattern)).await?;
        }
        return Ok(copies);
    }
    let rows = session.fetch_texts(&pattern::count_copies_query(&layout, patterns)).await?;
    Ok(copy_counts(patterns.len(), rows))
}

/// For each row in `rows_to_find`, counts the other rows of `table` with the same values in the
/// columns at `offsets`. The server compares the values as a unique index would. A table row counts
/// only toward its first match in `rows_to_find`. Not for SQLite.
pub async fn count_by_columns(
    session: &mut Session,
    table: &TableRef,
    offsets: &[usize],
    rows_to_find: &[&Row],
) -> Result<Vec<u64>, Error> {
    let layout = Layout::new(table).with_kind(session.kind());
    let condition = |row: &&Row| {
        let same_values = statement::columns_condition(&layout, offsets, row);
        match layout.key_offsets {
            Some(_) => {
                format!("{same_values} AND NOT ({})", statement::key_condition(&layout, row))
            }
            None => same_values,
        }
    };
    let conditions: Vec<String> = rows_to_find.iter().map(condition).collect();
    let table = statement::quoted_table(&layout);
    let any = pattern::any_condition(&layout, offsets, rows_to_find.iter().copied(), &conditions);
    let sql = pattern::count_query(&table, conditions.iter().map(String::as_str), &any);
    let rows = session.fetch_texts(&sql).await?;
    Ok(copy_counts(rows_to_find.len(), rows))
}

/// Counts the rows of `table` that have the same key as one of `rows`, byte for byte.
pub async fn count_by_key(
    session: &mut Session,
    table: &TableRef,
    rows: &[&Row],
) -> Result<u64, Error> {
    let keys = only_keys(&table.table, rows);
    count_equal(session, table, &keys.iter().collect::<Vec<_>>()).await
}

/// Counts the copies of each of `rows` in a keyless table. A server counts them by fingerprint, in
/// one scan. A row is recounted by its values if it has no fingerprint, or if
/// `is_expected(index, count)` is false.
pub async fn count_keyless(
    session: &mut Session,
    table: &TableRef,
    rows: &[&Row],
    is_expected: impl Fn(usize, u64) -> bool,
) -> Result<Vec<u64>, Error> {
    const ROWS_PER_QUERY: usize = 100;
    let layout = Layout::new(table).with_kind(session.kind());
    let mut counts = vec![None; rows.len()];
    if let Some(prints) = Fingerprints::new(&layout, rows) {
        counts = prints.counts(&session.fetch_texts(&prints.count_query()).await?);
    }
    let is_unsure = |index: &usize| counts[*index].is_none_or(|count| !is_expected(*index, count));
    let unsure: Vec<usize> = (0..rows.len()).filter(is_unsure).collect();
    for indexes in unsure.chunks(ROWS_PER_QUERY) {
        let patterns: Vec<RowPattern<'_>> =
            indexes.iter().map(|index| rows[*index].into()).collect();
        let found = count_copies(session, table, &patterns).await?;
        for ((&index, pattern), mut count) in indexes.iter().zip(&patterns).zip(found) {
            let has_json = pattern.values.iter().any(|value| matches!(value, Some(Value::Json(_))));
            if has_json && !is_expected(index, count) {
                count = count_alone(session, &layout, *pattern, |count| is_expected(index, count))
                    .await?;
            }
            counts[index] = Some(count);
        }
    }
    Ok(counts.into_iter().flatten().collect())
}

/// Counts the copies of one row with JSON values. Servers treat `1` and `1.0` as equal, so an
/// unexpected count is retried with a condition on the JSON types.
async fn count_alone(
    session: &mut Session,
    layout: &Layout,
    pattern: RowPattern<'_>,
    is_expected: impl Fn(u64) -> bool,
) -> Result<u64, Error> {
    let count = count_matching(session, &layout.table, &[pattern]).await?;
    if is_expected(count) {
        return Ok(count);
    }
    let Some(same_types) = json::same_types(layout, pattern.values) else {
        return Ok(count);
    };
    let sql = format!("{} AND {same_types}", pattern::count_any_query(layout, &[pattern]));
    Ok(session.fetch_number(&sql).await?)
}
