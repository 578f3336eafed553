//! Divides all names of tables into six *shares*. Pumps and readers select sets of them.
//!
//! The product gets a set as patterns. The checks only look into the set, so they do not depend on
//! how the product compares patterns.

use std::collections::BTreeSet;

use binlog_catalog::TableList;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Share {
    Crm,
    Logs,
    Orders,
    Users,
    RestOfShop,
    Rest,
}

impl Share {
    pub(super) const ALL: [Share; 6] =
        [Share::Crm, Share::Logs, Share::Orders, Share::Users, Share::RestOfShop, Share::Rest];

    /// The two rests also match the shares within them.
    fn pattern(self) -> String {
        let pattern = match self {
            Share::Crm => "crm.*",
            Share::Logs => "log*.*",
            Share::Orders => "shop.orders",
            Share::Users => "shop.users",
            Share::RestOfShop => "shop.*",
            Share::Rest => "*.*",
        };
        pattern.to_owned()
    }

    /// The rest whose pattern is the next to match this share.
    fn parent(self) -> Option<Share> {
        match self {
            Share::Orders | Share::Users => Some(Share::RestOfShop),
            Share::Crm | Share::Logs | Share::RestOfShop => Some(Share::Rest),
            Share::Rest => None,
        }
    }
}

/// A set that flags can express.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Shares(BTreeSet<Share>);

impl Shares {
    /// Adds a share if flags could not express the set.
    pub(super) fn at_least(shares: impl IntoIterator<Item = Share>) -> Self {
        let mut set: BTreeSet<Share> = shares.into_iter().collect();
        // An exclusion cannot have exceptions.
        let has_shop_table = set.contains(&Share::Orders) || set.contains(&Share::Users);
        if set.is_empty() || (set.contains(&Share::Rest) && has_shop_table) {
            set.insert(Share::RestOfShop);
        }
        Shares(set)
    }

    pub(super) fn all() -> Self {
        Self::at_least(Share::ALL)
    }

    pub(super) fn random(rng: &mut SmallRng) -> Self {
        let count = rng.random_range(1..=3);
        Self::at_least(Share::ALL.sample(rng, count).copied())
    }

    pub(super) fn with(&self, share: Share) -> Self {
        Self::at_least(self.iter().chain([share]))
    }

    pub(super) fn without(&self, share: Share) -> Self {
        Self::at_least(self.iter().filter(|own| *own != share))
    }

    pub(super) fn contains(&self, share: Share) -> bool {
        self.0.contains(&share)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Share> {
        self.0.iter().copied()
    }

    /// The set as `-table` and `-except`.
    pub(super) fn list(&self) -> TableList {
        let mut tables = Vec::new();
        let mut except = Vec::new();
        for share in Share::ALL {
            let Some(parent) = share.parent() else { continue };
            match (self.contains(parent), self.contains(share)) {
                (false, true) => tables.push(share.pattern()),
                (true, false) => except.push(share.pattern()),
                _ => {}
            }
        }
        TableList::parse(&[], &tables).unwrap().except(&except).unwrap()
    }
}
