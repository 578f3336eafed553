//! Decodes TiDB's binlogs into row changes and schema changes, using the history of all table
//! definitions. Does no I/O.
//!
//! - [`Interpreter`] turns records of the stream into [`Event`]s. Drainer, reparo and tools read
//!   these.
//! - [`SchemaHistory`] holds schema objects by version. [`meta`] reads and writes them as TiDB
//!   stores them in TiKV.
//! - [`codec`] reads and writes single values, [`encode`] writes whole rows.
//! - [`TableFilter`] selects databases and tables.
//! - [`sql`] splits statements into tokens.

mod captured;
mod cascades;
pub mod codec;
mod column_pairs;
mod cursor;
#[doc(hidden)]
pub mod ddl;
mod ddl_text;
pub mod encode;
#[doc(hidden)]
pub mod equal_keys;
mod error;
mod filter;
mod history;
#[doc(hidden)]
pub mod internals;
mod interpret;
mod later_names;
pub mod meta;
mod model;
pub mod packed;
mod qualified_name;
mod row;
pub mod sql;
mod sql_name;
mod tidb_clauses;
mod undo_marks;
mod value;

pub use captured::{CapturedTables, TableList};
pub use codec::{JsonBinary, TimeKind};
pub use error::Error;
pub use filter::{FilterLists, NamePattern, SYSTEM_SCHEMAS, TableFilter, wildcard_pattern};
pub use history::{SchemaHistory, object_key, precedes_start, same_object};
pub use interpret::{
    Interpreted, InterpretedLarge, Interpreter, LargeTransaction, Omitted, PayloadReader, Remarks,
    SequenceValue, SkipReason, Start, UnknownDdlPolicy, doubt_about,
};
pub use model::{
    ChangeKind, Chunk, Column, ColumnType, Database, Ddl, Event, Index, IndexColumn, Row,
    RowChange, SchemaChange, Table, TableBuilder, TableKind, TableRef, TimeDefault, Transaction,
    flag, tp,
};
pub use row::{ConvertedRow, Projection, RowConverter};
pub use tidb_clauses::comment_tidb_clauses;
pub use value::Value;
