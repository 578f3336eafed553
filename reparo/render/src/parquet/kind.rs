//! Maps column types to Parquet types.
//!
//! The set of Parquet types is deliberately small, so that most column type changes leave the
//! Parquet type unchanged. DuckDB, Spark and Trino must be able to read all of them, which rules
//! out Parquet's unsigned integers and TIME.

use std::fmt;

use binlog_catalog::{ColumnType, tp};
use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as PhysicalType};
use parquet::errors::ParquetError;
use parquet::schema::types::Type;
use serde::{Deserialize, Serialize};

/// The highest decimal precision that query engines read exactly. Such a number fits into an
/// `i128`.
pub(crate) const DECIMAL_DIGITS: u8 = 38;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Integer,
    /// A decimal with this scale.
    Decimal(u8),
    Float,
    Double,
    Date,
    /// Microseconds, without a time zone.
    DateTime,
    /// Microseconds, in UTC.
    Timestamp,
    Text,
    Bytes,
}

impl Kind {
    /// Chooses the type for a column of a table. In binlog files, `flen` and `decimal` are -1.
    pub(crate) fn of(ty: &ColumnType) -> Self {
        match ty.tp {
            tp::LONGLONG if ty.is_unsigned() => Kind::Decimal(0),
            tp::BIT if !(1..64).contains(&ty.flen) => Kind::Decimal(0),
            tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG | tp::YEAR | tp::BIT => {
                Kind::Integer
            }
            tp::NEW_DECIMAL => match u8::try_from(ty.decimal) {
                Ok(scale) if (ty.decimal..=DECIMAL_DIGITS.into()).contains(&ty.flen) => {
                    Kind::Decimal(scale)
                }
                _ => Kind::Text,
            },
            tp::FLOAT => Kind::Float,
            tp::DOUBLE => Kind::Double,
            tp::DATE | tp::NEW_DATE => Kind::Date,
            tp::DATETIME => Kind::DateTime,
            tp::TIMESTAMP => Kind::Timestamp,
            _ if ty.is_bytes() => Kind::Bytes,
            _ => Kind::Text,
        }
    }

    /// Returns the definition of a nullable Parquet column of this type.
    pub(crate) fn column(self, name: &str) -> Result<Type, ParquetError> {
        let column = |physical, logical| {
            Type::primitive_type_builder(name, physical)
                .with_repetition(Repetition::OPTIONAL)
                .with_logical_type(logical)
        };
        let time = |is_utc| {
            column(PhysicalType::INT64, Some(LogicalType::timestamp(is_utc, TimeUnit::MICROS)))
        };
        match self {
            Kind::Integer => column(PhysicalType::INT64, None),
            Kind::Decimal(scale) => {
                let precision = DECIMAL_DIGITS.into();
                let scale = scale.into();
                column(
                    PhysicalType::FIXED_LEN_BYTE_ARRAY,
                    Some(LogicalType::decimal(scale, precision)),
                )
                .with_length(size_of::<i128>() as i32)
                .with_precision(precision)
                .with_scale(scale)
            }
            Kind::Float => column(PhysicalType::FLOAT, None),
            Kind::Double => column(PhysicalType::DOUBLE, None),
            Kind::Date => column(PhysicalType::INT32, Some(LogicalType::Date)),
            Kind::DateTime => time(false),
            Kind::Timestamp => time(true),
            Kind::Text => column(PhysicalType::BYTE_ARRAY, Some(LogicalType::String)),
            Kind::Bytes => column(PhysicalType::BYTE_ARRAY, None),
        }
        .build()
    }
}

/// The name of the type, as a part of a column's name.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Decimal(scale) => return write!(f, "decimal_{scale}"),
            Kind::Integer => "integer",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Date => "date",
            Kind::DateTime => "datetime",
            Kind::Timestamp => "timestamp",
            Kind::Text => "text",
            Kind::Bytes => "bytes",
        })
    }
}
