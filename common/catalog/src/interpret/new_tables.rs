//! Resolves the table of rows whose schema version predates the table's ID.
//!
//! This happens in two cases:
//!
//! - TiDB creates a table with a foreign key in two steps, and accepts rows after the first one:
//!   see `createTableWithForeignKeys` in
//!   <https://github.com/pingcap/tidb/blob/ad01574a71b3/ddl/table.go>. The CREATE is then moved
//!   before the first row.
//! - A binlog carries the schema version at which its transaction began, but the transaction sees
//!   each table as of its first access. If the stream starts just after a TRUNCATE, the interpreter
//!   has not seen the new ID.

use std::sync::Arc;

use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

use super::{Interpreter, session_names};
use crate::meta::{Job, MAX_GLOBAL_ID, job_type};
use crate::{Ddl, Error, SchemaChange};

/// An upper bound on the number of DDLs that TiDB runs concurrently.
const MAX_MOVED_DDLS: u64 = 1024;

impl Interpreter {
    /// Sets whether the consumer skips the next record. No CREATE is moved before such a record,
    /// because it would be skipped along with it.
    #[doc(hidden)]
    pub fn set_skipping(&mut self, is_skipping: bool) {
        self.early.is_skipping = is_skipping;
    }

    /// Adds the table `id` to the schema, if it is newer than its rows' `version`. Returns its
    /// CREATE, if that must come before the rows.
    ///
    /// # Errors
    /// [`Error::UnknownTable`] if the table or its job is not in the history. Both may still
    /// arrive.
    pub(super) fn add_new_table(
        &mut self,
        start_ts: StartTs,
        commit_ts: CommitTs,
        version: SchemaVersion,
        id: TableId,
    ) -> Result<Option<Ddl>, Error> {
        let Some(state) = &mut self.state else { return Ok(None) };
        if state.knows(id)
            || id.0 > MAX_GLOBAL_ID
            || self.omitted.has_table(id.0)
            || self.history.table_entry_at(id, version).is_some()
        {
            return Ok(None);
        }
        let unknown = || Error::UnknownTable { commit_ts, table: id, version };
        let first = self.history.versions_of(id).and_then(|versions| versions.first_key_value());
        let (&first_version, first) = first.ok_or_else(unknown)?;
        let definition = first.value.as_ref().ok_or_else(unknown)?;
        // A caller that does not move DDLs, such as the indexer, may not have loaded the jobs.
        if self.early.after.is_none() {
            state.put_table(first.parent_id, Arc::clone(definition));
            return Ok(None);
        }
        let job = self.history.job_of_version(first_version);
        let job = job.filter(|job| gives_new_ids(job)).ok_or_else(unknown)?;
        let table = state.table_ref(first.parent_id, definition.unpack());
        let precedes_create = job.job_type == job_type::CREATE_TABLE
            && !table.table.foreign_keys.is_empty()
            && commit_ts.raw() <= job.finished_ts;
        if precedes_create && self.early.is_skipping {
            return Err(unknown());
        }
        state.put_table(first.parent_id, Arc::clone(definition));
        if !precedes_create || !self.selection.includes(&table) {
            return Ok(None);
        }
        // Unlike other DDLs, a CREATE is moved even if the consumer stops before its record,
        // because no downstream could accept the rows without it.
        let changes = vec![SchemaChange::CreateTable(table)];
        // Sinks require ascending (commit_ts, start_ts) pairs, and other moved DDLs use the
        // start_ts values just below the record's.
        let distance = MAX_MOVED_DDLS.saturating_sub(1 + self.early.moved.len() as u64);
        let start_ts = StartTs::new(start_ts.raw().saturating_sub(distance));
        let mut ddl = self.moved_ddl(&job, changes, start_ts, commit_ts);
        if let Some(state) = &self.state {
            session_names::make_session_independent(&mut ddl, state);
        }
        self.add_import_doubts(&job, &job.query, commit_ts);
        Ok(Some(ddl))
    }
}

/// Whether `job` assigns new table IDs. After any other job, the table predates its history, and
/// its earlier columns are unknown.
fn gives_new_ids(job: &Job) -> bool {
    use job_type::{
        ALTER_TABLE_PARTITIONING, EXCHANGE_TABLE_PARTITION, REMOVE_PARTITIONING, TRUNCATE_TABLE,
    };
    job_type::creates(job.job_type)
        || matches!(
            job.job_type,
            TRUNCATE_TABLE
                | EXCHANGE_TABLE_PARTITION
                | ALTER_TABLE_PARTITIONING
                | REMOVE_PARTITIONING
        )
}

#[cfg(test)]
mod tests {
    use binlog_proto::PrewriteBody;
    use binlog_proto::store::SchemaObject;

    use super::*;
    use crate::encode::insert_row;
    use crate::interpret::tests::{
        database, ddl, dml, event, interpret, interpreter_at, job, job_with_json, row, spec, table,
    };
    use crate::{Event, Interpreted, Start};

    fn insert(version: i64, id: i64) -> PrewriteBody {
        dml(version, id, vec![insert_row(&table(id, "t", 3), 1, &row(1, "a")).unwrap()])
    }

    /// Job 100 ends at 30, with version 3.
    fn creation_of_child() -> Vec<SchemaObject> {
        let mut child = table(10, "child", 3);
        let mut json: serde_json::Value =
            serde_json::from_slice(&crate::meta::table_json(&child)).unwrap();
        json["fk_info"] = serde_json::json!([{ "fk_name": { "O": "f", "L": "f" }, "state": 5 }]);
        child.json = json.to_string().into();
        job_with_json(&spec(100, job_type::CREATE_TABLE, 10, 3, Some(&child)))
    }

    fn before_the_creation(start: Start) -> Interpreter {
        let mut interpreter = Interpreter::new(start);
        interpreter.move_ddls_early(CommitTs::new(15));
        interpreter.add_schema_objects(vec![database()], SchemaVersion(2)).unwrap();
        interpreter
    }

    fn row_count(event: Event) -> usize {
        let Event::Transaction(transaction) = event else { panic!("{event:?}") };
        transaction.changes.len()
    }

    #[test]
    fn a_create_moves_before_the_rows_of_its_first_step() {
        for start in [Start::Version(SchemaVersion(1)), Start::At(CommitTs::new(15))] {
            let mut interpreter = before_the_creation(start);
            interpreter.set_next_stop(Some(CommitTs::new(26)));
            let error = interpret(&mut interpreter, 25, &insert(2, 10)).unwrap_err();
            assert!(matches!(error, Error::UnknownTable { .. }), "{error}");

            interpreter.add_schema_objects(creation_of_child(), SchemaVersion(3)).unwrap();
            let first = interpret(&mut interpreter, 25, &insert(2, 10)).unwrap();
            let Interpreted::EarlyIndexDrop(create) = first else { panic!("{first:?}") };
            assert!(matches!(create.changes[..], [SchemaChange::CreateTable(_)]));
            assert_eq!(row_count(event(&mut interpreter, 25, &insert(2, 10))), 1);
            assert!(interpreter.is_inside_ddl(CommitTs::new(25)));
            assert!(interpreter.schema_version() < SchemaVersion(3));

            let own_record = interpret(&mut interpreter, 29, &ddl(100)).unwrap();
            assert!(matches!(own_record, Interpreted::Skipped(_)), "{own_record:?}");
            assert!(!interpreter.is_inside_ddl(CommitTs::new(29)));
        }
    }

    #[test]
    fn early_rows_of_a_table_outside_the_filter_move_nothing() {
        let mut interpreter = before_the_creation(Start::Version(SchemaVersion(1)));
        interpreter.set_table_filter(|_, table| table != "child");
        interpreter.add_schema_objects(creation_of_child(), SchemaVersion(3)).unwrap();
        assert_eq!(row_count(event(&mut interpreter, 25, &insert(2, 10))), 0);
        assert!(!interpreter.is_inside_ddl(CommitTs::new(25)));
    }

    #[test]
    fn a_stream_that_starts_just_after_a_truncate_knows_the_new_id() {
        // The binlog of the TRUNCATE has the commit_ts 28, and its job ends at 30.
        let start = CommitTs::new(28);
        let mut interpreter = interpreter_at(Start::At(start));
        interpreter.move_ddls_early(start);
        assert_eq!(row_count(event(&mut interpreter, 29, &insert(2, 11))), 1);
    }

    #[test]
    fn the_result_of_a_later_alter_does_not_stand_in_for_a_missing_table() {
        let mut interpreter = before_the_creation(Start::Version(SchemaVersion(1)));
        let alter = job(100, job_type::MODIFY_COLUMN, 10, 3, Some(&table(10, "t", 3)));
        interpreter.add_schema_objects(alter, SchemaVersion(3)).unwrap();
        let error = interpret(&mut interpreter, 25, &insert(2, 10)).unwrap_err();
        assert!(matches!(error, Error::UnknownTable { .. }), "{error}");
    }

    #[test]
    fn a_skipped_row_does_not_take_the_create_with_it() {
        let mut interpreter = before_the_creation(Start::Version(SchemaVersion(1)));
        interpreter.add_schema_objects(creation_of_child(), SchemaVersion(3)).unwrap();
        interpreter.set_skipping(true);
        interpret(&mut interpreter, 25, &insert(2, 10)).unwrap_err();
        interpreter.set_skipping(false);
        assert!(matches!(event(&mut interpreter, 29, &ddl(100)), Event::Ddl(_)));
    }
}
