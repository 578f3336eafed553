//! Converts TiDB's `binlog.Binlog` messages into writes of the store.

use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_proto::{PrewriteBody, encode_extra, prewrite_body};
use binlog_storage::{Commit, Prewrite, Write};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};
use bytes::Bytes;
use prost::Message;

use super::malformed::decode_error;

/// The content of a `WriteBinlog` request.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Request {
    /// An all-zero binlog, with which TiDB checks whether the pump works. Nothing is stored, but
    /// the request fails if a prewrite would fail.
    Ping,
    /// A prewrite. Only an online pump accepts it.
    Prewrite(Prewrite),
    /// Any other binlog. The pump accepts it in every state.
    Outcome(OutcomeWrite),
}

/// A write other than a prewrite.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct OutcomeWrite {
    /// The write for the store.
    pub(super) write: Write,
    /// The job of a committed DDL. The schema follower looks for it.
    pub(super) ddl_job: Option<JobId>,
}

/// Why a request contains no valid binlog.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidBinlog {
    /// The payload does not decode as a binlog. If the Go implementation also rejects it, we use
    /// its error message.
    #[error("{0}")]
    Undecodable(String),
    /// A type that does not exist.
    #[error("unknown binlog type {0}")]
    UnknownType(i32),
    /// A combination of timestamps that is impossible.
    #[error("impossible timestamps in a {0} binlog: start_ts {1}, commit_ts {2}")]
    Timestamps(&'static str, i64, i64),
}

impl Request {
    /// Decodes a request. The rows of a prewrite are usually not copied.
    pub(super) fn decode(payload: Bytes) -> Result<Self, InvalidBinlog> {
        let undecodable = |error: prost::DecodeError| {
            InvalidBinlog::Undecodable(
                decode_error(&payload).unwrap_or_else(|| format!("proto: {error}")),
            )
        };
        let binlog = Binlog::decode(payload.clone()).map_err(undecodable)?;
        let tp =
            BinlogType::try_from(binlog.tp).map_err(|_| InvalidBinlog::UnknownType(binlog.tp))?;
        let start = binlog.start_ts;
        let commit = binlog.commit_ts;
        let bad_timestamps =
            |binlog_type| Err(InvalidBinlog::Timestamps(binlog_type, start, commit));
        if start == 0 && commit == 0 {
            return Ok(match tp {
                BinlogType::Prewrite => Request::Ping,
                // TiDB never sends such binlogs. Ignore them, as the Go implementation does.
                _ => Request::Outcome(OutcomeWrite {
                    write: Write::Rollback(StartTs::ZERO),
                    ddl_job: None,
                }),
            });
        }
        if start <= 0 || commit < 0 {
            return bad_timestamps(tp.as_str_name());
        }
        let start_ts = StartTs::new(start as u64);
        match tp {
            BinlogType::Prewrite => {
                to_prewrite(&binlog, start_ts, &payload).map(Request::Prewrite).map_err(undecodable)
            }
            BinlogType::Rollback if commit == start => {
                Ok(outcome(Write::Fake(CommitTs::new(commit as u64)), None))
            }
            BinlogType::Rollback => Ok(outcome(Write::Rollback(start_ts), None)),
            // TiDB no longer sends `PreDdl` and `PostDdl`. They are stored as commits.
            BinlogType::Commit | BinlogType::PreDdl | BinlogType::PostDdl if commit > start => {
                let extra = encode_extra(binlog.prewrite_key.as_deref());
                let write = Write::Commit(Commit {
                    start_ts,
                    commit_ts: CommitTs::new(commit as u64),
                    extra,
                });
                Ok(outcome(write, (binlog.ddl_job_id > 0).then_some(JobId(binlog.ddl_job_id))))
            }
            BinlogType::Commit | BinlogType::PreDdl | BinlogType::PostDdl => {
                bad_timestamps(tp.as_str_name())
            }
        }
    }
}

fn outcome(write: Write, ddl_job: Option<JobId>) -> Request {
    Request::Outcome(OutcomeWrite { write, ddl_job })
}

fn to_prewrite(
    binlog: &Binlog,
    start_ts: StartTs,
    request: &Bytes,
) -> Result<Prewrite, prost::DecodeError> {
    let body = prewrite_body(binlog);
    // A slice keeps the whole request in memory, but the store's cache counts only the body.
    let is_mostly_body = 2 * body.encoded_len() >= request.len();
    let slice = if is_mostly_body { slice_of_request(&body, request) } else { None };
    Ok(Prewrite {
        start_ts,
        schema_version: SchemaVersion(body.schema_version()?),
        ddl: binlog.ddl_job_id > 0,
        key: binlog.prewrite_key.clone().unwrap_or_default(),
        payload: slice.unwrap_or_else(|| body.encode_to_vec().into()),
    })
}

/// Returns the body as a slice of the request. Returns `None` unless the body's fields are
/// contiguous, in order and at the end of the request, as TiDB's encoder writes them.
fn slice_of_request(body: &PrewriteBody, request: &Bytes) -> Option<Bytes> {
    let value = body.prewrite_value.as_ref()?;
    let without_value =
        PrewriteBody { prewrite_value: Some(Bytes::new()), ..body.clone() }.encode_to_vec();
    // The bytes after the value's tag and length.
    let suffix = without_value.get(2..)?;
    let mut prefix = vec![without_value[0]];
    prost::encoding::encode_varint(value.len() as u64, &mut prefix);
    let body_start = request.len().checked_sub(prefix.len() + value.len() + suffix.len())?;
    let value_start = body_start + prefix.len();
    // The decoder has made the value a slice of the request, so comparing the addresses is enough.
    let in_place = request[value_start..].as_ptr() == value.as_ptr();
    let fits = request[body_start..].starts_with(&prefix)
        && request[value_start + value.len()..] == *suffix;
    (in_place && fits).then(|| request.slice(body_start..))
}

#[cfg(test)]
mod tests {
    use binlog_proto::binlog::PrewriteValue;

    use super::*;

    fn binlog(tp: BinlogType, start_ts: i64, commit_ts: i64) -> Binlog {
        Binlog { tp: tp as i32, start_ts, commit_ts, ..Binlog::default() }
    }

    fn decode(binlog: &Binlog) -> Result<Request, InvalidBinlog> {
        Request::decode(binlog.encode_to_vec().into())
    }

    #[test]
    fn an_empty_payload_is_a_ping() {
        assert_eq!(Request::decode(Bytes::new()).unwrap(), Request::Ping);
        assert_eq!(decode(&Binlog::default()).unwrap(), Request::Ping);
    }

    #[test]
    fn a_prewrite_keeps_its_body_and_version() {
        let value = PrewriteValue { schema_version: 42, mutations: vec![] }.encode_to_vec();
        let sent = Binlog {
            prewrite_key: Some(Bytes::from_static(b"k")),
            prewrite_value: Some(value.into()),
            ..binlog(BinlogType::Prewrite, 5, 0)
        };
        let Request::Prewrite(prewrite) = decode(&sent).unwrap() else { panic!("not a prewrite") };
        assert_eq!(
            (prewrite.start_ts, prewrite.schema_version, prewrite.ddl),
            (StartTs::new(5), SchemaVersion(42), false)
        );
        assert_eq!(prewrite.key, &b"k"[..]);
        assert_eq!(prewrite.payload, prewrite_body(&sent).encode_to_vec());
    }

    #[test]
    fn a_large_body_is_copied_only_if_its_fields_are_out_of_order() {
        let value = PrewriteValue { schema_version: 42, mutations: vec![] }.encode_to_vec();
        let value = [value, vec![0; 1000]].concat();
        let sent =
            Binlog { prewrite_value: Some(value.into()), ..binlog(BinlogType::Prewrite, 5, 0) };
        let expected = prewrite_body(&sent).encode_to_vec();
        let bytes = Bytes::from(sent.encode_to_vec());
        let decode = |bytes: &Bytes| match Request::decode(bytes.clone()) {
            Ok(Request::Prewrite(prewrite)) => prewrite.payload,
            other => panic!("{other:?}"),
        };
        let plain = decode(&bytes);
        assert_eq!(plain, expected);
        assert_eq!(plain.as_ptr(), bytes[bytes.len() - plain.len()..].as_ptr());
        // Another encoder may write field 7 first.
        let tail = bytes.len() - 4;
        let reordered =
            Bytes::from([&bytes[tail..tail + 2], &bytes[..tail], &bytes[tail + 2..]].concat());
        assert_eq!(decode(&reordered), expected);
    }

    #[test]
    fn a_small_body_does_not_keep_a_long_key_in_memory() {
        let sent = Binlog {
            prewrite_key: Some(vec![0; 1000].into()),
            prewrite_value: Some(PrewriteValue::default().encode_to_vec().into()),
            ..binlog(BinlogType::Prewrite, 5, 0)
        };
        let bytes = Bytes::from(sent.encode_to_vec());
        let Ok(Request::Prewrite(prewrite)) = Request::decode(bytes.clone()) else {
            panic!("not a prewrite")
        };
        assert!(!bytes.as_ptr_range().contains(&prewrite.payload.as_ptr()));
    }

    #[test]
    fn outcomes_by_type() {
        let commit = Write::Commit(Commit {
            start_ts: StartTs::new(5),
            commit_ts: CommitTs::new(7),
            extra: Bytes::new(),
        });
        for (sent, write) in [
            (binlog(BinlogType::Commit, 5, 7), commit.clone()),
            (binlog(BinlogType::PostDdl, 5, 7), commit),
            (binlog(BinlogType::Rollback, 5, 0), Write::Rollback(StartTs::new(5))),
            (binlog(BinlogType::Rollback, 5, 5), Write::Fake(CommitTs::new(5))),
        ] {
            assert_eq!(
                decode(&sent).unwrap(),
                Request::Outcome(OutcomeWrite { write, ddl_job: None })
            );
        }
    }

    #[test]
    fn invalid_binlogs_are_refused() {
        let refused =
            |bytes: &'static [u8]| Request::decode(Bytes::from_static(bytes)).unwrap_err();
        assert!(matches!(refused(&[0xff; 3]), InvalidBinlog::Undecodable(_)));
        assert_eq!(refused(&[0xff; 3]).to_string(), "unexpected EOF");
        // The original does not look into this value, so it finds no error there.
        let inside = refused(&[0x08, 0, 0x10, 1, 0x2a, 1, 0xff]).to_string();
        assert!(inside.starts_with("proto: "), "{inside}");
        assert!(matches!(
            decode(&Binlog { tp: 9, start_ts: 1, ..Binlog::default() }),
            Err(InvalidBinlog::UnknownType(9))
        ));
        for (start, commit) in [(5, 5), (5, 4), (0, 5), (-1, 5), (5, -7)] {
            assert!(
                matches!(
                    decode(&binlog(BinlogType::Commit, start, commit)),
                    Err(InvalidBinlog::Timestamps(..))
                ),
                "{start} {commit}"
            );
        }
    }
}
