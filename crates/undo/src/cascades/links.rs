//! Follows the cascades of one transaction from the selected changes to the others.
//!
//! A child may come before its parent in the record. So the links are collected first, and followed
//! at the end of the transaction.

use std::collections::{BTreeMap, BTreeSet};

/// The most links in memory, of 24 bytes each. Beyond that, only tables are followed, not rows.
pub(super) const MAX_LINKS: usize = 1 << 21;

/// The position of a foreign key in `Cascades::all`.
pub(super) type KeyNumber = u32;

/// The values by which children refer to a parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference {
    pub(super) key: KeyNumber,
    pub(super) hash: u64,
}

/// How sure it is that a cascade has happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Certainty {
    Possible,
    Certain,
}

/// Values that a parent no longer has, which sets off a cascade.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostValues {
    pub(super) reference: Reference,
    pub(super) certainty: Certainty,
}

/// Ties a reference to an unselected change, by the change's number.
#[derive(Clone, Copy, Debug)]
struct Link {
    reference: Reference,
    change: u32,
    certainty: Certainty,
}

#[derive(Debug, Default)]
pub(super) struct Links {
    /// What the selected changes have lost as parents.
    causes: Vec<LostValues>,
    /// What the unselected changes have stopped referring to.
    upward: Vec<Link>,
    /// What the same changes have lost as parents, in their order.
    downward: Vec<Link>,
    change_count: u32,
}

/// What the selected changes have set off.
#[derive(Debug, Default)]
pub(super) struct Reached {
    /// The foreign keys whose parents have certainly lost values.
    pub(super) keys: BTreeSet<KeyNumber>,
    /// The numbers of unselected changes.
    pub(super) changes: BTreeMap<(KeyNumber, Certainty), u64>,
}

impl Links {
    /// Whether links may have been dropped.
    pub(super) fn is_full(&self) -> bool {
        self.causes.len() + self.upward.len() + self.downward.len() >= MAX_LINKS
    }

    pub(super) fn add_selected(&mut self, lost: &[LostValues]) {
        if !self.is_full() {
            self.causes.extend(lost);
        }
    }

    /// Adds a change that has `dropped` references as a child, and `lost` values as a parent.
    pub(super) fn add_unselected(&mut self, dropped: &[Reference], lost: &[LostValues]) {
        if self.is_full() {
            return;
        }
        let change = self.change_count;
        self.change_count += 1;
        for &reference in dropped {
            self.upward.push(Link { reference, change, certainty: Certainty::Certain });
        }
        for &LostValues { reference, certainty } in lost {
            self.downward.push(Link { reference, change, certainty });
        }
    }

    /// Follows the foreign keys for which `has_acted` is true.
    pub(super) fn follow(mut self, has_acted: impl Fn(KeyNumber) -> bool) -> Reached {
        self.upward.sort_unstable_by_key(|link| link.reference);
        let mut reached = Reached::default();
        let mut is_followed = vec![false; self.upward.len()];
        let mut is_counted = vec![false; self.change_count as usize];
        // The stack has the certain causes on top, so that a row with both kinds counts as certain.
        let mut pending = std::mem::take(&mut self.causes);
        pending.sort_unstable_by_key(|cause| cause.certainty);
        while let Some(LostValues { reference, certainty }) = pending.pop() {
            if !has_acted(reference.key) {
                continue;
            }
            if certainty == Certainty::Certain {
                reached.keys.insert(reference.key);
            }
            let first = self.upward.partition_point(|link| link.reference < reference);
            for (link, is_followed) in self.upward[first..].iter().zip(&mut is_followed[first..]) {
                if link.reference != reference || *is_followed {
                    break;
                }
                *is_followed = true;
                if !is_counted[link.change as usize] {
                    is_counted[link.change as usize] = true;
                    *reached.changes.entry((reference.key, certainty)).or_default() += 1;
                    pending.extend(self.lost_by(link.change, certainty));
                }
            }
        }
        reached
    }

    /// What an unselected change has lost as a parent. That is no more certain than its `cause`.
    fn lost_by(&self, change: u32, cause: Certainty) -> impl Iterator<Item = LostValues> {
        let first = self.downward.partition_point(|link| link.change < change);
        let links = self.downward[first..].iter().take_while(move |link| link.change == change);
        links.map(move |link| LostValues {
            reference: link.reference,
            certainty: link.certainty.min(cause),
        })
    }
}
