//! Handles SELECT and EXPLAIN. Queries that read table rows go to TiDB; the drainer evaluates all
//! others.

use std::sync::Arc;
use std::time::Duration;

use binlog_mysql_query::result::{Column, Relation, Type, Value, flag, tp};
use binlog_mysql_query::schema::RequiredMetadata;
use binlog_mysql_query::tree::{Body, Limit, Node, Query, Select, TableExpr};
use binlog_mysql_query::{SqlError, local, typing};
use tokio::time::{timeout, timeout_at};

use super::ddl_wait::Concern;
use super::estimates;
use super::holdings::Access;
use super::relay::{self, Relayed};
use super::state::{Session, uses_variable};
use crate::binary_logs::{number_column, text_column};
use crate::moments::moment::{Moment, expired};
use crate::reply::Reply;
use crate::tidb::refusal;
use crate::wire::CommandError;

const UNSUPPORTED: u16 = 1235;

impl Session<'_> {
    pub(super) async fn select(
        &mut self,
        query: &Query,
        reply: &mut Reply<'_>,
    ) -> Result<(), CommandError> {
        let mut query = query.clone();
        if !has_limit(&query) {
            query.limit = self.variables.select_limit().map(|count| Limit { offset: 0, count });
        }
        let time = self.variables.max_execution_time().unwrap_or(Duration::MAX);
        let sent = timeout(time, self.send_rows(&query, reply)).await;
        let late = "Query execution was interrupted, maximum statement execution time exceeded";
        self.found_rows = sent.map_err(|_| SqlError::new(3024, late))??;
        Ok(())
    }

    async fn send_rows(
        &mut self,
        query: &Query,
        reply: &mut Reply<'_>,
    ) -> Result<u64, CommandError> {
        let reads_rows = self.reads_rows(Node::Query(query));
        if !reads_rows {
            let suits_tidb = query.tables().next().is_none() && self.server.source.is_some();
            match self.select_locally(query).await {
                // TiDB has more functions than the drainer.
                Err(CommandError::Reply(UNSUPPORTED, _)) if suits_tidb => {}
                answer => {
                    let answer = answer?;
                    let _memory = self.server.unsent_results.admit(&answer)?;
                    reply.relation(&answer).await?;
                    return Ok(answer.rows.len() as u64);
                }
            }
        }
        let access = if reads_rows { Access::Rows } else { Access::Definitions };
        let (moment, relayed) = self.write_for_tidb(query, access).await?;
        let send = relayed.send(&mut self.holdings.tidb, &moment, reply);
        timeout_at(moment.deadline, send).await.map_err(|_| expired())?
    }

    pub(super) async fn select_locally(&mut self, query: &Query) -> Result<Relation, CommandError> {
        let only_lists = query.tables().all(|table| table.name.eq_ignore_ascii_case("TABLES"));
        let evaluation =
            self.gather(RequiredMetadata::for_query(query, self.database()), only_lists).await?;
        let is_wanted = |name: &str| uses_variable(Node::Query(query), name);
        let evaluation = self.add_gtids(evaluation, is_wanted).await?;
        let query = query.clone();
        let answer = evaluation.run(move |_, context| local::answer(&query, context)).await?;
        self.conditions.warning = answer.warning;
        Ok(answer.relation)
    }

    async fn write_for_tidb(
        &mut self,
        query: &Query,
        access: Access,
    ) -> Result<(Arc<Moment>, Relayed), CommandError> {
        let needs = RequiredMetadata::for_query(query, self.database());
        let moment = self.holdings.for_tables(access, Concern::Needed(&needs)).await?;
        let catalog = self.server.catalog(&moment).await?;
        let is_wanted = |name: &str| uses_variable(Node::Query(query), name);
        let evaluation = self.add_gtids(self.evaluation(catalog, needs), is_wanted).await?;
        let query = query.clone();
        let relayed =
            evaluation.run(|evaluation, context| Relayed::new(query, evaluation, context));
        Ok((moment, relayed.await?))
    }

    /// A type that only TiDB knows is VARCHAR here. The client gets the true one with the rows.
    pub(super) async fn describe_query(
        &mut self,
        query: &Query,
    ) -> Result<Vec<Column>, CommandError> {
        let catalog = if self.reads_rows(Node::Query(query)) {
            self.holdings.peek().await?
        } else {
            Arc::clone(&self.server.system_catalog)
        };
        let evaluation =
            Arc::new(self.evaluation(catalog, RequiredMetadata::for_query(query, self.database())));
        let query = query.clone();
        let outputs = evaluation.run(move |_, context| typing::columns(&query, context)).await?;
        Ok(outputs.iter().map(|output| relay::column(output, "VARCHAR")).collect())
    }

    /// Estimates the rows that a query of one table reads, by which dump tools size their chunks.
    /// TiDB's plans have no form in MySQL's columns, so the columns about keys are NULL.
    pub(super) async fn explain(&mut self, query: &Query) -> Result<Relation, CommandError> {
        let unsupported = || SqlError::unsupported("EXPLAIN of anything but a SELECT of one table");
        let Body::Select(select) = &query.body else { return Err(unsupported().into()) };
        let Select { from: Some(TableExpr::Table { name, alias, .. }), filter, .. } = &**select
        else {
            return Err(unsupported().into());
        };
        if query.tables().count() > 1 {
            return Err(unsupported().into());
        }
        let (moment, relayed) = self.write_for_tidb(query, Access::Definitions).await?;
        let catalog = self.server.catalog(&moment).await?;
        let table = catalog.source_table(name.database_or(self.database())?, &name.name)?;

        let mut reader = self.holdings.tidb.take(&moment).await?;
        let sizes = estimates::read(&mut reader, &[table]).await.map_err(refusal)?;
        let plan = reader.fetch(&format!("EXPLAIN {}", relayed.sql)).await.map_err(refusal)?;
        self.holdings.tidb.keep(reader);
        let size = sizes.get(&table.table.id.0).map(|size| size.rows);
        // The last operator reads the table, and the second column has its rows.
        let planned = plan.last().and_then(|row| row.get(1)?.as_ref()?.parse::<f64>().ok());
        let planned = planned.filter(|_| filter.is_some() || size.is_none());
        let rows = size.into_iter().chain(planned.map(|rows| rows.ceil() as u64)).min();
        Ok(explanation(alias.as_ref().unwrap_or(&name.name), rows))
    }
}

fn has_limit(query: &Query) -> bool {
    query.limit.is_some() || matches!(&query.body, Body::Nested(inner) if has_limit(inner))
}

fn explanation(table: &str, rows: Option<u64>) -> Relation {
    let nullable = |column: Column| Column { ty: column.ty.without(flag::NOT_NULL), ..column };
    let unknown = |name, length| (nullable(text_column(name, length)), Value::Null);
    let mut partitions = nullable(text_column("partitions", 6_316_032));
    partitions.ty.code = tp::MEDIUM_BLOB;
    let percent = Type { length: 4, decimals: 2, ..Type::DOUBLE };
    let cells = [
        (number_column("id", tp::LONGLONG, 4), 1.into()),
        (text_column("select_type", 19), "SIMPLE".into()),
        (nullable(text_column("table", 64)), table.into()),
        (partitions, Value::Null),
        unknown("type", 10),
        unknown("possible_keys", 4096),
        unknown("key", 64),
        unknown("key_len", 4096),
        unknown("ref", 1024),
        (nullable(number_column("rows", tp::LONGLONG, 11)), rows.into()),
        (Column::new("filtered", percent), "100.00".into()),
        (text_column("Extra", 255), Value::Null),
    ];
    let (columns, row) = cells.into_iter().unzip();
    Relation { columns, rows: vec![row] }
}
