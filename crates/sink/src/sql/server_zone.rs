//! Chooses the time zone in which an undo writes a row with [`zoned_columns`], such as `DATE(at)`.
//!
//! Our sessions are in UTC, because only there each TIMESTAMP has a text of its own. Applications
//! mostly write in the server's zone. So the server first computes these columns in both zones, and
//! compares them with the stored values in the binlogs:
//!
//! | they are right | the row is written in |
//! |---|---|
//! | only in UTC | UTC |
//! | only in the server's zone | the server's zone |
//! | in both, or there are none | UTC if the other zoned columns do not differ, else the server's |
//! | in neither | no zone, or the server's if the computation is not exact |
//!
//! The server's zone never gets a row with a time in the hour that its clocks repeat. A statement
//! could find or store the wrong one of the two instants.

use binlog_catalog::{Column, Row, Value};

use super::generated::{computed, known, with_inputs, zoned_columns};
use super::guarded_change::GuardedChange;
use super::layout::Layout;
use crate::dml::statement::instant;

/// A time zone in which an undo writes rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteZone {
    /// The zone that new sessions get.
    Server,
    /// The zone of all other statements.
    Utc,
}

impl WriteZone {
    /// Both zones, in the order that leaves a session in UTC.
    pub const ALL: [Self; 2] = [Self::Server, Self::Utc];

    /// The statement that puts a session into this zone.
    pub fn statement(self) -> &'static str {
        match self {
            Self::Server => "SET time_zone = @@GLOBAL.time_zone",
            Self::Utc => "SET time_zone = '+00:00'",
        }
    }

    /// The SQL variable whose bit n is set if change n of a group is written in this zone.
    pub fn variable(self) -> &'static str {
        match self {
            Self::Server => "@undo_local",
            Self::Utc => "@undo_utc",
        }
    }
}

/// Whether the server computes a zoned column for this change. To delete a row, it computes only
/// virtual ones, in order to find their index entries.
pub(super) fn needs_zone(layout: &Layout, change: &GuardedChange) -> bool {
    layout.writes_instants
        && (change.wanted.is_some()
            || zoned_columns(&layout.table.table).any(|column| !column.generated_stored))
}

/// Writes the statements that set each [`WriteZone::variable`]. They begin and end in UTC.
pub(super) fn choice(layout: &Layout, changes: &[GuardedChange]) -> Vec<String> {
    let in_utc = Layout { writes_instants: false, ..layout.clone() };
    let rows: Vec<Evidence> =
        changes.iter().map(|change| Evidence::of(layout, &in_utc, change)).collect();
    let right = bits(&rows, |row| &row.is_right);
    let same = bits(&rows, |row| &row.is_same_in_utc);
    let unambiguous = bits(&rows, |row| &row.is_unambiguous);
    let inexact: u64 =
        rows.iter().enumerate().map(|(index, row)| u64::from(row.is_inexact) << index).sum();
    let [local, utc] = WriteZone::ALL.map(WriteZone::variable);
    vec![
        format!("SET {utc} = {right}"),
        WriteZone::Server.statement().to_owned(),
        format!("SET {local} = {right}"),
        format!("SET {utc} = {utc} & (~{local} | {same})"),
        format!("SET {local} = ({local} | {inexact}) & ~{utc} & {unambiguous}"),
        WriteZone::Utc.statement().to_owned(),
    ]
}

/// Writes a number whose bit n is set if all `conditions` of row n hold.
fn bits(rows: &[Evidence], conditions: fn(&Evidence) -> &[String]) -> String {
    let bit = |(index, row): (usize, &Evidence)| match conditions(row) {
        [] => (1_u64 << index).to_string(),
        all => format!("IF({}, {}, 0)", all.join(" AND "), 1_u64 << index),
    };
    format!("({})", rows.iter().enumerate().map(bit).collect::<Vec<_>>().join(" | "))
}

/// SQL conditions about one change in the session's zone.
#[derive(Default)]
struct Evidence {
    /// The zoned columns get the values that the binlogs have.
    is_right: Vec<String>,
    /// The other zoned columns get the same values as in UTC.
    is_same_in_utc: Vec<String>,
    /// Each TIMESTAMP has a text of its own.
    is_unambiguous: Vec<String>,
    /// `is_right` may fail for another reason than the zone.
    is_inexact: bool,
}

impl Evidence {
    fn of(layout: &Layout, in_utc: &Layout, change: &GuardedChange) -> Self {
        let mut evidence = Evidence::default();
        let columns = || zoned_columns(&layout.table.table);
        for row in change.wanted.iter().chain(&change.expected) {
            for column in columns() {
                evidence.add_column(layout, in_utc, column, row);
            }
            // If the wanted values are all known, it does not matter who wrote the present ones.
            if evidence.is_same_in_utc.is_empty() {
                break;
            }
        }
        for row in change.wanted.iter().chain(&change.expected) {
            let values = row.iter().zip(&layout.table.table.columns);
            let instants = values.filter_map(|(value, column)| instant(value.as_ref()?, column));
            evidence.is_unambiguous.extend(instants.map(|at| is_unambiguous(at.as_second())));
        }
        evidence
    }

    fn add_column(&mut self, layout: &Layout, in_utc: &Layout, column: &Column, row: &Row) {
        let value = computed(layout, column, row);
        let stored = known(layout, column, row).filter(|_| column.generated_stored);
        if let (Some(value), Some(stored)) = (&value, stored) {
            self.is_right.push(format!("{value} <=> {stored}"));
            let inputs = with_inputs(&layout.table.table, column);
            self.is_inexact |= !inputs.iter().all(|input| is_exact(input, row));
            return;
        }
        let is_same = match value.zip(computed(in_utc, column, row)) {
            Some((local, utc)) if local != utc => format!("{local} <=> {utc}"),
            // A value is unknown, or the zone acts in another way than through an input.
            _ => "FALSE".to_owned(),
        };
        self.is_same_in_utc.push(is_same);
    }
}

/// Whether a literal acts like the column. It lacks the collation and the length of a text, for
/// example, and a cast may turn a zero date into NULL.
fn is_exact(column: &Column, row: &Row) -> bool {
    match row.get(column.offset) {
        // TiDB computes generated columns before it sets such a time, so their values may be stale.
        _ if column.updates_itself() => false,
        Some(Some(Value::Time { packed, .. })) => *packed != 0,
        Some(Some(Value::Duration { .. })) => true,
        _ => column.ty.is_integer(),
    }
}

/// Writes the condition that an instant survives as a text, and that the clocks are not put back
/// within an hour of it.
fn is_unambiguous(second: i64) -> String {
    format!(
        "UNIX_TIMESTAMP(FROM_UNIXTIME({second})) = {second} AND \
         (TIMESTAMPDIFF(HOUR, FROM_UNIXTIME({}), FROM_UNIXTIME({})) < 2) IS NOT TRUE",
        second - 3600,
        second + 3600
    )
}
