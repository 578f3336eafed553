//! Lists the column type changes after which MySQL and MariaDB have the same values as TiDB.
//!
//! The live test `conversions` converts edge values between each pair of types, and a pair is
//! listed here only if that test shows identical results. Any other pair flags the table as
//! suspect.

use binlog_catalog::{Column, ColumnType, Ddl, SchemaChange, doubt_about, tp};
use binlog_sql_client::DbKind;
use binlog_types::{Doubt, DoubtCause};

use super::table_diff::TableDiff;

/// Types that are converted by the same rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Family {
    Signed,
    Unsigned,
    Decimal,
    Float,
    Double,
    Text,
    Bytes,
    Enum,
    Set,
    Bit,
    Year,
    Date,
    DateTime,
    Timestamp,
    Time,
    Json,
    Other,
}

impl Family {
    fn of(ty: &ColumnType) -> Self {
        match ty.tp {
            _ if ty.is_integer() && ty.is_unsigned() => Family::Unsigned,
            _ if ty.is_integer() => Family::Signed,
            _ if ty.is_text() => Family::Text,
            _ if ty.is_bytes() => Family::Bytes,
            tp::NEW_DECIMAL => Family::Decimal,
            tp::FLOAT => Family::Float,
            tp::DOUBLE => Family::Double,
            tp::ENUM => Family::Enum,
            tp::SET => Family::Set,
            tp::BIT => Family::Bit,
            tp::YEAR => Family::Year,
            tp::DATE | tp::NEW_DATE => Family::Date,
            tp::DATETIME => Family::DateTime,
            tp::TIMESTAMP => Family::Timestamp,
            tp::DURATION => Family::Time,
            tp::JSON => Family::Json,
            _ => Family::Other,
        }
    }

    /// The families to which MySQL and MariaDB convert this one as TiDB does, with the steps of
    /// [`super::conversion`].
    fn equal_targets(self) -> &'static [Family] {
        use Family::*;
        match self {
            Signed | Unsigned => {
                &[Signed, Unsigned, Decimal, Float, Double, Text, Bytes, Bit, Json]
            }
            Decimal => &[Signed, Unsigned, Decimal, Float, Double, Text, Bytes],
            Float => &[Decimal, Float, Double],
            Double => &[Signed, Decimal, Float, Double],
            Text => &[Signed, Decimal, Float, Double, Text, Bytes, Enum, Date, DateTime, Timestamp],
            Enum => &[Signed, Unsigned, Decimal, Float, Double, Text, Bytes, Enum, Bit, Year],
            Year => &[
                Signed, Unsigned, Decimal, Float, Double, Text, Bytes, Date, DateTime, Timestamp,
                Time, Json,
            ],
            Date => &[
                Signed, Unsigned, Decimal, Float, Double, Text, Bytes, DateTime, Timestamp, Time,
                Json,
            ],
            DateTime => &[Signed, Decimal, Float, Double, Text, Bytes, Date, DateTime, Time, Json],
            Timestamp => &[
                Signed, Unsigned, Decimal, Float, Double, Text, Bytes, Year, Date, DateTime, Time,
                Json,
            ],
            Bytes | Set | Bit | Time | Json | Other => &[],
        }
    }
}

/// The suspect flags for the tables whose values the destination may convert in its own way.
pub(crate) fn conversion_doubts(ddl: &Ddl, destination: DbKind) -> Vec<Doubt> {
    let mut doubts = Vec::new();
    for change in &ddl.changes {
        let SchemaChange::AlterTable { before, after } = change else { continue };
        let diff = TableDiff::new(&before.table, &after.table, ddl);
        if let Some((_, column)) =
            diff.kept.iter().find(|(old, new)| !converts_like_tidb(old, new, destination))
        {
            let reason = format!(
                "the downstream may convert the values of `{}` in its own way",
                column.name
            );
            doubts.push(doubt_about(after, ddl.commit_ts, DoubtCause::Conversion, &reason));
        }
    }
    doubts
}

/// Whether the destination has the same values as TiDB after `old` is changed to `new`.
fn converts_like_tidb(old: &Column, new: &Column, destination: DbKind) -> bool {
    // Each server rounds to the digits of a `DOUBLE(10,2)` in its own way, and TiDB does not always
    // round old rows.
    let has_fixed_digits =
        matches!(new.ty.tp, tp::FLOAT | tp::DOUBLE) && new.ty.flen > 0 && new.ty.decimal >= 0;
    let gets_other_digits = old.ty.tp != new.ty.tp || old.ty.decimal != new.ty.decimal;
    if has_fixed_digits
        && gets_other_digits
        && matches!(destination, DbKind::MySql | DbKind::MariaDb)
    {
        return false;
    }
    // TiDB gives a column a new id when it rewrites the values.
    if old.id == new.id || new.is_generated() {
        return true;
    }
    // For example, MEDIUMBLOB to BLOB. No server pads such values.
    if old.ty.is_bytes() && old.is_compatible_with(new) {
        return true;
    }
    // TiDB replaces each NULL with the time of its clock.
    let fills_nulls = new.ty.tp == tp::TIMESTAMP && new.ty.is_not_null() && !old.ty.is_not_null();
    if fills_nulls && old.ty.tp != tp::TIMESTAMP {
        return false;
    }
    match destination {
        // In SQLite, the sink converts the rows itself.
        DbKind::TiDb | DbKind::Sqlite => true,
        _ => Family::of(&old.ty).equal_targets().contains(&Family::of(&new.ty)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rewrite_that_is_not_listed_is_in_doubt() {
        let column = |id, ty| Column { id, ty, ..Column::default() };
        let text = column(1, ColumnType::varchar(9));
        let number = column(2, ColumnType::double());
        assert!(converts_like_tidb(&text, &number, DbKind::MySql));
        assert!(
            !converts_like_tidb(&number, &text, DbKind::MySql)
                && !converts_like_tidb(&number, &text, DbKind::MariaDb)
        );
        assert!(converts_like_tidb(&number, &text, DbKind::TiDb));
        let time = |id| column(id, ColumnType { tp: tp::DURATION, ..ColumnType::default() });
        assert!(
            converts_like_tidb(&time(1), &time(1), DbKind::MySql)
                && !converts_like_tidb(&time(1), &time(2), DbKind::MySql)
        );
        let cents = column(3, ColumnType { flen: 10, decimal: 2, ..ColumnType::double() });
        assert!(
            !converts_like_tidb(&number, &cents, DbKind::MariaDb)
                && converts_like_tidb(&cents, &cents, DbKind::MariaDb)
        );
        let required =
            column(2, ColumnType { tp: tp::TIMESTAMP, ..ColumnType::default() }.not_null());
        assert!(!converts_like_tidb(&text, &required, DbKind::TiDb));
    }
}
