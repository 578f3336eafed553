//! Lets an interpreter work without the definitions of the tables that it does not need.

use binlog_proto::store::SchemaObject;
use binlog_types::TableId;

use super::{Interpreter, Start};
use crate::Error;

/// The tables and jobs that a pump has left out of the schema history, because the reader does not select them.
#[derive(Debug, Default)]
pub struct Omitted {
    /// Both lists are sorted.
    tables: Vec<i64>,
    jobs: Vec<i64>,
}

impl Omitted {
    /// Takes the ids in any order.
    pub fn new(mut tables: Vec<i64>, mut jobs: Vec<i64>) -> Self {
        tables.sort_unstable();
        jobs.sort_unstable();
        Omitted { tables, jobs }
    }

    pub(super) fn has_table(&self, id: i64) -> bool {
        self.tables.binary_search(&id).is_ok()
    }

    pub(super) fn has_job(&self, id: i64) -> bool {
        self.jobs.binary_search(&id).is_ok()
    }
}

impl Interpreter {
    /// Skips the rows of these tables and the records of these jobs, unless the schema history has them.
    pub fn set_omitted(&mut self, omitted: Omitted) {
        self.omitted = omitted;
    }

    /// Adds the history of a table that was left out so far. This is for callers that interpret no DDLs. Unlike
    /// [`Interpreter::add_schema_objects`], it does not visit the other tables.
    ///
    /// # Errors
    /// As [`SchemaHistory::insert`](crate::SchemaHistory::insert).
    pub fn add_table(&mut self, id: TableId, objects: Vec<SchemaObject>) -> Result<(), Error> {
        objects.into_iter().try_for_each(|object| self.history.insert(object))?;
        self.history.complete_to(self.history.complete_version());
        if let Some(state) = &mut self.state {
            state.add_table(&self.history, id, |at, finished_ts| match self.start {
                Start::Version(version) => at <= version,
                Start::At(ts) => at <= self.min_start_version || finished_ts <= ts.raw(),
            });
        }
        Ok(())
    }
}
