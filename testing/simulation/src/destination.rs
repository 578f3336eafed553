//! A model of the destination. It runs the sink's statements, and keeps the checkpoint.

use std::collections::BTreeMap;

use binlog_sink::Checkpoint;
use binlog_sink::internals::{SavedProgress, Statements};
use binlog_types::{CommitTs, Range};

use crate::rows::{self, Key};
use crate::scheduler::Scheduler;
use crate::truth::Truth;

#[derive(Debug, Default)]
pub(crate) struct Destination {
    /// The columns of each row, by its primary key.
    keyed: BTreeMap<Key, Vec<u8>>,
    /// How many copies of each row the keyless table has.
    copies: [i64; 3],
    pub(crate) progress: SavedProgress,
    pub(crate) checkpoint: Option<Checkpoint>,
}

/// No name has a digit, so these are the values of a statement, and its LIMIT.
fn numbers(sql: &str) -> Vec<u8> {
    let words = sql.split(|character: char| !character.is_ascii_digit());
    words.filter(|word| !word.is_empty()).map(|word| word.parse().unwrap()).collect()
}

impl Destination {
    pub(crate) fn position(&self) -> CommitTs {
        self.checkpoint.map_or(CommitTs::ZERO, |checkpoint| checkpoint.commit_ts)
    }

    pub(crate) fn execute(&mut self, statements: &Statements, scheduler: &mut Scheduler) {
        match statements {
            Statements::Keyed { sql, on_duplicate } => {
                if !self.change_keyed(sql) {
                    scheduler.reach("an INSERT finds a duplicate key");
                    assert!(
                        on_duplicate.as_ref().is_some_and(|sql| self.change_keyed(sql)),
                        "duplicate key: {sql}"
                    );
                }
            }
            Statements::Keyless(statements, progress) => {
                statements.iter().for_each(|sql| self.change_keyless(sql));
                self.progress = *progress;
            }
            Statements::Other(job) => panic!("the model cannot run this job: {job}"),
        }
    }

    /// False: nothing has changed, because of a duplicate key.
    fn change_keyed(&mut self, sql: &str) -> bool {
        let numbers = numbers(sql);
        if sql.starts_with("DELETE") {
            self.keyed.retain(|key, _| !numbers.contains(key));
            return true;
        }
        let conflicts = |a: &[u8], b: &[u8]| a[0] == b[0] || a[1] == b[1];
        let is_duplicate = |new: &[u8]| self.keyed.values().any(|old| conflicts(old, new));
        if sql.starts_with("INSERT") && numbers.chunks(3).any(is_duplicate) {
            return false;
        }
        for new in numbers.chunks(3) {
            self.keyed.retain(|_, old| !conflicts(old, new));
            self.keyed.insert(new[0], new.to_vec());
        }
        true
    }

    fn change_keyless(&mut self, sql: &str) {
        match numbers(sql).as_slice() {
            [row, limit] if sql.starts_with("DELETE") => {
                self.copies[usize::from(*row)] -= i64::from(*limit)
            }
            rows if sql.starts_with("INSERT") => {
                rows.iter().for_each(|row| self.copies[usize::from(*row)] += 1)
            }
            _ => panic!("the model cannot run this statement: {sql}"),
        }
    }

    /// Rows that have not changed since the checkpoint must equal the source. In the end, these are
    /// all rows.
    pub(crate) fn check(&self, truth: &Truth, gaps: &[Range]) {
        let at = self.position();
        let mut is_keyless_final = true;
        for key in truth.keys() {
            let is_final = !truth.has_changed_after(key, at);
            if rows::is_keyless(key) {
                is_keyless_final &= is_final;
            } else if is_final {
                let expected = truth.value_at(key, at).map(|value| rows::columns(key, value));
                let found = self.keyed.get(&key);
                let is_right = found == expected.as_ref() || truth.may_lack_key(key, gaps);
                assert!(
                    is_right,
                    "at the checkpoint {at}, row {key} is {found:?}, not {expected:?}"
                );
            }
        }
        let found = self.copies;
        let expected = truth.copies_at(at);
        let is_right = if is_keyless_final {
            found == expected
        } else {
            found.iter().all(|count| *count >= 0)
        };
        assert!(
            is_right || truth.may_lack_keyless(gaps),
            "at the checkpoint {at}, the keyless rows have {found:?} copies, not {expected:?}"
        );
    }
}
