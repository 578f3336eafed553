//! Reads the names, sizes and definitions of the databases and tables in a snapshot.

use binlog_catalog::TableRef;
use binlog_sql_client::definitions::{self, Query, TableType};
use binlog_sql_client::describe;
use binlog_sql_client::names::backtick;
use binlog_sql_client::shown_literals::with_members_of_tidb;

use super::{SnapshotReader, TableSize, with_statement};
use crate::error::Error;

impl SnapshotReader {
    /// Runs a query of [`definitions`].
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn read<T>(&mut self, query: Query<T>) -> Result<T, Error> {
        let rows = self.fetch(query.sql()).await?;
        Ok(query.parse(rows))
    }

    /// Returns the names of all databases.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn database_names(&mut self) -> Result<Vec<String>, Error> {
        self.read(definitions::databases()).await
    }

    /// Returns the names of all tables with their databases, without views.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn table_names(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.names_of_type(TableType::Table).await
    }

    /// Returns the names of all views with their databases.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn view_names(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.names_of_type(TableType::View).await
    }

    /// Returns the names of all sequences with their databases.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn sequence_names(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.names_of_type(TableType::Sequence).await
    }

    async fn names_of_type(
        &mut self,
        table_type: TableType,
    ) -> Result<Vec<(String, String)>, Error> {
        let names = self.read(definitions::tables_of_type(table_type)).await?;
        Ok(names.into_iter().map(|name| (name.database, name.table)).collect())
    }

    /// Returns the size of a table, as the server estimates it.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn table_size(&mut self, schema: &str, table: &str) -> Result<TableSize, Error> {
        let size = self.read(definitions::table_statistics(schema, table)).await?;
        Ok(TableSize { rows: size.rows, bytes: size.data_bytes + size.index_bytes })
    }

    /// Returns the columns and indexes of a table. `None`: there is no such table.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn describe(&mut self, schema: &str, table: &str) -> Result<Option<TableRef>, Error> {
        let mut columns = self.read(definitions::columns(schema, table)).await?;
        if self.is_tidb() {
            for column in &mut columns {
                column.column_type = with_members_of_tidb(&column.column_type);
            }
        }
        let indexes = self.read(definitions::index_parts(schema, table)).await?;
        let definition = describe::table_definition(table, columns, indexes);
        Ok(definition
            .map(|definition| TableRef { schema: schema.into(), table: definition.into() }))
    }

    /// Returns the statement that creates a table or view.
    ///
    /// # Errors
    /// If there is no such table.
    pub async fn create_table_statement(
        &mut self,
        schema: &str,
        table: &str,
    ) -> Result<String, Error> {
        let shown = self.fetch_definition(definitions::create_table(schema, table).sql()).await?;
        let is_table = shown.starts_with("CREATE TABLE");
        Ok(if is_table && self.is_tidb() { with_members_of_tidb(&shown) } else { shown })
    }

    /// Returns the statement that creates a database.
    ///
    /// # Errors
    /// If there is no such database.
    pub async fn create_database_statement(&mut self, schema: &str) -> Result<String, Error> {
        self.fetch_definition(&format!("SHOW CREATE DATABASE {}", backtick(schema))).await
    }

    async fn fetch_definition(&mut self, sql: &str) -> Result<String, Error> {
        let rows = self.fetch(sql).await?;
        let text = rows.into_iter().next().and_then(|row| row.into_iter().nth(1).flatten());
        text.ok_or_else(|| with_statement(sql)(sqlx::Error::RowNotFound))
    }
}
