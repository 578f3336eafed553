//! Renders decoded events (row changes and DDLs) as text, JSON, CSV or Parquet.
//! `docs/reference/output.md` describes JSON and CSV for users.
//!
//! The line-oriented formats are stateless: each event is written to an `io::Write` on its own.
//! Parquet has to buffer rows and manage files, so it has a separate writer in the `parquet`
//! module, behind the feature of that name.
//!
//! - [`Format`]: the line-oriented formats. Start here.
//! - [`csv_field`], [`hex`], [`shown`], [`images`]: building blocks for programs that write other
//!   formats.
//!
//! Each format has its own module, to which [`Format::write`] dispatches. `value` contains their
//! shared helpers.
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
#[doc(hidden)]
pub mod masks;
#[cfg(feature = "parquet")]
#[doc(hidden)]
pub mod parquet;
mod print;
#[doc(hidden)]
pub mod row_text;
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
    /// Human-readable: one block per transaction, and one line per changed row.
    Text,
    /// The output of the Go implementation's reparo, byte for byte.
    Print,
    /// One JSON object per line, for each changed row and each DDL.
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
    ///
    /// # Examples
    /// ```
    /// # use binlog_catalog::{ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder};
    /// # use binlog_catalog::{TableRef, Transaction, Value};
    /// # use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};
    /// # let table = TableBuilder::new(TableId(1), "users", SchemaVersion(1));
    /// # let table = table.column("id", ColumnType::int()).build().into();
    /// # let table = TableRef { schema: "shop".into(), table };
    /// # let kind = ChangeKind::Insert(vec![Some(Value::Int(7))]);
    /// # let event = Event::Transaction(Transaction {
    /// #     start_ts: StartTs::new(100),
    /// #     commit_ts: CommitTs::new(105),
    /// #     schema_version: SchemaVersion(1),
    /// #     chunk: Chunk::WHOLE,
    /// #     changes: vec![RowChange { table, kind }],
    /// # });
    /// // `event` inserts a row into shop.users.
    /// let mut line = Vec::new();
    /// binlog_render::Format::Json.write(&mut line, &event)?;
    ///
    /// let json: serde_json::Value = serde_json::from_slice(&line)?;
    /// assert_eq!(json["type"], "insert");
    /// assert_eq!(json["new"]["id"], 7);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
