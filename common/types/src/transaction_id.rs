//! How a user names a transaction, as in reparo's `-txn`.

use std::fmt;
use std::str::FromStr;

use crate::ts::{CommitTs, RecordId, StartTs};

/// Identifies a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransactionId {
    /// Its commit_ts or its start_ts. With async commit, this can match several transactions.
    Either(u64),
    /// Both, written `COMMIT_TS-START_TS`.
    Both(RecordId),
}

impl TransactionId {
    /// Whether this id matches the transaction with these timestamps.
    #[doc(hidden)]
    pub fn names(self, start_ts: StartTs, commit_ts: CommitTs) -> bool {
        match self {
            TransactionId::Either(ts) => ts == start_ts.raw() || ts == commit_ts.raw(),
            TransactionId::Both(id) => id == RecordId { commit_ts, start_ts },
        }
    }

    /// All IDs that match a transaction.
    #[doc(hidden)]
    pub fn all_of(record: RecordId) -> [Self; 3] {
        [
            Self::Both(record),
            Self::Either(record.commit_ts.raw()),
            Self::Either(record.start_ts.raw()),
        ]
    }

    /// Returns a lower bound for the transaction's commit_ts.
    pub fn earliest_commit(self) -> u64 {
        match self {
            TransactionId::Either(ts) => ts,
            TransactionId::Both(id) => id.commit_ts.raw(),
        }
    }
}

impl FromStr for TransactionId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = |word: &str| match word.parse::<i64>() {
            Ok(ts @ 1..) => Ok(ts.cast_unsigned()),
            _ => Err(format!("{text:?} is not a commit_ts or a start_ts")),
        };
        Ok(match text.split_once('-') {
            None => TransactionId::Either(number(text)?),
            Some((commit_ts, start_ts)) => TransactionId::Both(RecordId {
                commit_ts: CommitTs::new(number(commit_ts)?),
                start_ts: StartTs::new(number(start_ts)?),
            }),
        })
    }
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TransactionId::Either(ts) => write!(f, "{ts}"),
            TransactionId::Both(id) => write!(f, "{}-{}", id.commit_ts, id.start_ts),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_timestamps_name_only_one_transaction() {
        let named = |text: &str| {
            let id: TransactionId = text.parse().unwrap();
            assert_eq!(id.to_string(), text);
            [(5, 7), (6, 7), (7, 9)]
                .map(|(start, commit)| id.names(StartTs::new(start), CommitTs::new(commit)))
        };
        assert_eq!((named("7"), named("9-7")), ([true; 3], [false, false, true]));
        for text in ["-7", "7-", "9-7-1", "0"] {
            let why = text.parse::<TransactionId>().unwrap_err();
            assert_eq!(why, format!("{text:?} is not a commit_ts or a start_ts"));
        }
    }
}
