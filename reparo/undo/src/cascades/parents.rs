//! Finds the unselected parent rows of selected changes within one transaction. Without them, the
//! cascaded rows would be restored as orphans.

use std::collections::{BTreeMap, HashSet};

use super::links::{KeyNumber, Reference};

/// The maximum number of hashes in memory. Beyond this, every unselected parent row of a foreign
/// key is assumed to be needed.
const MAX_HASHES: usize = 1 << 21;

#[derive(Debug, Default)]
pub(super) struct Parents {
    keys: BTreeMap<KeyNumber, Sides>,
    hash_count: usize,
}

#[derive(Debug, Default)]
struct Sides {
    has_children: bool,
    has_parents: bool,
    /// Hashes of the values that the selected child rows referenced.
    needed: HashSet<u64>,
    /// Hashes of the values that were removed from unselected parent rows.
    lost: Vec<u64>,
}

impl Parents {
    /// Whether hashes may have been dropped.
    pub(super) fn is_full(&self) -> bool {
        self.hash_count >= MAX_HASHES
    }

    pub(super) fn add_selected_child(&mut self, dropped: Reference) {
        let has_room = !self.is_full();
        let sides = self.keys.entry(dropped.key).or_default();
        sides.has_children = true;
        if has_room && sides.needed.insert(dropped.hash) {
            self.hash_count += 1;
        }
    }

    pub(super) fn add_unselected_parent(&mut self, lost: Reference) {
        let has_room = !self.is_full();
        let sides = self.keys.entry(lost.key).or_default();
        sides.has_parents = true;
        if has_room {
            sides.lost.push(lost.hash);
            self.hash_count += 1;
        }
    }

    /// The foreign keys through which a selected child row depends on an unselected parent row.
    pub(super) fn broken_keys(&self) -> impl Iterator<Item = KeyNumber> {
        let is_broken = |sides: &Sides| {
            if self.is_full() {
                return sides.has_children && sides.has_parents;
            }
            sides.lost.iter().any(|hash| sides.needed.contains(hash))
        };
        self.keys.iter().filter(move |(_, sides)| is_broken(sides)).map(|(key, _)| *key)
    }
}
