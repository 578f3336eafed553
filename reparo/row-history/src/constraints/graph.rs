//! Builds a dependency graph between rows from their claims, and propagates each decision along its
//! edges. This needs a few bits of memory per row, and up to 24 bytes per edge between changing
//! rows.

use std::collections::HashMap;

use fixedbitset::FixedBitSet;

use super::claims::{Claim, Stance, Tie};

/// The row that prevents another row from changing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Blocker {
    pub(super) row: u32,
    pub(super) tie: Tie,
}

/// All sets and maps are indexed by the sequence number of the target.
#[derive(Debug, Default)]
pub(super) struct Graph {
    /// The rows that one of this command's plans labels. `decide` adds the rows that were blocked
    /// by them.
    pub(super) own: FixedBitSet,
    /// The rows that differ from their targets.
    pub(super) changing: FixedBitSet,
    /// The rows that cannot change. Most have a blocker.
    pub(super) left: FixedBitSet,
    pub(super) blockers: HashMap<u32, Blocker>,
    /// The parents whose blockers are children.
    pub(super) needed: FixedBitSet,
    /// The rows that a kept delete would have removed by cascading.
    pub(super) cascaded: FixedBitSet,
    /// The foreign keys with ON DELETE SET NULL, and their children whose parents are `cascaded`.
    pub(super) nulling_keys: FixedBitSet,
    pub(super) nulled: HashMap<u32, Vec<u32>>,
    /// If the first row is left unchanged, so is the second.
    needs: Vec<(u32, (u32, Tie))>,
    /// If the first row is written, so is the second.
    shares: Vec<(u32, u32)>,
    /// If a cascade deletes the first row, it also deletes the second.
    cascades: Vec<(u32, u32)>,
    /// The rows that compete for the same unique value.
    rivals: Vec<(Tie, Vec<u32>)>,
    /// The first claim with each stance on the value being processed.
    earlier: Vec<Claim>,
}

impl Graph {
    /// Adds a claim. Claims must arrive in sorted order.
    pub(super) fn add(&mut self, claim: Claim, is_first: bool) {
        if is_first {
            self.earlier.clear();
        }
        match (claim.tie, claim.stance) {
            (Tie::Halves, _) => self.add_half(&claim),
            (Tie::Unique(_), Stance::Wants) => self.add_wish(&claim),
            (Tie::GeneratedId, Stance::Wants)
                if let Some(holder) = self.first(&[Stance::Keeps]) =>
            {
                self.block(claim.row, &holder);
            }
            (_, Stance::Refers | Stance::WillRefer) => self.add_child(&claim),
            (_, Stance::StopsReferring) => self.add_former_child(&claim),
            _ => {}
        }
        match self.earlier.last_mut().filter(|last| last.stance == claim.stance) {
            Some(last) if claim.stance == Stance::Had && self.own.contains(claim.row as usize) => {
                *last = claim;
            }
            Some(_) => {}
            None => self.earlier.push(claim),
        }
    }

    fn first(&self, stances: &[Stance]) -> Option<Claim> {
        self.earlier.iter().find(|claim| stances.contains(&claim.stance)).cloned()
    }

    fn block(&mut self, row: u32, by: &Claim) {
        if !self.left.put(row as usize) {
            self.blockers.insert(row, Blocker { row: by.row, tie: by.tie });
        }
    }

    fn share(&mut self, from: u32, to: u32) {
        if !self.own.contains(to as usize) {
            self.shares.push((from, to));
        }
    }

    fn need(&mut self, row: u32, needed: &Claim) {
        self.needs.push((needed.row, (row, needed.tie)));
        self.share(row, needed.row);
        self.share(needed.row, row);
    }

    fn add_half(&mut self, half: &Claim) {
        let first = self.earlier.first().unwrap_or(half).clone();
        self.share(first.row, half.row);
        self.share(half.row, first.row);
        if !self.changing.contains(half.row as usize) {
            return;
        }
        if first.stance == Stance::Lost {
            self.block(half.row, &first);
        } else if first.row != half.row {
            self.need(half.row, &first);
            self.need(first.row, half);
        }
    }

    fn add_wish(&mut self, wish: &Claim) {
        for other in self.earlier.clone() {
            match other.stance {
                Stance::Keeps => self.block(wish.row, &other),
                Stance::GivesUp => self.need(wish.row, &other),
                Stance::Wants => match self.rivals.last_mut() {
                    Some((tie, rows)) if (*tie, rows[0]) == (other.tie, other.row) => {
                        rows.push(wish.row)
                    }
                    _ => self.rivals.push((wish.tie, vec![other.row, wish.row])),
                },
                _ => self.share(other.row, wish.row),
            }
        }
    }

    fn add_child(&mut self, child: &Claim) {
        let is_new = child.stance == Stance::WillRefer;
        let was_wrong_at = |parent: &Claim| {
            parent
                .time
                .as_ref()
                .zip(child.time.as_ref())
                .map(|(at, wrong)| wrong.start() <= at.end() && at.start() <= wrong.end())
        };
        // A child that was written since belongs to the newer parent.
        let replaced = self.first(&[Stance::Replaced]).filter(|parent| {
            was_wrong_at(parent) == Some(true)
                && parent.time.as_ref().is_some_and(|at| child.written_at < *at.end())
        });
        match replaced {
            Some(parent) if parent.may_cascade && child.may_cascade => {
                return self.cascaded.insert(child.row as usize);
            }
            Some(parent) if is_new => return self.block(child.row, &parent),
            _ => {}
        }
        let displaced = self.first(&[Stance::Lost]).filter(|one| was_wrong_at(one) == Some(true));
        let present = displaced.or_else(|| self.first(&[Stance::Keeps, Stance::Wants]));
        if let Some(parent) = present {
            if parent.may_cascade && child.may_cascade {
                self.cascades.push((parent.row, child.row));
            }
            match parent.stance {
                _ if !is_new => {}
                Stance::Lost => self.block(child.row, &parent),
                Stance::Wants => self.need(child.row, &parent),
                _ => self.share(parent.row, child.row),
            }
            return;
        }
        let Some(parent) = self.first(&[Stance::GivesUp, Stance::Had]) else { return };
        let has_missed_delete = was_wrong_at(&parent);
        if let Tie::ForeignKey(key) = child.tie
            && self.nulling_keys.contains(key as usize)
            && self.cascaded.contains(parent.row as usize)
        {
            self.nulled.entry(child.row).or_default().push(key);
        } else if has_missed_delete == Some(true) && parent.may_cascade && child.may_cascade {
            self.cascaded.insert(child.row as usize);
        } else if parent.stance == Stance::GivesUp {
            self.needed.insert(parent.row as usize);
            self.block(parent.row, child);
        } else if has_missed_delete.unwrap_or(is_new) {
            self.block(child.row, &parent);
        }
    }

    fn add_former_child(&mut self, child: &Claim) {
        if self.first(&[Stance::Keeps, Stance::Wants]).is_some() {
            return;
        }
        match self.first(&[Stance::GivesUp, Stance::Had]) {
            Some(parent) if parent.stance == Stance::GivesUp => {
                self.needed.insert(parent.row as usize);
                self.need(parent.row, child);
            }
            Some(parent) => self.share(parent.row, child.row),
            None => {}
        }
    }

    /// Call this after the last claim.
    pub(super) fn decide(&mut self) {
        for (edges, reached) in
            [(&mut self.cascades, &mut self.cascaded), (&mut self.shares, &mut self.own)]
        {
            let mut edges = std::mem::take(edges);
            edges.sort_unstable();
            let start =
                edges.iter().map(|edge| edge.0).filter(|row| reached.contains(*row as usize));
            spread(&edges, distinct(start), |_, to| (!reached.put(*to as usize)).then_some(*to));
        }
        self.needs.sort_by_key(|edge| edge.0);
        self.leave_dependents(self.left.ones().map(|row| row as u32).collect());
        for (tie, mut rows) in std::mem::take(&mut self.rivals) {
            rows.retain(|row| {
                self.own.contains(*row as usize) && !self.left.contains(*row as usize)
            });
            let Some((&winner, losers)) = rows.split_first() else { continue };
            for &row in losers {
                self.left.insert(row as usize);
                self.blockers.insert(row, Blocker { row: winner, tie });
            }
            self.leave_dependents(losers.to_vec());
        }
        self.needs = Vec::new();
    }

    fn leave_dependents(&mut self, rows: Vec<u32>) {
        spread(&self.needs, rows, |from, &(to, tie)| {
            (!self.left.put(to as usize)).then(|| {
                self.blockers.insert(to, Blocker { row: from, tie });
                to
            })
        });
    }
}

fn distinct(sorted: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut rows = Vec::from_iter(sorted);
    rows.dedup();
    rows
}

/// Traverses the sorted edges, starting from the rows in `open`. `visit` returns the row that an
/// edge reaches, unless it was already visited.
fn spread<T>(
    edges: &[(u32, T)],
    mut open: Vec<u32>,
    mut visit: impl FnMut(u32, &T) -> Option<u32>,
) {
    while let Some(row) = open.pop() {
        let from_row = edges[edges.partition_point(|edge| edge.0 < row)..].iter();
        open.extend(
            from_row.take_while(|edge| edge.0 == row).filter_map(|edge| visit(row, &edge.1)),
        );
    }
}
