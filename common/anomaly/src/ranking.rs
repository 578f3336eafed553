//! The largest deletes or updates of one table.
//!
//! They give the table's usual transaction size. A transaction far above it is an *accident*: a
//! likely mistake, such as a DELETE without WHERE. The ranking covers one *period*, a time window
//! that the detector's caller starts.

use std::sync::Arc;

use binlog_types::RecordId;

use crate::accident::Undone;
use crate::sample::Sample;

/// An accident deletes or updates at least this many rows.
pub const MIN_ROWS: u64 = 50;
/// An accident has at least this many times the usual row count.
pub const MIN_FACTOR: u64 = 5;
/// A table's usual row count is that of the transaction at this rank, counting from the largest.
pub const USUAL_RANK: usize = 5;

/// The deletes or the updates of one transaction in one table.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) record: RecordId,
    pub(crate) rows: u64,
    /// As `DB.TABLE`.
    pub(crate) table: Arc<str>,
    pub(crate) sample: Option<Box<Sample>>,
    /// The sample's state when it was evicted.
    last_state: Undone,
}

impl Candidate {
    pub(crate) fn undone(&self) -> Undone {
        self.sample.as_ref().map_or(self.last_state, |sample| sample.undone())
    }

    pub(crate) fn forget_sample(&mut self) {
        self.last_state = self.undone();
        self.sample = None;
    }
}

#[derive(Debug, Default)]
pub(crate) struct Ranking {
    /// Up to [`USUAL_RANK`] transactions, the largest first.
    pub(crate) largest: Vec<Candidate>,
    /// The usual row count in the previous period.
    pub(crate) usual_before: u64,
}

impl Ranking {
    /// `rows` must be above [`Ranking::usual_in_period`].
    pub(crate) fn add(&mut self, record: RecordId, rows: u64, sample: Sample) {
        let name = format!("{}.{}", sample.table.schema, sample.table.table.name);
        let known = self.largest.iter().map(|other| &other.table).find(|known| ***known == name);
        let table = known.cloned().unwrap_or_else(|| name.into());
        let sample = Some(Box::new(sample));
        self.largest.truncate(USUAL_RANK - 1);
        self.largest.reserve_exact(1);
        let rank = self.largest.partition_point(|other| other.rows >= rows);
        self.largest
            .insert(rank, Candidate { record, rows, table, sample, last_state: Undone::No });
    }

    pub(crate) fn usual_in_period(&self) -> u64 {
        self.largest.get(USUAL_RANK - 1).map_or(0, |candidate| candidate.rows)
    }

    pub(crate) fn usual_rows(&self) -> u64 {
        self.usual_in_period().max(self.usual_before)
    }

    /// If `later` restored rows of some updates but also updated other rows, it is not an undo of
    /// any of them. Returns whether that is the case.
    pub(crate) fn reject_as_undo(&mut self, record: RecordId, later: &Sample) -> bool {
        let samples = self.largest.iter().flat_map(|earlier| &earlier.sample);
        let restored = samples.filter(|sample| sample.has_row_restored_by(record));
        let restored = Vec::from_iter(restored.map(|sample| &sample.updated));
        let is_coincidence = !restored.is_empty() && later.updated.exceed(&restored);
        if is_coincidence {
            let samples = self.largest.iter_mut().flat_map(|earlier| &mut earlier.sample);
            samples.for_each(|sample| sample.take_as_coincidence(record));
        }
        is_coincidence
    }

    /// The transactions at the start of `largest` that are accidents.
    pub(crate) fn accidents(&self) -> &[Candidate] {
        let min_rows = MIN_ROWS.max(self.usual_rows() * MIN_FACTOR);
        &self.largest[..self.largest.partition_point(|candidate| candidate.rows >= min_rows)]
    }
}
