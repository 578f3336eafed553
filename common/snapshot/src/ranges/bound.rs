//! A key in a form that can be persisted and embedded in a statement.

use binlog_catalog::{Column, Table, Value, tp};
use binlog_sql_client::{DbKind, literal};
use serde::{Deserialize, Serialize};

const TEXT_TAG: &str = "t:";
const BYTES_TAG: &str = "x:";

/// The values of a key. As JSON, it looks like `["-1.5", "t:a text", "x:00FF"]`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Bound(pub(super) Vec<KeyValue>);

impl Bound {
    /// The bound of a key that is one integer.
    pub(crate) fn of_integer(number: i128) -> Self {
        Bound(vec![KeyValue::number(number)])
    }

    /// Returns the values, if all of them are integers.
    pub(crate) fn integers(&self) -> Option<Vec<i128>> {
        self.0.iter().map(KeyValue::integer).collect()
    }

    /// Returns the value of a key that is one integer.
    pub(super) fn integer(&self) -> Option<i128> {
        let [number] = self.integers()?[..] else { return None };
        Some(number)
    }
}

/// The keys in (after, through]. `None` is an open end. `after` must not be above `through`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyRange {
    pub(crate) after: Option<Bound>,
    pub(crate) through: Option<Bound>,
}

/// Whether a range of `key` selects the same rows in the source and in a replica.
pub(crate) fn bounds_carry_over(table: &Table, key: &[usize], replica: DbKind) -> bool {
    let sorts_alike = |Column { ty, .. }: &Column| {
        let is_text_in_sqlite = ty.tp == tp::LONGLONG && ty.is_unsigned();
        ty.is_integer() && !(replica == DbKind::Sqlite && is_text_in_sqlite)
    };
    !table.partitioned
        && key.iter().all(|offset| table.columns.get(*offset).is_some_and(sorts_alike))
}

/// A number, a tagged text, or tagged hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct KeyValue(String);

impl KeyValue {
    pub(super) fn number(digits: impl ToString) -> Self {
        KeyValue(digits.to_string())
    }

    /// The exponent tells a server that the number is no decimal.
    pub(super) fn double(number: f64) -> Self {
        KeyValue(format!("{number:e}"))
    }

    pub(super) fn text(text: &[u8]) -> Self {
        match std::str::from_utf8(text) {
            Ok(text) => KeyValue(format!("{TEXT_TAG}{text}")),
            Err(_) => KeyValue::bytes(text),
        }
    }

    pub(super) fn bytes(bytes: &[u8]) -> Self {
        let mut tagged = BYTES_TAG.to_owned();
        literal::push_hex_digits(&mut tagged, bytes);
        KeyValue(tagged)
    }

    /// Returns the form in which a database of this kind stores `value`. `None` for NULL.
    pub(super) fn of(value: &Value, column: &Column, kind: DbKind) -> Option<Self> {
        let is_server = kind != DbKind::Sqlite;
        Some(match value {
            Value::Int(number) | Value::Year(number) => KeyValue::number(number),
            Value::UInt(number) | Value::Bit(number) if is_server => KeyValue::number(number),
            // SQLite would round a large number. It converts a text to the type of the column.
            Value::UInt(number) | Value::Bit(number) => {
                KeyValue::text(number.to_string().as_bytes())
            }
            Value::Enum(number) | Value::Set(number) if is_server => KeyValue::number(number),
            Value::Decimal(digits) if is_server => KeyValue::number(digits),
            Value::Float(number) => KeyValue::double(f64::from(*number)),
            Value::Double(number) => KeyValue::double(*number),
            Value::Bytes(bytes) => KeyValue::bytes(bytes),
            Value::Text(bytes)
                if matches!(kind, DbKind::MySql | DbKind::MariaDb)
                    && std::str::from_utf8(bytes).is_err() =>
            {
                KeyValue::text(literal::decode_text(bytes, column).as_bytes())
            }
            _ => KeyValue::text(&value.to_text(column)?),
        })
    }

    pub(super) fn integer(&self) -> Option<i128> {
        self.0.parse().ok()
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        self.0.strip_prefix(TEXT_TAG)
    }

    /// Writes the value as SQL. Whatever a saved bound contains, the result is one value.
    pub(super) fn literal(&self, kind: DbKind) -> String {
        if self.0.parse().is_ok_and(f64::is_finite) {
            return self.0.clone();
        }
        if let Some(digits) = self.0.strip_prefix(BYTES_TAG)
            && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
        {
            return format!("X'{digits}'");
        }
        let text = self.as_text().unwrap_or(&self.0);
        match kind {
            // A zero byte would end the statement.
            DbKind::Sqlite if text.contains('\0') => {
                format!("CAST({} AS TEXT)", KeyValue::bytes(text.as_bytes()).literal(kind))
            }
            DbKind::Sqlite => literal::sqlite_text(text),
            _ => literal::text(text),
        }
    }
}
