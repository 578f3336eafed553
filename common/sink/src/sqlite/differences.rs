//! Reads how the tables of a SQLite file differ from the upstream tables: user-added columns and
//! unique indexes (`own_indexes`), and the definitions of user-created tables.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use binlog_catalog::{TableRef, Transaction};
use binlog_sql_client::DbKind;
use binlog_sql_client::definitions::Query;
use binlog_sql_client::names::sqlite_table_name;
use binlog_types::Doubt;
use sqlx::sqlite::SqliteConnection;
use sqlx::{AssertSqlSafe, Row as _};

use crate::ddl::doubts::NewTable;
use crate::ddl::existing_table::TableCheck;
use crate::dml::own_index::{IndexPart, UniqueIndex};
use crate::sql::layout::TableDifferences;
use crate::sql::names::TableName;

#[derive(Debug, Default)]
pub(super) struct Differences {
    /// SQLite raises this number with each DDL of any connection.
    schema_version: i64,
    tables: HashMap<TableName, TableDifferences>,
}

impl Differences {
    /// Reads the tables that `transactions` change, unless they are known. Must run in the
    /// transaction that writes their rows.
    pub(super) async fn read(
        &mut self,
        connection: &mut SqliteConnection,
        transactions: &[&Transaction],
    ) -> sqlx::Result<()> {
        let query = sqlx::query_scalar("PRAGMA schema_version");
        let schema_version: i64 = query.fetch_one(&mut *connection).await?;
        if schema_version != self.schema_version {
            *self = Differences { schema_version, tables: HashMap::new() };
        }
        let mut tables: Vec<&TableRef> =
            transactions.iter().flat_map(|txn| &txn.changes).map(|change| &change.table).collect();
        tables.dedup_by(|a, b| Arc::ptr_eq(&a.table, &b.table));
        for table in tables {
            if let Entry::Vacant(entry) = self.tables.entry(TableName::of(table)) {
                entry.insert(read_table(connection, table).await?);
            }
        }
        Ok(())
    }

    pub(super) fn of(&self, table: &TableRef) -> TableDifferences {
        self.tables.get(&TableName::of(table)).cloned().unwrap_or_default()
    }
}

async fn read_table(
    connection: &mut SqliteConnection,
    table: &TableRef,
) -> sqlx::Result<TableDifferences> {
    let name = sqlite_table_name(&table.schema, &table.table.name);
    let query = sqlx::query_scalar("SELECT name FROM pragma_table_info(?1)");
    let columns: Vec<String> = query.bind(&name).fetch_all(&mut *connection).await?;
    let query = sqlx::query_as(
        "SELECT list.name, iif(list.partial OR part.coll <> 'BINARY', NULL, part.name) \
         FROM pragma_index_list(?1) list, pragma_index_xinfo(list.name) part \
         WHERE list.`unique` AND part.key ORDER BY list.name",
    );
    let parts: Vec<(String, Option<String>)> = query.bind(&name).fetch_all(connection).await?;
    let mut own_indexes = UniqueIndex::from_parts(
        parts.into_iter().map(|(index, column)| (index, IndexPart { column, prefix: None })),
    );
    own_indexes.retain(|index| index.is_own(&table.table));
    let has_extra_columns = columns.iter().any(|name| table.table.column(name).is_none());
    Ok(TableDifferences { has_extra_columns, own_indexes, ..TableDifferences::default() })
}

/// See [`crate::existing_table_doubt`].
pub(super) async fn definition_doubt(
    connection: &mut SqliteConnection,
    new: &NewTable,
) -> sqlx::Result<Option<Doubt>> {
    let check = TableCheck { table: &new.source, kind: DbKind::Sqlite, compares_bytes: true };
    let columns = run(connection, check.columns()).await?;
    let keys = run(connection, check.keys()).await?;
    Ok(check.doubt(columns, keys, new.doubt.since))
}

async fn run<T>(connection: &mut SqliteConnection, query: Query<T>) -> sqlx::Result<T> {
    let mut texts = Vec::new();
    for row in sqlx::raw_sql(AssertSqlSafe(query.sql().to_owned())).fetch_all(connection).await? {
        let values = (0..row.len()).map(|position| row.try_get_unchecked(position));
        texts.push(values.collect::<sqlx::Result<_>>()?);
    }
    Ok(query.parse(texts))
}
