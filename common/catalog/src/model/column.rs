//! Columns and their types.

/// MySQL's numbers for column types, as used in TiDB's JSON and binlogs.
pub mod tp {
    #![allow(missing_docs, reason = "the names say it")]
    pub const TINY: u8 = 1;
    pub const SHORT: u8 = 2;
    pub const LONG: u8 = 3;
    pub const FLOAT: u8 = 4;
    pub const DOUBLE: u8 = 5;
    pub const NULL: u8 = 6;
    pub const TIMESTAMP: u8 = 7;
    pub const LONGLONG: u8 = 8;
    pub const INT24: u8 = 9;
    pub const DATE: u8 = 10;
    /// TIME.
    pub const DURATION: u8 = 11;
    pub const DATETIME: u8 = 12;
    pub const YEAR: u8 = 13;
    pub const NEW_DATE: u8 = 14;
    pub const VARCHAR: u8 = 15;
    pub const BIT: u8 = 16;
    /// TiDB's VECTOR of 32-bit floats.
    pub const VECTOR_FLOAT32: u8 = 0xe1;
    pub const JSON: u8 = 0xf5;
    pub const NEW_DECIMAL: u8 = 0xf6;
    pub const ENUM: u8 = 0xf7;
    pub const SET: u8 = 0xf8;
    pub const TINY_BLOB: u8 = 0xf9;
    pub const MEDIUM_BLOB: u8 = 0xfa;
    pub const LONG_BLOB: u8 = 0xfb;
    pub const BLOB: u8 = 0xfc;
    pub const VAR_STRING: u8 = 0xfd;
    /// CHAR and BINARY.
    pub const STRING: u8 = 0xfe;
    pub const GEOMETRY: u8 = 0xff;
}

/// Bits of [`ColumnType::flag`].
pub mod flag {
    #![allow(missing_docs, reason = "the names say it")]
    pub const NOT_NULL: u64 = 1;
    pub const PRI_KEY: u64 = 2;
    pub const BLOB: u64 = 16;
    pub const UNSIGNED: u64 = 32;
    pub const ZEROFILL: u64 = 64;
    pub const BINARY: u64 = 128;
    pub const AUTO_INCREMENT: u64 = 512;
    pub const ON_UPDATE_NOW: u64 = 8192;
}

/// A column's type, with its flags and attributes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ColumnType {
    /// MySQL's number of the type, see [`tp`].
    pub tp: u8,
    /// Bits of [`flag`].
    pub flag: u64,
    /// Display width, precision, or length in characters or bits; -1 if not given.
    pub flen: i64,
    /// The scale of a number, or the fractional-second digits of a time; -1 if not given.
    pub decimal: i64,
    /// Character set; `binary` for types without text.
    pub charset: String,
    /// Collation.
    pub collate: String,
    /// The member names of an ENUM or SET.
    pub elems: Vec<String>,
    /// Whether the type is an array. TiDB uses arrays only in the hidden columns of multi-valued
    /// indexes.
    pub array: bool,
}

impl ColumnType {
    /// MySQL's name of the type. TEXT types with the charset `binary` are BLOB types.
    pub fn name(&self) -> &'static str {
        let binary = self.charset == "binary";
        let either = |text, blob| if binary { blob } else { text };
        match self.tp {
            tp::TINY => "tinyint",
            tp::SHORT => "smallint",
            tp::INT24 => "mediumint",
            tp::LONG => "int",
            tp::LONGLONG => "bigint",
            tp::FLOAT => "float",
            tp::DOUBLE => "double",
            tp::NULL => "null",
            tp::TIMESTAMP => "timestamp",
            tp::DATE => "date",
            tp::DURATION => "time",
            tp::DATETIME => "datetime",
            tp::YEAR => "year",
            tp::VARCHAR => either("varchar", "varbinary"),
            tp::BIT => "bit",
            tp::JSON => "json",
            tp::NEW_DECIMAL => "decimal",
            tp::ENUM => "enum",
            tp::SET => "set",
            tp::TINY_BLOB => either("tinytext", "tinyblob"),
            tp::MEDIUM_BLOB => either("mediumtext", "mediumblob"),
            tp::LONG_BLOB => either("longtext", "longblob"),
            tp::BLOB => either("text", "blob"),
            tp::VAR_STRING => "var_string",
            tp::STRING => either("char", "binary"),
            tp::GEOMETRY => "geometry",
            tp::VECTOR_FLOAT32 => "vector",
            _ => "",
        }
    }

    /// Whether the type is UNSIGNED.
    pub fn is_unsigned(&self) -> bool {
        self.flag & flag::UNSIGNED != 0
    }
    /// Whether the column is NOT NULL.
    pub fn is_not_null(&self) -> bool {
        self.flag & flag::NOT_NULL != 0
    }
    /// Digits of the fraction of a second, 0 to 6.
    pub fn fsp(&self) -> u8 {
        self.decimal.clamp(0, 6) as u8
    }
    /// Whether the type is CHAR, VARCHAR, a TEXT, BINARY, VARBINARY or a BLOB.
    pub fn is_string(&self) -> bool {
        matches!(
            self.tp,
            tp::VARCHAR
                | tp::VAR_STRING
                | tp::STRING
                | tp::TINY_BLOB
                | tp::MEDIUM_BLOB
                | tp::LONG_BLOB
                | tp::BLOB
        )
    }
    /// Whether the type is BINARY, VARBINARY or a BLOB.
    pub fn is_bytes(&self) -> bool {
        self.is_string() && self.charset == "binary"
    }
    /// Whether the type is CHAR, VARCHAR or a TEXT.
    pub fn is_text(&self) -> bool {
        self.is_string() && self.charset != "binary"
    }
    /// Whether the type is one of TINYINT to BIGINT.
    pub fn is_integer(&self) -> bool {
        matches!(self.tp, tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG)
    }
}

/// One column of a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Column {
    /// Unique in the table. TiDB never reuses it.
    pub id: i64,
    /// The name as written in the DDL.
    pub name: String,
    /// Position in [`crate::Table::columns`].
    pub offset: usize,
    /// Type and attributes.
    pub ty: ColumnType,
    /// Whether readers see the column. It is false while a DDL adds or drops the column.
    pub public: bool,
    /// Whether TiDB added the column for an expression index. Such columns are invisible to users.
    pub hidden: bool,
    /// The expression of a generated column; empty for other columns.
    pub generated_expr: String,
    /// Whether the generated column is STORED, not VIRTUAL.
    pub generated_stored: bool,
    /// The DEFAULT as text (for BIT: as big-endian bytes); `None` if there is none.
    pub default: Option<Vec<u8>>,
    /// Whether the default is an expression.
    pub default_is_expr: bool,
    /// The column's value in rows written before the column was added. Same format as `default`.
    pub origin_default: Option<Vec<u8>>,
    /// COMMENT.
    pub comment: String,
}

/// A default that evaluates to the time of the insert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeDefault {
    /// CURRENT_TIMESTAMP, for TIMESTAMP and DATETIME columns.
    Timestamp,
    /// CURRENT_DATE, for DATE and DATETIME columns.
    Date,
}

impl Column {
    /// Recognizes a default of CURRENT_TIMESTAMP or CURRENT_DATE; `None` for a literal value. TiDB
    /// does not mark these defaults as expressions.
    pub fn time_default(&self, default: &[u8]) -> Option<TimeDefault> {
        let begins = |word: &str| {
            default.get(..word.len()).is_some_and(|head| head.eq_ignore_ascii_case(word.as_bytes()))
        };
        match self.ty.tp {
            tp::TIMESTAMP | tp::DATETIME if begins("CURRENT_TIMESTAMP") => {
                Some(TimeDefault::Timestamp)
            }
            tp::DATE | tp::NEW_DATE | tp::DATETIME if begins("CURRENT_DATE") => {
                Some(TimeDefault::Date)
            }
            _ => None,
        }
    }
    /// Whether the column is generated.
    pub fn is_generated(&self) -> bool {
        !self.generated_expr.is_empty()
    }
    /// Whether the column has ON UPDATE CURRENT_TIMESTAMP.
    pub fn updates_itself(&self) -> bool {
        self.is_writable() && self.ty.flag & flag::ON_UPDATE_NOW != 0
    }

    /// Whether users see the column.
    pub fn is_visible(&self) -> bool {
        self.public && !self.hidden
    }
    /// Whether a sink writes the column: it is visible and not generated.
    pub fn is_writable(&self) -> bool {
        self.is_visible() && !self.is_generated()
    }
}
