//! What has committed in the source. All checks compare with this.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included};

use binlog_types::{CommitTs, Range, RecordId};
use bytes::Bytes;

use crate::rows::{self, Change, Key, Value};

#[derive(Debug, Default)]
pub(crate) struct Truth {
    /// The payload of each transaction.
    pub(crate) records: BTreeMap<RecordId, Bytes>,
    /// The transactions of faulty clients. A reader may have passed them before any pump knew them.
    pub(crate) of_faulty_clients: BTreeSet<RecordId>,
    versions: BTreeMap<Key, BTreeMap<RecordId, Option<Value>>>,
}

impl Truth {
    pub(crate) fn commit(&mut self, id: RecordId, changes: &[Change]) {
        self.records.insert(id, rows::encode(changes));
        for change in changes {
            self.versions.entry(change.key).or_default().insert(id, change.new);
        }
    }

    pub(crate) fn last_commit_ts(&self) -> CommitTs {
        self.records.last_key_value().map_or(CommitTs::ZERO, |(id, _)| id.commit_ts)
    }

    pub(crate) fn records_in(&self, range: Range) -> impl Iterator<Item = RecordId> {
        let bounds =
            (Excluded(RecordId::last_at(range.after)), Included(RecordId::last_at(range.through)));
        self.records.range(bounds).map(|(id, _)| *id)
    }

    /// The keys that were ever written.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        self.versions.keys().copied()
    }

    pub(crate) fn value_at(&self, key: Key, at: CommitTs) -> Option<Value> {
        *self.versions.get(&key)?.range(..=RecordId::last_at(at)).next_back()?.1
    }

    pub(crate) fn has_changed_after(&self, key: Key, after: CommitTs) -> bool {
        self.versions[&key].last_key_value().is_some_and(|(id, _)| id.commit_ts > after)
    }

    /// How many copies of each row the keyless table has.
    pub(crate) fn copies_at(&self, at: CommitTs) -> [i64; 3] {
        let mut copies = [0; 3];
        for key in self.keys().filter(|key| rows::is_keyless(*key)) {
            if let Some(value) = self.value_at(key, at) {
                copies[usize::from(rows::columns(key, value)[0])] += 1;
            }
        }
        copies
    }

    /// Whether a reader that was told of `gaps` may lack a transaction.
    pub(crate) fn may_lack(&self, id: RecordId, gaps: &[Range]) -> bool {
        self.of_faulty_clients.contains(&id) || gaps.iter().any(|gap| gap.contains(id.commit_ts))
    }

    /// Whether such a reader may lack a change of a key.
    pub(crate) fn may_lack_key(&self, key: Key, gaps: &[Range]) -> bool {
        self.versions[&key].keys().any(|id| self.may_lack(*id, gaps))
    }

    pub(crate) fn may_lack_keyless(&self, gaps: &[Range]) -> bool {
        self.keys().any(|key| rows::is_keyless(key) && self.may_lack_key(key, gaps))
    }
}
