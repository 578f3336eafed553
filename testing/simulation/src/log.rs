//! What readers see of a running pump, and a model of its `Scan`.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Included};

use binlog_catalog::CapturedTables;
use binlog_proto::store::{Fragment, ScanResponse};
use binlog_types::{CommitTs, Gap, Range, RecordId, SchemaVersion};
use bytes::Bytes;

/// So small that many records have several fragments.
const FRAGMENT_BYTES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Rises with each start of the pump.
    pub(crate) incarnation: u64,
    pub(crate) records: BTreeMap<RecordId, Bytes>,
    /// Only records of the real recorder have one.
    pub(crate) schema_versions: BTreeMap<RecordId, SchemaVersion>,
    pub(crate) watermark: CommitTs,
    pub(crate) gaps: Vec<Gap>,
    /// Where the store begins, if the pump captures.
    pub(crate) captured_after: Option<CommitTs>,
    pub(crate) tables: CapturedTables,
}

impl Log {
    /// Whether the log has the record, or names a gap for it.
    pub(crate) fn accounts_for(&self, id: RecordId) -> bool {
        self.records.contains_key(&id)
            || self.gaps.iter().any(|gap| gap.range.contains(id.commit_ts))
    }
}

/// A scan without an end.
#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) incarnation: u64,
    /// All fragments up to here are sent, or in `unsent`.
    read_through: CommitTs,
    unsent: VecDeque<Fragment>,
}

impl Scan {
    pub(crate) fn new(log: &Log, after: CommitTs) -> Self {
        Scan { incarnation: log.incarnation, read_through: after, unsent: VecDeque::new() }
    }

    /// The next response. `None`: the scan waits for the watermark. Fails at a gap that is not
    /// accepted.
    pub(crate) fn next(
        &mut self,
        log: &Log,
        accepted: &[Gap],
        max_fragments: usize,
    ) -> Result<Option<ScanResponse>, Gap> {
        if self.unsent.is_empty() {
            let mut range = Range { after: self.read_through, through: log.watermark };
            if range.is_empty() {
                return Ok(None);
            }
            let is_accepted =
                |gap: &Gap| accepted.iter().any(|known| known.range.covers(gap.range));
            let gaps = log.gaps.iter().filter(|gap| gap.range.overlaps(range) && !is_accepted(gap));
            match gaps.min_by_key(|gap| gap.range.after) {
                Some(gap) if gap.range.after <= range.after => return Err(gap.clone()),
                Some(gap) => range.through = gap.range.after,
                None => {}
            }
            self.read(log, range);
        }
        let fragments = self.unsent.drain(..max_fragments.min(self.unsent.len())).collect();
        let complete_through =
            self.unsent.front().map_or(self.read_through.raw(), |next| next.commit_ts - 1);
        Ok(Some(ScanResponse { fragments, complete_through, ..ScanResponse::default() }))
    }

    fn read(&mut self, log: &Log, range: Range) {
        let bounds =
            (Excluded(RecordId::last_at(range.after)), Included(RecordId::last_at(range.through)));
        for (id, payload) in log.records.range(bounds) {
            let count = payload.len().div_ceil(FRAGMENT_BYTES);
            self.unsent.extend(payload.chunks(FRAGMENT_BYTES).enumerate().map(
                |(sequence, part)| Fragment {
                    commit_ts: id.commit_ts.raw(),
                    start_ts: id.start_ts.raw(),
                    schema_version: log.schema_versions.get(id).map_or(0, |version| version.0),
                    sequence: sequence as u32,
                    last: sequence + 1 == count,
                    payload: payload.slice_ref(part),
                    ..Fragment::default()
                },
            ));
        }
        self.read_through = range.through;
    }
}
