//! Schema objects, and the events that change them and their rows.
//!
//! `table` and `column` define the schema objects. The events in `event` refer to them. `build`
//! creates definitions for tests and simulations.

mod build;
mod column;
mod event;
mod table;

pub use build::TableBuilder;
pub use column::{Column, ColumnType, TimeDefault, flag, tp};
pub use event::{
    ChangeKind, Chunk, Ddl, Event, Row, RowChange, SchemaChange, TableRef, Transaction,
};
pub use table::{Database, Index, IndexColumn, Table, TableKind};
