//! Runs the synchronous work of `binlog_mysql_query` on other threads, a few statements at a time.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use binlog_catalog::names::SqlName as _;
use binlog_mysql_query::context::Context;
use binlog_mysql_query::result::Relation;
use binlog_mysql_query::schema::{Estimates, Lookup, RequiredMetadata};
use binlog_mysql_query::tree::TableName;
use binlog_mysql_query::variables::Variables;
use binlog_mysql_query::{SqlError, SqlResult};
use jiff::Timestamp;
use tokio::sync::Semaphore;

use crate::catalog::Catalog;

/// All that one statement can see. It owns its data, because a thread may outlive the statement.
pub(super) struct Evaluation {
    pub(super) catalog: Arc<Catalog>,
    pub(super) needs: RequiredMetadata,
    pub(super) estimates: Estimates,
    pub(super) variables: Variables,
    pub(super) database: Option<String>,
    pub(super) user: String,
    pub(super) current_user: String,
    pub(super) connection_id: u32,
    pub(super) now: Timestamp,
    pub(super) found_rows: u64,
    pub(super) row_count: i64,
    pub(super) permits: Arc<Semaphore>,
}

struct InterruptOnDrop(Arc<AtomicBool>);

impl Drop for InterruptOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Evaluation {
    pub(super) fn lookup(&self) -> Lookup<'_> {
        Lookup {
            schema: &self.catalog.schema,
            estimates: &self.estimates,
            variables: &self.variables,
            database: self.database.as_deref(),
        }
    }

    /// Dropping the future interrupts `work`.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Evaluation, &Context<'_>) -> SqlResult<T> + Send + 'static,
    ) -> SqlResult<T> {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let interrupted = Arc::default();
        let _interrupt = InterruptOnDrop(Arc::clone(&interrupted));
        let evaluation = Arc::clone(self);
        let thread = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            evaluation.in_context(interrupted, |context| work(&evaluation, context))
        });
        thread.await.map_err(|error| SqlError::new(1815, format!("Internal error: {error}")))?
    }

    fn in_context<T>(
        &self,
        interrupted: Arc<AtomicBool>,
        work: impl FnOnce(&Context<'_>) -> T,
    ) -> T {
        // A table is made once, however often and in whatever letter case a query names it.
        let made = RefCell::new(HashMap::<[String; 2], Arc<Relation>>::new());
        let table = |name: &TableName| {
            let database = name.database_or(self.database.as_deref())?;
            let key = [database, &name.name].map(str::folded);
            if let Some(relation) = made.borrow().get(&key) {
                return Ok(Arc::clone(relation));
            }
            let relation = Arc::new(self.lookup().relation(name, &self.needs)?);
            made.borrow_mut().insert(key, Arc::clone(&relation));
            Ok(relation)
        };
        work(&Context {
            database: self.database.as_deref(),
            user: &self.user,
            current_user: &self.current_user,
            connection_id: self.connection_id.into(),
            now: self.now,
            found_rows: self.found_rows,
            row_count: self.row_count,
            variable: &|variable| self.variables.get(variable),
            table: &table,
            interrupted,
        })
    }
}
