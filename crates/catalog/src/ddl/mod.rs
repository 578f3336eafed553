//! Reads the text of a DDL. Binlog files, Kafka messages and backups have only this text, and no
//! DDL job.
//!
//! This module is internal: its items may change in any release.
//!
//! - [`Statement`] finds the objects that a DDL names, and rewrites it for other servers.
//! - [`StatementEffect`] says what the DDL does to tables and their rows.
//! - [`TextSchema`] derives the definitions of tables from all DDLs.
//! - [`rename_databases`] and [`rename_tables`] change the names in it.
//! - [`with_exact_strings`] makes its strings independent of the SQL mode.
//! - [`split_batch`] makes one DDL for each table of a job that creates several.
//!
//! `kind` classifies a statement by its first words, and `subject` and `effect` parse on from
//! there. `text_schema` passes table clauses to `text_table`, and column definitions to
//! `text_column`. `table_names` and `views` use `query_names` for the query of a view.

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
pub use literals::{strings_in, unquoted_text, with_exact_strings};
pub use rewrite::AddedPrimaryKey;
pub use statement::Statement;
pub use subject::Subject;
pub use table_names::rename_tables;
pub use text_schema::TextSchema;
pub use views::creation_order;
pub(crate) use views::{stored_query, takes_database_from_session};

pub use crate::cursor::Name;
