//! Finds the *blocks* (indexed sections of the log) that may contain one of the largest or longest
//! transactions, or the one with the most deleted rows. A scan that otherwise only counts must read
//! these blocks. Its memory does not depend on the number of blocks.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::counting::{BlockMaxima, Maximum};

/// A client that wants more transactions than this gets all blocks.
const MAX_TOP: usize = 100_000;

/// The top-ranked blocks so far. Add all blocks before querying any of them.
#[derive(Debug)]
pub(crate) struct Ranking {
    rows: Leaders,
    millis: Leaders,
    deleted: Leaders,
}

impl Ranking {
    pub(crate) fn new(top: usize) -> Self {
        Ranking { rows: Leaders::new(top), millis: Leaders::new(top), deleted: Leaders::new(1) }
    }

    pub(crate) fn add(&mut self, block: &BlockMaxima) {
        self.rows.add(block.first, block.rows);
        self.millis.add(block.first, block.millis);
        self.deleted.add(block.first, block.deleted);
    }

    pub(crate) fn may_have_top_transaction(&self, block: &BlockMaxima) -> bool {
        self.rows.may_include(block.first, block.rows)
            || self.millis.may_include(block.first, block.millis)
            || self.deleted.may_include(block.first, block.deleted)
    }
}

/// Smaller ranks are better. Ties in size go to the earlier block.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    size: Reverse<u64>,
    block: u64,
}

/// The `top` blocks with the highest lower bounds of one measure.
#[derive(Clone, Debug)]
struct Leaders {
    top: usize,
    /// The worst one is at the root.
    ranks: BinaryHeap<Rank>,
}

impl Leaders {
    fn new(top: usize) -> Self {
        Leaders { top, ranks: BinaryHeap::new() }
    }

    fn add(&mut self, block: u64, maximum: Maximum) {
        self.ranks.push(Rank { size: Reverse(maximum.at_least), block });
        if self.ranks.len() > self.top.min(MAX_TOP) {
            self.ranks.pop();
        }
    }

    /// Each leader contains a transaction of at least its ranked size, so a block can be excluded
    /// if even its upper bound ranks behind `top` leaders.
    fn may_include(&self, block: u64, maximum: Maximum) -> bool {
        let best_rank = Rank { size: Reverse(maximum.at_most), block };
        let has_room = self.ranks.len() < self.top;
        maximum.at_most > 0
            && (has_room || self.ranks.peek().is_some_and(|worst| best_rank <= *worst))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(blocks: &[(u64, u64)], top: usize) -> Vec<u64> {
        let blocks: Vec<BlockMaxima> = (0..)
            .zip(blocks)
            .map(|(first, (at_least, at_most))| {
                let rows = Maximum { at_least: *at_least, at_most: *at_most };
                BlockMaxima { first, rows, deleted: Maximum::default(), millis: Maximum::default() }
            })
            .collect();
        let mut ranking = Ranking::new(top);
        blocks.iter().for_each(|block| ranking.add(block));
        assert!(ranking.rows.ranks.len() <= top);
        let found = blocks.iter().filter(|block| ranking.may_have_top_transaction(block));
        found.map(|block| block.first).collect()
    }

    #[test]
    fn blocks_with_the_largest_transactions_are_found() {
        let exact = |sizes: &[u64]| sizes.iter().map(|size| (*size, *size)).collect::<Vec<_>>();
        assert_eq!(found(&exact(&[3, 9, 1, 9, 4]), 3), [1, 3, 4]);
        assert_eq!(found(&exact(&[5; 100]), 3), [0, 1, 2], "of equal ones, the first are enough");
        assert_eq!(found(&exact(&[5, 5, 7, 5]), 2), [0, 2]);
        assert_eq!(found(&exact(&[0, 0]), 5), [0; 0], "nothing selected has changed");
        assert_eq!(found(&exact(&[2, 1]), 5), [0, 1]);
        assert_eq!(
            found(&[(5, 5), (3, 8), (1, 4), (5, 5)], 1),
            [0, 1],
            "the second may have a larger one"
        );
        assert_eq!(
            found(&[(3, 5), (5, 5), (3, 5)], 1),
            [0, 1],
            "the first may have an equal one that came earlier"
        );
    }
}
