//! Streams the rows of a query as the server sends them, and parses their values.

use std::time::Duration;

use binlog_catalog::{Column, Row, Table, TableRef, Value, tp};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, Watchdog, literal};
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use sqlx::mysql::{MySqlConnection, MySqlRow};
use sqlx::{AssertSqlSafe, Row as _};

use crate::error::Error;

/// A server that cannot get rid of its rows still calls the query running. So a connection also
/// counts as broken if it is silent for this long between two rows.
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// The same before the first row, for which the server may have to sort a table.
const MAX_FIRST_PAUSE: Duration = Duration::from_secs(3600);

/// The rows of a query.
pub struct TextRows<'a> {
    stream: BoxStream<'a, sqlx::Result<MySqlRow>>,
    watchdog: Watchdog<'a>,
    statement: String,
    /// The session's id, which the stream has before the query's rows. `None`: it has been read.
    expected_id: Option<u64>,
    max_silence: Duration,
}

impl<'a> TextRows<'a> {
    /// With `expected_id`, the query fails unless the session still has this id. TiProxy moves
    /// sessions to other servers, and TiDB then keeps `tidb_snapshot`, but uses today's tables:
    /// <https://docs.pingcap.com/tidb/stable/tiproxy-overview>. Both statements are in one packet,
    /// so that no move can come between them.
    pub(crate) fn new(
        connection: &'a mut MySqlConnection,
        watchdog: Watchdog<'a>,
        expected_id: Option<u64>,
        statement: String,
    ) -> Self {
        let check = if expected_id.is_some() { "SELECT CONNECTION_ID();" } else { "" };
        let stream = sqlx::raw_sql(AssertSqlSafe(format!("{check}{statement}"))).fetch(connection);
        TextRows { stream, watchdog, statement, expected_id, max_silence: MAX_FIRST_PAUSE }
    }

    /// Returns a result that is small enough for the network's buffers, however long it takes.
    pub(crate) async fn collect(mut self) -> Result<Vec<MySqlRow>, Error> {
        self.max_silence = Duration::MAX;
        let mut rows = Vec::new();
        while let Some(row) = self.next_checked().await.map_err(|source| self.error(source))? {
            rows.push(row);
        }
        Ok(rows)
    }

    /// Returns the next row, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<MySqlRow>, Error> {
        let row = self.next_checked().await;
        self.max_silence = MAX_PAUSE;
        row.map_err(|source| self.error(source))
    }

    fn error(&self, source: sqlx::Error) -> Error {
        Error::live(binlog_sql_client::Error::in_statement(&self.statement)(source))
    }

    async fn next_checked(&mut self) -> sqlx::Result<Option<MySqlRow>> {
        if let Some(expected) = self.expected_id {
            let row = self.receive().await?.ok_or(sqlx::Error::RowNotFound)?;
            if row.try_get_unchecked::<u64, _>(0)? != expected {
                let why =
                    "a proxy has moved the session to another server, so its snapshot is lost";
                return Err(sqlx::Error::Io(std::io::Error::other(why)));
            }
            self.expected_id = None;
        }
        self.receive().await
    }

    async fn receive(&mut self) -> sqlx::Result<Option<MySqlRow>> {
        // Most rows have already arrived, and a timer for each would be costly.
        if let Some(row) = self.stream.next().now_or_never() {
            return row.transpose();
        }
        let row = self.watchdog.wait(&self.statement, self.stream.try_next()).boxed();
        let answer = tokio::time::timeout(self.max_silence, row).await;
        answer.map_err(|elapsed| sqlx::Error::Io(elapsed.into()))?
    }
}

/// The expressions that read these columns without loss.
pub(crate) fn select_list(table: &Table, columns: &[usize], kind: DbKind) -> Vec<String> {
    let columns = columns.iter().filter_map(|offset| table.columns.get(*offset));
    columns.map(|column| select_item(column, kind)).collect()
}

/// A long expression needs an alias. TiDB would use it as the name of the result column, and may
/// cut that inside a character.
pub(crate) fn select_item(column: &Column, kind: DbKind) -> String {
    let alias = if kind == DbKind::TiDb && is_wide_set(column) { " AS set_bits" } else { "" };
    read_expression(column, kind) + alias
}

/// The expression that reads a column without loss. A server gives an ENUM or SET as its number,
/// because the value 0 and the member `''` have the same name.
pub(crate) fn read_expression(column: &Column, kind: DbKind) -> String {
    // Backticks also for SQLite, which takes the double-quoted name of a missing column for a text.
    let name = backtick(&column.name);
    match kind {
        DbKind::Sqlite => name,
        DbKind::TiDb if is_wide_set(column) => {
            let bits = column.ty.elems.iter().enumerate().map(|(bit, member)| {
                format!("((FIND_IN_SET({}, {name}) > 0) << {bit})", literal::text(member))
            });
            let bits = bits.collect::<Vec<_>>().join(" | ");
            let exact = 1_u64 << f64::MANTISSA_DIGITS;
            format!("IF({name} + 0 < {exact}, CAST({name} AS UNSIGNED), {bits})")
        }
        _ if matches!(column.ty.tp, tp::ENUM | tp::SET) => format!("CAST({name} AS UNSIGNED)"),
        _ => print_expression(column),
    }
}

/// Like [`read_expression`], but gives the names of an ENUM or SET.
pub(crate) fn print_expression(column: &Column) -> String {
    let name = backtick(&column.name);
    // A server rounds a FLOAT and a DOUBLE(M, D) when it prints them, but not a plain DOUBLE.
    if matches!(column.ty.tp, tp::FLOAT | tp::DOUBLE) { format!("({name} + 0E0)") } else { name }
}

/// Whether TiDB may round the number of this SET, which it computes as a double: see `ToNumber` in
/// <https://github.com/pingcap/tidb/blob/ad01574a71b3/types/set.go>.
pub(crate) fn is_wide_set(column: &Column) -> bool {
    column.ty.tp == tp::SET && column.ty.elems.len() > f64::MANTISSA_DIGITS as usize
}

/// One value of a row. `None` is NULL.
pub fn text(row: &MySqlRow, index: usize) -> Option<&[u8]> {
    row.try_get_unchecked::<Option<&[u8]>, _>(index).ok().flatten()
}

/// Parses what a server has sent for a [`read_expression`].
pub(crate) fn parse_value(text: &[u8], column: &Column) -> Result<Value, binlog_catalog::Error> {
    let number = || std::str::from_utf8(text).ok()?.parse().ok();
    let value = match column.ty.tp {
        tp::ENUM => number().map(Value::Enum),
        tp::SET => number().map(Value::Set),
        _ => None,
    };
    value.map_or_else(|| Value::from_text(text, column), Ok)
}

/// Builds a row from the `value` at each place of `columns`. The other columns get no value.
pub(crate) fn parse_row(
    table: &TableRef,
    columns: &[usize],
    value: impl Fn(usize, &Column) -> Result<Value, binlog_catalog::Error>,
) -> Result<Row, Error> {
    let mut row: Row = vec![None; table.table.columns.len()];
    for (place, offset) in columns.iter().enumerate() {
        if let Some(column) = table.table.columns.get(*offset) {
            row[*offset] = Some(value(place, column).map_err(unreadable(table))?);
        }
    }
    Ok(row)
}

/// Returns a closure that adds the table to the error about a value.
pub(crate) fn unreadable(table: &TableRef) -> impl Fn(binlog_catalog::Error) -> Error {
    move |source| {
        let table = format!("{}.{}", table.schema, table.table.name);
        Error::Live(binlog_sink::Error::UnreadableValue { table, source: Box::new(source) })
    }
}
