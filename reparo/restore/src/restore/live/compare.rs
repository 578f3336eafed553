//! Compares sampled rows with the downstream.

use std::cmp::Reverse;
use std::time::Duration;

use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use binlog_sink::{Error as SinkError, RowPattern, row_counts};
use binlog_sql_client::Session;
use binlog_types::local_time;
use tokio::time::Instant;

use super::sample::{MIN_ROWS, Sample};
use super::table::{RowState, SampledRow, SampledTable};

pub(super) const ROWS_PER_QUERY: usize = 16;
/// Rows per query for a keyless table. Each query is a full table scan, so fewer queries are
/// faster.
const KEYLESS_ROWS_PER_QUERY: usize = MIN_ROWS;
pub(super) const MAX_DIFFERENCES: usize = 3;
/// The time limit for comparing further rows. The first [`MIN_ROWS`] rows of each table are always
/// compared.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// Describes destination rows that match none of their states in the range. If `continues_restore`
/// is set, the destination is expected to hold the result of the previous restore.
pub(super) async fn find_differences(
    session: &mut Session,
    sample: &Sample,
    continues_restore: bool,
    masks: &Masks,
) -> Result<Vec<String>, SinkError> {
    let mut tables: Vec<(&String, &SampledTable)> = sample.tables.iter().collect();
    tables.sort_by_key(|(name, _)| *name);
    let mut differences = Vec::new();
    for (_, table) in &tables {
        let rows: Vec<&SampledRow> = table.rows.values().take(MIN_ROWS).collect();
        compare_rows(session, table, &rows, continues_restore, masks, &mut differences).await?;
        if differences.len() >= MAX_DIFFERENCES {
            return Ok(differences);
        }
    }
    let deadline = Instant::now() + TIME_LIMIT;
    for (name, table) in tables {
        let rows: Vec<&SampledRow> = table.rows.values().skip(MIN_ROWS).collect();
        for chunk in rows.chunks(MIN_ROWS) {
            if Instant::now() > deadline {
                tracing::info!(
                    table = name,
                    "compared only a part of the changed rows, to save time"
                );
                return Ok(differences);
            }
            compare_rows(session, table, chunk, continues_restore, masks, &mut differences).await?;
            if differences.len() >= MAX_DIFFERENCES {
                return Ok(differences);
            }
        }
    }
    Ok(differences)
}

async fn compare_rows(
    session: &mut Session,
    table: &SampledTable,
    rows: &[&SampledRow],
    continues_restore: bool,
    masks: &Masks,
    differences: &mut Vec<String>,
) -> Result<(), SinkError> {
    let result = match table.version.key {
        Some(_) => compare_keyed(session, table, rows, masks, differences).await,
        None => compare_keyless(session, table, rows, continues_restore, masks, differences).await,
    };
    match result {
        Err(error) if !error.is_retryable() => {
            let schema = &table.version.table.schema;
            let name = &table.version.table.table.name;
            differences.push(format!("{schema}.{name} cannot be compared: {error}"));
            Ok(())
        }
        result => result,
    }
}

async fn compare_keyed(
    session: &mut Session,
    table: &SampledTable,
    rows: &[&SampledRow],
    masks: &Masks,
    differences: &mut Vec<String>,
) -> Result<(), SinkError> {
    for chunk in rows.chunks(ROWS_PER_QUERY) {
        if have_known_states(session, table, chunk).await? {
            continue;
        }
        for row in chunk {
            if differences.len() < MAX_DIFFERENCES
                && !have_known_states(session, table, std::slice::from_ref(row)).await?
            {
                differences.push(describe_mismatch(table, row, masks));
            }
        }
    }
    Ok(())
}

/// Whether every row in the destination matches one of its known states. A row may be missing only
/// if `may_be_absent` is set. The server compares the values.
pub(super) async fn have_known_states(
    session: &mut Session,
    table: &SampledTable,
    rows: &[&SampledRow],
) -> Result<bool, SinkError> {
    let definition = &table.version.table;
    let keys: Vec<_> =
        rows.iter().filter_map(|row| row.states.first()).map(|state| &state.values).collect();
    let required = rows.iter().filter(|row| !row.may_be_absent);
    let required_keys: Vec<_> =
        required.filter_map(|row| row.states.first()).map(|state| &state.values).collect();
    let existing = row_counts::count_by_key(session, definition, &keys).await?;
    if existing > 0 {
        // Fast path: the rows usually still have their states from before the range, so check these
        // states first.
        let first_states = rows.iter().filter_map(|row| row.states.first());
        let patterns: Vec<RowPattern<'_>> = first_states.map(RowState::pattern).collect();
        if row_counts::count_matching(session, definition, &patterns).await? != existing {
            let states = rows.iter().flat_map(|row| &row.states);
            let patterns: Vec<RowPattern<'_>> = states.map(RowState::pattern).collect();
            if row_counts::count_matching(session, definition, &patterns).await? != existing {
                return Ok(false);
            }
        }
    }
    let existing_required = match required_keys.len() {
        0 => 0,
        count if count == rows.len() => existing,
        _ => row_counts::count_by_key(session, definition, &required_keys).await?,
    };
    Ok(existing_required >= required_keys.len() as u64)
}

/// Compares the rows of a keyless table by counting their copies.
///
/// - Copies that the range deletes must exist.
/// - Rows that the range inserts may already exist, because the table allows duplicates. We still
///   report them if the range only inserts and at least half of the rows exist. That indicates an
///   earlier restore or a live destination. If the range creates the table, we report any such row.
async fn compare_keyless(
    session: &mut Session,
    table: &SampledTable,
    rows: &[&SampledRow],
    continues_restore: bool,
    masks: &Masks,
    differences: &mut Vec<String>,
) -> Result<(), SinkError> {
    for chunk in rows.chunks(KEYLESS_ROWS_PER_QUERY) {
        // The server counts a row only for the first pattern that it matches. Patterns with fewer
        // values match more rows, so put them last.
        let mut chunk = chunk.to_vec();
        chunk.sort_by_key(|row| {
            Reverse(row.states.first().map_or(0, RowState::compared_value_count))
        });
        let patterns: Vec<RowPattern<'_>> = chunk
            .iter()
            .filter_map(|row| row.states.first())
            .map(|state| state.pattern())
            .collect();
        let copies = row_counts::count_copies(session, &table.version.table, &patterns).await?;
        let counted_rows = || chunk.iter().zip(&copies);
        for (row, copies) in counted_rows()
            .filter(|(row, copies)| row.required_copies > **copies && !table.created_in_range)
        {
            if differences.len() < MAX_DIFFERENCES {
                differences.push(format!(
                    "{}: the range deletes {} copies of this row, but the downstream has {copies}",
                    describe(table, row, masks),
                    row.required_copies
                ));
            }
        }
        let only_inserts =
            table.created_in_range || chunk.iter().all(|row| row.required_copies == 0);
        let is_comparable =
            |row: &SampledRow| row.states.iter().all(|state| state.has_all_values(&table.version));
        let inserted: Vec<_> =
            counted_rows().filter(|(row, _)| row.added_copies > 0 && is_comparable(row)).collect();
        let existing: Vec<_> = inserted
            .iter()
            .filter(|(row, copies)| **copies >= row.added_copies.unsigned_abs())
            .collect();
        if only_inserts
            && !continues_restore
            && (table.created_in_range || 2 * existing.len() >= inserted.len())
            && let Some((row, _)) = existing.first()
            && differences.len() < MAX_DIFFERENCES
        {
            differences.push(format!(
                "{}: the range inserts this row, but the downstream already has it",
                describe(table, row, masks)
            ));
        }
    }
    Ok(())
}

pub(super) fn describe_mismatch(table: &SampledTable, row: &SampledRow, masks: &Masks) -> String {
    let first_change = row.first_change;
    let row = describe(table, row, masks);
    let time = local_time(first_change.ts());
    format!(
        "{row} matches no version of the row in the binlogs (first change at {first_change}, \
         {time})"
    )
}

fn describe(table: &SampledTable, row: &SampledRow, masks: &Masks) -> String {
    let definition = &table.version.table;
    let values = row.states.first().map(|state| {
        key_text(table.version.key.as_deref(), &definition.table, &state.values, masks)
    });
    format!("{}.{} {}", definition.schema, definition.table.name, values.unwrap_or_default())
}
