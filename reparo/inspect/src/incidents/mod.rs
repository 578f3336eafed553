//! Searches a range for incidents, and describes them.

mod text;

use std::collections::{BTreeMap, HashMap};

use binlog_anomaly::incidents::{Finder, Incident, Verb};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Event, SchemaChange};
use binlog_error::Error;
use binlog_range::{CheckedRange, Counting, ReadBytes};
use binlog_runner::Context;
use binlog_runner::read_events::read_and_count;
use binlog_types::{CommitTs, Range, SourceGap};

pub use self::text::{
    details, incident_json, sample_text, statement_of, summary_of, title, title_with_suffix,
    warning_of_swap,
};

/// So little is read whole, which also finds what no count of a minute shows.
const SMALL_RANGE_BYTES: u64 = 256 << 20;

/// How far back a search goes by default.
pub const SEARCH_MILLIS: u64 = 86_400_000;

/// Returns the position at which a search must start to find `incident` of `range` again.
pub fn search_start(incident: &Incident, range: Range) -> CommitTs {
    range.after.max(incident.first().ts().minus_millis(SEARCH_MILLIS).into())
}

/// The result of [`search`].
#[derive(Debug)]
pub struct Search {
    /// The incident finder, which has seen all members of each incident.
    pub finder: Finder,
    /// The gaps that were found while reading.
    pub gaps: Vec<SourceGap>,
    /// When each table of the range was last created.
    pub created: HashMap<QualifiedName, CommitTs>,
    /// The number of transactions that the pumps counted without sending them.
    pub counted_transactions: u64,
    /// The bytes that the last pass read and skipped.
    pub bytes: ReadBytes,
}

/// Has the pumps count the range, and then reads the minutes with unusual activity. The filter of
/// `range` must pass undo markers. `table_rows` holds the row count of each table.
///
/// # Errors
/// If the range cannot be read.
pub async fn search(
    range: &CheckedRange,
    table_rows: &BTreeMap<QualifiedName, u64>,
    context: &Context,
) -> Result<Search, Error> {
    search_within(range, table_rows, SMALL_RANGE_BYTES, context).await
}

/// Like [`search`], but reads a small range whole only if that adds at most `max_read_bytes`.
pub(crate) async fn search_within(
    range: &CheckedRange,
    table_rows: &BTreeMap<QualifiedName, u64>,
    max_read_bytes: u64,
    context: &Context,
) -> Result<Search, Error> {
    let small_bytes = SMALL_RANGE_BYTES.min(max_read_bytes);
    let mut times = Vec::new();
    let mut margin_millis = 0;
    loop {
        let search =
            read(range, Finder::with_table_rows(table_rows.clone()), &times, context).await?;
        if !search.finder.has_counts() {
            return Ok(search);
        }
        let mut missing = if search.bytes.skipped <= small_bytes {
            vec![range.range]
        } else {
            search.finder.times_to_read(range.range)
        };
        missing.retain(|wanted| !times.iter().any(|known: &Range| known.covers(*wanted)));
        if missing.is_empty() {
            return Ok(search);
        }
        times.extend(missing.iter().map(|part| widened(*part, margin_millis)));
        Range::join(&mut times);
        // A slow run shows a little more of itself in each pass.
        margin_millis = 2 * margin_millis + 60_000;
    }
}

fn widened(range: Range, millis: u64) -> Range {
    let through = binlog_types::Ts::compose(range.through.ts().physical() + millis + 1, 0);
    Range { after: range.after.ts().minus_millis(millis).into(), through: through.into() }
}

async fn read(
    range: &CheckedRange,
    mut finder: Finder,
    times: &[Range],
    context: &Context,
) -> Result<Search, Error> {
    let counting = Counting { interval_millis: 60_000, top: 1, uncounted: times.to_vec() };
    let mut reader = range.open_selective_reader(range.range, Vec::new(), Some(counting)).await?;
    let mut counted_transactions = 0;
    let mut created = HashMap::new();
    read_and_count(range.range, &mut reader, "searching", context, |batch, minutes| {
        for event in &batch.events {
            finder.add_event(event);
            let Event::Ddl(ddl) = event else { continue };
            for change in &ddl.changes {
                if let SchemaChange::CreateTable(table) = change {
                    created.insert(QualifiedName::of(table), ddl.commit_ts);
                }
            }
        }
        for (millis, counted) in minutes {
            counted_transactions += counted.transactions;
            for ((database, table), rows) in counted.tables {
                let table = QualifiedName { database, table };
                for (verb, rows) in [Verb::Insert, Verb::Update, Verb::Delete].into_iter().zip(rows)
                {
                    finder.add_counted(millis, &table, verb, rows);
                }
            }
        }
        Ok(true)
    })
    .await?;
    finder.end_transaction();
    let bytes = reader.read_bytes();
    tracing::debug!(read_bytes = bytes.read, skipped_bytes = bytes.skipped, "done searching");
    Ok(Search { finder, gaps: reader.gaps().to_vec(), created, counted_transactions, bytes })
}
