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

/// One huge table must not cost the small ones beside it their copies.
pub(crate) fn largest_unfinished(copies: &[SavedCopy]) -> Option<&SavedCopy> {
    copies.iter().filter(|copy| copy.state() == State::Copying).max_by_key(|copy| copy.bytes)
}
