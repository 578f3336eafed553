//! The state shared by the steps of one table copy.

use binlog_catalog::TableRef;
use binlog_snapshot::TablePair;
use binlog_upstream::Failure;
use tokio::time::sleep;

use crate::access::{Access, POLL_INTERVAL};
use crate::journal::{Journal, TableCopy};
use crate::progress::report_activity;

pub(super) struct Job<'a> {
    pub(super) access: &'a Access,
    pub(super) journal: &'a Journal,
    pub(super) copy: TableCopy,
    /// The source's table, and the copy under its temporary name.
    pub(super) filled: TablePair,
    /// The table to replace.
    pub(super) replica: TableRef,
}

impl<'a> Job<'a> {
    pub(super) fn new(
        access: &'a Access,
        journal: &'a Journal,
        copy: TableCopy,
        table: TablePair,
    ) -> Self {
        let temporary = copy.temporary_name();
        let filled = TablePair::new(&table.source, &temporary.database, &temporary.table);
        Job { access, journal, copy, filled, replica: table.target }
    }

    /// Shows `activity`. Fails if a DDL has changed the table, or the request no longer stands.
    pub(super) fn show(&self, activity: &str) -> Result<(), Failure> {
        let TableCopy { table, snapshot, .. } = &self.copy;
        report_activity(&self.access.context, table, *snapshot, activity.to_owned())?;
        self.access.allowed_copy_request(table)?;
        if self.access.context.tables.with(table, |state| state.copy_requested_at) > Some(*snapshot)
        {
            return Err(Failure::Outdated("a later order has replaced its order".to_owned()));
        }
        Ok(())
    }

    /// Runs `work`, and drops it as soon as [`Job::show`] fails.
    pub(super) fn watch<T>(
        &self,
        activity: &str,
        work: impl Future<Output = T>,
    ) -> impl Future<Output = Result<T, Failure>> {
        while_ok(|| self.show(activity), work)
    }
}

/// Runs `work`, and drops it as soon as `check` fails.
pub(super) fn while_ok<T>(
    check: impl Fn() -> Result<(), Failure>,
    work: impl Future<Output = T>,
) -> impl Future<Output = Result<T, Failure>> {
    let mut work = Box::pin(work);
    async move {
        loop {
            check()?;
            tokio::select! {
                result = &mut work => return Ok(result),
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }
}
