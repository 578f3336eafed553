//! Writes the rows of a table as SQL, into compressed files.

use std::io::{self, Write as _};

use binlog_catalog::sql::backtick;
use binlog_catalog::{Column, TableRef, tp};
use binlog_object_store::{Location, NewFile};
use binlog_sink::row_sql::{Layout, json_value};
use binlog_sql_client::literal;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::error::Error;
use crate::ranges::RawRow;

/// Start a new INSERT statement when the current one reaches this size.
const STATEMENT_BYTES: usize = 1 << 20;
/// Start a new file when the current one reaches this uncompressed size.
const FILE_BYTES: usize = 64 << 20;
const COMPRESSION_LEVEL: i32 = 3;
/// Session settings that make the server load the values unchanged.
const HEADER: &str = "/*!40014 SET FOREIGN_KEY_CHECKS=0*/;\n/*!40101 SET NAMES utf8mb4*/;\n\
    /*!40101 SET SQL_MODE='NO_AUTO_VALUE_ON_ZERO'*/;\n\
    /*!40103 SET TIME_ZONE='+00:00'*/;\n";

/// An element of `tables` in `checksums.json`.
#[derive(Debug, Serialize)]
pub struct BackedUpTable {
    pub(super) db: String,
    pub(super) table: String,
    /// The number of rows.
    pub rows: u64,
    /// The files with these rows.
    pub files: Vec<FileChecksum>,
}

/// A file, as `checksums.json` lists it.
#[derive(Debug, Serialize)]
pub struct FileChecksum {
    name: String,
    /// Its size.
    pub bytes: u64,
    sha256: String,
}

impl FileChecksum {
    pub(super) fn new(name: String, content: &[u8]) -> Self {
        FileChecksum {
            name,
            bytes: content.len() as u64,
            sha256: hex::encode(Sha256::digest(content)),
        }
    }
}

/// Writes the files of one table.
pub(super) struct TableFiles {
    directory: Location,
    columns: Vec<Column>,
    /// Writes the types inside JSON into executable comments. A loader that skips these gets the
    /// text that TiDB prints.
    portable: Layout,
    /// The start of each statement.
    insert: String,
    /// The text that is not compressed yet.
    text: Vec<u8>,
    has_open_statement: bool,
    open_file: Option<OpenFile>,
    table: BackedUpTable,
}

struct OpenFile {
    name: String,
    file: NewFile,
    digest: Sha256,
    bytes: u64,
    text_bytes: usize,
}

impl TableFiles {
    /// `columns` lists the offsets of the table columns that the rows contain.
    pub(super) fn new(directory: &Location, table: &TableRef, columns: &[usize]) -> Self {
        let definition = &table.table;
        let columns: Vec<Column> =
            columns.iter().filter_map(|offset| definition.columns.get(*offset)).cloned().collect();
        let mut insert = format!("INSERT INTO {}", backtick(&definition.name));
        if columns.len() < definition.columns.len() {
            let names: Vec<String> = columns.iter().map(|column| backtick(&column.name)).collect();
            insert.push_str(&format!(" ({})", names.join(",")));
        }
        TableFiles {
            directory: directory.clone(),
            columns,
            portable: Layout::for_server(table, None),
            insert: insert + " VALUES\n",
            text: Vec::new(),
            has_open_statement: false,
            open_file: None,
            table: BackedUpTable {
                db: table.schema.to_string(),
                table: definition.name.clone(),
                rows: 0,
                files: Vec::new(),
            },
        }
    }

    pub(super) fn write_row(&mut self, row: &RawRow) -> Result<(), Error> {
        let before_row = if self.has_open_statement { ",\n" } else { self.insert.as_str() };
        self.text.extend_from_slice(before_row.as_bytes());
        self.has_open_statement = true;
        for (index, column) in self.columns.iter().enumerate() {
            self.text.push(if index == 0 { b'(' } else { b',' });
            match row.typed_json(index) {
                Some(json) => self.text.extend(json_value(&self.portable, json).into_bytes()),
                None => push_value(&mut self.text, row.text(index, column).as_deref(), column),
            }
        }
        self.text.push(b')');
        self.table.rows += 1;
        if self.text.len() >= STATEMENT_BYTES { self.end_statement() } else { Ok(()) }
    }

    /// Compresses the open statement, and writes it.
    fn end_statement(&mut self) -> Result<(), Error> {
        if !self.has_open_statement {
            return Ok(());
        }
        self.text.extend_from_slice(b";\n");
        self.has_open_statement = false;
        let name = format!(
            "{}.{}.{:09}.sql.zst",
            escape_name(&self.table.db),
            escape_name(&self.table.table),
            self.table.files.len()
        );
        let location = self.directory.join(&name);
        let output_error =
            |source| Error::Output { path: location.path().display().to_string(), source };
        let open_file = match &mut self.open_file {
            Some(open_file) => open_file,
            None => {
                self.text.splice(0..0, HEADER.bytes());
                let file = location.create().map_err(output_error)?;
                self.open_file.insert(OpenFile {
                    name,
                    file,
                    digest: Sha256::new(),
                    bytes: 0,
                    text_bytes: 0,
                })
            }
        };
        blocking(|| open_file.write(&self.text)).map_err(output_error)?;
        self.text.clear();
        if open_file.text_bytes >= FILE_BYTES { self.end_file() } else { Ok(()) }
    }

    fn end_file(&mut self) -> Result<(), Error> {
        let Some(OpenFile { name, file, digest, bytes, .. }) = self.open_file.take() else {
            return Ok(());
        };
        blocking(|| file.finish())
            .map_err(|source| Error::Output { path: name.clone(), source })?;
        self.table.files.push(FileChecksum { name, bytes, sha256: hex::encode(digest.finalize()) });
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<BackedUpTable, Error> {
        self.end_statement()?;
        self.end_file()?;
        Ok(self.table)
    }
}

impl OpenFile {
    /// Appends a compressed frame with the text.
    fn write(&mut self, text: &[u8]) -> io::Result<()> {
        let frame = zstd::bulk::compress(text, COMPRESSION_LEVEL)?;
        self.file.write_all(&frame)?;
        self.digest.update(&frame);
        self.bytes += frame.len() as u64;
        self.text_bytes += text.len();
        Ok(())
    }
}

/// Runs a call that may wait for a bucket. Meanwhile, other tasks and signals continue on other
/// threads.
pub(super) fn blocking<T>(call: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(call),
        _ => call(),
    }
}

/// Escapes a database or table name for use in a file name, as Dumpling does.
pub(super) fn escape_name(name: &str) -> String {
    let escape = |(start, c): (usize, char)| match c {
        '\0'..='\x1f' | '%' | '"' | '*' | '.' | '/' | ':' | '<' | '>' | '?' | '\\' | '|' => {
            format!("%{:02X}", u32::from(c))
        }
        // Escape `-schema`, or a data file could be mistaken for a schema file.
        '-' if name
            .get(start + 1..start + 7)
            .is_some_and(|word| word.eq_ignore_ascii_case("schema")) =>
        {
            "%2D".to_owned()
        }
        c => c.to_string(),
    };
    name.char_indices().map(escape).collect()
}

/// Appends a value as SQL. `value` is the text that the server sent.
fn push_value(out: &mut Vec<u8>, value: Option<&[u8]>, column: &Column) {
    let Some(value) = value else { return out.extend_from_slice(b"NULL") };
    let ty = &column.ty;
    let is_number =
        ty.is_integer() || matches!(ty.tp, tp::FLOAT | tp::DOUBLE | tp::NEW_DECIMAL | tp::YEAR);
    if is_number {
        return out.extend_from_slice(value);
    }
    let is_binary = ty.is_bytes() || matches!(ty.tp, tp::BIT | tp::GEOMETRY);
    if !is_binary && let Ok(text) = std::str::from_utf8(value) {
        return out.extend_from_slice(literal::text(text).as_bytes());
    }
    out.extend_from_slice(b"x'");
    let digit = |digit: u8| if digit < 10 { b'0' + digit } else { b'A' + digit - 10 };
    out.extend(value.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
    out.push(b'\'');
}
