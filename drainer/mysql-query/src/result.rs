//! Result sets: column definitions, values and rows.

use std::borrow::Cow;

pub use binlog_catalog::tp;

/// The bits of [`Type::flags`], as defined by the MySQL protocol.
pub mod flag {
    #![allow(missing_docs, reason = "the names say it")]
    pub const NOT_NULL: u16 = 1;
    pub const PRIMARY_KEY: u16 = 2;
    pub const UNIQUE_KEY: u16 = 4;
    pub const MULTIPLE_KEY: u16 = 8;
    pub const BLOB: u16 = 16;
    pub const UNSIGNED: u16 = 32;
    pub const ZEROFILL: u16 = 64;
    pub const BINARY: u16 = 128;
    pub const ENUM: u16 = 256;
    pub const AUTO_INCREMENT: u16 = 512;
    pub const TIMESTAMP: u16 = 1024;
    pub const SET: u16 = 2048;
    pub const NO_DEFAULT: u16 = 4096;
    pub const ON_UPDATE_NOW: u16 = 8192;
    pub const PART_KEY: u16 = 16384;
}

/// The ids of some collations.
pub mod collation {
    #![allow(missing_docs, reason = "the names say it")]
    pub const UTF8MB3_GENERAL_CI: u16 = 33;
    pub const UTF8MB4_BIN: u16 = 46;
    pub const BINARY: u16 = 63;
    pub const UTF8MB3_TOLOWER_CI: u16 = 76;
    pub const UTF8MB3_BIN: u16 = 83;
    pub const UTF8MB4_0900_AI_CI: u16 = 255;
}

/// [`Type::decimals`] of a floating-point number or of a computed string.
pub const NOT_FIXED_DECIMALS: u8 = 31;

/// The type of a column in a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Type {
    /// One of [`tp`], as it is sent: VARCHAR is `VAR_STRING`, an ENUM is `STRING` with a flag.
    pub code: u8,
    /// The id of the column's own collation; [`collation::BINARY`] for all but text.
    pub collation: u16,
    /// The maximum length in characters. For text, the length on the wire is this value times the
    /// maximum bytes per character of the result character set.
    pub length: u32,
    /// The number of digits after the decimal point.
    pub decimals: u8,
    /// Bits of [`flag`].
    pub flags: u16,
}

impl Type {
    /// The type of the literal NULL.
    pub const NULL: Type = Type::new(tp::NULL, 0).with(flag::BINARY);
    /// A computed BIGINT.
    pub const BIGINT: Type = Type::new(tp::LONGLONG, 21).with(flag::BINARY);
    /// A computed DOUBLE.
    pub const DOUBLE: Type =
        Type::new(tp::DOUBLE, 23).with(flag::BINARY).with_decimals(NOT_FIXED_DECIMALS);

    /// A type without text, flags and decimals.
    pub const fn new(code: u8, length: u32) -> Self {
        Type { code, collation: collation::BINARY, length, decimals: 0, flags: 0 }
    }

    /// A VARCHAR of `length` characters.
    pub const fn varchar(length: u32, collation: u16) -> Self {
        Type { collation, ..Type::new(tp::VAR_STRING, length) }
    }

    /// Adds flags.
    pub const fn with(self, flags: u16) -> Self {
        Type { flags: self.flags | flags, ..self }
    }

    /// Removes flags.
    pub const fn without(self, flags: u16) -> Self {
        Type { flags: self.flags & !flags, ..self }
    }

    /// Sets the number of digits after the decimal point.
    pub const fn with_decimals(self, decimals: u8) -> Self {
        Type { decimals, ..self }
    }

    /// Whether one of `flags` is set.
    pub const fn has(self, flags: u16) -> bool {
        self.flags & flags != 0
    }

    /// Whether the values have a character set.
    pub const fn is_text(self) -> bool {
        self.collation != collation::BINARY
    }
}

/// The definition of a column in a result. An expression has only `name` and `ty`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The database of the table.
    pub database: String,
    /// The table's name in the query.
    pub table: String,
    /// The table's own name.
    pub original_table: String,
    /// The column's name in the result.
    pub name: String,
    /// The column's name in its table.
    pub original_name: String,
    /// The type.
    pub ty: Type,
}

impl Column {
    /// A column that belongs to no table.
    pub fn new(name: impl Into<String>, ty: Type) -> Self {
        Column {
            database: String::new(),
            table: String::new(),
            original_table: String::new(),
            name: name.into(),
            original_name: String::new(),
            ty,
        }
    }

    /// A column of a table.
    pub fn of_table(database: &str, table: &str, name: &str, ty: Type) -> Self {
        Column {
            database: database.to_owned(),
            table: table.to_owned(),
            original_table: table.to_owned(),
            name: name.to_owned(),
            original_name: name.to_owned(),
            ty,
        }
    }
}

/// A value. The [`Type`] of its column says how it compares.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// NULL.
    #[default]
    Null,
    /// A signed integer.
    Int(i64),
    /// An unsigned integer.
    UInt(u64),
    /// A DECIMAL, as MySQL prints it.
    Decimal(String),
    /// A DOUBLE.
    Double(f64),
    /// A string in any character set, or a date or time as MySQL prints it.
    Text(String),
    /// A binary string.
    Bytes(Vec<u8>),
}

impl Value {
    /// Whether this is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// The value in the text protocol's encoding, with strings in UTF-8. `None` is NULL.
    pub fn bytes(&self) -> Option<Cow<'_, [u8]>> {
        if let Value::Bytes(bytes) = self {
            return Some(Cow::Borrowed(bytes));
        }
        Some(match self.text()? {
            Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
            Cow::Owned(text) => Cow::Owned(text.into_bytes()),
        })
    }

    /// The value as MySQL prints it. Invalid UTF-8 is replaced. `None` is NULL.
    pub fn text(&self) -> Option<Cow<'_, str>> {
        Some(match self {
            Value::Null => return None,
            Value::Int(number) => number.to_string().into(),
            Value::UInt(number) => number.to_string().into(),
            Value::Double(number) => print_double(*number).into(),
            Value::Decimal(text) | Value::Text(text) => text.into(),
            Value::Bytes(bytes) => String::from_utf8_lossy(bytes),
        })
    }
}

fn print_double(number: f64) -> String {
    let is_plain = number == 0.0 || (1e-15..1e15).contains(&number.abs());
    if is_plain { number.to_string() } else { format!("{number:e}") }
}

macro_rules! value_from {
    ($($source:ty => $variant:ident),*) => {$(
        impl From<$source> for Value {
            fn from(value: $source) -> Self {
                Value::$variant(value.into())
            }
        }
    )*};
}
value_from!(bool => Int, i32 => Int, i64 => Int, u16 => UInt, u32 => UInt, u64 => UInt);
value_from!(&str => Text, &String => Text, String => Text, Vec<u8> => Bytes);

impl From<usize> for Value {
    fn from(value: usize) -> Self {
        Value::UInt(value as u64)
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}

/// A value with its type: what a variable holds.
#[derive(Clone, Debug, PartialEq)]
pub struct Constant {
    /// The value.
    pub value: Value,
    /// Its type.
    pub ty: Type,
}

/// A table or a result in memory.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Relation {
    /// The definitions of the columns.
    pub columns: Vec<Column>,
    /// Each row has one value for each column.
    pub rows: Vec<Vec<Value>>,
}
