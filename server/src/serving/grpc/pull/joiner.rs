//! Gives captured records strictly increasing commit_ts values, because a Go drainer drops a binlog
//! that has the same commit_ts as its predecessor.
//!
//! - Consecutive transactions with the same commit_ts are merged into one binlog. They never change
//!   the same row.
//! - A DDL must be a separate binlog. If its commit_ts is already in use, the DDL moves to the next
//!   timestamp, which can also shift the following binlogs.
//!
//! The result depends only on the records, so all pumps send the same binlogs.

use std::collections::VecDeque;

use binlog_storage::Scan;
use binlog_types::{CommitTs, Fragment, Range};
use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use tonic::Status;

use crate::serving::grpc::reader::ReadError;

/// The scan begins this many timestamps before a drainer's position, because records there may have
/// been shifted above the position.
const LOOK_BACK: u64 = 64;
/// The first byte of a transaction's payload: the protobuf key of `prewrite_value`.
const VALUE_KEY: u8 = 5 << 3 | 2;
/// The bytes after that field: `ddl_job_id` and `ddl_schema_state`, both 0.
const NO_DDL: &[u8] = &[7 << 3, 0, 8 << 3, 0];

/// A fragment with the length of its record.
#[derive(Debug)]
pub(super) struct SizedFragment {
    pub(super) fragment: Fragment,
    /// The length of the record's whole payload. It is set only for the first fragment.
    pub(super) record_len: u64,
}

#[derive(Debug)]
pub(super) struct Joiner {
    /// The drainer's position: it already has all binlogs up to this commit_ts.
    after: CommitTs,
    /// The position after which the caller must begin to scan. See [`LOOK_BACK`].
    pub(super) scan_after: CommitTs,
    /// The commit_ts of the last binlog.
    last_ts: CommitTs,
    group: Option<Group>,
}

/// Transactions that are being sent as one. The concatenation of two encoded `PrewriteValue`s is a
/// valid `PrewriteValue` with the rows of both.
#[derive(Debug)]
struct Group {
    /// The most recent fragment of the joined binlog.
    last: Fragment,
    /// For each remaining transaction, how many bytes of its `prewrite_value` are still to come.
    remaining: VecDeque<u64>,
}

impl Joiner {
    /// Creates a joiner for a drainer that is at `after`.
    pub(super) fn new(safe_point: CommitTs, after: CommitTs) -> Self {
        let scan_after =
            CommitTs::new(after.raw().saturating_sub(LOOK_BACK)).max(safe_point).min(after);
        Joiner { after, scan_after, last_ts: scan_after, group: None }
    }

    /// Converts the batch that `scan` has just returned.
    pub(super) fn join(
        &mut self,
        fragments: Vec<Fragment>,
        scan: &Scan,
    ) -> Result<Vec<SizedFragment>, ReadError> {
        let mut out = Vec::with_capacity(fragments.len());
        let mut fragments = fragments.into_iter().peekable();
        while let Some(fragment) = fragments.next() {
            if self.group.is_none() && fragment.sequence == 0 {
                self.last_ts = fragment.commit_ts.max(self.last_ts.ts().next().into());
                let complete_through = fragments
                    .peek()
                    .map_or(scan.complete_through(), |next| next.commit_ts.ts().prev().into());
                if !fragment.ddl && complete_through < fragment.commit_ts {
                    self.begin_group(&fragment, scan, &mut out)?;
                }
            }
            if self.group.is_some() {
                self.add_to_group(fragment, &mut out)?;
            } else {
                let record_len =
                    if fragment.sequence == 0 { scan.payload_len(&fragment)? } else { 0 };
                let fragment = Fragment { commit_ts: self.last_ts, ..fragment };
                out.push(SizedFragment { fragment, record_len });
            }
        }
        out.retain(|sized| sized.fragment.commit_ts > self.after);
        Ok(out)
    }

    /// Begins a binlog for `first` and the transactions that follow it with the same commit_ts. The
    /// binlog starts with its total length, so this scans the transactions in advance.
    fn begin_group(
        &mut self,
        first: &Fragment,
        scan: &Scan,
        out: &mut Vec<SizedFragment>,
    ) -> Result<(), ReadError> {
        let mut scan = scan
            .again(Range { after: first.commit_ts.ts().prev().into(), through: first.commit_ts })?;
        let mut remaining = VecDeque::new();
        'records: while scan.complete_through() < first.commit_ts {
            for record in scan
                .next_batch(1 << 20)?
                .iter()
                .filter(|f| f.sequence == 0 && f.start_ts >= first.start_ts)
            {
                if record.ddl {
                    break 'records;
                }
                remaining.push_back(parse_value_start(record)?.total_len);
            }
        }
        let value_len: u64 = remaining.iter().sum();
        let mut head = vec![VALUE_KEY];
        encode_varint(value_len, &mut head);
        let record_len = (head.len() + NO_DDL.len()) as u64 + value_len;
        let last = Fragment {
            commit_ts: self.last_ts,
            last: false,
            payload: head.into(),
            ..first.clone()
        };
        out.push(SizedFragment { fragment: last.clone(), record_len });
        self.group = Some(Group { last, remaining });
        Ok(())
    }

    fn add_to_group(
        &mut self,
        fragment: Fragment,
        out: &mut Vec<SizedFragment>,
    ) -> Result<(), ReadError> {
        let Some(Group { last, remaining }) = &mut self.group else { return Ok(()) };
        let mut push = |payload: Bytes, is_last| {
            *last =
                Fragment { sequence: last.sequence + 1, last: is_last, payload, ..last.clone() };
            out.push(SizedFragment { fragment: last.clone(), record_len: 0 });
        };
        let mut value = if fragment.sequence == 0 {
            parse_value_start(&fragment)?.bytes
        } else {
            fragment.payload
        };
        if let Some(bytes) = remaining.front_mut() {
            value.truncate(usize::try_from(*bytes).unwrap_or(usize::MAX));
            *bytes -= value.len() as u64;
            push(value, false);
        }
        if fragment.last {
            remaining.pop_front();
        }
        if remaining.is_empty() {
            push(Bytes::from_static(NO_DDL), true);
            self.group = None;
        }
        Ok(())
    }
}

/// The start of a transaction's `prewrite_value`.
struct ValueStart {
    /// The length of the value across all fragments.
    total_len: u64,
    /// The bytes of the first fragment that follow the length.
    bytes: Bytes,
}

/// Parses the key and the length of `prewrite_value` in a transaction's first fragment.
fn parse_value_start(first: &Fragment) -> Result<ValueStart, Status> {
    let mut rest = first.payload.slice(first.payload.len().min(1)..);
    match decode_varint(&mut rest) {
        Ok(len) if first.payload.first() == Some(&VALUE_KEY) => {
            Ok(ValueStart { total_len: len, bytes: rest })
        }
        _ => Err(Status::data_loss(format!(
            "record at commit_ts {} is corrupt: it has no rows",
            first.commit_ts
        ))),
    }
}

#[cfg(test)]
mod tests {
    use binlog_proto::PrewriteBody;
    use binlog_storage::Options;
    use binlog_types::{ClusterId, NodeId, SchemaVersion, StartTs, SystemClock};
    use prost::Message as _;

    use binlog_storage::Store;

    use super::*;

    /// Stores records of (commit_ts, start_ts, content) in fragments of three bytes. The content
    /// "ddl" makes a DDL.
    fn store_with(dir: &std::path::Path, records: &[(u64, u64, &'static str)]) -> Store {
        let open = || {
            Store::open(
                dir,
                Options::new(ClusterId(1), NodeId::new("p").unwrap(), SystemClock::handle()),
            )
            .unwrap()
        };
        open().switch_to_capture(CommitTs::new(1)).unwrap();
        let store = open();
        let mut fragments = Vec::new();
        for (commit_ts, start_ts, content) in records.iter().copied() {
            let ddl = content == "ddl";
            let bytes = Some(Bytes::from(content));
            let (ddl_query, prewrite_value) = if ddl { (bytes, None) } else { (None, bytes) };
            let payload = PrewriteBody { prewrite_value, ddl_query, ..PrewriteBody::default() }
                .encode_to_vec();
            fragments.extend(payload.chunks(3).zip(0..).map(|(piece, sequence)| Fragment {
                start_ts: StartTs::new(start_ts),
                commit_ts: CommitTs::new(commit_ts),
                schema_version: SchemaVersion(1),
                ddl,
                fake: false,
                sequence,
                last: 3 * (sequence as usize + 1) >= payload.len(),
                extra: Bytes::new(),
                payload: Bytes::copy_from_slice(piece),
            }));
        }
        store.capture_after(CommitTs::new(1)).unwrap().write(fragments, CommitTs::new(99)).unwrap();
        store
    }

    fn binlogs(store: &Store, after: u64, batch_bytes: usize) -> Vec<String> {
        let mut joiner = Joiner::new(store.safe_point(), CommitTs::new(after));
        let mut scan =
            store.scan(Range { after: joiner.scan_after, through: CommitTs::MAX }).unwrap();
        let mut binlogs = Vec::new();
        let mut payload = Vec::new();
        let mut announced = 0;
        while scan.complete_through() < store.watermark() {
            let batch = scan.next_batch(batch_bytes).unwrap();
            for SizedFragment { fragment, record_len } in joiner.join(batch, &scan).unwrap() {
                announced = if fragment.sequence == 0 { record_len } else { announced };
                payload.extend_from_slice(&fragment.payload);
                if fragment.last {
                    assert_eq!(payload.len() as u64, announced);
                    let body =
                        PrewriteBody::decode(Bytes::from(std::mem::take(&mut payload))).unwrap();
                    let content = body.prewrite_value.or(body.ddl_query).unwrap();
                    binlogs.push(format!(
                        "{} {}",
                        fragment.commit_ts,
                        String::from_utf8_lossy(&content)
                    ));
                }
            }
        }
        binlogs
    }

    #[test]
    fn commit_ts_rise_strictly_wherever_a_drainer_starts() {
        let dir = tempfile::tempdir().unwrap();
        let records = [
            (10, 2, "a"),
            (10, 3, "bbbbb"),
            (20, 2, "c"),
            (20, 3, "ddl"),
            (20, 4, "d"),
            (20, 5, "e"),
            (21, 2, "f"),
            (30, 2, "g"),
        ];
        let store = store_with(dir.path(), &records);
        let expected = ["10 abbbbb", "20 c", "21 ddl", "22 de", "23 f", "30 g"];
        for batch_bytes in [1, 200, 1 << 20] {
            for (skipped, after) in [0, 10, 20, 21, 22, 23].into_iter().enumerate() {
                assert_eq!(
                    binlogs(&store, after, batch_bytes),
                    expected[skipped..],
                    "after {after}"
                );
            }
        }
    }
}
