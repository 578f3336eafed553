//! Divides the wanted key ranges into pieces. Each piece belongs to one subscription, or waits for
//! one.
//!
//! Regions split and merge, so pieces are cut and joined when a region takes them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use binlog_types::CommitTs;
use bytes::Bytes;

use super::backoff::retry_pause;
use crate::key_range::KeyRange;

#[derive(Debug, Default)]
pub(super) struct Pieces {
    by_start: BTreeMap<Bytes, Piece>,
    /// The start keys of the pieces without a subscription.
    waiting: BTreeSet<Bytes>,
}

#[derive(Debug)]
struct Piece {
    end: Bytes,
    /// `None`: the piece has a subscription.
    waiting: Option<Waiting>,
}

/// The state of a piece that is waiting for a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Waiting {
    /// All commits at or below this timestamp have arrived.
    pub(super) resolved: CommitTs,
    /// The number of failed attempts since `resolved` last advanced.
    pub(super) failures: u32,
    /// When to ask PD for the region.
    pub(super) ask_at: Duration,
}

impl Pieces {
    /// Adds ranges that overlap no piece and no subscription.
    pub(super) fn add(&mut self, ranges: Vec<KeyRange>, after: CommitTs) {
        let waiting = Some(Waiting { resolved: after, failures: 0, ask_at: Duration::ZERO });
        for KeyRange { start, end } in ranges {
            self.waiting.insert(start.clone());
            self.by_start.insert(start, Piece { end, waiting });
        }
    }

    fn waiting(&self) -> impl DoubleEndedIterator<Item = (&Bytes, &Piece)> {
        self.waiting.iter().map(|start| (start, &self.by_start[start]))
    }

    /// Returns the lowest resolved timestamp of all pieces without a subscription.
    pub(super) fn resolved(&self) -> Option<CommitTs> {
        self.waiting().filter_map(|(_, piece)| piece.waiting).map(|waiting| waiting.resolved).min()
    }

    /// Returns a range from the first to the last piece for which PD should be asked now.
    pub(super) fn next_lookup(&self, now: Duration) -> Option<KeyRange> {
        let is_due = |piece: &Piece| piece.waiting.is_some_and(|waiting| waiting.ask_at <= now);
        let mut due = self.waiting().filter(|(_, piece)| is_due(piece));
        let (start, first) = due.next()?;
        let (_, last) = due.next_back().unwrap_or((start, first));
        Some(KeyRange { start: start.clone(), end: last.end.clone() })
    }

    /// Assigns all pieces in `region` to one subscription, and returns the range from the first to
    /// the last of them. Returns `None` if there are none, or if a piece still belongs to a
    /// subscription that has not yet noticed the change to its region.
    pub(super) fn take(&mut self, region: &KeyRange) -> Option<(KeyRange, Waiting)> {
        if self.starts_in(region).iter().any(|start| self.by_start[start].waiting.is_none()) {
            return None;
        }
        self.cut(&region.start);
        self.cut(&region.end);
        let mut merged: Option<Waiting> = None;
        let mut ranges: Vec<KeyRange> = Vec::new();
        for start in self.starts_in(region) {
            let Some(Piece { end, waiting: Some(waiting) }) = self.by_start.remove(&start) else {
                continue;
            };
            self.waiting.remove(&start);
            let merged = merged.get_or_insert(waiting);
            merged.resolved = merged.resolved.min(waiting.resolved);
            merged.failures = merged.failures.max(waiting.failures);
            match ranges.last_mut() {
                // Merge adjacent pieces. Otherwise, every region split would add a piece
                // permanently.
                Some(last) if last.end == start => last.end = end,
                _ => ranges.push(KeyRange { start, end }),
            }
        }
        let range =
            KeyRange { start: ranges.first()?.start.clone(), end: ranges.last()?.end.clone() };
        self.by_start.extend(
            ranges.into_iter().map(|range| (range.start, Piece { end: range.end, waiting: None })),
        );
        Some((range, merged?))
    }

    /// Detaches all pieces in `range` from their subscription.
    pub(super) fn release(&mut self, range: &KeyRange, waiting: Waiting) {
        for (start, piece) in self.by_start.range_mut(range.start.clone()..range.end.clone()) {
            self.waiting.insert(start.clone());
            piece.waiting = Some(waiting);
        }
    }

    /// Backs off the next PD lookup for the pieces in `range` that are due but still unassigned.
    pub(super) fn postpone(&mut self, range: &KeyRange, now: Duration) {
        for start in self.starts_in(range) {
            let waiting = self.by_start.get_mut(&start).and_then(|piece| piece.waiting.as_mut());
            if let Some(waiting) = waiting.filter(|waiting| waiting.ask_at <= now) {
                waiting.failures = waiting.failures.saturating_add(1);
                waiting.ask_at = now + retry_pause(waiting.failures, 0);
            }
        }
    }

    /// Returns the starts of all pieces that overlap `range`, in order.
    fn starts_in(&self, range: &KeyRange) -> Vec<Bytes> {
        let before_end = self.by_start.range::<[u8], _>((Unbounded, Excluded(range.end.as_ref())));
        let overlapping = before_end.rev().take_while(|(_, piece)| piece.end > range.start);
        let mut starts: Vec<Bytes> = overlapping.map(|(start, _)| start.clone()).collect();
        starts.reverse();
        starts
    }

    fn last_before(&mut self, key: &Bytes) -> Option<&mut Piece> {
        self.by_start
            .range_mut::<[u8], _>((Unbounded, Excluded(key.as_ref())))
            .next_back()
            .map(|(_, piece)| piece)
    }

    /// Splits the piece that contains `key`, so that a piece starts at `key`.
    fn cut(&mut self, key: &Bytes) {
        let Some(piece) = self.last_before(key).filter(|piece| piece.end > *key) else { return };
        let rest =
            Piece { end: std::mem::replace(&mut piece.end, key.clone()), waiting: piece.waiting };
        if rest.waiting.is_some() {
            self.waiting.insert(key.clone());
        }
        self.by_start.insert(key.clone(), rest);
    }
}
