//! Converts the values of a column whose type an ALTER has changed.

use binlog_catalog::codec::PackedTime;
use binlog_catalog::{Column, ColumnType, Row, Value, tp};
use binlog_types::Zone;

use crate::fit::{clamp, fits, integer_of, is_in_charset, is_placeholder, placeholder};

/// The maximum number of digits in a DECIMAL.
const MAX_PRECISION: i64 = 65;

/// What one ALTER does to the values of one column.
#[derive(Debug)]
pub struct TypeChange {
    /// The position of the column before the ALTER.
    offset: usize,
    old: Column,
    new: Column,
    /// `new` without its length limit, so that a cast never truncates.
    unlimited: Column,
    zone: Option<Zone>,
}

impl TypeChange {
    /// `zone` is the time zone of the session that ran the ALTER.
    pub fn new(offset: usize, old: &Column, new: &Column, zone: Option<Zone>) -> Self {
        let flen = match new.ty.tp {
            tp::NEW_DECIMAL => MAX_PRECISION,
            _ if new.ty.is_string() => -1,
            _ => new.ty.flen,
        };
        let unlimited = Column { ty: ColumnType { flen, ..new.ty.clone() }, ..new.clone() };
        TypeChange { offset, old: old.clone(), new: new.clone(), unlimited, zone }
    }

    /// Converts the column's value. `exists` means that the row was in the table during the ALTER.
    ///
    /// This never fails, because the undo may not have to write the value. An oversized value
    /// remains oversized, and a value that the new type cannot represent becomes a placeholder.
    pub fn apply(&self, row: &mut Row, exists: bool) {
        let Some(slot) = row.get_mut(self.offset) else { return };
        let Some(value) = slot.as_ref().filter(|value| !is_placeholder(value)) else { return };
        *slot = match self.convert(value, exists) {
            Some(converted) => Some(converted),
            None if self.new.is_generated() => None,
            // Without strict mode, a removed member becomes the error value.
            None if exists && self.new.ty.tp == tp::ENUM => Some(Value::Enum(0)),
            None => Some(placeholder(value)),
        };
    }

    fn convert(&self, value: &Value, exists: bool) -> Option<Value> {
        let ty = &self.new.ty;
        let whole = if ty.is_integer() && integer_of(value).is_some() {
            value.clone()
        } else {
            self.old.cast(value, &self.unlimited, self.zone.as_ref()).ok()?
        };
        if !exists && !self.is_faithful(value, &whole) {
            return None;
        }
        Some(if exists || fits(&whole, ty) { clamp(whole, ty) } else { whole })
    }

    /// Performs the checks that a cast omits because it expects only values that the ALTER
    /// accepted.
    fn is_faithful(&self, value: &Value, converted: &Value) -> bool {
        let charset = &self.new.ty.charset;
        match (value, converted) {
            // A cast interprets a removed member such as '2' as an index.
            (Value::Enum(_), Value::Enum(_)) if !self.old.is_compatible_with(&self.new) => {
                let names = value.to_text(&self.old).zip(converted.to_text(&self.new));
                names.is_some_and(|(old, new)| old.eq_ignore_ascii_case(&new))
            }
            (_, Value::Time { packed, .. }) if self.old.ty.tp != self.new.ty.tp => {
                PackedTime::unpack(*packed).is_ok_and(is_in_calendar)
            }
            _ => *charset == self.old.ty.charset || is_in_charset(converted, charset),
        }
    }
}

/// Returns false for a day that does not exist in its month. Zero dates are accepted.
fn is_in_calendar(time: PackedTime) -> bool {
    time.seconds().is_none_or(|seconds| PackedTime::of_seconds(seconds, time.micros) == Some(time))
}
