//! Extracts the body of a prewrite binlog for storage, and builds `PullBinlogs` responses around a
//! stored body.
//!
//! A response is byte-for-byte what the Go pump sends: a commit binlog that carries the prewrite's
//! data. Fields are written in order, and numeric fields are written even if they are 0:
//!
//! ```text
//! built for each response   08 01 | 10 start_ts | 18 commit_ts | [22 prewrite_key of the commit]
//! copied from the store     [2a prewrite_value] [32 ddl_query] 38 ddl_job_id 40 ddl_schema_state
//! ```

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{encode_varint, encoded_len_varint};

use crate::binlog::{Binlog, BinlogType, Entity, Meta, Pos, PrewriteValue};

/// Fields 5 to 8 of a prewrite binlog: its data, without its timestamps and key.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PrewriteBody {
    /// An encoded `PrewriteValue`; `None` for DDL.
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub prewrite_value: Option<Bytes>,
    /// The statement of a DDL.
    #[prost(bytes = "bytes", optional, tag = "6")]
    pub ddl_query: Option<Bytes>,
    /// The ID of the DDL job; 0 for rows.
    #[prost(int64, required, tag = "7")]
    pub ddl_job_id: i64,
    /// The schema state that the DDL's object has reached.
    #[prost(int32, required, tag = "8")]
    pub ddl_schema_state: i32,
}

impl PrewriteBody {
    /// The schema version of the rows; 0 if there are none. Does not decode the rows.
    ///
    /// # Errors
    /// If `prewrite_value` is not a `PrewriteValue`.
    pub fn schema_version(&self) -> Result<i64, prost::DecodeError> {
        let Some(value) = &self.prewrite_value else { return Ok(0) };
        // TiDB writes field 1 first. If another field comes first, decode the whole value.
        match value.split_first() {
            None => Ok(0),
            Some((0x08, rest)) => Ok(prost::encoding::decode_varint(&mut &*rest)? as i64),
            Some(_) => Ok(PrewriteValue::decode(value.clone())?.schema_version),
        }
    }
}

/// The data of a prewrite binlog.
///
/// # Examples
/// ```
/// use binlog_proto::binlog::Binlog;
/// use binlog_proto::{PrewriteBody, prewrite_body};
/// use prost::Message;
///
/// let query = Some("DROP TABLE t".into());
/// let prewrite = Binlog { start_ts: 100, ddl_query: query, ddl_job_id: 7, ..Binlog::default() };
///
/// // A pump stores these bytes, and returns them as the payload of a record.
/// let payload = prewrite_body(&prewrite).encode_to_vec();
/// assert_eq!(PrewriteBody::decode(payload.as_slice())?.ddl_job_id, 7);
/// # Ok::<(), prost::DecodeError>(())
/// ```
pub fn prewrite_body(binlog: &Binlog) -> PrewriteBody {
    PrewriteBody {
        prewrite_value: binlog.prewrite_value.clone(),
        ddl_query: binlog.ddl_query.clone(),
        ddl_job_id: binlog.ddl_job_id,
        ddl_schema_state: binlog.ddl_schema_state,
    }
}

/// A `PullBinlogs` response without the prewrite's body. This lets the sender stream the body,
/// instead of holding all of it in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The bytes before the body.
    pub head: Vec<u8>,
    /// The bytes after the body.
    pub tail: Vec<u8>,
}

impl Envelope {
    /// Builds the envelope for a body of `body_len` bytes. `prewrite_key` is from the commit
    /// binlog.
    pub fn new(
        binlog_type: BinlogType,
        start_ts: i64,
        commit_ts: i64,
        prewrite_key: Option<&[u8]>,
        body_len: u64,
    ) -> Self {
        let mut binlog_head = vec![0x08, binlog_type as u8, 0x10];
        encode_varint(start_ts as u64, &mut binlog_head);
        binlog_head.push(0x18);
        encode_varint(commit_ts as u64, &mut binlog_head);
        if let Some(key) = prewrite_key {
            binlog_head.push(0x22);
            encode_varint(key.len() as u64, &mut binlog_head);
            binlog_head.extend_from_slice(key);
        }
        // The Go pump always sends an empty position.
        let position = Entity { pos: Some(Pos::default()), ..Entity::default() }.encode_to_vec();
        let tail = Entity { meta: Some(Meta { start_ts, commit_ts }), ..Entity::default() }
            .encode_to_vec();
        let payload_len = binlog_head.len() as u64 + body_len;
        let payload_field_len = 1 + encoded_len_varint(payload_len) as u64 + payload_len;
        let mut head = Vec::with_capacity(32 + binlog_head.len());
        // Field 1 of the response is the entity. Field 2 of the entity is the payload.
        head.push(0x0a);
        encode_varint(position.len() as u64 + payload_field_len + tail.len() as u64, &mut head);
        head.extend_from_slice(&position);
        head.push(0x12);
        encode_varint(payload_len, &mut head);
        head.extend_from_slice(&binlog_head);
        Envelope { head, tail }
    }
}

/// Encodes the `prewrite_key` of a commit binlog, for the field `extra` of a stored record. The
/// result is empty if there is no key, and has one byte if the key is empty.
pub fn encode_extra(prewrite_key: Option<&[u8]>) -> Bytes {
    match prewrite_key {
        None => Bytes::new(),
        Some(key) => {
            let mut extra = BytesMut::with_capacity(1 + key.len());
            extra.put_u8(KEY_FOLLOWS);
            extra.put_slice(key);
            extra.freeze()
        }
    }
}

/// Decodes the output of [`encode_extra`]: the `prewrite_key` for [`Envelope::new`].
///
/// # Errors
/// If a newer version has written the bytes.
pub fn decode_extra(extra: &[u8]) -> Result<Option<&[u8]>, UnknownExtra> {
    match extra.split_first() {
        None => Ok(None),
        Some((&KEY_FOLLOWS, key)) => Ok(Some(key)),
        Some((&first_byte, _)) => Err(UnknownExtra(first_byte)),
    }
}

/// The first byte of a record's `extra` field, if the field holds a key.
const KEY_FOLLOWS: u8 = 1;

/// The extra bytes of a record were written by a newer release. Contains their first byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a newer version has written this record: its extra bytes start with {0}; upgrade this program"
)]
pub struct UnknownExtra(pub u8);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binlog::PullBinlogResp;

    fn sample() -> Binlog {
        Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: 7,
            commit_ts: 0,
            prewrite_key: Some(Bytes::from_static(b"primary")),
            prewrite_value: Some(
                PrewriteValue { schema_version: 42, mutations: vec![] }.encode_to_vec().into(),
            ),
            ddl_query: None,
            ddl_job_id: 0,
            ddl_schema_state: 0,
        }
    }

    /// The response that [`Envelope`] builds.
    fn enclosed(tp: BinlogType, binlog: &Binlog, body: &[u8]) -> Vec<u8> {
        let key = binlog.prewrite_key.as_deref();
        let Envelope { head, tail } =
            Envelope::new(tp, binlog.start_ts, binlog.commit_ts, key, body.len() as u64);
        [&head, body, &tail].concat()
    }

    /// The response that the original encodes.
    fn answer(binlog: &Binlog) -> Vec<u8> {
        let entity = Entity {
            pos: Some(Pos::default()),
            payload: binlog.encode_to_vec().into(),
            meta: Some(Meta { start_ts: binlog.start_ts, commit_ts: binlog.commit_ts }),
            ..Entity::default()
        };
        PullBinlogResp { entity: Some(entity) }.encode_to_vec()
    }

    #[test]
    fn the_response_equals_that_of_the_original() {
        for key in [None, Some(Bytes::from_static(b"k")), Some(Bytes::new())] {
            let p = sample();
            let joined = Binlog {
                tp: BinlogType::Commit as i32,
                commit_ts: 454_044_713_247_703_041,
                prewrite_key: key,
                ..p.clone()
            };
            let body = prewrite_body(&p).encode_to_vec();
            assert_eq!(enclosed(BinlogType::Commit, &joined, &body), answer(&joined));
        }
    }

    #[test]
    fn missing_and_empty_keys_stay_different() {
        for key in [None, Some(&b""[..]), Some(b"key")] {
            assert_eq!(decode_extra(&encode_extra(key)), Ok(key));
        }
        assert_eq!(decode_extra(&[9, 1]), Err(UnknownExtra(9)));
    }

    #[test]
    fn zeros_are_written_as_in_the_original() {
        let fake = Binlog {
            tp: BinlogType::Rollback as i32,
            start_ts: 5,
            commit_ts: 5,
            ..Binlog::default()
        };
        assert_eq!(fake.encode_to_vec(), [0x08, 2, 0x10, 5, 0x18, 5, 0x38, 0, 0x40, 0]);
        let body = PrewriteBody::default().encode_to_vec();
        assert_eq!(enclosed(BinlogType::Rollback, &fake, &body), answer(&fake));
    }

    #[test]
    fn the_schema_version_is_read_without_decoding_the_rows() {
        assert_eq!(prewrite_body(&sample()).schema_version().unwrap(), 42);
        assert_eq!(PrewriteBody::default().schema_version().unwrap(), 0);
        let torn = PrewriteBody {
            prewrite_value: Some(Bytes::from_static(&[0x08])),
            ..PrewriteBody::default()
        };
        let error = torn.schema_version().unwrap_err().to_string();
        assert!(error.contains("invalid varint"), "{error}");
    }
}
