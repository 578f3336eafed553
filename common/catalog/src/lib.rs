//! Decodes TiDB's binlogs into row changes and schema changes.
//!
//! A binlog contains table and column IDs rather than names, and its rows are encoded under the
//! schema version that their writer saw. This crate therefore keeps a history of all table
//! definitions by schema version. It decodes each row with the writer's definition, and maps it to
//! the definition at the current stream position. The effect of a DDL is derived from the objects
//! that its job carries, and SQL text is parsed only where there is no job or the job omits a
//! detail. `docs/design/schema.md` describes the design.
//!
//! The crate does no network I/O and opens no files. Callers supply the schema objects, and a
//! reader for transactions that are too large for memory.
//!
//! - [`Interpreter`] turns the records of the stream into [`Event`]s, which the drainer, reparo and
//!   the tools consume.
//! - [`SchemaHistory`] holds schema objects by version. [`meta`] reads and writes them in the
//!   format in which TiDB stores them in TiKV.
//! - [`codec`] reads and writes single values, and [`encode`] writes whole rows.
//! - [`TableFilter`] selects databases and tables.
//! - [`sql`] tokenizes statements.
//!
//! This example encodes an INSERT as TiDB does, and decodes it again:
//!
//! ```
//! use binlog_catalog::{ChangeKind, Event, Interpreted, Interpreter, Start, Value, encode};
//! use binlog_proto::PrewriteBody;
//! use binlog_types::{CommitTs, SchemaVersion, StartTs};
//! # use binlog_catalog::{ColumnType, Database, TableBuilder, meta};
//!
//! let version = SchemaVersion(2);
//! # let table = TableBuilder::new(binlog_types::TableId(10), "users", version)
//! #     .column("id", ColumnType::bigint())
//! #     .primary_key(&["id"])
//! #     .build();
//! # let shop = Database { id: 2, name: "shop".into(), ..Database::default() };
//! # let mut objects = vec![meta::database_object(&meta::database_json(&shop), SchemaVersion(1))?];
//! # objects.extend(meta::objects_of_job(&meta::job_json(&meta::JobSpec {
//! #     id: 100,
//! #     job_type: meta::job_type::CREATE_TABLE,
//! #     schema_id: 2,
//! #     schema_name: "shop",
//! #     table_id: 10,
//! #     query: "CREATE TABLE users (id BIGINT PRIMARY KEY)",
//! #     schema_version: 2,
//! #     finished_ts: 20,
//! #     table: Some(&table),
//! #     ..Default::default()
//! # }))?);
//! // `table` is shop.users (id BIGINT PRIMARY KEY), and `objects` is a pump's schema history.
//! let row = vec![Some(Value::Int(7))];
//! let insert = encode::insert_row(&table, 0, &row)?;
//! let rows = encode::prewrite_value(version, vec![(table.id, vec![insert])]);
//! let body = PrewriteBody { prewrite_value: Some(rows), ..PrewriteBody::default() };
//!
//! let mut interpreter = Interpreter::new(Start::Version(version));
//! interpreter.add_schema_objects(objects, version)?;
//! let decoded = interpreter.interpret(StartTs::new(100), CommitTs::new(105), &body)?;
//! let Interpreted::Event(Event::Transaction(transaction)) = decoded else {
//!     panic!("expected a transaction");
//! };
//! assert_eq!(transaction.changes[0].table.table.name, "users");
//! assert_eq!(transaction.changes[0].kind, ChangeKind::Insert(row));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `reparo/range/examples/follow_pump.rs` is a complete program that drives an [`Interpreter`].

#[doc(hidden)]
pub mod captured;
#[doc(hidden)]
pub mod cascades;
pub mod codec;
#[doc(hidden)]
pub mod column_pairs;
#[doc(hidden)]
pub mod cursor;
#[doc(hidden)]
pub mod ddl;
mod ddl_text;
pub mod encode;
#[doc(hidden)]
pub mod equal_keys;
mod error;
mod filter;
#[doc(hidden)]
pub mod history;
mod interpret;
#[doc(hidden)]
pub mod later_names;
pub mod meta;
mod model;
#[doc(hidden)]
pub mod names;
pub mod packed;
#[doc(hidden)]
pub mod row;
pub mod sql;
mod tidb_clauses;
#[doc(hidden)]
pub mod undo_marks;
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
