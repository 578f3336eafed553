//! Tables, indexes and databases.

use binlog_types::{SchemaVersion, TableId};

use super::Column;
use crate::names::SqlName as _;

/// One column of an index.
#[derive(Clone, Debug, PartialEq)]
pub struct IndexColumn {
    /// The column's name.
    pub name: String,
    /// Position in [`Table::columns`].
    pub offset: usize,
    /// Prefix length in characters, or in bytes for binary columns; `None` for the whole column.
    pub prefix: Option<u32>,
}

/// An index.
#[derive(Clone, Debug, PartialEq)]
pub struct Index {
    /// Unique in the table.
    pub id: i64,
    /// The name as written in the DDL.
    pub name: String,
    /// Its columns, in order.
    pub columns: Vec<IndexColumn>,
    /// Whether the index is unique. Rows with a NULL in it never conflict. False for a partial
    /// index.
    pub unique: bool,
    /// Whether it is the primary key.
    pub primary: bool,
    /// Whether the index is complete. It is false while a DDL adds or drops it.
    pub public: bool,
    /// Whether the index is INVISIBLE. It is still enforced.
    pub invisible: bool,
    /// COMMENT.
    pub comment: String,
}

/// The kind of object that a table ID refers to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TableKind {
    /// A table with rows.
    #[default]
    Table,
    /// A view.
    View,
    /// A sequence.
    Sequence,
}

/// One version of a table, view or sequence.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// Unique in the cluster. TRUNCATE gives the table a new ID.
    pub id: TableId,
    /// The name as written in the DDL.
    pub name: String,
    /// The schema version that introduced this definition.
    pub version: SchemaVersion,
    /// Whether it is a table, view or sequence.
    pub kind: TableKind,
    /// All columns in TiDB's order, including hidden ones and columns that are not public yet.
    pub columns: Vec<Column>,
    /// All indexes, including indexes that are not public yet. An integer primary key that is the
    /// row handle is listed as `PRIMARY`, although TiDB's JSON has no index for it.
    pub indexes: Vec<Index>,
    /// Whether the primary key is one integer that TiKV uses as the row's key, the *handle*.
    pub pk_is_handle: bool,
    /// Whether the handle is a non-integer or multi-column primary key.
    pub is_common_handle: bool,
    /// Default character set.
    pub charset: String,
    /// Default collation.
    pub collate: String,
    /// COMMENT.
    pub comment: String,
    /// Whether a column is AUTO_INCREMENT.
    pub auto_increment: bool,
    /// Whether the table is partitioned. `json` has the partitions. Rows in binlogs carry the
    /// table's ID, never a partition's.
    pub partitioned: bool,
    /// The names of its foreign keys.
    pub foreign_keys: Vec<String>,
    /// The names of its CHECK constraints.
    pub checks: Vec<String>,
    /// Whether this is a GLOBAL TEMPORARY table. TiDB writes no binlogs for its rows.
    pub temporary: bool,
    /// The table in TiDB's JSON.
    pub json: bytes::Bytes,
}

impl Table {
    /// The index that identifies a row: the primary key, or else the first unique index over NOT
    /// NULL columns. `None` for keyless tables.
    pub fn row_key(&self) -> Option<&Index> {
        let usable = |index: &&Index| {
            index.public
                && index.unique
                && index.columns.iter().all(|c| {
                    c.prefix.is_none()
                        && self
                            .columns
                            .get(c.offset)
                            .is_some_and(|col| col.is_visible() && col.ty.is_not_null())
                })
        };
        let primary = self.indexes.iter().find(|i| i.primary && i.public);
        primary.or_else(|| self.indexes.iter().find(usable))
    }

    /// The positions of the columns by which sinks and users find a row: the columns of the primary
    /// key, or else of the first unique index over NOT NULL columns. `None` for keyless tables.
    pub fn key_columns(&self) -> Option<Vec<usize>> {
        self.key_columns_among(|offset| self.columns.get(offset).is_some_and(Column::is_writable))
    }

    /// Like [`Table::key_columns`], but considers only keys whose columns all satisfy `is_written`.
    /// Rows have no values for other columns.
    pub fn key_columns_among(&self, is_written: impl Fn(usize) -> bool) -> Option<Vec<usize>> {
        let is_usable = |index: &&Index| {
            index.public
                && !index.columns.is_empty()
                && index.columns.iter().all(|part| is_written(part.offset))
        };
        let is_not_null = |index: &&Index| {
            index
                .columns
                .iter()
                .all(|part| self.columns.get(part.offset).is_some_and(|c| c.ty.is_not_null()))
        };
        let primary = self.indexes.iter().filter(is_usable).find(|index| index.primary);
        let mut unique =
            self.indexes.iter().filter(is_usable).filter(|index| index.unique && !index.primary);
        let key = primary.or_else(|| unique.find(is_not_null))?;
        Some(key.columns.iter().map(|part| part.offset).collect())
    }

    /// The index of the primary key.
    pub fn primary_key(&self) -> Option<&Index> {
        self.indexes.iter().find(|i| i.primary)
    }

    /// Finds a column by name, ignoring case.
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|c| c.name.is_same_name(name))
    }
}

/// One version of a database.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Database {
    /// Unique in the cluster.
    pub id: i64,
    /// The name as written in the DDL.
    pub name: String,
    /// Default character set.
    pub charset: String,
    /// Default collation.
    pub collate: String,
    /// The schema version that introduced this definition.
    pub version: SchemaVersion,
}
