//! Describes the accidents in `reparo activity`, and determines which have already been undone.

use std::fmt;

use binlog_anomaly::{Accident, Detector, Undone};
use binlog_catalog::{Event, Row, Table, TableFilter};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_range::{CheckedRange, RowKey, Selection};
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_types::{Range, local_time};

/// The maximum number of accidents to print, and to look up in the index. The newest are chosen.
pub(super) const MAX_ACCIDENTS: usize = 10;

/// Reads the later changes of each accident's sampled rows, so that `detector` can tell whether the
/// accident was undone. This is needed if the pumps sent only counts for a part of the range.
pub(crate) async fn follow_samples(
    detector: &mut Detector,
    source: &CheckedRange,
    context: &Context,
) -> Result<(), Error> {
    let mut searches = Vec::new();
    for (after, table, rows) in detector.lost_rows() {
        let name = (table.schema.to_string(), table.table.name.clone());
        let tables = TableFilter::new(&[], &[name], &[], &[]).unwrap_or_default();
        let keys: Option<Vec<RowKey>> =
            rows.into_iter().map(|row| key_of(&table.table, row)).collect();
        searches.push((
            Range { after, ..source.range },
            Selection { tables, keys: keys.unwrap_or_default(), counting: None },
        ));
    }
    searches.sort_by_key(|(range, _)| range.after);
    for (range, selection) in
        searches.into_iter().rev().filter(|(range, _)| !range.is_empty()).take(MAX_ACCIDENTS)
    {
        let mut reader =
            source.feed.open_selective_reader(range, selection.tables.clone(), selection).await?;
        let follow = |event: &Event| {
            let has_restored = matches!(event, Event::Transaction(txn) if detector.follow(txn) > 0);
            // Stop reading once all sampled rows of this accident are back.
            Ok(!has_restored
                || detector.lost_rows().any(|(commit_ts, ..)| commit_ts == range.after))
        };
        read_events(range, &mut reader, "looking for an undo", context, follow).await?;
    }
    Ok(())
}

fn key_of(table: &Table, row: &Row) -> Option<RowKey> {
    let text = |offset: usize| row.get(offset)?.as_ref()?.to_text(table.columns.get(offset)?);
    Some(RowKey {
        columns: Vec::new(),
        values: table.key_columns()?.into_iter().map(text).collect::<Option<_>>()?,
    })
}

/// Prints the newest accidents.
pub(crate) fn write(f: &mut fmt::Formatter<'_>, accidents: &[Accident]) -> fmt::Result {
    let (earlier, shown) = accidents.split_at(accidents.len().saturating_sub(MAX_ACCIDENTS));
    if shown.is_empty() {
        return Ok(());
    }
    match earlier.len() {
        0 => writeln!(f, "possible accidents:")?,
        count => writeln!(f, "possible accidents (-format json has {count} earlier ones):")?,
    }
    for accident in shown {
        let commit_ts = accident.record.commit_ts;
        let time = local_time(commit_ts.ts());
        writeln!(f, "  {time}  commit_ts {commit_ts}  {}", describe(accident))?;
    }
    Ok(())
}

/// Returns a text such as `DELETE of 500 rows in shop.orders`.
pub(super) fn describe(accident: &Accident) -> String {
    let Accident { kind, table, rows, undone, .. } = accident;
    let what = kind.name().replace('_', " ").to_uppercase();
    let rows =
        if kind.can_be_undone() { format!(" of {}", counted(*rows, "row")) } else { String::new() };
    format!("{what}{rows} in {table}{}", undone_suffix(*undone))
}

pub(super) fn undone_suffix(undone: Undone) -> &'static str {
    match undone {
        Undone::No => "",
        Undone::Partly => " (partly undone)",
        Undone::Yes => " (undone)",
    }
}
