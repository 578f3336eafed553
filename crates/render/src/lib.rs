//! Writes events as text, JSON and CSV. `docs/reference/output.md` describes JSON and CSV for
//! users.
//!
//! - [`Format`]: the formats. Start here.
//! - [`csv_field`], [`hex`], [`shown`], [`images`]: parts of these formats, for programs that write
//!   others.
//!
//! Each format has its own file, which [`Format::write`] calls. `value` has their shared helpers.
//!
//! ```
//! use std::sync::Arc;
//!
//! use binlog_catalog::{
//!     ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
//! };
//! use binlog_render::Format;
//! use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
//!
//! let table = TableBuilder::new(TableId(1), "users", SchemaVersion(1))
//!     .column("id", ColumnType::int())
//!     .build();
//! let table = TableRef { schema: "shop".into(), table: Arc::new(table) };
//! let event = Event::Transaction(Transaction {
//!     start_ts: StartTs::new(100),
//!     commit_ts: CommitTs::new(105),
//!     schema_version: SchemaVersion(1),
//!     chunk: Chunk::WHOLE,
//!     changes: vec![RowChange { table, kind: ChangeKind::Insert(vec![Some(Value::Int(7))]) }],
//! });
//!
//! let mut text = Vec::new();
//! Format::Text.write(&mut text, &event)?;
//! assert!(text.ends_with(b"  INSERT  shop.users  id = 7\n"));
//! # Ok::<(), std::io::Error>(())
//! ```

mod csv;
mod json;
#[cfg(feature = "parquet")]
#[doc(hidden)]
pub mod parquet;
mod print;
#[cfg(test)]
mod samples;
mod text;
mod value;

use std::io::{self, Write};

use binlog_catalog::Event;

pub use csv::{field as csv_field, write_for_spreadsheets as write_spreadsheet_csv};
pub use value::{hex, images, shown};

/// A format for events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people: a block for each transaction, a line for each changed row.
    Text,
    /// The text of the original reparo (the Go version), byte for byte.
    Print,
    /// One JSON object a line, for each changed row and each DDL.
    Json,
    /// One line for each column of a changed row, and for each DDL.
    Csv,
}

impl Format {
    /// Returns the header to write before the first event.
    pub fn header(self) -> &'static str {
        match self {
            Format::Csv => csv::HEADER,
            Format::Text | Format::Print | Format::Json => "",
        }
    }

    /// Writes an event. Skips early index drops, because the catalog synthesizes these DDLs: they
    /// are not in the stream.
    ///
    /// # Errors
    /// If writing to `out` fails.
    pub fn write(self, out: &mut dyn Write, event: &Event) -> io::Result<()> {
        if matches!(event, Event::Ddl(ddl) if ddl.early_index_drop) {
            return Ok(());
        }
        match self {
            Format::Text => text::write(out, event),
            Format::Print => print::write(out, event),
            Format::Json => json::write(out, event),
            Format::Csv => csv::write(out, event),
        }
    }
}
