//! The replica's own definition of a table. A user may have created or changed it.

use binlog_catalog::{Column, Index, Table, TableRef, tp};
use binlog_sink::bulk::replicated_columns;
use binlog_sql_client::definitions::sqlite;
use binlog_sql_client::error_class::{MISSING_OBJECT, server_code};
use binlog_sql_client::names::{backtick, mysql_table, sqlite_table};
use binlog_sql_client::{Session, describe};

use super::canonical::has_members;
use crate::error::Error;
use crate::ranges::Side;

pub(super) struct ReplicaTable {
    /// In SQLite, the columns have no types.
    definition: Table,
    is_sqlite: bool,
}

/// The source's key, which is unique in the replica too. Columns have the source's offsets.
pub(super) struct CommonKey {
    /// The columns in the order of the source's index.
    pub(super) in_source: Vec<usize>,
    /// The columns in the order of the replica's index.
    pub(super) in_replica: Vec<usize>,
    /// The replica's collation of each column.
    pub(super) collations: Vec<String>,
}

/// Returns the replica's message if it lacks the table, or a column that is replicated. Tries a
/// query, because information_schema also hides what the account may not read.
pub(super) async fn find_missing_object(
    replica: &mut Side,
    TableRef { schema, table }: &TableRef,
) -> Result<Option<String>, Error> {
    let mut list = "1".to_owned();
    for offset in replicated_columns(table, replica.kind()) {
        // SQLite would read the double-quoted name of a missing column as a text.
        list += &format!(", {}", backtick(&table.columns[offset].name));
    }
    let select = |name| format!("SELECT {list} FROM {name} LIMIT 0");
    let answer = match replica {
        Side::Server(reader) => reader.fetch(&select(mysql_table(schema, &table.name))).await,
        Side::File(session) => {
            let sql = select(sqlite_table(schema, &table.name));
            session.fetch_texts(&sql).await.map_err(Error::live)
        }
    };
    match answer {
        Ok(_) => Ok(None),
        Err(error) => missing_object_message(&error).map(Some).ok_or(error),
    }
}

fn missing_object_message(error: &Error) -> Option<String> {
    let cause = error.cause()?;
    let message = cause.as_database_error()?.message();
    let is_missing =
        message.starts_with("no such ") || MISSING_OBJECT.contains(&server_code(cause)?);
    is_missing.then(|| message.to_owned())
}

impl ReplicaTable {
    pub(super) async fn read(replica: &mut Side, target: &TableRef) -> Result<Self, Error> {
        let definition = match replica {
            Side::Server(reader) => {
                let found = reader.describe(&target.schema, &target.table.name).await?;
                found.map(|found| Table::clone(&found.table))
            }
            Side::File(session) => describe_in_file(session, target).await.map_err(Error::live)?,
        };
        let is_sqlite = matches!(replica, Side::File(_));
        Ok(ReplicaTable { definition: definition.unwrap_or_default(), is_sqlite })
    }

    /// Whether the replica should have the values of a generated column. The sink leaves a column
    /// empty if SQLite cannot compute it.
    pub(super) fn computes(&self, column: &Column) -> bool {
        let found = self.definition.column(&column.name);
        found.is_some_and(|found| found.is_generated() || !self.is_sqlite)
    }

    /// Whether the replica's column has the type JSON. In MariaDB, that is only a name for text.
    pub(super) fn has_json(&self, column: &Column) -> bool {
        let found = self.definition.column(&column.name);
        !self.is_sqlite && found.is_some_and(|found| found.ty.tp == tp::JSON)
    }

    /// Describes an ENUM or SET whose numbers mean something else in the replica.
    pub(super) fn find_other_members(&self, source: &Table) -> Option<String> {
        if self.is_sqlite {
            return None;
        }
        let differs = |wanted: &&Column| {
            let found = self.definition.column(&wanted.name);
            found.is_some_and(|found| !have_same_members(wanted, found))
        };
        let written = source.columns.iter().filter(|column| column.is_writable());
        let column = written.filter(|column| has_members(column)).find(differs)?;
        Some(format!("column {} has other members in the downstream", backtick(&column.name)))
    }

    /// Returns the source's key, if an index of the replica keeps it unique.
    pub(super) fn common_key(&self, source: &Table) -> Option<CommonKey> {
        let key = source.key_columns()?;
        self.definition.indexes.iter().find_map(|index| self.key_of_index(index, source, &key))
    }

    fn key_of_index(&self, index: &Index, source: &Table, key: &[usize]) -> Option<CommonKey> {
        if !index.unique || index.columns.len() != key.len() {
            return None;
        }
        let mut in_replica = Vec::new();
        let mut collations = Vec::new();
        for part in &index.columns {
            let found = self.definition.columns.get(part.offset)?;
            let wanted = source.column(&found.name)?;
            let is_usable = key.contains(&wanted.offset)
                && found.ty.is_not_null()
                && (self.is_sqlite || take_same_literals(wanted, found));
            if !is_usable {
                return None;
            }
            in_replica.push(wanted.offset);
            collations.push(found.ty.collate.clone());
        }
        Some(CommonKey { in_source: key.to_vec(), in_replica, collations })
    }
}

fn take_same_literals(wanted: &Column, found: &Column) -> bool {
    if wanted.ty.is_integer() {
        found.ty.is_integer()
    } else if wanted.ty.is_string() {
        found.ty.is_string() && wanted.ty.is_text() == found.ty.is_text()
    } else {
        wanted.ty.tp == found.ty.tp && wanted.ty.fsp() == found.ty.fsp()
    }
}

/// Whether each number that both columns know has the same name in both. Skips the names that
/// information_schema does not show faithfully.
fn have_same_members(wanted: &Column, found: &Column) -> bool {
    let last_shown = match wanted.ty.charset.as_str() {
        "binary" => '\0',
        "utf8" | "utf8mb4" => '\u{fffc}',
        _ => '~',
    };
    let is_shown = |name: &str| name.chars().all(|c| (' '..=last_shown).contains(&c) && c != '\\');
    // TiDB 6 does not escape a backslash. Before a quote, it hides where the next names begin.
    let has_clear_end = |name: &&String| !name.ends_with('\\') && !name.contains("\\'");
    let mut members = wanted.ty.elems.iter().take_while(has_clear_end).zip(&found.ty.elems);
    wanted.ty.tp == found.ty.tp
        && members.all(|(wanted, found)| wanted.trim_end() == found.trim_end() || !is_shown(wanted))
}

/// Reads a definition from SQLite, in the shape in which information_schema would give it.
async fn describe_in_file(
    session: &mut Session,
    target: &TableRef,
) -> Result<Option<Table>, binlog_sql_client::Error> {
    let columns = session.read(sqlite::columns(&target.schema, &target.table.name)).await?;
    let indexes = session.read(sqlite::key_parts(&target.schema, &target.table.name)).await?;
    Ok(describe::table_definition(&target.table.name, columns, indexes))
}
