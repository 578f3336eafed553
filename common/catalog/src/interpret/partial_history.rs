//! Lets an interpreter work without the definitions of the tables that it does not need.

use binlog_proto::store::SchemaObject;
use binlog_types::TableId;

use super::{Interpreter, Omitted, Start};
use crate::Error;

impl Interpreter {
    /// Skips the rows of these tables and the records of these jobs, unless the schema history has
    /// them.
    pub fn set_omitted(&mut self, omitted: Omitted) {
        self.omitted = omitted;
    }

    /// Adds the history of a previously omitted table. This is for callers that do not interpret
    /// DDLs. Unlike [`Interpreter::add_schema_objects`], it does not visit the other tables.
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
