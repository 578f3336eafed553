//! Streams the rows of INSERT statements. Only one row is held in memory, however long the
//! statement is.

use std::io::{self, BufRead as _};

use binlog_catalog::cursor::Cursor;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, tokens};

use crate::backup::byte_source::PlainBytes;
use crate::backup::form::{DumpForm, too_long};
use crate::backup::literal;

/// The size limit for the text outside of rows, such as an INSERT's table name and column list.
const MAX_HEAD_BYTES: usize = 1 << 20;

/// Reads the rows of a file with INSERT statements.
pub(crate) struct SqlRows {
    bytes: PlainBytes,
    /// The table name that every INSERT must use.
    table: String,
    /// The column list of the current statement, as `(a, b)`. Empty: all columns.
    pub(crate) columns: String,
    /// The zone of TIMESTAMPs, if a SET statement has named one.
    pub(crate) time_zone: Option<String>,
    is_in_values: bool,
    form: DumpForm,
}

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

fn cut_off() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the file ends inside a statement: it was cut off")
}

impl SqlRows {
    pub(crate) fn new(bytes: PlainBytes, table: &str, form: DumpForm) -> Self {
        let table = table.to_owned();
        SqlRows { bytes, table, columns: String::new(), time_zone: None, is_in_values: false, form }
    }

    /// Returns the next row as `(1, 'a')`. None: the file has no more rows.
    pub(crate) fn next_row(&mut self) -> io::Result<Option<String>> {
        if !self.find_row()? {
            return Ok(None);
        }
        let mut row = Vec::new();
        self.copy_brackets(&mut row, self.form.max_row_bytes)?;
        self.skip_blanks()?;
        match self.take()? {
            Some(b',') => self.skip_blanks()?,
            Some(b';') | None => self.is_in_values = false,
            Some(other) => {
                return Err(invalid(format!("unexpected {:?} after a row", char::from(other))));
            }
        }
        literal::to_text(row).map(Some).ok_or_else(|| invalid("a row is not valid SQL"))
    }

    /// Advances to the next row. Returns false at the end of the file.
    pub(crate) fn find_row(&mut self) -> io::Result<bool> {
        while !self.is_in_values {
            if !self.find_values()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Advances to the first row of the next INSERT, or past the next statement if that is not an
    /// INSERT. Returns false at the end of the file.
    fn find_values(&mut self) -> io::Result<bool> {
        let mut head = Vec::new();
        loop {
            let is_special =
                |byte| matches!(byte, b';' | b'(' | b'\'' | b'"' | b'`' | b'/' | b'-' | b'#');
            let stop = self.copy_until(&mut head, MAX_HEAD_BYTES, is_special)?;
            match stop {
                None if tokens(&String::from_utf8_lossy(&head)).next().is_none() => {
                    return Ok(false);
                }
                None => return Err(cut_off()),
                Some(b';') => {
                    self.take()?;
                    self.read_other_statement(&String::from_utf8_lossy(&head))?;
                    return Ok(true);
                }
                Some(b'(') => {
                    let text = String::from_utf8_lossy(&head).into_owned();
                    let last = tokens(&text).last();
                    if last.is_some_and(|token| token.is_word("values") || token.is_word("value")) {
                        self.read_insert(&text)?;
                        self.is_in_values = true;
                        return Ok(true);
                    }
                    self.copy_brackets(&mut head, MAX_HEAD_BYTES)?;
                }
                Some(quote @ (b'\'' | b'"' | b'`')) => {
                    self.copy_quoted(&mut head, quote, MAX_HEAD_BYTES)?
                }
                Some(first) => self.copy_comment(&mut head, first)?,
            }
        }
    }

    /// Copies a comment, or a single character that only looks like the start of one.
    fn copy_comment(&mut self, head: &mut Vec<u8>, first: u8) -> io::Result<()> {
        self.take()?;
        let start = head.len();
        head.push(first);
        match (first, self.peek()?) {
            (b'/', Some(b'*')) => {
                // `/*/` does not end the comment.
                while head.len() < start + 4 || !head.ends_with(b"*/") {
                    let Some(_) = self.copy_until(head, MAX_HEAD_BYTES, |byte| byte == b'/')?
                    else {
                        return Err(cut_off());
                    };
                    head.extend(self.take()?);
                }
            }
            (b'-', Some(b'-')) | (b'#', _) => {
                self.copy_until(head, MAX_HEAD_BYTES, |byte| byte == b'\n')?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads the table and the columns from the start of an INSERT, and checks the table.
    fn read_insert(&mut self, head: &str) -> io::Result<()> {
        let words: Vec<Token<'_>> = tokens(head).collect();
        let mut cursor = Cursor::new(&words);
        if !cursor.take_any(&["insert", "replace"]) || !cursor.skip_past("into") {
            return Err(invalid(format!("expected INSERT INTO, found {:?}", shorten(head))));
        }
        if cursor.is_at_qualifier() {
            cursor.skip(2);
        }
        let name = cursor.peek().and_then(|token| Some((token.name()?, token.end())));
        let (Some((name, end)), Some(values)) = (name, words.last()) else {
            return Err(invalid(format!("cannot find the table in {:?}", shorten(head))));
        };
        if !name.is_same_name(&self.table) {
            return Err(invalid(format!(
                "it has rows of table {name}, but belongs to table {}",
                self.table
            )));
        }
        self.columns = head.get(end..values.start).unwrap_or_default().trim().to_owned();
        Ok(())
    }

    /// Handles a statement other than INSERT, and records any time zone that it sets. Rejects
    /// statements that could change rows, because reparo does not run them.
    fn read_other_statement(&mut self, statement: &str) -> io::Result<()> {
        let words: Vec<Token<'_>> = tokens(statement).collect();
        let mut cursor = Cursor::new(&words);
        if cursor.is_at_end() {
            return Ok(());
        }
        let harmless = ["set", "lock", "unlock", "begin", "start", "commit", "alter"];
        if !cursor.take_any(&harmless) {
            return Err(invalid(format!(
                "a file with rows must not contain {:?}",
                shorten(statement)
            )));
        }
        if cursor.skip_past("time_zone =")
            && let Some(value) = cursor.peek()
            && let Some(name) =
                value.text.strip_prefix('\'').and_then(|text| text.strip_suffix('\''))
        {
            self.time_zone = Some(name.to_owned());
        }
        Ok(())
    }

    /// Copies everything from `(` through the matching `)`.
    fn copy_brackets(&mut self, out: &mut Vec<u8>, limit: usize) -> io::Result<()> {
        if self.peek()? != Some(b'(') {
            return Err(invalid("expected a row in brackets"));
        }
        let mut depth = 0u32;
        loop {
            let is_special = |byte| matches!(byte, b'(' | b')' | b'\'' | b'"' | b'`');
            match self.copy_until(out, limit, is_special)? {
                None => return Err(cut_off()),
                Some(b'(') => depth += 1,
                Some(b')') => depth -= 1,
                Some(quote) => {
                    self.copy_quoted(out, quote, limit)?;
                    continue;
                }
            }
            out.extend(self.take()?);
            if depth == 0 {
                return Ok(());
            }
        }
    }

    /// Copies a quoted text with its quotes. A doubled quote does not end it.
    fn copy_quoted(&mut self, out: &mut Vec<u8>, quote: u8, limit: usize) -> io::Result<()> {
        out.extend(self.take()?);
        loop {
            match self.copy_until(out, limit, |byte| byte == quote || byte == b'\\')? {
                None => return Err(cut_off()),
                Some(b'\\') => {
                    out.extend(self.take()?);
                    if quote != b'`' {
                        // The server treats every backslash as an escape. So double the backslash
                        // if the dump has no escapes.
                        out.extend(if self.form.escapes() { self.take()? } else { Some(b'\\') });
                    }
                }
                Some(_) => {
                    out.extend(self.take()?);
                    if self.peek()? != Some(quote) {
                        return Ok(());
                    }
                    out.extend(self.take()?);
                }
            }
        }
    }

    fn skip_blanks(&mut self) -> io::Result<()> {
        while self.peek()?.is_some_and(|byte| byte.is_ascii_whitespace()) {
            self.take()?;
        }
        Ok(())
    }

    fn peek(&mut self) -> io::Result<Option<u8>> {
        Ok(self.bytes.fill_buf()?.first().copied())
    }

    fn take(&mut self) -> io::Result<Option<u8>> {
        let byte = self.peek()?;
        self.bytes.consume(usize::from(byte.is_some()));
        Ok(byte)
    }

    /// Copies bytes to `out` until `is_stop` matches. Returns the matching byte without consuming
    /// it, or `None` at the end of the file.
    fn copy_until(
        &mut self,
        out: &mut Vec<u8>,
        limit: usize,
        is_stop: impl Fn(u8) -> bool,
    ) -> io::Result<Option<u8>> {
        loop {
            let chunk = self.bytes.fill_buf()?;
            let stop = chunk.iter().position(|byte| is_stop(*byte));
            let (copied, rest) = chunk.split_at(stop.unwrap_or(chunk.len()));
            let length = copied.len();
            let next = rest.first().copied();
            if out.len() + length > limit {
                return Err(too_long(limit));
            }
            out.extend_from_slice(copied);
            self.bytes.consume(length);
            if next.is_some() || length == 0 {
                return Ok(next);
            }
        }
    }
}

fn shorten(text: &str) -> String {
    text.trim().chars().take(80).collect()
}

#[cfg(test)]
mod tests {
    use std::io::{BufReader, Read};

    use super::*;

    fn rows_with_buffer(sql: &[u8], size: usize) -> Result<Vec<String>, String> {
        let source: Box<dyn Read + Send> = Box::new(io::Cursor::new(sql.to_vec()));
        let mut reader =
            SqlRows::new(BufReader::with_capacity(size, source), "t", DumpForm::default());
        let mut rows = Vec::new();
        while let Some(row) = reader.next_row().map_err(|error| error.to_string())? {
            rows.push(format!("{}{row}", reader.columns));
        }
        Ok(rows)
    }

    /// Reads all rows, and checks that the result does not depend on the size of the buffer.
    fn rows(sql: &[u8]) -> Result<Vec<String>, String> {
        let result = rows_with_buffer(sql, 1000);
        for size in [1, 3] {
            assert_eq!(rows_with_buffer(sql, size), result, "a buffer of {size} bytes");
        }
        result
    }

    #[test]
    fn rows_of_dumpling_and_mydumper_are_split() {
        let dumpling = b"/*!40014 SET FOREIGN_KEY_CHECKS=0*/;\n/*!40101 SET NAMES binary*/;\n\
                        INSERT INTO `t` VALUES\n(1,'a),(b;'),\n(2,'it''s \\'),(\\\\');\nINSERT \
                        INTO `t` (`a`,`b)`) VALUES\n(NULL,x'00ff');\n";
        assert_eq!(
            rows(dumpling).unwrap(),
            ["(1,'a),(b;')", "(2,'it''s \\'),(\\\\')", "(`a`,`b)`)(NULL,x'00ff')"]
        );
        let mydumper = b"/*!40103 SET TIME_ZONE='+00:00' */;\nINSERT INTO `t` \
                        VALUES(1,\"a\\\"\",CONVERT(\"{}\" USING UTF8MB4))\n,(-2,\"\xff\",NULL);\n\
                        -- end ' \n";
        assert_eq!(
            rows(mydumper).unwrap(),
            ["(1,\"a\\\"\",CONVERT(\"{}\" USING UTF8MB4))", "(-2,X'FF',NULL)"]
        );
        assert_eq!(rows(b"").unwrap(), [""; 0]);
        assert_eq!(rows(b"/*/ ; */ # '\nSET a=1; insert into d.T values (1)").unwrap(), ["(1)"]);
    }

    #[test]
    fn what_is_no_insert_of_the_table_is_refused() {
        for (sql, reason) in [
            ("INSERT INTO `u` VALUES (1);", "rows of table u"),
            ("DROP TABLE t;", "must not contain \"DROP TABLE t\""),
            ("INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE a=1;", "unexpected 'O'"),
            ("INSERT INTO t VALUES (1),(2", "cut off"),
            ("INSERT INTO t VALUES ('1", "cut off"),
            ("INSERT INTO t", "cut off"),
            ("INSERT INTO t VALUES (1),;", "expected a row"),
        ] {
            let error = rows(sql.as_bytes()).unwrap_err();
            assert!(error.contains(reason), "{sql}: {error}");
        }
    }
}
