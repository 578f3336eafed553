//! Reads a snapshot of the upstream or of a replica, which may be a server or a SQLite file.

use std::borrow::Cow;

use binlog_catalog::{Column, JsonBinary, TableRef, Value, tp};
use binlog_sql_client::names::{mysql_table, sqlite_table};
use binlog_sql_client::{DbKind, Destination, Session};
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use sqlx::mysql::MySqlRow;
use sqlx::sqlite::SqliteRow;
use sqlx::{AssertSqlSafe, Row as _, TypeInfo as _, ValueRef as _};

use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::text_rows::{TextRows, parse_value, text};

/// About the memory that a row and a value take besides their bytes.
const ROW_OVERHEAD_BYTES: usize = 64;
const VALUE_OVERHEAD_BYTES: usize = 24;

/// The connection to the upstream or to the replica. Dropping it releases its snapshot and its
/// locks.
#[derive(Debug)]
pub enum Side {
    /// MySQL, MariaDB or TiDB.
    Server(SnapshotReader),
    /// SQLite.
    File(Session),
}

impl Side {
    /// Connects.
    ///
    /// # Errors
    /// If the database cannot be opened.
    pub async fn connect(database: &Destination) -> Result<Self, Error> {
        match database {
            Destination::MySql(server) => SnapshotReader::connect(server).await.map(Side::Server),
            Destination::Sqlite(_) => {
                Session::open(database).await.map(Side::File).map_err(Error::live)
            }
        }
    }

    /// The database system.
    pub fn kind(&self) -> DbKind {
        match self {
            Side::Server(reader) => reader.kind(),
            Side::File(session) => session.kind(),
        }
    }

    /// Pins all later reads to a snapshot of the current state.
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn read_now(&mut self) -> Result<(), Error> {
        // SQLite takes its snapshot at the first read: <https://www.sqlite.org/isolation.html>.
        const PIN_FILE: &str = "BEGIN; SELECT 1 FROM sqlite_master LIMIT 1";
        match self {
            Side::Server(reader) => reader.read_now().await,
            Side::File(session) => {
                release_file(session).await?;
                session.execute(PIN_FILE).await.map(drop).map_err(Error::live)
            }
        }
    }

    /// Ends the snapshot, and releases its locks.
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn release(&mut self) -> Result<(), Error> {
        match self {
            Side::Server(reader) => reader.release().await,
            Side::File(session) => release_file(session).await,
        }
    }

    /// Closes the connection.
    pub async fn close(self) {
        match self {
            Side::Server(reader) => reader.close().await,
            Side::File(session) => session.close().await,
        }
    }
}

/// A connection through which rows are read.
pub(crate) trait Queries: Send {
    fn kind(&self) -> DbKind;

    /// Runs a query, and streams its rows.
    fn query(&mut self, sql: String) -> Result<Rows<'_>, Error>;

    /// The reader of a server's snapshot, if this is one.
    fn reader(&mut self) -> Option<&mut SnapshotReader> {
        None
    }
}

impl Queries for Side {
    fn kind(&self) -> DbKind {
        Side::kind(self)
    }

    fn query(&mut self, sql: String) -> Result<Rows<'_>, Error> {
        match self {
            Side::Server(reader) => Ok(Rows::Server(reader.stream(sql))),
            Side::File(session) => Rows::in_session(session, sql),
        }
    }

    fn reader(&mut self) -> Option<&mut SnapshotReader> {
        match self {
            Side::Server(reader) => Some(reader),
            Side::File(_) => None,
        }
    }
}

impl Queries for SnapshotReader {
    fn kind(&self) -> DbKind {
        SnapshotReader::kind(self)
    }

    fn query(&mut self, sql: String) -> Result<Rows<'_>, Error> {
        Ok(Rows::Server(self.stream(sql)))
    }

    fn reader(&mut self) -> Option<&mut SnapshotReader> {
        Some(self)
    }
}

/// Runs a query with a small result.
pub(super) async fn fetch(side: &mut dyn Queries, sql: String) -> Result<Vec<RawRow>, Error> {
    let mut stream = side.query(sql)?;
    let mut rows = Vec::new();
    while let Some(row) = stream.next().await? {
        rows.push(row);
    }
    Ok(rows)
}

async fn release_file(session: &mut Session) -> Result<(), Error> {
    // ROLLBACK fails outside a transaction. SAVEPOINT begins one if none is open.
    session.execute("SAVEPOINT released; ROLLBACK").await.map(drop).map_err(Error::live)
}

pub(super) fn quoted_table(TableRef { schema, table }: &TableRef, kind: DbKind) -> String {
    match kind {
        DbKind::Sqlite => sqlite_table(schema, &table.name),
        _ => mysql_table(schema, &table.name),
    }
}

/// The rows of a query.
pub(crate) enum Rows<'a> {
    Server(TextRows<'a>),
    File(BoxStream<'a, sqlx::Result<SqliteRow>>, String),
}

impl<'a> Rows<'a> {
    /// Runs a query in the session's open transaction, if there is one.
    pub(crate) fn in_session(session: &'a mut Session, sql: String) -> Result<Self, Error> {
        let lost = || {
            let cause = sqlx::Error::Io(std::io::ErrorKind::NotConnected.into());
            Error::live(binlog_sql_client::Error::in_statement(&sql)(cause))
        };
        if session.is_sqlite() {
            let connection = session.sqlite_connection().ok_or_else(lost)?;
            return Ok(Rows::File(
                sqlx::raw_sql(AssertSqlSafe(sql.clone())).fetch(connection),
                sql,
            ));
        }
        let (connection, watchdog) = session.server_connection().ok_or_else(lost)?;
        Ok(Rows::Server(TextRows::new(connection, watchdog, None, sql)))
    }

    pub(crate) async fn next(&mut self) -> Result<Option<RawRow>, Error> {
        match self {
            Rows::Server(rows) => Ok(rows.next().await?.map(|row| RawRow::Server(row, Vec::new()))),
            Rows::File(rows, sql) => {
                let row =
                    rows.try_next().await.map_err(binlog_sql_client::Error::in_statement(sql));
                Ok(row.map_err(Error::live)?.map(RawRow::File))
            }
        }
    }
}

/// A row that was read with [`select_list`](super::select_list), and is not parsed yet.
pub(crate) enum RawRow {
    /// With the place and the exact value of each JSON whose text hides a type.
    Server(MySqlRow, Vec<(usize, JsonBinary)>),
    File(SqliteRow),
}

impl RawRow {
    /// About the memory that the row takes.
    pub(crate) fn size(&self) -> usize {
        self.overhead_bytes() + self.value_bytes()
    }

    /// About the memory that the row takes besides its values.
    pub(super) fn overhead_bytes(&self) -> usize {
        let values = match self {
            RawRow::Server(row, _) => row.len(),
            RawRow::File(row) => row.len(),
        };
        ROW_OVERHEAD_BYTES + values * VALUE_OVERHEAD_BYTES
    }

    pub(super) fn value_bytes(&self) -> usize {
        match self {
            RawRow::Server(row, _) => {
                (0..row.len()).filter_map(|index| text(row, index)).map(<[u8]>::len).sum()
            }
            RawRow::File(row) => {
                // Reading a value as another type would convert it in place.
                let length = |index| match row.try_get_raw(index).ok()?.type_info().name() {
                    "TEXT" => row.try_get(index).ok().map(str::len),
                    "BLOB" => row.try_get(index).ok().map(<[u8]>::len),
                    _ => Some(size_of::<i64>()),
                };
                (0..row.len()).filter_map(length).sum()
            }
        }
    }

    /// The exact value of a JSON column, if it was read with its types and its text hides one.
    pub(crate) fn typed_json(&self, index: usize) -> Option<&JsonBinary> {
        let RawRow::Server(_, typed) = self else { return None };
        typed.iter().find(|(place, _)| *place == index).map(|(_, json)| json)
    }

    pub(super) fn set_typed_json(&mut self, index: usize, json: JsonBinary) {
        if let RawRow::Server(_, typed) = self {
            typed.push((index, json));
        }
    }

    /// Parses a value. JSON stays the text that the database has printed, unless that hides a type.
    pub(crate) fn value(
        &self,
        index: usize,
        column: &Column,
    ) -> Result<Value, binlog_catalog::Error> {
        if let Some(json) = self.typed_json(index) {
            return Ok(Value::Json(json.clone()));
        }
        let Some(text) = self.text(index, column) else { return Ok(Value::Null) };
        match self {
            _ if column.ty.tp == tp::JSON => Ok(Value::Text(text.into_owned().into())),
            RawRow::Server(..) => parse_value(&text, column),
            RawRow::File(_) => Value::from_text(&text, column),
        }
    }

    /// A value as a server would send it. `None` is NULL. An ENUM or SET is a number in a server,
    /// and a name in SQLite.
    pub(crate) fn text(&self, index: usize, column: &Column) -> Option<Cow<'_, [u8]>> {
        let row = match self {
            RawRow::Server(row, _) => return text(row, index).map(Cow::Borrowed),
            RawRow::File(row) => row,
        };
        // SQLite prints only 15 digits.
        if matches!(column.ty.tp, tp::FLOAT | tp::DOUBLE)
            && let Ok(Some(number)) = row.try_get::<Option<f64>, _>(index)
        {
            return Some(format!("{number:e}").into_bytes().into());
        }
        let text: Vec<u8> = row.try_get_unchecked::<Option<_>, _>(index).ok()??;
        // SQLite stores a BIT as a number, and a server sends it as bytes.
        if column.ty.tp == tp::BIT
            && let Ok(digits) = std::str::from_utf8(&text)
            && let Ok(bits) = digits.parse::<u64>()
        {
            return Some(bits.to_be_bytes().to_vec().into());
        }
        Some(text.into())
    }
}
