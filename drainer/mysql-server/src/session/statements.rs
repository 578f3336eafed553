//! Dispatches each statement to its handler.

use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_mysql_query::result::{Column, Relation};
use binlog_mysql_query::schema::{RequiredMetadata, is_system_database};
use binlog_mysql_query::tree::{Expr, Node, Set, Show, ShowKind, Statement};
use binlog_mysql_query::{SqlError, SqlResult, local};
use futures::FutureExt as _;
use tokio::time::timeout;

use super::conditions::Conditions;
use super::state::{Session, uses_variable};
use super::transaction::Isolation;
use crate::moments::moment::expired;
use crate::processes;
use crate::reply::Reply;
use crate::wire::CommandError;

/// How long USE tries to find out whether its database exists.
const USE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_NAME_CHARS: usize = 64;

/// Releases the moment of a statement at its end, also if its future is dropped.
struct Running<'s, 'a>(&'s mut Session<'a>);

impl Drop for Running<'_, '_> {
    fn drop(&mut self) {
        if let Some(staleness) = self.0.holdings.end_statement() {
            self.0.conditions.warning = Some(SqlError::new(1105, staleness));
        }
    }
}

impl Session<'_> {
    /// Runs a statement. Dropping the future ends it, also in TiDB.
    pub(crate) async fn execute(
        &mut self,
        statement: &Statement,
        reply: &mut Reply<'_>,
    ) -> Result<(), CommandError> {
        self.variables.put("warning_count", self.conditions.count());
        self.variables.put("error_count", u16::from(self.conditions.error.is_some()));
        let shows_conditions = matches!(statement, Statement::Show(show)
            if matches!(show.kind, ShowKind::Warnings { .. } | ShowKind::Errors { .. }));
        if !shows_conditions {
            self.conditions = Conditions::default();
        }
        let max_age = self.server.settings.max_snapshot_age;
        let running = Running(self);
        let result = timeout(max_age, running.0.dispatch(statement, reply).boxed()).await;
        running.0.row_count = -i64::from(reply.has_columns());
        result.map_err(|_| expired())?
    }

    /// Returns the columns of a query without running it. The columns of other statements are known
    /// only when they run.
    pub(crate) async fn describe(
        &mut self,
        statement: &Statement,
    ) -> Result<Vec<Column>, CommandError> {
        match statement {
            Statement::Query(query) => self.describe_query(query).await,
            _ => Ok(Vec::new()),
        }
    }

    /// Answers a SHOW of definitions for a command that sends them in its own form.
    pub(crate) async fn show_rows(&mut self, show: &Show) -> Result<Relation, CommandError> {
        let running = Running(self);
        running.0.show_definitions(show).await
    }

    async fn dispatch(
        &mut self,
        statement: &Statement,
        reply: &mut Reply<'_>,
    ) -> Result<(), CommandError> {
        let holdings = &mut self.holdings;
        match statement {
            Statement::Query(query) => self.select(query, reply).await?,
            Statement::Explain(query) => {
                reply.relation(&self.explain(query).await?).await?;
            }
            Statement::Do(query) => {
                self.expect_no_rows(Node::Query(query))?;
                self.select_locally(query).await?;
            }
            Statement::Show(show) => self.show(show, reply).await?,
            Statement::Set(elements) => self.set(elements).await?,
            Statement::Use(database) => self.use_database(database).await?,
            Statement::Begin { consistent_snapshot, .. } => {
                holdings.begin(*consistent_snapshot).await?;
            }
            Statement::Commit { chain } => holdings.commit(*chain),
            Statement::Rollback { chain } => holdings.rollback(*chain),
            Statement::Savepoint(name) => holdings.transaction.add_savepoint(name)?,
            Statement::RollbackTo(name) => holdings.transaction.rollback_to(name)?,
            Statement::ReleaseSavepoint(name) => holdings.transaction.release_savepoint(name)?,
            Statement::FlushTables => holdings.commit(false),
            Statement::GlobalReadLock => holdings.lock_globally().await?,
            Statement::LockTables(tables) => {
                let mut names = Vec::new();
                for table in tables {
                    names.push(QualifiedName::new(
                        table.database_or(self.database.as_deref())?,
                        &table.name,
                    ));
                }
                holdings.lock_tables(&names).await?;
            }
            Statement::UnlockTables => holdings.unlock()?,
            // Dump tools take the backup lock so that no DDL breaks their snapshots. Ours have
            // their own definitions.
            Statement::LockInstance | Statement::UnlockInstance | Statement::Empty => {}
            Statement::Kill { connection, only_query } => {
                processes::kill(self.server, *connection, *only_query)?;
            }
        }
        Ok(())
    }

    async fn set(&mut self, elements: &[Set]) -> Result<(), CommandError> {
        if let [Set::NextTransaction { isolation, .. }] = elements {
            let isolation = isolation.map(|name| Isolation::new(name.starts_with("READ-")));
            return Ok(self.holdings.transaction.set_next(isolation)?);
        }
        let values = Expr::Row(elements.iter().filter_map(value_of).collect());
        let node = Node::Expr(&values);
        self.expect_no_rows(node)?;
        let evaluation =
            self.gather(RequiredMetadata::for_node(node, self.database()), false).await?;
        let evaluation = self.add_gtids(evaluation, |name| uses_variable(node, name)).await?;
        let (mut variables, elements) = (self.variables.clone(), elements.to_vec());
        let changed = evaluation.run(move |_, context| {
            variables.set(&elements, |expr, _| local::value(expr, context)).map(|()| variables)
        });
        self.variables = changed.await?;
        self.holdings.configure(&self.variables);
        Ok(())
    }

    /// Clients name a database when they log in, and must get in while the cluster is down. So a
    /// name that cannot be checked is accepted, and a statement that uses it finds out.
    async fn use_database(&mut self, name: &str) -> SqlResult<()> {
        if name.is_empty() || name.chars().count() > MAX_NAME_CHARS {
            return Err(SqlError::new(1102, "Incorrect database name"));
        }
        let catalog = if is_system_database(name) {
            Some(Arc::clone(&self.server.system_catalog))
        } else {
            timeout(USE_TIMEOUT, self.holdings.peek()).await.ok().and_then(Result::ok)
        };
        let found = catalog.as_ref().map(|catalog| catalog.schema.database(name)).transpose()?;
        if let Some(database) = found {
            self.variables.use_database(database.collation);
        }
        self.database = Some(found.map_or(name, |database| &database.name).to_owned());
        Ok(())
    }
}

fn value_of(element: &Set) -> Option<Expr> {
    if let Set::Variable { value, .. } = element { value.clone() } else { None }
}
