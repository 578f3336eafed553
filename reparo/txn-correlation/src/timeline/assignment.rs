//! Summarizes what a transaction's updates assign: a constant, as in `SET v = 1`, or a delta, as in
//! `SET v = v + 1`.

use binlog_catalog::{Column, Value};

use super::fields::{mix, number_of};

/// Hashes of the new values and of the deltas. Each is [`Assignment::VARIOUS`] unless it is the
/// same for all updated rows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Assignment {
    pub(crate) values: u32,
    /// For non-numeric columns, this hashes the new values instead of a delta.
    pub(crate) differences: u32,
}

impl Assignment {
    pub(crate) const VARIOUS: u32 = 0;

    /// Adds a changed column of one row. Time values are ignored, because they differ between
    /// transactions.
    pub(super) fn add_column(&mut self, column: &Column, old: &Value, new: &Value) {
        let value = number_of(new, column);
        let digits = |text: &str| text.replace('.', "").parse::<i128>().unwrap_or_default() as u64;
        let difference = match (old, new) {
            (_, Value::Time { .. }) => return,
            (Value::Int(old), Value::Int(new)) => new.wrapping_sub(*old).cast_unsigned(),
            (Value::UInt(old), Value::UInt(new)) => new.wrapping_sub(*old),
            (Value::Decimal(old), Value::Decimal(new)) => digits(new).wrapping_sub(digits(old)),
            _ => value,
        };
        self.values = mix(self.values.into(), value) as u32;
        self.differences = mix(self.differences.into(), difference) as u32;
    }

    pub(super) fn common_with(self, other: Self) -> Self {
        let common = |own, other| if own == other { own } else { Self::VARIOUS };
        Assignment {
            values: common(self.values, other.values),
            differences: common(self.differences, other.differences),
        }
    }
}
