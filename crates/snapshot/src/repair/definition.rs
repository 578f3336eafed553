//! Reads what a repair must know of the destination's table.

use binlog_catalog::TableRef;
use binlog_catalog::internals::SqlName as _;
use binlog_catalog::sql::{TokenKind, tokens};
use binlog_database::names::sqlite_table_name;
use binlog_database::{Error, Session, describe, literal};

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
        let queries =
            if session.is_sqlite() { Queries::for_file(table) } else { Queries::for_server(table) };
        let columns = fetch(session, &queries.columns).await?;
        let index_parts = fetch(session, &queries.index_parts).await?;
        let storage = fetch(session, &queries.storage).await?.concat().concat();
        let hazard = if session.is_sqlite() {
            has_conflict_clause(&storage).then_some("it has an ON CONFLICT clause")
        } else {
            (storage != "YES").then_some("its storage engine has no transactions")
        };
        Ok(Definition {
            columns: columns.into_iter().filter_map(ReplicaColumn::parse).collect(),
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
    fn parse(row: Vec<String>) -> Option<Self> {
        let [name, sql_type, collation, is_generated] = row.try_into().ok()?;
        Some(ReplicaColumn { name, sql_type, collation, is_generated: is_generated == "1" })
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        self.name.is_same_name(name)
    }

    /// The type without its arguments.
    pub(super) fn type_name(&self) -> &str {
        self.sql_type.split('(').next().unwrap_or_default()
    }
}

struct Queries {
    /// Gives the fields of a [`ReplicaColumn`].
    columns: String,
    /// Gives rows like [`describe::indexes_query`].
    index_parts: String,
    /// Gives whether a server's table has transactions, or SQLite's CREATE TABLE.
    storage: String,
}

impl Queries {
    fn for_server(TableRef { schema, table }: &TableRef) -> Self {
        let is_table = describe::condition(schema, &table.name);
        Queries {
            columns: format!(
                "SELECT column_name, column_type, collation_name, generation_expression <> '' \
                 FROM information_schema.columns WHERE {is_table} ORDER BY ordinal_position"
            ),
            index_parts: describe::indexes_query(schema, &table.name),
            storage: format!(
                "SELECT transactions FROM information_schema.engines \
                 WHERE engine IN (SELECT engine FROM information_schema.tables WHERE {is_table})"
            ),
        }
    }

    /// See <https://www.sqlite.org/pragma.html#pragma_table_xinfo> and `index_xinfo` there.
    fn for_file(TableRef { schema, table }: &TableRef) -> Self {
        let name = literal::sqlite_text(&sqlite_table_name(schema, &table.name));
        Queries {
            columns: format!("SELECT name, '', '', hidden > 1 FROM pragma_table_xinfo({name})"),
            index_parts: format!(
                "SELECT list.name, NOT list.`unique`, \
                 IIF(part.coll = 'BINARY' AND NOT list.partial, part.name, ''), '' \
                 FROM pragma_index_list({name}) list, pragma_index_xinfo(list.name) part \
                 WHERE part.key ORDER BY list.name, part.seqno"
            ),
            storage: format!("SELECT sql FROM sqlite_master WHERE name = {name} COLLATE NOCASE"),
        }
    }
}

/// Runs a query. NULL becomes the empty text.
async fn fetch(session: &mut Session, sql: &str) -> Result<Vec<Vec<String>>, Error> {
    let rows = session.fetch_texts(sql).await?;
    let texts = |row: Vec<Option<String>>| row.into_iter().map(Option::unwrap_or_default).collect();
    Ok(rows.into_iter().map(texts).collect())
}

fn unique_indexes(parts: Vec<Vec<String>>) -> Vec<UniqueIndex> {
    let mut indexes: Vec<UniqueIndex> = Vec::new();
    for [name, non_unique, column, prefix] in parts.into_iter().flat_map(<[String; 4]>::try_from) {
        if non_unique != "0" {
            continue;
        }
        let part = IndexPart { column, prefix: prefix.parse().ok() };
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
