//! Encodes the messages of `PullBinlogs` from the store's fragments.
//!
//! `PullBinlogs` sends a transaction as one message, whatever its size. A transaction with several
//! fragments is streamed as it is read, first the length of the whole message and then fragment by
//! fragment, so at most one batch is in memory. Such a message is not compressed, because its
//! compressed length would have to be known in advance.

use std::collections::VecDeque;
use std::io::Write as _;

use binlog_proto::binlog::BinlogType;
use binlog_proto::{Envelope, PrewriteBody, decode_extra};
use binlog_storage::Scan;
use binlog_types::{CommitTs, Fragment};
use bytes::{BufMut, Bytes, BytesMut};
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message;
use tonic::Status;

use super::joiner::{Joiner, SizedFragment};
use crate::serving::grpc::reader::ReadError;

/// The size of gRPC's prefix: a flag and the length of the message.
const PREFIX_BYTES: usize = 5;
/// About how many bytes a message has in addition to its body and key.
const ENVELOPE_BYTES: usize = 64;

/// Encodes messages, and remembers the one that is not complete yet.
#[derive(Debug)]
pub(super) struct MessageEncoder {
    gzip: bool,
    /// Set if the store has captured records.
    joiner: Option<Joiner>,
    unfinished: Option<PartialMessage>,
    /// The commit_ts of the last record that was encoded.
    last_commit_ts: CommitTs,
}

/// A message whose start is already encoded.
#[derive(Debug)]
struct PartialMessage {
    /// How many bytes of the body are still to come.
    remaining: u64,
    /// The bytes after the body.
    tail: Vec<u8>,
}

/// The next bytes to send.
#[derive(Debug, Default)]
pub(super) struct Encoded {
    pub(super) chunks: VecDeque<Bytes>,
    /// The commit_ts of the last record whose message has begun.
    pub(super) last_commit_ts: Option<CommitTs>,
    /// The error that ends the stream after these chunks.
    pub(super) error: Option<ReadError>,
    /// Whether the range is read completely.
    pub(super) is_range_complete: bool,
}

impl MessageEncoder {
    /// Creates an encoder. With `gzip`, it compresses messages with a single fragment.
    pub(super) fn new(gzip: bool, joiner: Option<Joiner>) -> Self {
        MessageEncoder { gzip, joiner, unfinished: None, last_commit_ts: CommitTs::ZERO }
    }

    /// Whether the last chunk ended in the middle of a message.
    pub(super) fn is_unfinished(&self) -> bool {
        self.unfinished.is_some()
    }

    /// Reads the next fragments, about `max_bytes`, and encodes them.
    pub(super) fn read(&mut self, scan: &mut Scan, max_bytes: usize) -> Encoded {
        let mut encoded = Encoded::default();
        let fragments = match scan.next_batch(max_bytes) {
            Ok(fragments) => fragments,
            Err(error) => return Encoded { error: Some(error.into()), ..encoded },
        };
        encoded.is_range_complete = fragments.is_empty();
        let fragments = match self.with_lengths(fragments, scan) {
            Ok(fragments) => fragments,
            Err(error) => return Encoded { error: Some(error), ..encoded },
        };
        let size = |fragment: &Fragment| {
            PREFIX_BYTES + ENVELOPE_BYTES + fragment.extra.len() + fragment.payload.len()
        };
        let whole_records =
            fragments.iter().map(|sized| &sized.fragment).filter(|f| is_single_fragment(f));
        let mut buffer = BytesMut::with_capacity(whole_records.map(size).sum());
        for SizedFragment { fragment, record_len } in fragments {
            self.warn_if_skipped(&fragment);
            encoded.last_commit_ts = Some(fragment.commit_ts);
            let appended = if is_single_fragment(&fragment) {
                self.append_record(&fragment, &mut buffer)
            } else {
                self.append_fragment(fragment, record_len, &mut buffer, &mut encoded.chunks)
            };
            if let Err(error) = appended {
                encoded.error = Some(error);
                break;
            }
        }
        if !buffer.is_empty() {
            encoded.chunks.push_back(buffer.freeze());
        }
        encoded
    }

    fn with_lengths(
        &mut self,
        fragments: Vec<Fragment>,
        scan: &Scan,
    ) -> Result<Vec<SizedFragment>, ReadError> {
        if let Some(joiner) = &mut self.joiner {
            return joiner.join(fragments, scan);
        }
        let with_length = |fragment: Fragment| {
            let record_len = if fragment.sequence == 0 { scan.payload_len(&fragment)? } else { 0 };
            Ok(SizedFragment { fragment, record_len })
        };
        fragments.into_iter().map(with_length).collect()
    }

    /// Warns about a second record with the same commit_ts, which a Go drainer skips as a
    /// duplicate.
    fn warn_if_skipped(&mut self, fragment: &Fragment) {
        let Fragment { commit_ts, start_ts, .. } = *fragment;
        if fragment.sequence == 0 && !fragment.fake && commit_ts == self.last_commit_ts {
            tracing::warn!(
                %commit_ts, %start_ts,
                "a drainer of the Go implementation will skip this transaction, because another \
                 one has the same commit_ts; upgrade the drainer"
            );
        }
        self.last_commit_ts = commit_ts;
    }

    /// Encodes a fake binlog. It has no transaction, but tells the drainer that it has received all
    /// transactions up to `commit_ts`.
    pub(super) fn encode_fake(&self, commit_ts: CommitTs) -> Result<Bytes, Status> {
        let mut out = BytesMut::new();
        self.append_fake(commit_ts, &mut out)?;
        Ok(out.freeze())
    }

    fn append_fake(&self, commit_ts: CommitTs, out: &mut BytesMut) -> Result<(), Status> {
        let body = PrewriteBody::default().encode_to_vec();
        let ts = commit_ts.as_i64();
        self.append_message(
            &Envelope::new(BinlogType::Rollback, ts, ts, None, body.len() as u64),
            &body,
            out,
        )
    }

    fn append_record(&self, record: &Fragment, out: &mut BytesMut) -> Result<(), ReadError> {
        if record.fake {
            return Ok(self.append_fake(record.commit_ts, out)?);
        }
        let envelope = encode_envelope(record, record.payload.len() as u64)?;
        Ok(self.append_message(&envelope, &record.payload, out)?)
    }

    fn append_message(
        &self,
        envelope: &Envelope,
        body: &[u8],
        out: &mut BytesMut,
    ) -> Result<(), Status> {
        let parts = [&envelope.head, body, &envelope.tail];
        let start = out.len();
        out.put_bytes(0, PREFIX_BYTES);
        if self.gzip {
            let mut gzip_encoder = GzEncoder::new((&mut *out).writer(), Compression::default());
            parts
                .iter()
                .try_for_each(|part| gzip_encoder.write_all(part))
                .and_then(|()| gzip_encoder.finish().map(drop))
                .map_err(|error| Status::internal(format!("cannot compress a binlog: {error}")))?;
        } else {
            for part in parts {
                out.put_slice(part);
            }
        }
        let length = (out.len() - start - PREFIX_BYTES) as u64;
        out[start..start + PREFIX_BYTES].copy_from_slice(&encode_prefix(self.gzip, length)?);
        Ok(())
    }

    /// Encodes one fragment of a record that has several.
    fn append_fragment(
        &mut self,
        fragment: Fragment,
        record_len: u64,
        buffer: &mut BytesMut,
        chunks: &mut VecDeque<Bytes>,
    ) -> Result<(), ReadError> {
        if fragment.sequence == 0 {
            let remaining = record_len;
            let Envelope { head, tail } = encode_envelope(&fragment, remaining)?;
            buffer.put_slice(&encode_prefix(
                false,
                head.len() as u64 + remaining + tail.len() as u64,
            )?);
            buffer.put_slice(&head);
            self.unfinished = Some(PartialMessage { remaining, tail });
        }
        let Fragment { commit_ts, last, payload, .. } = fragment;
        let mismatch = || {
            Status::data_loss(format!(
                "record at commit_ts {commit_ts} is corrupt: its fragments do not have the length \
                 that it announces"
            ))
        };
        let unfinished = self.unfinished.as_mut().ok_or_else(mismatch)?;
        unfinished.remaining =
            unfinished.remaining.checked_sub(payload.len() as u64).ok_or_else(mismatch)?;
        if last != (unfinished.remaining == 0) {
            return Err(mismatch().into());
        }
        if !buffer.is_empty() {
            chunks.push_back(buffer.split().freeze());
        }
        if !payload.is_empty() {
            chunks.push_back(payload);
        }
        if last && let Some(PartialMessage { tail, .. }) = self.unfinished.take() {
            buffer.put_slice(&tail);
        }
        Ok(())
    }
}

fn is_single_fragment(fragment: &Fragment) -> bool {
    fragment.sequence == 0 && fragment.last
}

/// Encodes the parts of a message before and after the record's body.
fn encode_envelope(first_fragment: &Fragment, body_len: u64) -> Result<Envelope, Status> {
    let Fragment { start_ts, commit_ts, extra, .. } = first_fragment;
    let key = decode_extra(extra)
        .map_err(|error| Status::data_loss(format!("record at commit_ts {commit_ts}: {error}")))?;
    Ok(Envelope::new(BinlogType::Commit, start_ts.as_i64(), commit_ts.as_i64(), key, body_len))
}

/// Encodes gRPC's prefix of a message: whether it is compressed, and its length.
fn encode_prefix(compressed: bool, length: u64) -> Result<[u8; PREFIX_BYTES], Status> {
    let length = u32::try_from(length).map_err(|_| {
        Status::resource_exhausted(format!(
            "the next transaction has {length} bytes, but a drainer of the Go implementation \
             can receive at most 4 GiB at once; upgrade the drainer, which then has no such limit"
        ))
    })?;
    let [a, b, c, d] = length.to_be_bytes();
    Ok([u8::from(compressed), a, b, c, d])
}

#[cfg(test)]
mod tests {
    use binlog_types::{SchemaVersion, StartTs};

    use super::*;

    #[test]
    fn a_record_and_a_fake_are_the_originals() {
        let record = Fragment {
            start_ts: StartTs::new(5),
            commit_ts: CommitTs::new(7),
            schema_version: SchemaVersion(1),
            ddl: false,
            fake: false,
            sequence: 0,
            last: true,
            extra: binlog_proto::encode_extra(Some(b"k")),
            payload: Bytes::from_static(&[0x38, 0, 0x40, 0]),
        };
        let encoder = MessageEncoder::new(false, None);
        let mut out = BytesMut::new();
        encoder.append_record(&record, &mut out).unwrap();
        let binlog = [0x08, 1, 0x10, 5, 0x18, 7, 0x22, 1, b'k', 0x38, 0, 0x40, 0];
        let expected = [
            &[0, 0, 0, 0, 25, 0x0a, 23, 0x0a, 0, 0x12, 13][..],
            &binlog,
            &[0x22, 4, 0x08, 5, 0x10, 7],
        ];
        assert_eq!(out, expected.concat());
        let fake = encoder.encode_fake(CommitTs::new(5)).unwrap();
        let binlog = [0x08, 2, 0x10, 5, 0x18, 5, 0x38, 0, 0x40, 0];
        let expected = [
            &[0, 0, 0, 0, 22, 0x0a, 20, 0x0a, 0, 0x12, 10][..],
            &binlog,
            &[0x22, 4, 0x08, 5, 0x10, 5],
        ];
        assert_eq!(fake, expected.concat());
    }
}
