//! The state of a session, and a statement's view of the server.

use std::sync::Arc;

use binlog_mysql_query::SqlError;
use binlog_mysql_query::charset::Collation;
use binlog_mysql_query::schema::{Estimates, RequiredMetadata, is_system_database};
use binlog_mysql_query::tree::{Expr, Node, TableName, Variable};
use binlog_mysql_query::variables::Variables;
use binlog_upstream::Failure;
use jiff::Timestamp;

use super::conditions::Conditions;
use super::ddl_wait::Concern;
use super::estimates;
use super::evaluation::Evaluation;
use super::holdings::{Access, Holdings};
use crate::catalog::Catalog;
use crate::clients::Client;
use crate::server::Server;
use crate::wire::{CommandError, Wire};
use crate::{binary_logs, dump};

pub(super) const GTID_EXECUTED: &str = "gtid_executed";
pub(super) const GTID_PURGED: &str = "gtid_purged";

pub(crate) struct Session<'a> {
    pub(super) server: &'a Server,
    pub(super) client: Arc<Client>,
    pub(super) variables: Variables,
    pub(super) database: Option<String>,
    pub(super) holdings: Holdings<'a>,
    pub(super) conditions: Conditions,
    /// The rows of the last query.
    pub(super) found_rows: u64,
    /// What `ROW_COUNT()` says of the last statement: -1 if it had a result, else 0.
    pub(super) row_count: i64,
}

impl<'a> Session<'a> {
    pub(crate) fn new(server: &'a Server, client: Arc<Client>, collation: Collation) -> Self {
        let settings = &server.settings;
        let mut variables = Variables::new(collation);
        variables.put("pseudo_thread_id", client.id);
        variables.put("hostname", binlog_cli::hostname().unwrap_or_default());
        variables.put("port", settings.addr.port);
        variables.put("max_binlog_size", server.context.files.file_size.0);
        variables.put("require_secure_transport", settings.tls.is_on());
        let retention = server.context.files.retention.unwrap_or_default();
        variables.put("binlog_expire_logs_seconds", retention.as_secs());
        Session {
            server,
            holdings: Holdings::new(server, Arc::clone(&client)),
            client,
            variables,
            database: None,
            conditions: Conditions::default(),
            found_rows: 0,
            row_count: 0,
        }
    }

    pub(crate) fn variables(&self) -> &Variables {
        &self.variables
    }

    pub(crate) fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    /// Sets the current database without a check, and returns the former one.
    pub(crate) fn replace_database(&mut self, database: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.database, database)
    }

    pub(crate) fn is_in_transaction(&self) -> bool {
        self.holdings.transaction.is_open()
    }

    pub(crate) fn warning_count(&self) -> u16 {
        self.conditions.count()
    }

    /// Remembers an error that the client gets, for SHOW WARNINGS.
    pub(crate) fn note_error(&mut self, code: u16, message: &str) {
        self.conditions = Conditions { warning: None, error: Some(SqlError::new(code, message)) };
    }

    /// Sends the binlog. That may last for months, so the session first gives up all that it holds.
    pub(crate) async fn dump(
        &mut self,
        wire: &mut Wire,
        packet: &[u8],
    ) -> Result<(), CommandError> {
        self.holdings = Holdings::new(self.server, Arc::clone(&self.client));
        self.holdings.configure(&self.variables);
        let variables = &self.variables;
        let user_variable = |name: &str| variables.user(name).text().map(Into::into);
        dump::run(self.server, &self.client, wire, packet, user_variable).await
    }

    /// Whether `node` names a table whose rows are in TiDB.
    pub(super) fn reads_rows(&self, node: Node<'_>) -> bool {
        node.tables().any(|table| {
            table.database_or(self.database()).is_ok_and(|database| !is_system_database(database))
        })
    }

    /// The drainer has no rows of the source, so it must not evaluate anything that reads them.
    pub(super) fn expect_no_rows(&self, node: Node<'_>) -> Result<(), SqlError> {
        if self.reads_rows(node) {
            return Err(SqlError::unsupported("reading a table's rows outside a SELECT"));
        }
        Ok(())
    }

    /// Gathers the definitions and sizes that a statement needs. One that only lists tables waits
    /// for no DDL.
    pub(super) async fn gather(
        &mut self,
        needs: RequiredMetadata,
        only_lists: bool,
    ) -> Result<Evaluation, CommandError> {
        if !needs.source {
            return Ok(self.evaluation(Arc::clone(&self.server.system_catalog), needs));
        }
        let concern = if only_lists { Concern::Nothing } else { Concern::Needed(&needs) };
        let moment = self.holdings.for_tables(Access::Definitions, concern).await?;
        let catalog = self.server.catalog(&moment).await?;
        let mut evaluation = self.evaluation(catalog, needs);
        if evaluation.needs.estimates {
            let tables = evaluation.catalog.concerned_tables(&evaluation.needs);
            let mut reader = self.holdings.tidb.take(&moment).await?;
            let estimates = estimates::read(&mut reader, &tables).await;
            evaluation.estimates = estimates.map_err(Failure::from)?;
            self.holdings.tidb.keep(reader);
        }
        Ok(evaluation)
    }

    pub(super) fn evaluation(&self, catalog: Arc<Catalog>, needs: RequiredMetadata) -> Evaluation {
        let Server { context, settings, evaluations, .. } = self.server;
        let mut variables = self.variables.clone();
        let tail = context.files.tail.borrow();
        variables.put("server_uuid", tail.uuid.to_string());
        variables.put("server_id", tail.server_id);
        let millis = context.clock.unix_millis().cast_signed();
        Evaluation {
            catalog,
            needs,
            estimates: Estimates::new(),
            variables,
            database: self.database.clone(),
            user: format!("{}@{}", settings.user, self.client.address.ip()),
            current_user: format!("{}@%", settings.user),
            connection_id: self.client.id,
            now: Timestamp::from_millisecond(millis).unwrap_or_default(),
            found_rows: self.found_rows,
            row_count: self.row_count,
            permits: Arc::clone(evaluations),
        }
    }

    /// Adds the GTID sets that are wanted. The executed one may take a wait.
    pub(super) async fn add_gtids(
        &mut self,
        mut evaluation: Evaluation,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Arc<Evaluation>, CommandError> {
        let variables = &mut evaluation.variables;
        if is_wanted(GTID_EXECUTED) {
            variables.put(GTID_EXECUTED, self.holdings.position().await?.gtids.to_string());
        }
        if is_wanted(GTID_PURGED) {
            variables.put(GTID_PURGED, binary_logs::purged_gtids(self.server)?.to_string());
        }
        Ok(Arc::new(evaluation))
    }
}

/// Whether `node` may read a system variable.
pub(super) fn uses_variable(node: Node<'_>, wanted: &str) -> bool {
    let has_variables = |table: &TableName| {
        ["global_variables", "session_variables"]
            .iter()
            .any(|own| table.name.eq_ignore_ascii_case(own))
    };
    let is_variable = |expr: &Expr| matches!(expr, Expr::Variable(Variable::System { name, .. }) if name == wanted);
    node.exprs().any(is_variable) || node.tables().any(has_variables)
}
