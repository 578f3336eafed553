//! Handles SHOW statements.

use std::sync::Arc;

use binlog_mysql_query::result::{Relation, Value};
use binlog_mysql_query::schema::RequiredMetadata;
use binlog_mysql_query::tree::{Node, Show, ShowFilter, ShowKind};
use binlog_mysql_query::{SqlError, SqlResult, local};

use super::evaluation::Evaluation;
use super::state::{GTID_EXECUTED, GTID_PURGED, Session, uses_variable};
use super::status;
use crate::reply::Reply;
use crate::wire::CommandError;
use crate::{binary_logs, processes};

impl Session<'_> {
    pub(super) async fn show(
        &mut self,
        show: &Show,
        reply: &mut Reply<'_>,
    ) -> Result<(), CommandError> {
        let server = self.server;
        if matches!(show.kind, ShowKind::BinaryLogs | ShowKind::BinlogEvents { .. }) {
            self.holdings.await_files().await;
        }
        let mut relation = match &show.kind {
            ShowKind::BinlogEvents { file, position, limit } => {
                let skip = limit.map_or(0, |limit| limit.offset);
                let count = limit.map(|limit| limit.count);
                let file = file.as_deref();
                return binary_logs::events(server, file, *position, skip, count, reply).await;
            }
            ShowKind::BinaryLogs => binary_logs::list(server)?,
            ShowKind::MasterStatus => status::of_binlog(&self.holdings.position().await?),
            ShowKind::ReplicaStatus { old_names } => status::of_replica(*old_names),
            ShowKind::Replicas { old_names } => processes::replicas(server, *old_names),
            ShowKind::ProcessList { full } => processes::process_list(server, *full),
            ShowKind::Grants { user } => status::grants(&server.settings.user, user.as_deref())?,
            ShowKind::Warnings { limit } => self.conditions.show(true, *limit),
            ShowKind::Errors { limit } => self.conditions.show(false, *limit),
            ShowKind::Status { .. } => {
                let evaluation = self.prepare_show(show, &[]).await?;
                filtered_rows(&evaluation, show, Some(status::of_server(server, &self.client)))
                    .await?
            }
            ShowKind::Variables { .. } => self.show_variables(show).await?,
            _ => self.show_definitions(show).await?,
        };
        if let Some(limit) = self.variables.select_limit().filter(|_| is_a_query(&show.kind)) {
            relation.rows.truncate(limit as usize);
        }
        let _memory = server.unsent_results.admit(&relation)?;
        reply.relation(&relation).await
    }

    pub(super) async fn show_definitions(&mut self, show: &Show) -> Result<Relation, CommandError> {
        Ok(filtered_rows(&self.prepare_show(show, &[]).await?, show, None).await?)
    }

    /// Many clients list all variables when they connect, and must not wait for a position then.
    /// Nor may they get a stale one. So `gtid_executed` shows only if a filter selects it.
    async fn show_variables(&mut self, show: &Show) -> Result<Relation, CommandError> {
        let mut relation = self.show_definitions(show).await?;
        let mut wanted = vec![GTID_PURGED];
        wanted.extend(show.filter.is_some().then_some(GTID_EXECUTED));
        wanted.retain(|name| relation.rows.iter().any(|row| row[0] == Value::from(*name)));
        if !wanted.is_empty() {
            relation = filtered_rows(&self.prepare_show(show, &wanted).await?, show, None).await?;
        }
        if show.filter.is_none() {
            relation.rows.retain(|row| row[0] != Value::from(GTID_EXECUTED));
        }
        Ok(relation)
    }

    async fn prepare_show(
        &mut self,
        show: &Show,
        gtid_sets: &[&str],
    ) -> Result<Arc<Evaluation>, CommandError> {
        let condition = match &show.filter {
            Some(ShowFilter::Where(condition)) => Some(Node::Expr(condition)),
            _ => None,
        };
        if condition.is_some_and(|node| node.tables().next().is_some()) {
            return Err(SqlError::unsupported("tables in the WHERE of a SHOW").into());
        }
        let only_lists =
            matches!(show.kind, ShowKind::Tables { .. } | ShowKind::TableStatus { .. });
        let evaluation =
            self.gather(RequiredMetadata::for_show(show, self.database()), only_lists).await?;
        let is_wanted = |name: &str| {
            gtid_sets.contains(&name) || condition.is_some_and(|node| uses_variable(node, name))
        };
        self.add_gtids(evaluation, is_wanted).await
    }
}

/// Whether MySQL answers this SHOW by a query, which obeys `sql_select_limit`.
fn is_a_query(kind: &ShowKind) -> bool {
    use ShowKind::{
        CharacterSets, Collations, Columns, Databases, Engines, Index, Plugins, Status,
        TableStatus, Tables, Variables,
    };
    matches!(kind, Databases | Tables { .. } | TableStatus { .. } | Columns { .. } | Index { .. })
        || matches!(kind, Variables { .. } | Status { .. })
        || matches!(kind, CharacterSets | Collations | Engines | Plugins)
}

/// Applies LIKE or WHERE to `rows`, or without them, to what the catalog shows.
async fn filtered_rows(
    evaluation: &Arc<Evaluation>,
    show: &Show,
    rows: Option<Relation>,
) -> SqlResult<Relation> {
    let show = show.clone();
    let answer = evaluation.run(move |evaluation, context| {
        let all = rows.map_or_else(|| evaluation.lookup().show(&show), Ok)?;
        match &show.filter {
            None => Ok(all),
            Some(ShowFilter::Like(pattern)) => local::like(all, 0, pattern),
            Some(ShowFilter::Where(condition)) => local::filter(all, condition, context),
        }
    });
    answer.await
}
