//! Sends a query to TiDB, and relays the resulting rows to the client.

use std::borrow::Cow;

use binlog_catalog::Table;
use binlog_mysql_query::charset::Charset;
use binlog_mysql_query::context::Context;
use binlog_mysql_query::result::{Column, NOT_FIXED_DECIMALS, Type, collation, flag, tp};
use binlog_mysql_query::source_sql::{self, SourceTable};
use binlog_mysql_query::tree::{Query, TableName};
use binlog_mysql_query::typing::{self, Output};
use binlog_mysql_query::{SqlError, SqlResult};
use binlog_snapshot::{SnapshotReader, text};
use binlog_sql_client::describe::type_code;
use binlog_sql_client::literal::is_latin1;
use sqlx::Row as _;

use super::evaluation::Evaluation;
use crate::moments::moment::Moment;
use crate::reply::Reply;
use crate::tidb::{Tidb, refusal};
use crate::wire::CommandError;

/// A query as TiDB gets it.
pub(super) struct Relayed {
    pub(super) sql: String,
    /// The SET statement that must come before it.
    settings: String,
    outputs: Vec<Output>,
    /// For each output, whether its values may come from a latin1 column.
    may_be_latin1: Vec<bool>,
}

impl Relayed {
    pub(super) fn new(
        mut query: Query,
        evaluation: &Evaluation,
        context: &Context<'_>,
    ) -> SqlResult<Self> {
        let outputs = typing::columns(&query, context)?;
        typing::fold(&mut query, context)?;
        let sql = source_sql::write(&query, &|name: &TableName| {
            let database = name.database_or(context.database)?;
            let table = evaluation.catalog.source_table(database, &name.name)?;
            Ok(SourceTable {
                database: table.schema.to_string(),
                name: table.table.name.clone(),
                columns: served_columns(&table.table),
            })
        })?;
        let origin = |output: &Output| {
            let Column { database, original_table, original_name, .. } = output.column.as_ref()?;
            let table = evaluation.catalog.source_table(database, original_table).ok()?;
            table.table.column(original_name)
        };
        let may_be_latin1 =
            outputs.iter().map(|output| origin(output).is_none_or(is_latin1)).collect();
        Ok(Relayed { sql, settings: evaluation.variables.for_source(), outputs, may_be_latin1 })
    }

    /// Streams the result, and returns its number of rows.
    pub(super) async fn send(
        &self,
        tidb: &mut Tidb<'_>,
        moment: &Moment,
        reply: &mut Reply<'_>,
    ) -> Result<u64, CommandError> {
        let mut reader = tidb.take(moment).await?;
        reader.fetch(&self.settings).await.map_err(refusal)?;
        let watched = tidb.watch(&mut reader, moment).await?;
        let sql = format!("{} {}", watched.tag, self.sql);
        let columns = self.columns(&mut reader, &sql).await?;
        let mut rows = reader.stream(sql);
        // Most errors come before the first row, and then the client gets no result set at all.
        let mut next = rows.next().await;
        if next.is_ok() {
            reply.columns(&columns).await?;
        }
        let mut count = 0;
        while let Ok(Some(row)) = &next {
            if row.len() != columns.len() {
                return Err(SqlError::new(1815, "TiDB gives other columns than expected").into());
            }
            let value = |index: usize| {
                Some(as_in_mysql(text(row, index)?, columns[index].ty, self.may_be_latin1[index]))
            };
            reply.row((0..columns.len()).map(value)).await?;
            count += 1;
            next = rows.next().await;
        }
        drop(rows);
        watched.disarm();
        tidb.keep(reader);
        next.map(|_| count).map_err(refusal)
    }

    async fn columns(
        &self,
        reader: &mut SnapshotReader,
        sql: &str,
    ) -> Result<Vec<Column>, CommandError> {
        if let Some(columns) = self.outputs.iter().map(|output| output.column.clone()).collect() {
            return Ok(columns);
        }
        let types = reader.result_types(sql).await.map_err(refusal)?;
        Ok(self.outputs.iter().zip(types).map(|(output, name)| column(output, &name)).collect())
    }
}

/// TiDB does not pad a ZEROFILL number. And it keeps the bytes of a latin1 client, which the events
/// have in UTF-8.
fn as_in_mysql(value: &[u8], ty: Type, may_be_latin1: bool) -> Cow<'_, [u8]> {
    let width = ty.length as usize;
    if ty.has(flag::ZEROFILL) && value.len() < width {
        return [&b"0".repeat(width - value.len()), value].concat().into();
    }
    if may_be_latin1
        && ty.is_text()
        && str::from_utf8(value).is_err()
        && let Some(text) = Charset::LATIN1.decode(value)
    {
        return text.into_owned().into_bytes().into();
    }
    value.into()
}

/// Returns the columns that clients see, if TiDB may show more.
fn served_columns(table: &Table) -> Option<Vec<String>> {
    let visible = table.columns.iter().filter(|column| column.is_visible());
    let hides_some = table.columns.iter().any(|column| column.hidden);
    hides_some.then(|| visible.map(|column| column.name.clone()).collect())
}

/// Returns the column of `output`. If MySQL's type for it is not known, it gets the widest one with
/// this name.
pub(super) fn column(output: &Output, type_name: &str) -> Column {
    let base = type_name.trim_end_matches(" UNSIGNED").to_ascii_lowercase();
    let unsigned = if base.len() < type_name.len() { flag::UNSIGNED } else { 0 };
    let plain = |code, length| Type::new(code, length).with(flag::BINARY | unsigned);
    let text = Type::varchar(u16::MAX.into(), collation::UTF8MB4_BIN);
    let ty = match type_code(&base) {
        _ if base == "boolean" || base.ends_with("int") => Type::BIGINT.with(unsigned),
        _ if base.ends_with("binary") || base.ends_with("blob") => {
            plain(tp::VAR_STRING, text.length)
        }
        tp::FLOAT | tp::DOUBLE => Type::DOUBLE,
        code @ tp::NEW_DECIMAL => plain(code, 67).with_decimals(30),
        code @ (tp::DATETIME | tp::TIMESTAMP | tp::DURATION) => plain(code, 26).with_decimals(6),
        code @ (tp::DATE | tp::YEAR) => plain(code, 10),
        code @ tp::BIT => Type::new(code, 64).with(flag::UNSIGNED),
        code @ tp::JSON => Type { code, ..text },
        _ => text.with_decimals(NOT_FIXED_DECIMALS),
    };
    output.column.clone().unwrap_or_else(|| Column::new(&output.name, ty))
}
