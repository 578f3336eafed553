//! Runs the statements of a DDL in a SQLite file.

use binlog_catalog::Ddl;
use binlog_sql_client::Session;
use binlog_sql_client::literal::sqlite_text;
use binlog_sql_client::names::sqlite_table_name;
use sqlx::sqlite::SqliteConnection;
use sqlx::{AssertSqlSafe, Connection as _};

use super::copy;
use super::own_objects::OwnObjects;
use crate::Error;
use crate::ddl::dialect::Dialect;
use crate::ddl::recycle_bin::BinContents;
use crate::ddl::{DdlStatement, plan};
use crate::refusal::is_refusal;
use crate::warn_once::WarnOnce;

/// Runs the statements in order. Must run in a transaction.
///
/// `has_quarantined_table` means that the DDL affects a table that receives no rows until it is
/// copied again from the upstream. A RENAME recreates the indexes, which that table's stale rows
/// may violate, but the table must still free its name. A rejected index is therefore skipped,
/// and the new copy will have it.
pub(crate) async fn run(
    connection: &mut SqliteConnection,
    statements: Vec<DdlStatement>,
    has_quarantined_table: bool,
) -> Result<(), Error> {
    let mut rebuilt = Vec::new();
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
            let table = sqlite_table_name(&planned.location.schema, &planned.location.table);
            let objects = OwnObjects::of(connection, table).await.map_err(with_statement)?;
            let parts = objects.lost_by(copy).join(", ");
            if !parts.is_empty() {
                return Err(Error::WouldLose { location: planned.location.clone(), parts });
            }
            copy::copy_rows(connection, copy, &planned.location).await?;
            objects.log_other_definition(copy);
            rebuilt.push(objects);
            continue;
        }
        let result =
            sqlx::raw_sql(AssertSqlSafe(planned.sql.clone())).execute(&mut *connection).await;
        let is_optional = has_quarantined_table
            && ["CREATE INDEX", "CREATE UNIQUE INDEX"]
                .iter()
                .any(|verb| planned.sql.starts_with(verb));
        if let Err(error) = result
            && !(is_optional && is_refusal(&error))
        {
            return Err(with_statement(error));
        }
    }
    for objects in rebuilt {
        let restored = objects.restore(connection).await;
        restored.map_err(Error::cannot("create an index or a trigger again"))?;
    }
    Ok(())
}

/// Applies `ddl` to a SQLite file in one transaction, without changing the saved position. Does
/// nothing for a server.
pub(crate) async fn alter_file(session: &mut Session, ddl: &Ddl) -> Result<(), Error> {
    let Some(connection) = session.sqlite_connection() else { return Ok(()) };
    let planned =
        plan(&Dialect::sqlite(), ddl, &BinContents::default(), false, &mut WarnOnce::default())?;
    let begin = "BEGIN IMMEDIATE";
    let mut transaction = connection
        .begin_with(begin)
        .await
        .map_err(binlog_sql_client::Error::in_statement(begin))?;
    run(&mut transaction, planned, false).await?;
    Ok(transaction.commit().await.map_err(binlog_sql_client::Error::in_statement("COMMIT"))?)
}
