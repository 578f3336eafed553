//! Decides which copy goes when the room is full.

use std::collections::BTreeMap;

use binlog_proto::saved::{SavedCopy, State};

/// Returns the oldest copy of the subject that has the most, but never a subject's largest one.
pub(crate) fn repeated_copy(oldest_first: &[SavedCopy]) -> Option<&SavedCopy> {
    let mut subjects: BTreeMap<&str, Vec<&SavedCopy>> = BTreeMap::new();
    for copy in oldest_first.iter().filter(|copy| copy.state() == State::Complete && copy.rows > 0)
    {
        subjects.entry(&copy.subject).or_default().push(copy);
    }
    let copies = subjects.into_values().max_by_key(Vec::len)?;
    let largest = copies.iter().max_by_key(|copy| copy.bytes)?.job_id;
    copies.into_iter().find(|copy| copy.job_id != largest)
}

/// Prefers a repeat, and then the largest one: a huge table must not cost small ones their copies.
pub(crate) fn unfinished_copy(copies: &[SavedCopy]) -> Option<&SavedCopy> {
    let is_repeat = |copy: &SavedCopy| {
        let mut complete = copies.iter().filter(|other| other.state() == State::Complete);
        complete.any(|other| other.subject == copy.subject && other.bytes >= copy.bytes)
    };
    let unfinished = copies.iter().filter(|copy| copy.state() == State::Copying && copy.bytes > 0);
    unfinished.max_by_key(|copy| (is_repeat(copy), copy.bytes))
}
