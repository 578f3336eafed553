//! A change feed message whose rows are decoded lazily. `cdcpb.proto` has the field numbers.
//!
//! The generated code would allocate a list of all rows, and increment the message's reference
//! count for each key and value. Most rows are commits and index entries, which are not retained,
//! so the capture instead decodes one row at a time and borrows its bytes.

use binlog_proto::cdcpb::event::{Event as Body, LogType, row::OpType};
use binlog_proto::cdcpb::{self, ChangeDataEvent, ResolvedTs};
use bytes::Bytes;
use prost::encoding::WireType::{LengthDelimited, Varint};
use prost::encoding::{DecodeContext, decode_key, decode_varint, skip_field};
use prost::{DecodeError, Message as _};

/// What a store sends: a [`ChangeDataEvent`].
#[derive(prost::Message)]
pub struct FeedMessage {
    #[prost(message, repeated, tag = "1")]
    pub(crate) events: Vec<Event>,
    /// The resolved timestamp of a set of regions.
    #[prost(message, optional, tag = "2")]
    pub resolved_ts: Option<ResolvedTs>,
}

/// Rows of a subscription, or the error that ends it.
#[derive(prost::Message)]
pub(crate) struct Event {
    #[prost(uint64, tag = "1")]
    pub(crate) region_id: u64,
    #[prost(uint64, tag = "7")]
    pub(crate) request_id: u64,
    /// An encoded `Entries`. Protocol buffers allow it to come in several parts.
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(crate) entries: Vec<Bytes>,
    #[prost(message, optional, boxed, tag = "5")]
    pub(crate) error: Option<Box<cdcpb::Error>>,
}

impl From<ChangeDataEvent> for FeedMessage {
    fn from(message: ChangeDataEvent) -> Self {
        let event = |cdcpb::Event { region_id, request_id, event: body }| {
            let mut event = Event { region_id, request_id, entries: Vec::new(), error: None };
            match body {
                Some(Body::Entries(entries)) => event.entries.push(entries.encode_to_vec().into()),
                Some(Body::Error(error)) => event.error = Some(Box::new(error)),
                None => {}
            }
            event
        };
        let events = message.events.into_iter().map(event).collect();
        FeedMessage { events, resolved_ts: message.resolved_ts }
    }
}

/// A prewrite, commit or rollback of a key, or the end of a scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Row<'a> {
    pub(crate) start_ts: u64,
    pub(crate) commit_ts: u64,
    /// TiKV sends empty rows with [`LogType::Unknown`].
    pub(crate) kind: LogType,
    pub(crate) operation: OpType,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) old_value: &'a [u8],
    /// See [`Images::generation`](crate::Images::generation). This is field 10 of
    /// <https://github.com/pingcap/kvproto/blob/release-8.5/proto/cdcpb.proto>. Our `cdcpb.proto`
    /// omits it, because a new field in the generated struct would break its users.
    pub(crate) generation: u64,
}

/// Why a row cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadRow {
    #[error("a row has the kind {kind} and the operation {operation}")]
    Unknown { kind: i32, operation: i32 },
    #[error("a field of a row has the wrong type or length")]
    Field,
    #[error(transparent)]
    Encoding(#[from] DecodeError),
}

/// Takes the first row from an encoded `Entries`.
pub(crate) fn next_row<'a>(entries: &mut &'a [u8]) -> Result<Option<Row<'a>>, BadRow> {
    while !entries.is_empty() {
        match decode_key(entries)? {
            (1, LengthDelimited) => return decode_row(take_bytes(entries)?).map(Some),
            (1, _) => return Err(BadRow::Field),
            (field, wire_type) => skip_field(wire_type, field, entries, DecodeContext::default())?,
        }
    }
    Ok(None)
}

fn decode_row(mut encoded: &[u8]) -> Result<Row<'_>, BadRow> {
    let input = &mut encoded;
    let mut row = Row::default();
    let mut kind = 0;
    let mut operation = 0;
    while !input.is_empty() {
        match decode_key(input)? {
            (1, Varint) => row.start_ts = decode_varint(input)?,
            (2, Varint) => row.commit_ts = decode_varint(input)?,
            (3, Varint) => kind = decode_varint(input)? as i32,
            (4, Varint) => operation = decode_varint(input)? as i32,
            (5, LengthDelimited) => row.key = take_bytes(input)?,
            (6, LengthDelimited) => row.value = take_bytes(input)?,
            (7, LengthDelimited) => row.old_value = take_bytes(input)?,
            (10, Varint) => row.generation = decode_varint(input)?,
            (1..=7, _) => return Err(BadRow::Field),
            (field, wire_type) => skip_field(wire_type, field, input, DecodeContext::default())?,
        }
    }
    match (LogType::try_from(kind), OpType::try_from(operation)) {
        (Ok(kind), Ok(operation)) => Ok(Row { kind, operation, ..row }),
        _ => Err(BadRow::Unknown { kind, operation }),
    }
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], BadRow> {
    let len = usize::try_from(decode_varint(input)?).map_err(|_| BadRow::Field)?;
    input.split_off(..len).ok_or(BadRow::Field)
}

#[cfg(test)]
mod tests {
    use binlog_proto::cdcpb::event::{Entries, Row as GeneratedRow};

    use super::*;

    fn assert_read_as_by_generated_code(mut encoded: &[u8]) {
        let generated = Entries::decode(encoded).ok();
        let expected: Option<Vec<Row<'_>>> = generated.as_ref().and_then(|generated| {
            let rows = generated.entries.iter().map(|row| {
                Some(Row {
                    start_ts: row.start_ts,
                    commit_ts: row.commit_ts,
                    kind: row.r#type.try_into().ok()?,
                    operation: row.op_type.try_into().ok()?,
                    key: &row.key,
                    value: &row.value,
                    old_value: &row.old_value,
                    generation: 0,
                })
            });
            rows.collect()
        });
        let rows = std::iter::from_fn(|| next_row(&mut encoded).transpose());
        let rows = rows.map(|row| row.map(|row| Row { generation: 0, ..row }));
        assert_eq!(rows.collect::<Result<Vec<_>, _>>().ok(), expected);
    }

    #[test]
    fn whole_cut_and_damaged_rows_are_read_as_by_the_generated_code() {
        let row = GeneratedRow {
            start_ts: 1 << 60,
            commit_ts: 7,
            r#type: LogType::Committed as i32,
            op_type: OpType::Put as i32,
            key: "key".into(),
            value: "new".into(),
            old_value: "old".into(),
        };
        let entries = vec![row.clone(), GeneratedRow::default(), row];
        let encoded = Entries { entries }.encode_to_vec();
        for at in 0..encoded.len() {
            assert_read_as_by_generated_code(&encoded[..at]);
            for byte in 0..=u8::MAX {
                let mut changed = encoded.clone();
                changed[at] = byte;
                assert_read_as_by_generated_code(&changed);
            }
        }
    }
}
