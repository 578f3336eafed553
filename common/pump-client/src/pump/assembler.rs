//! Reassembles a record from its fragments. Does no I/O.

use binlog_proto::store::Fragment;
use binlog_types::{CommitTs, RecordId, SchemaVersion, StartTs, Ts};
use bytes::{Bytes, BytesMut};

use crate::Record;

/// Collects the fragments of one record at a time.
#[derive(Debug, Default)]
pub(crate) struct Assembler {
    partial: Option<PartialRecord>,
}

#[derive(Debug)]
struct PartialRecord {
    start_ts: StartTs,
    commit_ts: CommitTs,
    schema_version: SchemaVersion,
    extra: Bytes,
    payload_fragments: Vec<Bytes>,
    next_sequence: u32,
}

impl Assembler {
    /// Adds a fragment. Returns the record if this was its last fragment. `previous` is the record
    /// before it.
    ///
    /// # Errors
    /// A text that says how the fragment breaks the protocol.
    pub(crate) fn add(
        &mut self,
        fragment: Fragment,
        previous: RecordId,
    ) -> Result<Option<Record>, String> {
        let start_ts = StartTs::new(fragment.start_ts);
        let commit_ts = CommitTs::new(fragment.commit_ts);
        let sequence = fragment.sequence;
        let mut partial = match self.partial.take() {
            None => {
                if sequence != 0 {
                    return Err(format!(
                        "transaction {start_ts} starts with fragment {sequence} instead of 0"
                    ));
                }
                let id = RecordId { commit_ts, start_ts };
                if id <= previous || commit_ts > CommitTs::MAX {
                    return Err(format!(
                        "the record at {id} is out of order: the one before it is at {previous}"
                    ));
                }
                if start_ts.ts() > commit_ts.ts() || start_ts.ts() == Ts::ZERO {
                    return Err(format!(
                        "start_ts {start_ts} is invalid for commit_ts {commit_ts}"
                    ));
                }
                let schema_version = SchemaVersion(fragment.schema_version);
                let extra = fragment.extra;
                PartialRecord {
                    start_ts,
                    commit_ts,
                    schema_version,
                    extra,
                    payload_fragments: Vec::new(),
                    next_sequence: 0,
                }
            }
            Some(partial) => {
                if (partial.start_ts, partial.commit_ts, partial.next_sequence)
                    != (start_ts, commit_ts, sequence)
                {
                    return Err(format!(
                        "expected fragment {} of transaction {}, found fragment {sequence} of \
                         transaction {start_ts}",
                        partial.next_sequence, partial.start_ts
                    ));
                }
                partial
            }
        };
        partial.payload_fragments.push(fragment.payload);
        partial.next_sequence = partial.next_sequence.checked_add(1).ok_or("too many fragments")?;
        if !fragment.last {
            self.partial = Some(partial);
            return Ok(None);
        }
        Ok(Some(Record {
            start_ts: partial.start_ts,
            commit_ts: partial.commit_ts,
            schema_version: partial.schema_version,
            extra: partial.extra,
            payload: join_fragments(partial.payload_fragments),
        }))
    }

    /// The length of the payload that is collected so far.
    pub(crate) fn payload_bytes(&self) -> usize {
        self.partial
            .as_ref()
            .map_or(0, |partial| partial.payload_fragments.iter().map(Bytes::len).sum())
    }

    /// Takes the payload that is collected so far. The finished record then contains only the later
    /// fragments.
    pub(crate) fn take_payload(&mut self) -> Vec<Bytes> {
        self.partial
            .as_mut()
            .map_or_else(Vec::new, |partial| std::mem::take(&mut partial.payload_fragments))
    }

    /// The commit_ts of the record that is not complete yet.
    pub(crate) fn unfinished_commit_ts(&self) -> Option<CommitTs> {
        self.partial.as_ref().map(|partial| partial.commit_ts)
    }
}

fn join_fragments(mut fragments: Vec<Bytes>) -> Bytes {
    if fragments.len() == 1 {
        return fragments.remove(0);
    }
    let mut payload = BytesMut::with_capacity(fragments.iter().map(Bytes::len).sum());
    for fragment in fragments {
        payload.extend_from_slice(&fragment);
    }
    payload.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fragment(commit_ts: u64, sequence: u32, last: bool, payload: &'static [u8]) -> Fragment {
        Fragment {
            commit_ts,
            start_ts: commit_ts - 1,
            sequence,
            last,
            payload: Bytes::from_static(payload),
            ..Fragment::default()
        }
    }

    #[test]
    fn fragments_are_joined_into_one_payload() {
        let mut assembler = Assembler::default();
        let after = RecordId::last_at(CommitTs::new(5));
        assert!(assembler.add(fragment(7, 0, false, b"ab"), after).unwrap().is_none());
        assert_eq!(assembler.unfinished_commit_ts(), Some(CommitTs::new(7)));
        assert!(assembler.add(fragment(7, 1, false, b""), after).unwrap().is_none());
        let record = assembler.add(fragment(7, 2, true, b"cd"), after).unwrap().unwrap();
        assert_eq!((&record.payload[..], record.commit_ts.raw()), (&b"abcd"[..], 7));
        assert_eq!(assembler.unfinished_commit_ts(), None);
    }

    #[test]
    fn missing_and_mixed_fragments_are_errors() {
        let after = RecordId::last_at(CommitTs::new(5));
        let first = || fragment(7, 0, false, b"ab");
        for second in
            [fragment(7, 2, true, b""), fragment(8, 1, true, b""), fragment(7, 0, true, b"")]
        {
            let mut assembler = Assembler::default();
            assembler.add(first(), after).unwrap();
            let error = assembler.add(second, after).unwrap_err();
            assert!(error.contains("expected fragment 1 of transaction 6"), "{error}");
        }
        for (bad, reason) in [
            (fragment(7, 1, true, b""), "starts with fragment 1 instead of 0"),
            (fragment(5, 0, true, b""), "is out of order"),
            (fragment(1, 0, true, b""), "is out of order"),
            (fragment(u64::MAX, 0, true, b""), "is out of order"),
        ] {
            let error = Assembler::default().add(bad, after).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
