//! Chooses the time zone in which an undo writes a row with [`zoned_columns`]: generated columns
//! that depend on the time zone, such as `DATE(at)`.
//!
//! Our sessions use UTC, because only there does every TIMESTAMP have an unambiguous text form. An
//! application may write in the server's zone instead, and the binlogs do not record whether it
//! does. The server therefore first evaluates these columns in both zones, and the first matching
//! rule applies:
//!
//! | result | the row is written in |
//! |---|---|
//! | only one zone reproduces the stored values in the binlogs | that zone |
//! | neither does, and the computation is exact | no zone: the row is left |
//! | both zones yield the same values | UTC |
//! | they differ | the zone that the user chose, or otherwise no zone |
//!
//! A row is never written in the server's zone if it has a time in the hour that repeats when the
//! clocks go back, because a statement could match or store the wrong one of the two instants.

use binlog_catalog::{Column, Index, Row, Value, tp};
use binlog_row_changes::guarded_change::GuardedChange;
use binlog_sink::row_sql::{Layout, computed, instant, key_of, known, with_inputs};
use binlog_sink::zoned_columns;

use super::write_zone::WriteZone;

/// A substitute for a value that cannot be computed: one time in January and one in July. Both
/// match their UTC values only if the zone is equivalent to UTC.
const ZONE_SAMPLE: &str = "CONCAT(FROM_UNIXTIME(1767225600), FROM_UNIXTIME(1782864000))";

/// Whether the server computes a zoned column for this change. To delete a row, it computes only
/// virtual ones, in order to find their index entries.
pub(super) fn needs_zone(layout: &Layout, change: &GuardedChange) -> bool {
    layout.writes_instants
        && (change.wanted.is_some()
            || zoned_columns(&layout.table.table).any(|column| !column.generated_stored))
}

/// Writes the statements that set each [`WriteZone::variable`]. They begin and end in UTC.
pub(super) fn choice(
    layout: &Layout,
    chosen_zone: Option<WriteZone>,
    changes: &[GuardedChange],
) -> Vec<String> {
    let rows: Vec<Evidence> = changes.iter().map(|change| Evidence::of(layout, change)).collect();
    let values = rows
        .iter()
        .enumerate()
        .map(|(index, row)| format!("@undo_zoned_{index} = {}", row.joined_values()));
    // The same text is an assignment in a SET, and a comparison elsewhere.
    let values: Vec<String> = values.collect();
    let same = bits(values.iter().map(std::slice::from_ref));
    let right = bits(rows.iter().map(|row| &row.is_right[..]));
    let unambiguous = bits(rows.iter().map(|row| &row.unambiguous_sql[..]));
    let inexact: u64 =
        rows.iter().enumerate().map(|(index, row)| u64::from(row.is_inexact) << index).sum();
    let [local, utc] = WriteZone::ALL.map(WriteZone::variable);
    // The rows for which the stored values are inconclusive.
    let open = "@undo_open";
    let [chosen_local, chosen_utc] =
        WriteZone::ALL.map(|zone| if chosen_zone == Some(zone) { open } else { "0" });
    vec![
        format!("SET {utc} = {right}, {}", values.join(", ")),
        WriteZone::Server.statement().to_owned(),
        format!("SET {local} = {right}"),
        format!("SET {open} = ({utc} & {local}) | ({inexact} & ~{utc} & ~{local})"),
        format!("SET {utc} = ({utc} & ~{open}) | ({open} & {same}) | {chosen_utc}"),
        format!("SET {local} = (({local} & ~{open}) | {chosen_local}) & ~{utc} & {unambiguous}"),
        WriteZone::Utc.statement().to_owned(),
    ]
}

/// Builds a bitmask expression whose bit n is set if all conditions of row n hold.
fn bits<'a>(rows: impl Iterator<Item = &'a [String]>) -> String {
    let bit = |(index, conditions): (usize, &[String])| match conditions {
        [] => (1_u64 << index).to_string(),
        all => format!("IF({}, {}, 0)", all.join(" AND "), 1_u64 << index),
    };
    format!("({})", rows.enumerate().map(bit).collect::<Vec<_>>().join(" | "))
}

/// SQL expressions that test one change in the session's time zone.
#[derive(Default)]
struct Evidence {
    /// Conditions that the zoned columns evaluate to the values in the binlogs.
    is_right: Vec<String>,
    /// The values that the zoned columns evaluate to, as strings.
    values: Vec<String>,
    /// Conditions that each TIMESTAMP has an unambiguous text form.
    unambiguous_sql: Vec<String>,
    /// `is_right` may fail for a reason other than the time zone.
    is_inexact: bool,
}

impl Evidence {
    fn of(layout: &Layout, change: &GuardedChange) -> Self {
        let mut evidence = Evidence::default();
        let columns: Vec<&Column> = zoned_columns(&layout.table.table)
            .filter(|column| column.generated_stored || changes_entries(layout, change, column))
            .collect();
        for row in change.wanted.iter().chain(&change.expected) {
            for column in &columns {
                evidence.add_column(layout, column, row);
            }
            // If the desired values are all known, the zone of the current values is irrelevant.
            if evidence.is_right.len() == columns.len() {
                break;
            }
        }
        for row in change.wanted.iter().chain(&change.expected) {
            let values = row.iter().zip(&layout.table.table.columns);
            let instants = values.filter_map(|(value, column)| instant(value.as_ref()?, column));
            evidence.unambiguous_sql.extend(instants.map(|at| unambiguous_sql(at.as_second())));
        }
        evidence
    }

    fn add_column(&mut self, layout: &Layout, column: &Column, row: &Row) {
        let Some(mut value) = computed(layout, column, row) else {
            self.values.push(ZONE_SAMPLE.to_owned());
            return;
        };
        if let Some(stored) = known(layout, column, row).filter(|_| column.generated_stored) {
            self.is_right.push(format!("{value} <=> {stored}"));
            let inputs = with_inputs(&layout.table.table, column);
            self.is_inexact |= !inputs.iter().all(|input| is_exact(input, row));
        }
        if column.ty.tp == tp::TIMESTAMP {
            value = format!("UNIX_TIMESTAMP({value})");
        }
        self.values.push(format!("IFNULL(HEX(CONCAT({value})), '-')"));
    }

    /// Builds an expression that concatenates all `values`.
    fn joined_values(&self) -> String {
        match &self.values[..] {
            [] => "''".to_owned(),
            values => format!("CONCAT_WS(',', {})", values.join(", ")),
        }
    }
}

/// Whether the change may add or remove an entry of an index with this column.
fn changes_entries(layout: &Layout, change: &GuardedChange, column: &Column) -> bool {
    let table = &layout.table.table;
    let (Some(expected), Some(wanted)) = (&change.expected, &change.wanted) else { return true };
    let has_column = |index: &&Index| index.columns.iter().any(|part| part.offset == column.offset);
    let parts = table.indexes.iter().filter(has_column).flat_map(|index| &index.columns);
    // An index entry also contains the row's key and partition.
    let offsets = parts.map(|part| part.offset).chain(key_of(layout).iter().copied());
    let mut inputs = offsets
        .filter_map(|offset| layout.column(offset))
        .flat_map(|part| with_inputs(table, part));
    table.partitioned || inputs.any(|input| expected.get(input.offset) != wanted.get(input.offset))
}

/// Whether a literal behaves exactly like the column in an expression. For example, a string
/// literal does not carry the column's collation and length, and a cast may turn a zero date into
/// NULL.
fn is_exact(column: &Column, row: &Row) -> bool {
    match row.get(column.offset) {
        // TiDB computes generated columns before it applies ON UPDATE, so they may be stale.
        _ if column.updates_itself() => false,
        Some(Some(Value::Time { packed, .. })) => *packed != 0,
        Some(Some(Value::Duration { .. })) => true,
        _ => column.ty.is_integer(),
    }
}

/// Builds the condition that an instant round-trips through its text form, and that the clocks do
/// not go back within an hour of it.
fn unambiguous_sql(second: i64) -> String {
    format!(
        "UNIX_TIMESTAMP(FROM_UNIXTIME({second})) = {second} AND \
         (TIMESTAMPDIFF(HOUR, FROM_UNIXTIME({}), FROM_UNIXTIME({})) < 2) IS NOT TRUE",
        second - 3600,
        second + 3600
    )
}
