//! Reads one side of a comparison: a server or a SQLite file, at one moment.

use std::borrow::Cow;

use binlog_catalog::{Column, TableRef, tp};
use binlog_database::names::{backtick, mysql_table, sqlite_table};
use binlog_database::{Destination, Session};
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use sqlx::mysql::MySqlRow;
use sqlx::sqlite::SqliteRow;
use sqlx::{AssertSqlSafe, Row as _};

use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::text_rows::{TextRows, select_list, text};

/// The connection to the source or to the replica. Dropping it releases its snapshot and its locks.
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

    /// Pins all later reads to the present state.
    ///
    /// # Errors
    /// If a statement fails.
    pub async fn read_now(&mut self) -> Result<(), Error> {
        // SQLite takes its snapshot at the first read: <https://www.sqlite.org/isolation.html>.
        const PIN_FILE: &str = "BEGIN; SELECT 1 FROM sqlite_master LIMIT 1";
        match self {
            Side::Server(reader) => reader.read_now().await,
            Side::File(session) => session.execute(PIN_FILE).await.map(drop).map_err(Error::live),
        }
    }

    /// Closes the connection.
    pub async fn close(self) {
        match self {
            Side::Server(reader) => reader.close().await,
            Side::File(session) => session.close().await,
        }
    }

    pub(super) fn rows(
        &mut self,
        TableRef { schema, table }: &TableRef,
        columns: &[usize],
    ) -> Result<Rows<'_>, Error> {
        let select = |list: Vec<String>, name| {
            let list = if list.is_empty() { "1".to_owned() } else { list.join(", ") };
            format!("SELECT {list} FROM {name}")
        };
        match self {
            Side::Server(reader) => {
                let sql = select(select_list(table, columns), mysql_table(schema, &table.name));
                Ok(Rows::Server(reader.stream(sql)))
            }
            Side::File(session) => {
                // Use backticks: SQLite reads the double-quoted name of a missing column as a
                // string literal.
                let names = columns
                    .iter()
                    .filter_map(|offset| Some(backtick(&table.columns.get(*offset)?.name)));
                let sql = select(names.collect(), sqlite_table(schema, &table.name));
                let connection = session
                    .sqlite_connection()
                    .ok_or_else(|| Error::Config("this is no SQLite file".to_owned()))?;
                Ok(Rows::File(sqlx::raw_sql(AssertSqlSafe(sql.clone())).fetch(connection), sql))
            }
        }
    }
}

pub(super) enum Rows<'a> {
    Server(TextRows<'a>),
    File(BoxStream<'a, sqlx::Result<SqliteRow>>, String),
}

impl Rows<'_> {
    pub(super) async fn next(&mut self) -> Result<Option<Row>, Error> {
        match self {
            Rows::Server(rows) => Ok(rows.next().await?.map(Row::Server)),
            Rows::File(rows, sql) => {
                let row = rows.try_next().await.map_err(binlog_database::Error::in_statement(sql));
                Ok(row.map_err(Error::live)?.map(Row::File))
            }
        }
    }
}

pub(super) enum Row {
    Server(MySqlRow),
    File(SqliteRow),
}

impl Row {
    /// A value as a server would send it. `None` is NULL.
    pub(super) fn text(&self, index: usize, column: &Column) -> Option<Cow<'_, [u8]>> {
        let row = match self {
            Row::Server(row) => return text(row, index).map(Cow::Borrowed),
            Row::File(row) => row,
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
