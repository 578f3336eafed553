//! Writes events as text, to a file or to standard output.
//!
//! `binlog_render` formats text, JSON and CSV, and `binlog_sink` formats SQL. This module applies
//! the masks, and adds the header and each transaction's BEGIN and COMMIT.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use binlog_catalog::Event;
use binlog_error::Error;
use binlog_render::masks::EventMask;
use binlog_sink::{SESSION_SQL, SqlDialect, render_ddl_sql, render_dml_sql};
use binlog_types::{JobId, Range, RecordId, utc};

use crate::context::Context;

/// The output format for events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text in the Go implementation's format.
    Print,
    /// SQL in the given dialect.
    Sql(SqlDialect),
    /// JSON Lines: one object per line.
    Json,
    /// CSV with one line for each changed column.
    Csv,
    /// Nothing is written. The binlogs are only read and checked.
    Nothing,
}

/// Writes events in one [`Format`].
pub struct TextWriter {
    format: Format,
    is_for_spreadsheets: bool,
    /// The path of the file, or `stdout`.
    output_name: String,
    out: Box<dyn Write + Send>,
    mask: EventMask,
    /// The transaction whose BEGIN is written, but whose COMMIT is not, because more chunks may
    /// follow.
    open_transaction: Option<RecordId>,
}

impl TextWriter {
    /// Creates the file. An empty `path` means stdout.
    pub fn open(format: Format, path: &Path, context: &Context) -> Result<Self, Error> {
        let (out, output_name) = open(path)?;
        Ok(TextWriter {
            format,
            is_for_spreadsheets: context.is_csv_for_spreadsheets,
            output_name,
            out,
            mask: EventMask::new(context.masks.clone()),
            open_transaction: None,
        })
    }

    /// Writes the header, which depends on the format.
    pub fn write_header(&mut self, range: Range) -> Result<(), Error> {
        let text = match self.format {
            // Excel needs a byte order mark to recognise UTF-8.
            Format::Csv if self.is_for_spreadsheets => {
                format!("\u{feff}{}", binlog_render::Format::Csv.header())
            }
            Format::Csv => binlog_render::Format::Csv.header().to_owned(),
            Format::Sql(_) => {
                format!("-- binlogs of {range}, up to {}\n{SESSION_SQL}", utc(range.through.ts()))
            }
            Format::Print | Format::Json | Format::Nothing => return Ok(()),
        };
        self.out.write_all(text.as_bytes()).map_err(|source| self.output_error(source))
    }

    /// Writes the events, with their masked values hidden.
    pub fn write(&mut self, events: &[Event]) -> Result<(), Error> {
        for event in events {
            let event = &*self.mask.apply(event);
            let result = match self.format {
                Format::Print => binlog_render::Format::Print.write(&mut self.out, event),
                Format::Json => binlog_render::Format::Json.write(&mut self.out, event),
                Format::Csv if self.is_for_spreadsheets => {
                    binlog_render::write_spreadsheet_csv(&mut self.out, event)
                }
                Format::Csv => binlog_render::Format::Csv.write(&mut self.out, event),
                Format::Sql(dialect) => {
                    write_sql(&mut self.out, event, dialect, &mut self.open_transaction)
                }
                Format::Nothing => Ok(()),
            };
            result.map_err(|source| self.output_error(source))?;
        }
        Ok(())
    }

    /// Writes a line verbatim. The caller must apply the masks.
    pub fn write_line(&mut self, text: &str) -> Result<(), Error> {
        writeln!(self.out, "{text}").map_err(|source| self.output_error(source))
    }

    /// Flushes the buffer.
    pub fn flush(&mut self) -> Result<(), Error> {
        self.out.flush().map_err(|source| self.output_error(source))
    }

    /// Ends the last transaction, and flushes the buffer.
    pub fn finish(&mut self) -> Result<(), Error> {
        let result = end_transaction(&mut self.out, &mut self.open_transaction)
            .and_then(|()| self.out.flush());
        result.map_err(|source| self.output_error(source))
    }

    /// Ends the output after an error. Writes ROLLBACK if a SQL transaction is open, because it may
    /// be incomplete.
    pub fn abandon(&mut self) -> Result<(), Error> {
        let result = match self.open_transaction.take() {
            Some(_) => writeln!(self.out, "ROLLBACK;"),
            None => Ok(()),
        };
        result.and_then(|()| self.out.flush()).map_err(|source| self.output_error(source))
    }

    fn output_error(&self, source: io::Error) -> Error {
        Error::Output { path: self.output_name.clone(), source }
    }
}

/// Opens a new file, or stdout if `path` is empty. Returns the output and its name.
///
/// # Errors
/// [`Error::Output`]. A file that exists is not overwritten, because it may be the only copy of an
/// earlier restore.
pub fn open(path: &Path) -> Result<(Box<dyn Write + Send>, String), Error> {
    if path.as_os_str().is_empty() {
        return Ok((
            Box::new(BufWriter::with_capacity(1 << 16, io::stdout())),
            "stdout".to_owned(),
        ));
    }
    let name = path.display().to_string();
    if binlog_object_store::is_url(&name) {
        return Err(Error::Config(
            "-out must be a local file for this output, but it is a URL".to_owned(),
        ));
    }
    let file =
        File::create_new(path).map_err(|source| Error::Output { path: name.clone(), source })?;
    Ok((Box::new(BufWriter::with_capacity(1 << 16, file)), name))
}

fn end_transaction(out: &mut dyn Write, open_transaction: &mut Option<RecordId>) -> io::Result<()> {
    match open_transaction.take() {
        Some(_) => writeln!(out, "COMMIT;"),
        None => Ok(()),
    }
}

/// Writes an event as SQL. `open_transaction` tracks the transaction whose COMMIT is not written
/// yet.
fn write_sql(
    out: &mut dyn Write,
    event: &Event,
    dialect: SqlDialect,
    open_transaction: &mut Option<RecordId>,
) -> io::Result<()> {
    let commit_ts = event.commit_ts();
    if let Event::Transaction(txn) = event
        && *open_transaction == Some(RecordId { commit_ts, start_ts: txn.start_ts })
    {
        render_dml_sql(txn, dialect).iter().try_for_each(|line| writeln!(out, "{line}"))?;
        return if txn.chunk.through.is_none() {
            end_transaction(out, open_transaction)
        } else {
            Ok(())
        };
    }
    end_transaction(out, open_transaction)?;
    writeln!(out, "-- commit_ts {commit_ts}, {}", utc(commit_ts.ts()))?;
    match event {
        // A DDL from binlog files has only its text.
        Event::Ddl(ddl) if ddl.job_id == JobId(0) && !ddl.early_index_drop => {
            writeln!(out, "{};", ddl.query.trim_end().trim_end_matches(';'))
        }
        Event::Ddl(ddl) => {
            render_ddl_sql(ddl, dialect).iter().try_for_each(|line| writeln!(out, "{line}"))
        }
        Event::Transaction(txn) => {
            writeln!(out, "BEGIN;")?;
            render_dml_sql(txn, dialect).iter().try_for_each(|line| writeln!(out, "{line}"))?;
            *open_transaction = Some(RecordId { commit_ts, start_ts: txn.start_ts });
            if txn.chunk.through.is_none() {
                end_transaction(out, open_transaction)
            } else {
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests;
