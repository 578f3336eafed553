//! Runs the statements of a DDL in a SQLite file.

use sqlx::AssertSqlSafe;
use sqlx::sqlite::SqliteConnection;

use super::copy;
use crate::Error;
use crate::ddl::DdlStatement;
use crate::sql::literal::sqlite_text;

/// Must run in a transaction.
pub(crate) async fn run(
    connection: &mut SqliteConnection,
    statements: Vec<DdlStatement>,
) -> Result<(), Error> {
    for planned in statements {
        let with_statement = |source| Error::statement(&planned.location, &planned.sql, source);
        if let Some(table) = &planned.required_table {
            let sql = format!("SELECT 1 FROM sqlite_master WHERE name = {}", sqlite_text(table));
            let found = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_optional(&mut *connection).await;
            if found.map_err(with_statement)?.is_none() {
                continue;
            }
        }
        if let Some(copy) = &planned.sqlite_copy {
            copy::copy_rows(connection, copy, &planned.location).await?;
            continue;
        }
        let result = sqlx::raw_sql(AssertSqlSafe(planned.sql.clone())).execute(&mut *connection).await;
        result.map_err(with_statement)?;
    }
    Ok(())
}
