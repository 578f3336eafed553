//! Reports the rows in which TiDB has lost the value of a column.
//!
//! A prepared UPDATE can keep its cached plan in a transaction that outlasts an ALTER. TiDB 6.7
//! then writes the whole row without the columns that the ALTER has added or rewritten, and
//! subsequently reads their defaults, while the downstream keeps the values. The live test
//! `update_of_the_old_shape` reproduces this.

use binlog_types::{CommitTs, DoubtCause, HIDDEN_VALUE, hides_values};

use super::Interpreter;
use super::remarks::doubt_about;
use crate::row::Plan;
use crate::{ChangeKind, Row, Table, TableRef};

impl Interpreter {
    /// Logs the row and flags its table as suspect, if `change` is an update with missing columns.
    #[inline]
    pub(super) fn report_lost_values(
        &mut self,
        table: &TableRef,
        plan: &Plan,
        commit_ts: CommitTs,
        change: &ChangeKind,
    ) {
        let ChangeKind::Update { after, .. } = change else { return };
        // A caller that does not move DDLs, such as a pump's indexer, has no downstream.
        if plan.newer_columns.is_empty() || self.early.after.is_none() {
            return;
        }
        let lost = plan.newer_columns.iter().filter(|at| after[**at].is_none());
        let names = Vec::from_iter(lost.map(|at| format!("`{}`", plan.target.columns[*at].name)));
        if names.is_empty() {
            return;
        }
        let columns = names.join(", ");
        tracing::warn!(
            schema = &*table.schema, table = table.table.name,
            row = key_text(&plan.target, after, hides_values()), columns, %commit_ts,
            "an update from before an ALTER has reset columns of this row in the source"
        );
        // Anyone can read the reason for a suspect table, so it must not contain row values.
        let reason = format!(
            "an update from before an ALTER has reset {columns} in the source, while the \
             downstream keeps the values (the log has the rows)"
        );
        self.add_doubt(doubt_about(table, commit_ts, DoubtCause::DdlUnderWrites, reason));
    }
}

/// Formats a row's key as `id=1, name=a`. Without a complete key, all values identify the row.
fn key_text(table: &Table, row: &Row, is_hidden: bool) -> String {
    if is_hidden {
        return HIDDEN_VALUE.to_owned();
    }
    let key = table.key_columns().filter(|key| key.iter().all(|at| row[*at].is_some()));
    let offsets = key.unwrap_or_else(|| (0..row.len()).collect());
    let parts = offsets.into_iter().filter_map(|at| {
        let column = &table.columns[at];
        let bytes = row[at].as_ref()?.to_text(column).unwrap_or_else(|| b"NULL".to_vec());
        let text = String::from_utf8(bytes);
        let text = text.unwrap_or_else(|error| error.as_bytes().escape_ascii().to_string());
        Some(format!("{}={text}", column.name))
    });
    Vec::from_iter(parts).join(", ")
}

#[cfg(test)]
mod tests {
    use binlog_types::SchemaVersion;

    use super::*;
    use crate::Start;
    use crate::encode::update_row;
    use crate::interpret::tests::{database, dml, event, job, row, table};
    use crate::meta::job_type;

    #[test]
    fn only_an_update_that_lacks_the_rewritten_column_makes_a_doubt() {
        let old = table(10, "t", 2);
        let mut new = table(10, "t", 3);
        new.columns[1].id = 9;
        let mut objects = vec![database()];
        objects.extend(job(100, job_type::CREATE_TABLE, 10, 2, Some(&old)));
        objects.extend(job(101, job_type::MODIFY_COLUMN, 10, 3, Some(&new)));
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(3)));
        interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
        interpreter.move_ddls_early(CommitTs::new(30));
        // Both transactions began before the ALTER.
        for (shape, expected) in [(&new, 0), (&old, 1)] {
            let update = update_row(shape, 0, &row(1, "7"), &row(1, "7")).unwrap();
            event(&mut interpreter, 31, &dml(2, 10, vec![update]));
            let doubts = interpreter.take_remarks().doubts;
            assert_eq!(doubts.len(), expected);
            assert!(doubts.iter().all(|doubt| doubt.reason.contains("reset `v`")));
        }
    }

    #[test]
    fn an_update_that_overtakes_the_drop_of_a_column_flags_nothing() {
        let old = table(10, "t", 2);
        let mut new = table(10, "t", 3);
        new.columns.pop();
        let mut objects = vec![database()];
        objects.extend(job(100, job_type::CREATE_TABLE, 10, 2, Some(&old)));
        objects.extend(job(101, job_type::MULTI_SCHEMA_CHANGE, 10, 3, Some(&new)));
        let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
        interpreter.add_schema_objects(objects, SchemaVersion(3)).unwrap();
        interpreter.move_ddls_early(CommitTs::new(30));
        let [before, after] = [1, 2].map(|id| row(id, "")[..1].to_vec());
        let update = update_row(&new, 0, &before, &after).unwrap();
        event(&mut interpreter, 31, &dml(3, 10, vec![update]));
        assert_eq!(interpreter.take_remarks().doubts, []);
    }

    #[test]
    fn a_row_is_named_by_its_key_or_by_all_values() {
        let keyed = table(10, "t", 2);
        assert_eq!(key_text(&keyed, &row(1, "a"), false), "id=1");
        assert_eq!(key_text(&keyed, &row(1, "a"), true), HIDDEN_VALUE);
        assert_eq!(
            key_text(&Table { indexes: Vec::new(), ..keyed }, &row(1, "a"), false),
            "id=1, v=a"
        );
    }
}
