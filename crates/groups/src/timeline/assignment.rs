//! What the updates of a transaction assign, as `SET v = 1` or `SET v = v + 1` do.

use binlog_catalog::{Column, Value};

use super::fields::{mix, number_of};

/// Two hashes. Each is [`Assignment::VARIOUS`] unless all updated rows agree in it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Assignment {
    pub(crate) values: u32,
    /// For columns other than numbers, this has the new values, too.
    pub(crate) differences: u32,
}

impl Assignment {
    pub(crate) const VARIOUS: u32 = 0;

    /// Adds a changed column of one row. Times differ from one transaction to the next.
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
