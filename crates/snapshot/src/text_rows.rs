//! Streams the rows of a query as the server sends them, and parses their values.

use std::time::Duration;

use binlog_catalog::{Column, Row, Table, TableRef, Value, tp};
use binlog_database::names::backtick;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use sqlx::mysql::{MySqlConnection, MySqlRow};
use sqlx::{AssertSqlSafe, Row as _};

use crate::error::Error;

/// A connection that is silent for this long counts as broken.
const READ_TIMEOUT: Duration = Duration::from_secs(3600);

/// The rows of a query.
pub struct TextRows<'a> {
    stream: BoxStream<'a, sqlx::Result<MySqlRow>>,
    statement: String,
}

impl<'a> TextRows<'a> {
    pub(crate) fn new(connection: &'a mut MySqlConnection, statement: String) -> Self {
        TextRows {
            stream: sqlx::raw_sql(AssertSqlSafe(statement.clone())).fetch(connection),
            statement,
        }
    }

    /// Returns the next row, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<MySqlRow>, Error> {
        let row = tokio::time::timeout(READ_TIMEOUT, self.stream.next()).await;
        let row =
            row.map_or_else(|elapsed| Err(sqlx::Error::Io(elapsed.into())), Option::transpose);
        row.map_err(binlog_database::Error::in_statement(&self.statement)).map_err(Error::live)
    }
}

/// The expressions that read these columns without loss.
pub(crate) fn select_list(table: &Table, columns: &[usize]) -> Vec<String> {
    let expression = |column: &Column| {
        let name = backtick(&column.name);
        // Widen FLOAT to DOUBLE, because servers round a FLOAT when they send it as text.
        if column.ty.tp == tp::FLOAT { format!("({name} + 0E0)") } else { name }
    };
    columns.iter().filter_map(|offset| table.columns.get(*offset)).map(expression).collect()
}

/// One value of a row. `None` is NULL.
pub fn text(row: &MySqlRow, index: usize) -> Option<&[u8]> {
    row.try_get_unchecked::<Option<&[u8]>, _>(index).ok().flatten()
}

/// Parses a row that was read with [`select_list`]. The other columns get no value.
pub(crate) fn parse_row(
    texts: &MySqlRow,
    table: &TableRef,
    columns: &[usize],
    parse: impl Fn(&[u8], &Column) -> Result<Value, binlog_catalog::Error>,
) -> Result<Row, Error> {
    let unreadable = |source| {
        let table = format!("{}.{}", table.schema, table.table.name);
        Error::Live(binlog_sink::Error::UnreadableValue { table, source: Box::new(source) })
    };
    let mut row: Row = vec![None; table.table.columns.len()];
    for (index, offset) in columns.iter().enumerate() {
        if let (Some(column), Some(value)) =
            (table.table.columns.get(*offset), row.get_mut(*offset))
        {
            *value = match text(texts, index) {
                Some(text) => Some(parse(text, column).map_err(unreadable)?),
                None => Some(Value::Null),
            };
        }
    }
    Ok(row)
}
