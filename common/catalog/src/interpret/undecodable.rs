//! Lets a consumer skip rows that cannot be decoded, instead of failing.

use binlog_types::{Doubt, DoubtCause, TableId};

use super::Interpreter;
use super::remarks::doubt_about;
use crate::Error;

impl Interpreter {
    /// Makes undecodable rows flag their table as suspect with [`DoubtCause::MissingRows`], instead
    /// of causing an error. The interpreter uses this cause for nothing else.
    #[doc(hidden)]
    pub fn pass_undecodable_rows(&mut self) {
        self.passes_undecodable_rows = true;
    }

    /// Stops waiting for a table that is missing from the history, and treats its rows as
    /// undecodable. Returns false if they remain an error.
    #[doc(hidden)]
    pub fn give_up_table(&mut self, id: TableId) -> bool {
        self.passes_undecodable_rows && self.given_up_tables.insert(id)
    }

    /// Converts an error about the rows of table `id` into a suspect-table flag, if that is
    /// enabled.
    pub(super) fn pass_rows(&mut self, id: TableId, error: Error) -> Result<(), Error> {
        if !self.passes_undecodable_rows {
            return Err(error);
        }
        let table = self.state.as_ref().and_then(|state| state.table(id));
        // The reason omits the error, which may contain row values.
        let doubt = match (&error, table) {
            (Error::Record { commit_ts, .. }, Some(table)) => {
                let reason = "some of its rows cannot be decoded (see the log)";
                doubt_about(&table, *commit_ts, DoubtCause::MissingRows, reason)
            }
            (Error::UnknownTable { commit_ts, .. }, _) => {
                let reason = format!("rows cannot be decoded, because no pump knows table {id}");
                Doubt::about_all(*commit_ts, DoubtCause::MissingRows, reason)
            }
            _ => return Err(error),
        };
        tracing::warn!(%error, "left out rows that cannot be decoded");
        self.remarks.doubts.push(doubt);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use binlog_proto::PrewriteBody;
    use binlog_types::SchemaVersion;

    use super::*;
    use crate::encode::{Mutation, insert_row, prewrite_value};
    use crate::interpret::tests::{dml, event, interpret, interpreter_at, row, table};
    use crate::{Event, Start};

    #[test]
    fn damaged_rows_put_their_table_in_doubt() {
        let mut interpreter = interpreter_at(Start::Version(SchemaVersion(2)));
        let damaged = dml(2, 10, vec![Mutation::Insert(b"\xfe"[..].into())]);
        interpret(&mut interpreter, 25, &damaged).unwrap_err();
        interpreter.pass_undecodable_rows();
        event(&mut interpreter, 25, &damaged);
        let doubts = interpreter.take_remarks().doubts;
        assert_eq!(Vec::from_iter(doubts.iter().map(Doubt::name)), ["d.t"]);
    }

    #[test]
    fn other_tables_go_on_once_an_unknown_one_is_given_up() {
        let mut interpreter = interpreter_at(Start::Version(SchemaVersion(2)));
        let insert = || vec![insert_row(&table(10, "t", 2), 1, &row(1, "a")).unwrap()];
        let tables = vec![(TableId(77), insert()), (TableId(10), insert())];
        let prewrite_value = Some(prewrite_value(SchemaVersion(2), tables));
        let body = PrewriteBody { prewrite_value, ..PrewriteBody::default() };
        assert!(!interpreter.give_up_table(TableId(77)));
        interpreter.pass_undecodable_rows();
        interpret(&mut interpreter, 25, &body).unwrap_err();

        assert!(interpreter.give_up_table(TableId(77)));
        let Event::Transaction(rest) = event(&mut interpreter, 25, &body) else { panic!() };
        assert_eq!(rest.changes.len(), 1);
        assert!(interpreter.take_remarks().doubts[0].reason.contains("table 77"));
    }
}
