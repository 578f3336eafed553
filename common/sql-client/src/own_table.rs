//! The state tables in which TiDB Binlog's programs persist their progress downstream.
//!
//! Released versions have created these tables, so their names and columns must not change.

use crate::error::Error;
use crate::session::Session;

/// A table in which one of our programs keeps its state. All methods retry while the server is
/// unavailable, so their statements must be idempotent.
///
/// ```no_run
/// # use binlog_sql_client::{OwnTable, Session};
/// # async fn example(session: &mut Session) -> Result<(), binlog_sql_client::Error> {
/// const NOTES: OwnTable = OwnTable::new("tidb_binlog", "notes", "id INT PRIMARY KEY, note TEXT");
///
/// NOTES.create(session).await?;
/// NOTES.replace(session, &format!("1, {}", session.text_literal("it's done"))).await?;
/// let rows = NOTES.select(session, "note", "WHERE id = 1").await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct OwnTable<'a> {
    /// The database.
    pub schema: &'a str,
    /// The name, without quotes.
    pub name: &'a str,
    columns: &'a str,
    options: &'a str,
}

impl<'a> OwnTable<'a> {
    /// Describes a table. `columns` is the text between the parentheses of its CREATE TABLE.
    pub const fn new(schema: &'a str, name: &'a str, columns: &'a str) -> Self {
        // Rows contain names of tables, which may have any characters.
        OwnTable { schema, name, columns, options: "CHARACTER SET utf8mb4" }
    }

    /// Replaces the table options of its CREATE TABLE. They are ignored for SQLite.
    #[must_use]
    pub const fn with_options(self, options: &'a str) -> Self {
        OwnTable { options, ..self }
    }

    /// Returns the quoted name, with its database.
    pub fn quoted(&self, session: &Session) -> String {
        session.quoted_table_name(self.schema, self.name)
    }

    /// Whether the downstream has the table.
    pub async fn exists(&self, session: &mut Session) -> Result<bool, Error> {
        session.has_table(self.schema, self.name).await
    }

    /// Creates the table and its database, if they are missing.
    pub async fn create(&self, session: &mut Session) -> Result<(), Error> {
        // Ask first: the account may lack the CREATE privilege, which even `IF NOT EXISTS` needs.
        if self.exists(session).await? {
            return Ok(());
        }
        let mut sql =
            format!("CREATE TABLE IF NOT EXISTS {} ({})", self.quoted(session), self.columns);
        if !session.is_sqlite() {
            session.create_database(self.schema).await?;
            sql = format!("{sql} {}", self.options);
        }
        session.execute_with_retry(&sql).await.map(drop)
    }

    /// Reads `columns` as strings. `clauses` is appended after the table name. A missing table
    /// yields no rows.
    pub async fn select(
        &self,
        session: &mut Session,
        columns: &str,
        clauses: &str,
    ) -> Result<Vec<Vec<Option<String>>>, Error> {
        if !self.exists(session).await? {
            return Ok(Vec::new());
        }
        session
            .fetch_texts(&format!("SELECT {columns} FROM {} {clauses}", self.quoted(session)))
            .await
    }

    /// Like [`OwnTable::select`], for one column. NULLs are omitted.
    pub async fn select_column(
        &self,
        session: &mut Session,
        column: &str,
        clauses: &str,
    ) -> Result<Vec<String>, Error> {
        Ok(self.select(session, column, clauses).await?.into_iter().flatten().flatten().collect())
    }

    /// Inserts a row, or replaces the row with the same key. `values` are literals, separated by
    /// commas.
    pub async fn replace(&self, session: &mut Session, values: &str) -> Result<(), Error> {
        session
            .execute_with_retry(&format!("REPLACE INTO {} VALUES ({values})", self.quoted(session)))
            .await
            .map(drop)
    }

    /// Drops the table, if it exists.
    pub async fn remove(&self, session: &mut Session) -> Result<(), Error> {
        session
            .execute_with_retry(&format!("DROP TABLE IF EXISTS {}", self.quoted(session)))
            .await
            .map(drop)
    }
}
