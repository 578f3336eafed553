//! A model of rows and their versions, which knows the right result of an undo. It follows
//! docs/design/undo.md, and uses no code of the programs.
//!
//! The rules are in `rows`, `units` and `prediction`; read them in this order. The other files are
//! a small database.

mod definition;
mod history;
mod prediction;
mod rows;
mod shape;
mod table;
mod units;

pub(crate) use definition::{Column, Definition, Kind, Row, Value, literal, parse_value};
pub(crate) use history::{Author, Changes, History, RowId};
pub(crate) use prediction::Prediction;
pub(crate) use rows::Flags;
pub(crate) use shape::as_shown;
pub(crate) use table::{Change, Write};
