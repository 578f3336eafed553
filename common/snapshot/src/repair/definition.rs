//! Reads the metadata of the downstream table that a repair needs.

use binlog_catalog::TableRef;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{TokenKind, tokens};
use binlog_sql_client::definitions::{self, ColumnInfo, IndexPartInfo, sqlite};
use binlog_sql_client::{Error, Session};

/// The table as the destination has it, with the user's own columns and indexes.
#[derive(Debug)]
pub(super) struct Definition {
    /// Empty if the table is missing.
    pub(super) columns: Vec<ReplicaColumn>,
    pub(super) unique_indexes: Vec<UniqueIndex>,
    /// Why a failed statement or transaction may leave changes in the table.
    pub(super) hazard: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReplicaColumn {
    pub(super) name: String,
    /// For example `decimal(10,2) unsigned`. Empty in SQLite, where each value has its own type.
    pub(super) sql_type: String,
    /// Empty unless the column has text.
    pub(super) collation: String,
    pub(super) is_generated: bool,
}

#[derive(Debug)]
pub(super) struct UniqueIndex {
    pub(super) name: String,
    pub(super) parts: Vec<IndexPart>,
}

#[derive(Debug)]
pub(super) struct IndexPart {
    /// Empty if the index does not simply compare the values of a column.
    pub(super) column: String,
    pub(super) prefix: Option<usize>,
}

impl Definition {
    pub(super) async fn read(session: &mut Session, table: &TableRef) -> Result<Self, Error> {
        let schema = &*table.schema;
        let name = &table.table.name;
        let (columns, index_parts, hazard) = if session.is_sqlite() {
            let columns = session.read(sqlite::columns(schema, name)).await?;
            let index_parts = session.read(sqlite::index_parts(schema, name)).await?;
            let statement = session.read(sqlite::create_table(schema, name)).await?;
            let hazard = has_conflict_clause(&statement).then_some("it has an ON CONFLICT clause");
            (columns, index_parts, hazard)
        } else {
            let columns = session.read(definitions::columns(schema, name)).await?;
            let index_parts = session.read(definitions::index_parts(schema, name)).await?;
            let has_transactions =
                session.read(definitions::has_transactions(schema, name)).await?;
            let hazard = (!has_transactions).then_some("its storage engine has no transactions");
            (columns, index_parts, hazard)
        };
        Ok(Definition {
            columns: columns.into_iter().map(ReplicaColumn::new).collect(),
            unique_indexes: unique_indexes(index_parts),
            hazard,
        })
    }

    pub(super) fn column(&self, name: &str) -> Option<&ReplicaColumn> {
        self.columns.iter().find(|column| column.is_named(name))
    }

    /// Finds the index of an error about a duplicate. The message ends with the name of the index,
    /// or in SQLite with the names of its columns.
    pub(super) fn index_named_in(&self, message: &str) -> Option<&UniqueIndex> {
        let listed: Vec<&str> = message.split(", ").collect();
        self.unique_indexes.iter().find(|UniqueIndex { name, parts }| {
            let mut pairs = listed.iter().zip(parts);
            let has_columns = listed.len() == parts.len()
                && pairs.all(|(text, part)| text.ends_with(&format!(".{}", part.column)));
            let before_name = message.strip_suffix(&format!("{name}'"));
            has_columns || before_name.is_some_and(|text| text.ends_with(['\'', '.']))
        })
    }

    /// Whether the destination computes the values of a part of `index`.
    pub(super) fn is_computed(&self, index: &UniqueIndex) -> bool {
        let mut columns = index.parts.iter().map(|part| self.column(&part.column));
        columns.any(|column| column.is_none_or(|column| column.is_generated))
    }
}

impl ReplicaColumn {
    fn new(column: ColumnInfo) -> Self {
        ReplicaColumn {
            is_generated: column.is_generated(),
            name: column.name,
            sql_type: column.column_type,
            collation: column.collation,
        }
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        self.name.is_same_name(name)
    }

    /// The type without its arguments.
    pub(super) fn type_name(&self) -> &str {
        self.sql_type.split('(').next().unwrap_or_default()
    }
}

fn unique_indexes(parts: Vec<IndexPartInfo>) -> Vec<UniqueIndex> {
    let mut indexes: Vec<UniqueIndex> = Vec::new();
    for IndexPartInfo { index: name, is_unique, column, prefix } in parts {
        if !is_unique {
            continue;
        }
        let part = IndexPart {
            column: column.unwrap_or_default(),
            prefix: prefix.map(|length| length as usize),
        };
        match indexes.last_mut().filter(|index| index.name == name) {
            Some(index) => index.parts.push(part),
            None => indexes.push(UniqueIndex { name, parts: vec![part] }),
        }
    }
    indexes
}

/// With such a clause, a plain INSERT may delete other rows or end the transaction:
/// <https://www.sqlite.org/lang_conflict.html>.
fn has_conflict_clause(create_table: &str) -> bool {
    let words = tokens(create_table).filter(|token| token.kind == TokenKind::Word);
    let words: Vec<String> = words.map(|token| token.text.to_uppercase()).collect();
    words.windows(2).any(|pair| pair == ["ON", "CONFLICT"])
}
