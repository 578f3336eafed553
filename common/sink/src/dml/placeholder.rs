//! Generates placeholder values for unique-key columns that are missing from a row.
//!
//! While TiDB drops a column, it writes rows without the column, and no longer checks its unique
//! indexes. The downstream still has the column and the indexes, so each row needs a distinct value
//! in that column. The value must be deterministic, because the row may be applied twice.

use binlog_catalog::codec::PackedTime;
use binlog_catalog::{Column, Row, TimeKind, Value, tp};
use binlog_types::{RecordId, stable_hash};

use crate::position::RowProgress;
use crate::sql::layout::Layout;

/// Number of seconds that a TIMESTAMP can express.
const TIMESTAMP_SECONDS: u64 = 1 << 31;
/// Number of seconds that a TIME can express.
const TIME_SECONDS: u64 = 839 * 3600 - 1;

/// Returns `row` with a value in each NOT NULL column of a unique key. `progress` identifies the
/// change, and the missing values are computed from it.
pub(crate) fn with_placeholders(layout: &Layout, row: &Row, progress: RowProgress) -> Row {
    let mut filled = row.clone();
    for offset in layout.missing_key_columns(row) {
        if let (Some(value), Some(column)) = (filled.get_mut(offset), layout.column(offset)) {
            *value = Some(placeholder(column, seed(progress, offset)));
        }
    }
    filled
}

/// A replay after an upgrade must write the same values again.
fn seed(progress: RowProgress, offset: usize) -> u64 {
    let RecordId { commit_ts, start_ts } = progress.record;
    let numbers = [commit_ts.raw(), start_ts.raw(), progress.applied_changes, offset as u64];
    stable_hash(&[numbers.map(u64::to_le_bytes).as_flattened()])
}

/// Makes a value of the column's type from `seed`.
fn placeholder(column: &Column, seed: u64) -> Value {
    let ty = &column.ty;
    let bits = match ty.tp {
        tp::TINY => 8,
        tp::SHORT => 16,
        tp::INT24 => 24,
        tp::LONG => 32,
        _ => 64,
    };
    let max_length = usize::try_from(ty.flen).unwrap_or(16).min(16);
    let text = format!("{seed:016x}");
    let text = text.get(..max_length).unwrap_or(&text);
    let time_value = |kind, seconds: u64| {
        let time = PackedTime::of_seconds(seconds as i64, 0).unwrap_or_default();
        Value::Time { kind, packed: time.pack(), fsp: ty.fsp() }
    };
    match ty.tp {
        _ if ty.is_integer() && ty.is_unsigned() => Value::UInt(seed >> (64 - bits)),
        _ if ty.is_integer() => Value::Int(seed as i64 >> (64 - bits)),
        _ if ty.is_text() => Value::Text(text.to_owned().into()),
        _ if ty.is_bytes() => Value::Bytes(text.to_owned().into()),
        tp::DOUBLE => Value::Double((seed >> 12) as f64),
        tp::FLOAT => Value::Float((seed >> 41) as f32),
        tp::NEW_DECIMAL => {
            let integer_digits = u32::try_from(ty.flen - ty.decimal).unwrap_or(0).min(18);
            let number = (seed % 10u64.pow(integer_digits)).to_string();
            column.value_of(number.as_bytes()).unwrap_or_else(|_| column.zero())
        }
        tp::DATE | tp::NEW_DATE => {
            time_value(TimeKind::Date, seed % TIMESTAMP_SECONDS / 86_400 * 86_400)
        }
        tp::DATETIME => time_value(TimeKind::DateTime, seed % TIMESTAMP_SECONDS),
        tp::TIMESTAMP => time_value(TimeKind::Timestamp, seed % (TIMESTAMP_SECONDS - 2) + 1),
        tp::DURATION => {
            Value::Duration { nanos: (seed % TIME_SECONDS) as i64 * 1_000_000_000, fsp: ty.fsp() }
        }
        _ => column.zero(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{ColumnType, TableBuilder, TableRef};
    use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

    use super::*;

    #[test]
    fn placeholder_values_differ_by_position() {
        let types = [
            ColumnType::bigint(),
            ColumnType::int().unsigned(),
            ColumnType::varchar(20),
            ColumnType::varbinary(20),
            ColumnType::decimal(20, 2),
            ColumnType::double(),
            ColumnType::datetime(3),
            ColumnType::timestamp(0),
        ];
        for ty in types {
            let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1))
                .column("id", ColumnType::int())
                .column("c", ty.not_null())
                .unique("u", &["c"])
                .build();
            let layout = Layout::new(&TableRef { schema: "d".into(), table: Arc::new(table) });
            let at = |sequence| RowProgress { applied_changes: sequence, ..RowProgress::default() };
            let row = vec![Some(Value::Int(1)), None];
            let one = with_placeholders(&layout, &row, at(1));
            assert_eq!(one, with_placeholders(&layout, &row, at(1)));
            assert_ne!(one, with_placeholders(&layout, &row, at(2)));
            assert!(one[1].is_some() && layout.missing_key_columns(&one).next().is_none());
        }
    }

    #[test]
    fn a_change_has_the_seed_that_releases_gave_it() {
        let record = RecordId { commit_ts: CommitTs::new(20), start_ts: StartTs::new(19) };
        assert_eq!(seed(RowProgress { record, applied_changes: 3 }, 1), 1_671_159_371_927_965_393);
    }
}
