//! Converts the values of a column whose type an ALTER has changed.

use binlog_catalog::codec::PackedTime;
use binlog_catalog::{Column, ColumnType, Row, Value, tp};
use binlog_types::Zone;

use crate::planning::fit::{clamp, fits, integer_of, is_in_charset, is_placeholder, placeholder};

/// The most digits of a DECIMAL.
const MAX_PRECISION: i64 = 65;

/// What one ALTER does to the values of one column.
#[derive(Debug)]
pub struct TypeChange {
    /// The position of the column before the ALTER.
    offset: usize,
    old: Column,
    new: Column,
    /// `new` without a limit to its length, so that a cast cuts nothing.
    unlimited: Column,
    zone: Option<Zone>,
}

impl TypeChange {
    /// `zone` is the time zone of the session of the ALTER.
    pub fn new(offset: usize, old: &Column, new: &Column, zone: Option<Zone>) -> Self {
        let flen = match new.ty.tp {
            tp::NEW_DECIMAL => MAX_PRECISION,
            _ if new.ty.is_string() => -1,
            _ => new.ty.flen,
        };
        let unlimited = Column { ty: ColumnType { flen, ..new.ty.clone() }, ..new.clone() };
        TypeChange { offset, old: old.clone(), new: new.clone(), unlimited, zone }
    }

    /// Converts the column's value. `exists` says that the row was in the table during the ALTER.
    ///
    /// This never fails, because the undo may not have to write this value. A value that is too
    /// large stays so, and one that the new type cannot express becomes a placeholder.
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

    /// Checks what a cast does not, because it expects only values that the ALTER has accepted.
    fn is_faithful(&self, value: &Value, converted: &Value) -> bool {
        let charset = &self.new.ty.charset;
        match (value, converted) {
            // A cast takes a removed member such as '2' for a position.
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

/// False for a day that its month lacks. Zero dates pass.
fn is_in_calendar(time: PackedTime) -> bool {
    time.seconds().is_none_or(|seconds| PackedTime::of_seconds(seconds, time.micros) == Some(time))
}
