//! Follows the cascades within one transaction, from the selected changes to the unselected ones.
//!
//! A child row may precede its parent in the record, so the links are collected first and traversed
//! at the end of the transaction.

use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of links in memory, at 24 bytes each. Beyond this, cascades are tracked per
/// table instead of per row.
pub(super) const MAX_LINKS: usize = 1 << 21;

/// The position of a foreign key in `Cascades::all`.
pub(super) type KeyNumber = u32;

/// A foreign key, and a hash of the values by which child rows reference a parent row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reference {
    pub(super) key: KeyNumber,
    pub(super) hash: u64,
}

/// How certain it is that a cascade occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Certainty {
    Possible,
    Certain,
}

/// Referenced values that were removed from a parent row, which triggers a cascade.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostValues {
    pub(super) reference: Reference,
    pub(super) certainty: Certainty,
}

/// Associates a reference with an unselected change, identified by its sequence number.
#[derive(Clone, Copy, Debug)]
struct Link {
    reference: Reference,
    change: u32,
    certainty: Certainty,
}

#[derive(Debug, Default)]
pub(super) struct Links {
    /// The referenced values that selected changes removed from parent rows.
    causes: Vec<LostValues>,
    /// The references that unselected changes removed from child rows.
    upward: Vec<Link>,
    /// The referenced values that those unselected changes removed in turn, in change order.
    downward: Vec<Link>,
    change_count: u32,
}

/// The cascades that the selected changes triggered.
#[derive(Debug, Default)]
pub(super) struct Reached {
    /// The foreign keys for which a referenced value was certainly removed.
    pub(super) keys: BTreeSet<KeyNumber>,
    /// The number of unselected changes reached, by foreign key and certainty.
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

    /// Adds a change that `dropped` references as a child row and `lost` referenced values as a
    /// parent row.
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

    /// Finds the unselected changes that the selected ones caused, directly or transitively.
    /// `may_have_acted` returns whether a foreign key's action may have fired in this transaction. Other
    /// keys are not followed.
    pub(super) fn follow(mut self, may_have_acted: impl Fn(KeyNumber) -> bool) -> Reached {
        self.upward.sort_unstable_by_key(|link| link.reference);
        let mut reached = Reached::default();
        let mut is_followed = vec![false; self.upward.len()];
        let mut is_counted = vec![false; self.change_count as usize];
        // Certain causes are popped first, so that a row reached by both kinds counts as certain.
        let mut pending = std::mem::take(&mut self.causes);
        pending.sort_unstable_by_key(|cause| cause.certainty);
        while let Some(LostValues { reference, certainty }) = pending.pop() {
            if !may_have_acted(reference.key) {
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

    /// The referenced values that an unselected change removed, with their certainty capped at that
    /// of its `cause`.
    fn lost_by(&self, change: u32, cause: Certainty) -> impl Iterator<Item = LostValues> {
        let first = self.downward.partition_point(|link| link.change < change);
        let links = self.downward[first..].iter().take_while(move |link| link.change == change);
        links.map(move |link| LostValues {
            reference: link.reference,
            certainty: link.certainty.min(cause),
        })
    }
}
