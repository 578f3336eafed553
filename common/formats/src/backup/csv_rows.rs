//! Reads the CSV files of Dumpling: comma-separated, with double-quoted strings.

use std::io::{self, BufRead as _};

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::backtick;

use crate::backup::byte_source::PlainBytes;
use crate::backup::form::{DumpForm, too_long};
use crate::backup::literal;

/// Reads the rows of a CSV file.
pub(crate) struct CsvRows {
    bytes: PlainBytes,
    /// The columns of the table. The first line of a file may name them.
    table_columns: Vec<String>,
    /// The columns of the file, as `(a, b)`. Empty: all columns.
    pub(crate) columns: String,
    is_first_line: bool,
    form: DumpForm,
}

impl CsvRows {
    pub(crate) fn new(bytes: PlainBytes, table_columns: Vec<String>, form: DumpForm) -> Self {
        CsvRows { bytes, table_columns, columns: String::new(), is_first_line: true, form }
    }

    /// Returns the next row as `(1, 'a')`. None: the file has no more rows.
    pub(crate) fn next_row(&mut self) -> io::Result<Option<String>> {
        let Some(mut values) = self.next_values()? else { return Ok(None) };
        if std::mem::take(&mut self.is_first_line) && self.is_header(&values) {
            let names: Vec<String> = values
                .iter()
                .flatten()
                .map(|name| backtick(&String::from_utf8_lossy(name)))
                .collect();
            self.columns = format!("({})", names.join(","));
            match self.next_values()? {
                Some(first) => values = first,
                None => return Ok(None),
            }
        }
        let mut row = String::from("(");
        for (index, value) in values.iter().enumerate() {
            if index > 0 {
                row.push(',');
            }
            match value {
                Some(value) => literal::push_value(&mut row, value),
                None => row.push_str("NULL"),
            }
        }
        row.push(')');
        Ok(Some(row))
    }

    /// Whether the values are names of the table's columns.
    fn is_header(&self, values: &[Option<Vec<u8>>]) -> bool {
        let is_column = |name: &[u8]| {
            self.table_columns
                .iter()
                .any(|column| column.is_same_name(&String::from_utf8_lossy(name)))
        };
        values.iter().all(|value| value.as_deref().is_some_and(is_column))
    }

    /// Reads the values of a line. None: the file ends.
    fn next_values(&mut self) -> io::Result<Option<Vec<Option<Vec<u8>>>>> {
        let mut values = Vec::new();
        let mut value = Vec::new();
        let mut is_quoted = false;
        let mut is_empty_line = true;
        let mut row_bytes = 0;
        // The first bytes of the value, with quotes and escapes. They are compared with the NULL
        // marker, so a quoted value is never NULL.
        let mut raw_prefix = Vec::new();
        let null = self.form.null_word().to_vec();
        loop {
            let Some(byte) = self.take()? else {
                if is_quoted {
                    return Err(io::Error::new(
                        io::ErrorKind::UnexpectedEof,
                        "the file ends inside a value: it was cut off",
                    ));
                }
                if is_empty_line {
                    return Ok(None);
                }
                values.push((raw_prefix != null).then_some(value));
                return Ok(Some(values));
            };
            is_empty_line = false;
            row_bytes += 1;
            if row_bytes > self.form.max_row_bytes {
                return Err(too_long(self.form.max_row_bytes));
            }
            if raw_prefix.len() <= null.len()
                && (is_quoted || !matches!(byte, b',' | b'\r' | b'\n'))
            {
                raw_prefix.push(byte);
            }
            match byte {
                b'\\' if self.form.escapes() => {
                    let escaped = self.take()?;
                    if raw_prefix.len() <= null.len() {
                        raw_prefix.extend(escaped);
                    }
                    value.push(escaped.map_or(b'\\', literal::unescape));
                }
                b'"' if is_quoted && self.peek()? == Some(b'"') => value.extend(self.take()?),
                b'"' => is_quoted = !is_quoted,
                b',' if !is_quoted => {
                    let finished = std::mem::take(&mut value);
                    values.push((raw_prefix != null).then_some(finished));
                    raw_prefix.clear();
                }
                b'\r' if !is_quoted && self.peek()? == Some(b'\n') => {}
                b'\n' if !is_quoted => {
                    values.push((raw_prefix != null).then_some(value));
                    return Ok(Some(values));
                }
                byte => value.push(byte),
            }
        }
    }

    fn peek(&mut self) -> io::Result<Option<u8>> {
        Ok(self.bytes.fill_buf()?.first().copied())
    }

    fn take(&mut self) -> io::Result<Option<u8>> {
        let byte = self.peek()?;
        self.bytes.consume(usize::from(byte.is_some()));
        Ok(byte)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Read};

    use super::*;

    fn rows(csv: &str) -> Vec<String> {
        let source: Box<dyn Read + Send> = Box::new(io::Cursor::new(csv.as_bytes().to_vec()));
        let columns = vec!["id".to_owned(), "na,me".to_owned()];
        let mut reader = CsvRows::new(BufReader::new(source), columns, DumpForm::default());
        let mut rows = Vec::new();
        while let Some(row) = reader.next_row().unwrap() {
            rows.push(format!("{}{row}", reader.columns));
        }
        rows
    }

    #[test]
    fn rows_become_sql() {
        assert_eq!(
            rows("\"id\",\"na,me\"\n1,\"a\\\"b\\n\\\\N,\"\n-2.5,\\N\r\n3,\"\""),
            [
                "(`id`,`na,me`)('1','a\"b\n\\\\N,')",
                "(`id`,`na,me`)('-2.5',NULL)",
                "(`id`,`na,me`)('3','')"
            ]
        );
        assert_eq!(rows("1,\"it's\"\n"), ["('1','it\\'s')"], "without a header");
        assert_eq!((rows(""), rows("\"id\"\n")), (vec![], vec![]));
    }
}
