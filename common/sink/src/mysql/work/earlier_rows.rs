//! Detects rows that already exist downstream under the name of a [`NewTable`], flags the table as
//! suspect, and saves the rows if necessary. An empty pre-existing table is also flagged if it
//! would alter the new rows.

use binlog_catalog::Ddl;
use binlog_sql_client::DbKind;
use binlog_sql_client::connection::Retries;
use binlog_sql_client::definitions;
use binlog_sql_client::error_class::{ErrorClass, classify, server_code};
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_types::Doubt;

use crate::ddl::doubts::NewTable;
use crate::ddl::existing_table::TableCheck;
use crate::mysql::session::sink_connection::Connection;
use crate::sql::names::{Syntax, TableName};
use crate::{Error, saved_tables};

/// Error code: the name belongs to a view, which has no rows of its own.
const NOT_A_TABLE: u32 = 1347;
const VIEW_HAS_NAME: &str =
    "a view has its name in the downstream, so its rows go into the table of that view";

/// Call this before the intent of `ddl` is saved. `schema` is the checkpoint's database.
pub(super) async fn protect(
    connection: &mut Connection,
    ddl: &Ddl,
    schema: &str,
    kind: DbKind,
    compares_bytes: bool,
) -> Result<(), Error> {
    for table in NewTable::all_of(ddl, Syntax::MySql) {
        match connection.fetch(&table.query).await {
            Ok(rows) if rows.is_empty() => {
                let query = definitions::is_view(&table.name.schema, &table.name.table);
                if connection.read(query).await.map_err(Error::cannot("look for a view"))? {
                    let mut doubt = table.doubt;
                    doubt.reason = VIEW_HAS_NAME.to_owned();
                    connection.doubts.add(doubt);
                } else if let Some(doubt) =
                    definition_doubt(connection, &table, kind, compares_bytes)
                        .await
                        .map_err(Error::cannot("read a definition in the downstream"))?
                {
                    connection.doubts.add(doubt);
                }
            }
            Ok(_) => {
                if table.must_be_saved && connection.doubts.expects_repairs() {
                    save(connection, &table, schema).await.map_err(|e| table.not_saved(e))?;
                }
                connection.doubts.add(table.doubt);
            }
            // As a rule, the table is missing. Without SELECT, no copy can replace it either.
            Err(error) if classify(&error) == ErrorClass::Permanent => {}
            Err(error) => return Err(Error::cannot("look for rows in a new table")(error)),
        }
    }
    connection.doubts.save().await
}

async fn definition_doubt(
    connection: &mut Connection,
    new: &NewTable,
    kind: DbKind,
    compares_bytes: bool,
) -> sqlx::Result<Option<Doubt>> {
    let check = TableCheck { table: &new.source, kind, compares_bytes };
    let columns = connection.read(check.columns()).await?;
    let keys = connection.read(check.keys()).await?;
    Ok(check.doubt(columns, keys, new.doubt.since))
}

async fn save(connection: &mut Connection, table: &NewTable, schema: &str) -> sqlx::Result<()> {
    let mut retries = Retries::default();
    loop {
        // Each attempt has its own table, because the statement of a lost one may still run.
        let copy = mysql_table(schema, &saved_tables::name_of_copy(&table.name.table));
        match copy_table(connection, &table.name, &copy).await {
            Ok(()) => {
                table.log_saved(&copy);
                return Ok(());
            }
            Err(error) if server_code(&error) == Some(NOT_A_TABLE) => return Ok(()),
            Err(error) if retries.wait(&error).await => {}
            Err(error) => return Err(error),
        }
    }
}

/// Takes two statements, because TiDB has no CREATE TABLE … SELECT.
async fn copy_table(connection: &mut Connection, name: &TableName, copy: &str) -> sqlx::Result<()> {
    let table = name.quoted(Syntax::MySql);
    let columns = writable_columns(connection, name).await?.join(", ");
    connection.execute_ddl(&format!("CREATE TABLE {copy} LIKE {table}")).await?;
    let fill = format!("INSERT INTO {copy} ({columns}) SELECT {columns} FROM {table}");
    let result = if connection.fetch(&format!("SELECT 1 FROM {copy} LIMIT 1")).await?.is_empty() {
        // Like a DDL, this may take long, and must accept the values that a strict mode refuses.
        connection.execute_ddl(&fill).await
    } else {
        // With MERGE or FEDERATED, the INSERT would write into the user's tables.
        Err(sqlx::Error::InvalidArgument("its engine keeps the rows in other tables".to_owned()))
    };
    if result.is_err() {
        // If this fails too, the table expires.
        let _ = connection.execute_once(&format!("DROP TABLE {copy}")).await;
    }
    result.map(drop)
}

/// The quoted names of all columns but the generated ones.
async fn writable_columns(
    connection: &mut Connection,
    name: &TableName,
) -> sqlx::Result<Vec<String>> {
    let mut columns = connection.read(definitions::columns(&name.schema, &name.table)).await?;
    columns.retain(|column| !column.is_generated());
    Ok(columns.iter().map(|column| backtick(&column.name)).collect())
}
