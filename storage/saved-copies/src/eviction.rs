//! The eviction policy for when the saved copies exceed their disk quota (the *room*).

use std::collections::BTreeMap;

use binlog_proto::saved::{SavedCopy, State};

/// Picks a complete copy to evict: the oldest one of the subject with the most copies. A subject's
/// largest copy is never picked.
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

/// Picks an unfinished copy to abandon, preferring repeats and then the largest copy, so that one
/// huge table does not displace the copies of small ones.
pub(crate) fn unfinished_copy(copies: &[SavedCopy]) -> Option<&SavedCopy> {
    let is_repeat = |copy: &SavedCopy| {
        let mut complete = copies.iter().filter(|other| other.state() == State::Complete);
        complete.any(|other| other.subject == copy.subject && other.bytes >= copy.bytes)
    };
    let unfinished = copies.iter().filter(|copy| copy.state() == State::Copying && copy.bytes > 0);
    unfinished.max_by_key(|copy| (is_repeat(copy), copy.bytes))
}
