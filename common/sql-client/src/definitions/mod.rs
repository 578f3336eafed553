//! Typed metadata queries for a server's databases and tables. No other crate queries
//! `information_schema` for a definition, or parses SHOW CREATE TABLE.
//!
//! Each function returns a [`Query`]: the SQL, and a parser that turns its rows into a typed
//! result. The caller runs it on its own connection, for example with
//! [`Session::read`](crate::Session::read), because the caller owns the snapshot, the transaction
//! and the retry policy. Foreign key queries must use that function, because on TiDB they take more
//! than one statement.

mod columns;
mod foreign_keys;
mod indexes;
mod partitions;
mod query;
mod server;
mod shown_keys;
pub mod sqlite;
mod tables;

pub use columns::{ColumnAttributes, ColumnInfo, HIDDEN_KEY, column_attributes, columns};
pub(crate) use foreign_keys::enforced_foreign_keys;
pub use foreign_keys::{
    ForeignKey, ForeignKeyActions, Reference, all_foreign_keys, foreign_key_actions,
    foreign_keys_from, foreign_keys_to, innodb_foreign_key_count,
};
pub use indexes::{IndexPartInfo, index_parts};
pub use partitions::{PartitionInfo, partitions, storage_ids};
pub use query::Query;
pub use server::{collations, databases, mariadb_collations, pd_addresses};
pub(crate) use shown_keys::{WantedKeys, child_of};
pub use tables::{
    TableStatistics, TableType, all_tables, create_table, has_table, has_transactions, is_view,
    small_tables, spellings, statistics, table_comment, table_id, table_ids, table_statistics,
    tables_in, tables_of_type, tiflash_replicas, triggers,
};
