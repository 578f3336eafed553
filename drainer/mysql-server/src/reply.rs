//! Writes the result of one statement, in the client's character set and row format:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_com_query_response_text_resultset.html>.

use std::borrow::Cow;

use binlog_formats::mysql_binlog::event::{put_counted, put_length};
use binlog_mysql_query::SqlError;
use binlog_mysql_query::charset::{Charset, Collation};
use binlog_mysql_query::result::{Column, Relation, Type, Value, tp};
use bytes::BufMut as _;

use super::binary_values::put_value;
use super::cursor::Cursor;
use super::wire::{CommandError, Wire, status};

pub(super) const NULL: u8 = 0xfb;
/// The bitmap of NULLs in a binary row begins with this many unused bits.
const NULL_BITS_OFFSET: usize = 2;

/// A session's `character_set_results`. With NULL or `binary`, a column keeps its character set.
#[derive(Clone, Copy)]
pub(super) struct ResultsCharset(pub(super) Option<Collation>);

impl ResultsCharset {
    /// The character set of names and error messages.
    pub(super) fn for_names(self) -> Charset {
        self.0.map_or(Charset::UTF8MB4, |collation| collation.charset)
    }

    /// Appends a ColumnDefinition41.
    pub(super) fn put_definition(self, out: &mut Vec<u8>, column: &Column) {
        let Column { database, table, original_table, name, original_name, ty } = column;
        for text in ["def", database, table, original_table, name, original_name] {
            put_counted(out, &self.for_names().encode_lossy(text));
        }
        let converted = self.0.filter(|_| ty.is_text());
        let collation = converted.unwrap_or_else(|| own_collation(*ty));
        // The limit of a TEXT is in bytes, so only a conversion makes it larger.
        let is_in_bytes = converted.is_none() && ty.code == tp::BLOB;
        let width = if is_in_bytes { 1 } else { collation.charset.max_bytes() };
        // The length of the remaining fields.
        out.push(12);
        out.put_u16_le(collation.id);
        out.put_u32_le(ty.length.saturating_mul(width));
        out.push(ty.code);
        out.put_u16_le(ty.flags);
        out.extend([ty.decimals, 0, 0]);
    }

    fn conversion(self, ty: Type) -> Conversion {
        let is_text = ty.is_text() || ty.code == tp::JSON;
        let chosen = self.0.map(|collation| collation.charset);
        let chosen = chosen.filter(|charset| is_text && *charset != Charset::BINARY);
        match chosen.unwrap_or_else(|| own_collation(ty).charset) {
            charset if charset.keeps_utf8() => Conversion::None,
            // It lacks no character.
            Charset::GB18030 => Conversion::Exact(Charset::GB18030),
            charset if chosen.is_some() && charset.has_mapping() => Conversion::Lossy(charset),
            charset => Conversion::Exact(charset),
        }
    }
}

fn own_collation(ty: Type) -> Collation {
    Collation::by_id(ty.collation).unwrap_or(Collation::DEFAULT)
}

/// How the values of a column get from UTF-8 to the client.
#[derive(Clone, Copy)]
enum Conversion {
    None,
    /// As in MySQL, a character that the client's own choice lacks becomes `?`.
    Lossy(Charset),
    Exact(Charset),
}

impl Conversion {
    fn apply(self, value: &[u8]) -> Option<Cow<'_, [u8]>> {
        match self {
            Conversion::None => Some(value.into()),
            Conversion::Lossy(charset) => Some(charset.encode_lossy(str::from_utf8(value).ok()?)),
            Conversion::Exact(charset) => charset.encode(str::from_utf8(value).ok()?),
        }
    }
}

/// How the client gets rows.
pub(super) enum RowFormat<'a> {
    /// `flags` are further status flags, which say whether another result follows.
    Text {
        flags: u16,
    },
    Binary,
    /// Binary, and only when it fetches them.
    Cursor(&'a mut Cursor),
}

struct SentColumn {
    name: String,
    ty: Type,
    conversion: Conversion,
}

impl SentColumn {
    fn put(&self, out: &mut Vec<u8>, value: &[u8], is_binary: bool) -> Result<(), SqlError> {
        let refuse = |code, why| SqlError::new(code, format!("a value of `{}` {why}", self.name));
        let value = self.conversion.apply(value).ok_or_else(|| {
            refuse(3854, "cannot be converted: set character_set_results to utf8mb4")
        })?;
        if is_binary {
            return put_value(out, self.ty, &value)
                .ok_or_else(|| refuse(1105, "does not fit its type: use no prepared statement"));
        }
        put_counted(out, &value);
        Ok(())
    }
}

/// Takes the columns and rows of a statement. The connection adds the packet that ends them.
pub(super) struct Reply<'a> {
    wire: &'a mut Wire,
    charset: ResultsCharset,
    format: RowFormat<'a>,
    columns: Vec<SentColumn>,
    /// A row is made here, so that an error leaves no part of it in the output.
    row: Vec<u8>,
}

impl<'a> Reply<'a> {
    pub(super) fn new(wire: &'a mut Wire, charset: ResultsCharset, format: RowFormat<'a>) -> Self {
        Reply { wire, charset, format, columns: Vec::new(), row: Vec::new() }
    }

    pub(super) fn has_columns(&self) -> bool {
        !self.columns.is_empty()
    }

    /// Begins the result set.
    pub(super) async fn columns(&mut self, columns: &[Column]) -> Result<(), CommandError> {
        let out = &mut self.wire.out;
        out.add(|out| put_length(out, columns.len()));
        for column in columns {
            out.add(|out| self.charset.put_definition(out, column));
            self.columns.push(SentColumn {
                name: column.name.clone(),
                ty: column.ty,
                conversion: self.charset.conversion(column.ty),
            });
        }
        match self.format {
            RowFormat::Cursor(_) => out.eof_with(status::CURSOR_EXISTS),
            RowFormat::Text { flags } => out.eof_with(flags),
            RowFormat::Binary => out.eof(),
        }
        Ok(self.wire.flush_if_full().await?)
    }

    /// Sends a row. Its values are as the text protocol has them in utf8mb4. `None` is NULL.
    pub(super) fn row(
        &mut self,
        values: impl Iterator<Item = Option<impl AsRef<[u8]>>>,
    ) -> impl Future<Output = Result<(), CommandError>> + Send {
        let encoded = self.encode_row(values);
        async {
            encoded?;
            if let RowFormat::Cursor(cursor) = &mut self.format {
                return cursor.push(&self.row, self.wire).await;
            }
            self.wire.out.add(|out| out.extend_from_slice(&self.row));
            Ok(self.wire.flush_if_full().await?)
        }
    }

    fn encode_row(
        &mut self,
        mut values: impl Iterator<Item = Option<impl AsRef<[u8]>>>,
    ) -> Result<(), SqlError> {
        let mismatch = || SqlError::new(1105, "a row has other columns than its result");
        let is_binary = !matches!(self.format, RowFormat::Text { .. });
        self.row.clear();
        if is_binary {
            self.row.resize(1 + (NULL_BITS_OFFSET + self.columns.len()).div_ceil(8), 0);
        }
        for (bit, column) in (NULL_BITS_OFFSET..).zip(&self.columns) {
            match values.next().ok_or_else(mismatch)? {
                Some(value) => column.put(&mut self.row, value.as_ref(), is_binary)?,
                None if is_binary => self.row[1 + bit / 8] |= 1 << (bit % 8),
                None => self.row.push(NULL),
            }
        }
        if values.next().is_some() { Err(mismatch()) } else { Ok(()) }
    }

    /// Sends a whole result.
    pub(super) async fn relation(&mut self, relation: &Relation) -> Result<(), CommandError> {
        self.columns(&relation.columns).await?;
        for row in &relation.rows {
            self.row(row.iter().map(Value::bytes)).await?;
        }
        Ok(())
    }
}
