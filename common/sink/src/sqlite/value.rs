//! Converts between upstream values and SQLite values.

use binlog_catalog::{Column, Error, Value, tp};
use sqlx::query::Query;
use sqlx::sqlite::{Sqlite, SqliteArguments, SqliteRow};
use sqlx::{Row as _, TypeInfo as _, ValueRef as _};

use crate::ddl::is_wide_number;

/// Binds a value to a query. Numbers that SQLite would round are bound as text.
pub(super) fn bind<'q>(
    query: Query<'q, Sqlite, SqliteArguments>,
    value: Option<&Value>,
    column: &Column,
) -> Query<'q, Sqlite, SqliteArguments> {
    let Some(value) = value else { return query.bind(None::<i64>) };
    match value {
        Value::Null => query.bind(None::<i64>),
        Value::Int(v) | Value::Year(v) => query.bind(*v),
        Value::UInt(v) | Value::Bit(v) => match i64::try_from(*v) {
            Ok(v) if !is_wide_number(column) => query.bind(v),
            _ => query.bind(v.to_string()),
        },
        Value::Float(v) => query.bind(f64::from(*v)),
        Value::Double(v) => query.bind(*v),
        Value::Decimal(text) => query.bind(text.to_string()),
        Value::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) => query.bind(text.to_owned()),
            Err(_) => query.bind(bytes.to_vec()),
        },
        Value::Bytes(bytes) => query.bind(bytes.to_vec()),
        Value::Enum(_)
        | Value::Set(_)
        | Value::Time { .. }
        | Value::Duration { .. }
        | Value::Json(_) => match String::from_utf8(value.to_text(column).unwrap_or_default()) {
            Ok(text) => query.bind(text),
            Err(error) => query.bind(error.into_bytes()),
        },
    }
}

/// A value as SQLite stores it.
pub(super) enum StoredValue {
    Null,
    Int(i64),
    Real(f64),
    Text(String),
    Blob(Vec<u8>),
}

impl StoredValue {
    pub(super) fn of(row: &SqliteRow, column: usize) -> sqlx::Result<Self> {
        let value = row.try_get_raw(column)?;
        if value.is_null() {
            return Ok(StoredValue::Null);
        }
        let kind = value.type_info();
        Ok(match kind.name() {
            "INTEGER" => StoredValue::Int(row.try_get(column)?),
            "REAL" => StoredValue::Real(row.try_get(column)?),
            "TEXT" => StoredValue::Text(row.try_get(column)?),
            _ => StoredValue::Blob(row.try_get(column)?),
        })
    }

    pub(super) fn bind<'q>(
        self,
        query: Query<'q, Sqlite, SqliteArguments>,
    ) -> Query<'q, Sqlite, SqliteArguments> {
        match self {
            StoredValue::Null => query.bind(None::<i64>),
            StoredValue::Int(v) => query.bind(v),
            StoredValue::Real(v) => query.bind(v),
            StoredValue::Text(v) => query.bind(v),
            StoredValue::Blob(v) => query.bind(v),
        }
    }

    /// Converts the value back to the one that [`bind`] wrote.
    ///
    /// # Errors
    /// If the column's type does not allow the value.
    pub(super) fn into_value(self, column: &Column) -> Result<Value, Error> {
        let ty = &column.ty;
        match self {
            StoredValue::Null => Ok(Value::Null),
            StoredValue::Int(v) => match ty.tp {
                _ if ty.is_integer() && ty.is_unsigned() => Ok(Value::UInt(v as u64)),
                _ if ty.is_integer() => Ok(Value::Int(v)),
                tp::YEAR => Ok(Value::Year(v)),
                tp::BIT => Ok(Value::Bit(v as u64)),
                tp::FLOAT => Ok(Value::Float(v as f32)),
                tp::DOUBLE => Ok(Value::Double(v as f64)),
                _ => Value::from_text(v.to_string().as_bytes(), column),
            },
            StoredValue::Real(v) => match ty.tp {
                tp::FLOAT => Ok(Value::Float(v as f32)),
                tp::DOUBLE => Ok(Value::Double(v)),
                _ => Value::from_text(v.to_string().as_bytes(), column),
            },
            StoredValue::Text(text) => match text.parse() {
                Ok(number) if ty.tp == tp::BIT => Ok(Value::Bit(number)),
                _ => Value::from_text(text.as_bytes(), column),
            },
            StoredValue::Blob(bytes) => Value::from_text(&bytes, column),
        }
    }
}
