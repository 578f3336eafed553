//! Compares a table with its replica, in bounded memory. See docs/design/comparing.md.
//!
//! - `by_ranges` divides a table into ranges, and `range` compares one of them.
//! - `by_sums` compares a whole table by checksums if either side has no usable key.
//! - `replica_table` reads the replica's definition, which decides between the two.
//! - `layout` compares rows, and `canonical` normalizes each value.
//! - `findings` counts the differences, and `progress` lets a comparison resume.

mod by_ranges;
mod by_sums;
mod canonical;
mod findings;
mod layout;
mod progress;
mod range;
mod replica_table;

use binlog_catalog::Column;
use binlog_sql_client::DbKind;

pub use self::by_ranges::RangeComparison;
pub use self::by_sums::SumComparison;
pub(crate) use self::canonical::{JsonTypes, comparable};
pub use self::findings::Findings;
use self::layout::RowLayout;
pub use self::progress::CompareProgress;
pub use self::range::{ComparedRange, HalfReadRange, Sides};
use self::replica_table::{ReplicaTable, find_missing_object};
use crate::error::Error;
use crate::ranges::{Side, comparable_json_columns};
use crate::table_pair::TablePair;

/// How a table can be compared with its replica.
pub enum Comparison {
    /// Both have the same key.
    ByRanges(RangeComparison),
    /// They have no common key.
    BySums(SumComparison),
    /// The replica's definition cannot hold the upstream rows, for the given reason.
    WrongDefinition(String),
}

impl Comparison {
    /// Chooses the method from the definitions of both tables. If the upstream
    /// `may_have_misplaced_rows`, a key lookup would search the wrong partition and miss them.
    ///
    /// # Errors
    /// If the replica cannot be read.
    pub async fn plan(
        table: &TablePair,
        replica: &mut Side,
        may_have_misplaced_rows: bool,
    ) -> Result<Self, Error> {
        if let Some(why) = find_missing_object(replica, &table.target).await? {
            return Ok(Comparison::WrongDefinition(why));
        }
        let source = &table.source.table;
        let found = ReplicaTable::read(replica, &table.target).await?;
        if let Some(why) = found.find_other_members(source) {
            return Ok(Comparison::WrongDefinition(why));
        }
        let key = found.common_key(source).filter(|_| !may_have_misplaced_rows);
        let typed = comparable_json_columns(replica, source, |c| found.has_json(c)).await?;
        let kind = replica.kind();
        let json_types = |column: &Column| match (&key, kind) {
            _ if !typed.contains(&column.offset) => JsonTypes::Ignored,
            // Without a key, MySQL cannot be asked about a row that it has sent.
            (None, DbKind::MySql) => JsonTypes::Numbers,
            _ => JsonTypes::NumbersAndTimes,
        };
        let layout = RowLayout::new(source, kind, |column| found.computes(column), json_types);
        match key {
            Some(key) => {
                let comparison = RangeComparison::new(table, layout, key, replica).await?;
                Ok(Comparison::ByRanges(comparison))
            }
            None => Ok(Comparison::BySums(SumComparison { table: table.clone(), layout })),
        }
    }
}
