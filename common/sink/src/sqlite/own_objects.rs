//! Carries the user's indexes and triggers over to a table that an ALTER TABLE has rebuilt, and
//! finds the columns and constraints that cannot be carried over.
//!
//! In this file, *own* means created downstream by the user, not by the sink.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::tokens;
use sqlx::AssertSqlSafe;
use sqlx::sqlite::SqliteConnection;

use crate::ddl::TableCopy;
use crate::refusal::is_refusal;

/// Keywords of CREATE TABLE that the sink never writes, and what they stand for.
const OWN_CLAUSES: [(&str, &str); 4] = [
    ("CHECK", "CHECK constraint"),
    ("REFERENCES", "foreign key"),
    ("UNIQUE", "UNIQUE constraint"),
    ("COLLATE", "collation"),
];

pub(super) struct OwnObjects {
    table: String,
    definition: String,
    columns: Vec<String>,
    statements: Vec<String>,
}

impl OwnObjects {
    /// Leaves out the indexes that the sink has made, whose names begin with the table's.
    pub(super) async fn of(connection: &mut SqliteConnection, table: String) -> sqlx::Result<Self> {
        let query = "SELECT sql FROM sqlite_master WHERE tbl_name = ?1 COLLATE NOCASE \
                     AND sql IS NOT NULL AND (type = 'trigger' \
                     OR type = 'index' AND instr(lower(name), lower(?1) || '.') <> 1)";
        let statements = sqlx::query_scalar(query).bind(&table).fetch_all(&mut *connection).await?;
        let columns = columns_of(connection, &table).await?;
        let query =
            "SELECT sql FROM sqlite_master WHERE type = 'table' AND name = ?1 COLLATE NOCASE";
        let definition: Option<String> =
            sqlx::query_scalar(query).bind(&table).fetch_optional(connection).await?;
        Ok(OwnObjects { table, definition: definition.unwrap_or_default(), columns, statements })
    }

    /// Names the user's columns and constraints, which the new table would lack.
    pub(super) fn lost_by(&self, copy: &TableCopy) -> Vec<String> {
        let is_own = |name: &&String| !copy.old_columns.contains(&name.folded());
        let mut lost: Vec<String> =
            self.columns.iter().filter(is_own).map(|name| format!("column `{name}`")).collect();
        // In SQLite, a backslash does not escape a quote.
        let definition = self.definition.replace('\\', " ");
        for (keyword, what) in OWN_CLAUSES {
            if tokens(&definition).any(|token| token.is_word(keyword)) {
                lost.push(what.to_owned());
            }
        }
        lost
    }

    /// Logs a definition with other types, defaults, NOT NULL or primary key than expected. This is
    /// no reason to refuse the DDL, because a skipped DDL or an earlier release may be the cause.
    pub(super) fn log_other_definition(&self, copy: &TableCopy) {
        let OwnObjects { table, definition, .. } = self;
        if !definition.ends_with(&copy.old_definition) {
            tracing::warn!(
                table,
                definition,
                "a DDL replaces a definition that the upstream does not have"
            );
        }
    }

    /// Creates the objects again. Logs the statement of each one that no longer fits the table.
    pub(super) async fn restore(self, connection: &mut SqliteConnection) -> sqlx::Result<()> {
        let OwnObjects { table, columns: mut gone, statements, .. } = self;
        let present = columns_of(connection, &table).await?;
        gone.retain(|column| !present.contains(column));
        for statement in statements {
            // SQLite does not check a trigger's columns, and takes an unknown "name" for a text.
            let why = if let Some(column) = gone.iter().find(|name| mentions(&statement, name)) {
                format!("the column {column} is gone")
            } else {
                let create = sqlx::raw_sql(AssertSqlSafe(statement.clone()));
                match create.execute(&mut *connection).await {
                    Ok(_) => continue,
                    Err(error) if is_refusal(&error) => error.to_string(),
                    Err(error) => return Err(error),
                }
            };
            tracing::warn!(table, why, statement, "a DDL has removed your index or trigger");
        }
        Ok(())
    }
}

async fn columns_of(connection: &mut SqliteConnection, table: &str) -> sqlx::Result<Vec<String>> {
    let query = "SELECT lower(name) FROM pragma_table_xinfo(?1)";
    sqlx::query_scalar(query).bind(table).fetch_all(connection).await
}

/// Whether `statement` has the lowercase `name` as a whole word.
fn mentions(statement: &str, name: &str) -> bool {
    let text = statement.to_ascii_lowercase();
    let is_in_word = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(name).any(|(at, _)| {
        !text[..at].ends_with(is_in_word) && !text[at + name.len()..].starts_with(is_in_word)
    })
}
