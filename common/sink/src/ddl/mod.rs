//! Plans the statements that replay a DDL downstream.
//!
//! Start at `planner`, which turns a DDL into `statement`s for a `dialect`. For MySQL and MariaDB,
//! `create` and `alter` generate them from the table definitions, which `table_diff` and
//! `index_diff` compare. `sqlite` does the same for SQLite. TiDB usually receives the user's SQL
//! text, adapted by `statement_text`. `from_text` parses a CREATE TABLE that is available only as
//! text, and passes it to `create`. `scope` lists the tables that a DDL touches. `doubts` and
//! `conversion_doubts` flag the tables that a DDL may leave inconsistent. Each of the other files
//! handles one feature, such as partitions or renames.

mod alter;
mod auto_increment;
mod column;
mod column_changes;
mod conversion;
pub(crate) mod conversion_doubts;
mod create;
pub(crate) mod dialect;
pub(crate) mod doubts;
mod dropped_indexes;
pub(crate) mod exact_keys;
pub(crate) mod existing_table;
mod expression;
pub(crate) mod from_text;
pub(crate) mod hidden_key;
mod index_diff;
mod innodb_limits;
pub(crate) mod numbering;
pub(crate) mod partition;
mod planner;
pub(crate) mod recycle_bin;
mod rename;
pub(crate) mod scope;
pub(crate) mod shown;
mod sql_modes;
mod sqlite;
mod sqlite_copy;
mod statement;
pub(crate) mod statement_text;
mod supported_parts;
pub(crate) mod table_diff;
#[cfg(test)]
mod tests;
mod unsupported_features;
pub(crate) mod views_and_sequences;
mod zone_shift;
pub(crate) mod zoned_columns;

pub(crate) use column::stored_type;
pub use column::tidb_column_definition;
pub(crate) use dropped_indexes::only_drops;
pub(crate) use planner::plan;
pub(crate) use sql_modes::defined_columns;
pub use sqlite::sqlite_rename;
pub(crate) use sqlite::{is_wide_number, row_id};
pub(crate) use sqlite_copy::{TableCopy, ValueSource};
pub(crate) use statement::DdlStatement;
