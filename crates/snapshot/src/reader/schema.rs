//! Reads the names, sizes and definitions of the databases and tables in a snapshot.

use binlog_catalog::TableRef;
use binlog_database::names::{backtick, mysql_table};
use binlog_database::{describe, literal};

use super::{SnapshotReader, TableSize, with_statement};
use crate::error::Error;

impl SnapshotReader {
    /// Returns the names of all databases.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn database_names(&mut self) -> Result<Vec<String>, Error> {
        let sql = "SELECT schema_name FROM information_schema.schemata ORDER BY schema_name";
        Ok(self.fetch(sql).await?.into_iter().flatten().flatten().collect())
    }

    /// Returns the names of all tables with their databases, without views.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn table_names(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.names_of_type("BASE TABLE").await
    }

    /// Returns the names of all views with their databases.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn view_names(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.names_of_type("VIEW").await
    }

    /// Returns the names of all sequences with their databases.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn sequence_names(&mut self) -> Result<Vec<(String, String)>, Error> {
        self.names_of_type("SEQUENCE").await
    }

    async fn names_of_type(&mut self, table_type: &str) -> Result<Vec<(String, String)>, Error> {
        let sql = format!(
            "SELECT table_schema, table_name FROM information_schema.tables \
             WHERE table_type = '{table_type}' ORDER BY table_schema, table_name"
        );
        let names = self.fetch(&sql).await?.into_iter().filter_map(|row| match row.as_slice() {
            [Some(schema), Some(table)] => Some((schema.clone(), table.clone())),
            _ => None,
        });
        Ok(names.collect())
    }

    /// Returns the size of a table, as the server estimates it.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn table_size(&mut self, schema: &str, table: &str) -> Result<TableSize, Error> {
        let sql = format!(
            "SELECT CAST(COALESCE(table_rows, 0) AS UNSIGNED), CAST(COALESCE(data_length, 0) + \
             COALESCE(index_length, 0) AS UNSIGNED) FROM information_schema.tables WHERE \
             table_schema = {} AND table_name = {}",
            literal::text(schema),
            literal::text(table)
        );
        let rows = self.fetch(&sql).await?;
        let number = |column: usize| rows.first()?.get(column)?.as_ref()?.parse().ok();
        Ok(TableSize { rows: number(0).unwrap_or(0), bytes: number(1).unwrap_or(0) })
    }

    /// Returns the columns and indexes of a table. `None`: there is no such table.
    ///
    /// # Errors
    /// If the server cannot be read.
    pub async fn describe(&mut self, schema: &str, table: &str) -> Result<Option<TableRef>, Error> {
        let columns = self.fetch(&describe::columns_query(schema, table)).await?;
        let indexes = self.fetch(&describe::indexes_query(schema, table)).await?;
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
        self.fetch_definition(&format!("SHOW CREATE TABLE {}", mysql_table(schema, table))).await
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
