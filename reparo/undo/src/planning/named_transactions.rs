//! Checks that each value of `-txn` names exactly one transaction.
//!
//! With async commit, TiKV computes a commit_ts itself. So it can equal the commit_ts or the
//! start_ts of another transaction:
//! <https://pingcap.github.io/tidb-dev-guide/understand-tidb/async-commit.html>.

use std::collections::BTreeMap;

use binlog_error::undo::UndoError;
use binlog_types::{RecordId, TransactionId};

#[derive(Debug)]
pub(crate) struct NamedTransactions {
    /// The records that each value matched.
    names: BTreeMap<TransactionId, Vec<RecordId>>,
    last: Option<RecordId>,
}

impl NamedTransactions {
    pub(super) fn new(ids: &[TransactionId]) -> Self {
        let names = ids.iter().map(|&id| (id, Vec::new())).collect();
        NamedTransactions { names, last: None }
    }

    /// Call this for each selected change, in the order of the stream.
    pub(super) fn add_selected(&mut self, record: RecordId) {
        if self.last == Some(record) {
            return;
        }
        self.last = Some(record);
        for id in TransactionId::all_of(record) {
            if let Some(selected) = self.names.get_mut(&id)
                && selected.last() != Some(&record)
            {
                selected.push(record);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Returns a value that matched no transaction.
    pub(crate) fn first_unseen(&self) -> Option<TransactionId> {
        self.names.iter().find(|(_, selected)| selected.is_empty()).map(|(id, _)| *id)
    }

    pub(crate) fn check_unambiguous(&self) -> Result<(), UndoError> {
        let Some((id, selected)) = self.names.iter().find(|(_, selected)| selected.len() > 1)
        else {
            return Ok(());
        };
        let full_name = |record: &RecordId| TransactionId::Both(*record).to_string();
        let candidates: Vec<String> = selected.iter().map(full_name).collect();
        Err(UndoError::AmbiguousTransaction { ts: *id, candidates: candidates.join(",") })
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::{CommitTs, StartTs};

    use super::*;

    #[test]
    fn a_number_that_two_transactions_have_is_refused() {
        let check = |id: &str| {
            let mut named = NamedTransactions::new(&[id.parse().unwrap()]);
            for (start, commit) in [(5, 7), (5, 7), (7, 9), (8, 9)] {
                let start_ts = StartTs::new(start);
                named.add_selected(RecordId { start_ts, commit_ts: CommitTs::new(commit) });
            }
            named.check_unambiguous().map_err(|error| error.to_string())
        };
        assert_eq!(check("5"), Ok(()));
        assert_eq!(check("9-7"), Ok(()));
        assert!(check("7").unwrap_err().contains("7-5,9-7"));
        assert!(check("9").unwrap_err().contains("9-7,9-8"));
    }
}
