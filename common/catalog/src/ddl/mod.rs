//! Parses and rewrites DDL statements. Binlog files, Kafka messages and backups carry only the SQL
//! text of a DDL and not its job, so its effect must be inferred from that text.
//!
//! This module is internal: its items may change in any release.
//!
//! - [`Statement`] finds the objects that a DDL names, and rewrites it for other servers.
//! - [`StatementEffect`] describes how the DDL affects tables and their rows.
//! - [`TextSchema`] derives table definitions by replaying all DDLs.
//! - [`rename_databases`] and [`rename_tables`] replace the names in a statement.
//! - [`with_exact_strings`] makes its string literals independent of the SQL mode.
//! - [`split_batch`] splits a job that creates several tables into one DDL per table.
//!
//! `kind` classifies a statement by its leading keywords, and `subject` and `effect` continue
//! parsing from there. `text_schema` delegates table clauses to `text_table`, and column
//! definitions to `text_column`. `table_names` and `views` use `query_names` for the query of a
//! view.

mod batch;
mod databases;
mod effect;
pub(crate) mod kind;
pub(crate) mod literals;
mod query_names;
mod rewrite;
mod statement;
mod subject;
mod table_names;
mod text_column;
mod text_schema;
pub(crate) mod text_table;
mod views;

pub use batch::{join_batch, split_batch, split_statements};
pub use databases::rename_databases;
pub use effect::StatementEffect;
pub use kind::{DdlKind, Object, Verb};
pub use literals::{string_value, strings_in, unquoted_text, with_exact_strings};
pub use rewrite::AddedPrimaryKey;
pub use statement::Statement;
pub use subject::Subject;
pub use table_names::rename_tables;
pub use text_schema::TextSchema;
pub use text_table::table_of_definition;
pub use views::creation_order;
pub(crate) use views::{stored_query, takes_database_from_session};

pub use crate::cursor::Name;
