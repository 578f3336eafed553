//! Splits a captured transaction into per-table mutations, and assembles a payload from such
//! mutations. It decodes no rows, and copies no large payload.
//!
//! A capture always encodes the `PrewriteBody` of a transaction in this layout:
//!
//! ```text
//! 5: { 1: schema version, 2: { 1: table id, rows }, 2: { … } }, 7: 0, 8: 0
//! ```

use std::io;
use std::sync::Arc;

use binlog_catalog::PayloadReader;
use binlog_types::{SchemaVersion, TableId, varint};
use bytes::Bytes;
use prost::encoding::{decode_varint, encoded_len_varint};

use crate::pump::spool::{LargePayload, MAX_WHOLE_BYTES, Payload};

/// The keys of the fields: their numbers and wire types.
const PREWRITE_VALUE: u8 = 5 << 3 | 2;
const MUTATION: u8 = 2 << 3 | 2;
const FIRST_NUMBER: u8 = 1 << 3;
const NO_DDL: [u8; 4] = [7 << 3, 0, 8 << 3, 0];
/// Two keys and two varints.
const MAX_HEAD_BYTES: usize = 22;

/// What kind of record a payload belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Rows(SchemaVersion),
    Notice(SchemaVersion),
    /// A DDL, or something that no capture writes.
    Other,
}

/// All rows that a transaction has for one table, with the key and the length of their field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mutation<'a> {
    pub(crate) table: TableId,
    pub(crate) len: u64,
    payload: Payload<'a>,
    offset: u64,
}

impl<'a> Mutation<'a> {
    /// None: the bytes are in a file.
    pub(crate) fn in_memory(&self) -> Option<&'a [u8]> {
        let Payload::Memory(bytes) = self.payload else { return None };
        bytes.get(self.offset as usize..(self.offset + self.len) as usize)
    }
}

/// The start of a message whose first field is a number.
struct Head {
    number: i64,
    /// The offset of the second field.
    rest: u64,
    end: u64,
}

impl Head {
    /// None: no such message is at `offset`, in a field with this key.
    fn read(payload: Payload<'_>, offset: u64, key: u8) -> io::Result<Option<Head>> {
        let mut buffer = [0; MAX_HEAD_BYTES];
        let len = (payload.len() - offset).min(MAX_HEAD_BYTES as u64);
        let buffer = &mut buffer[..len as usize];
        payload.read_at(offset, buffer)?;
        let offset_of = |unread: &[u8]| offset + len - unread.len() as u64;
        let parse = || {
            let mut unread = buffer.strip_prefix(&[key])?;
            let end = decode_varint(&mut unread).ok()?.checked_add(offset_of(unread))?;
            unread = unread.strip_prefix(&[FIRST_NUMBER])?;
            let number = decode_varint(&mut unread).ok()? as i64;
            Some(Head { number, rest: offset_of(unread), end })
        };
        Ok(parse().filter(|head| head.rest <= head.end && head.end <= payload.len()))
    }
}

/// Says what a payload is. If it has rows, appends its mutations to `out`.
pub(crate) fn split<'a>(payload: Payload<'a>, out: &mut Vec<Mutation<'a>>) -> io::Result<Content> {
    let Some(value) = Head::read(payload, 0, PREWRITE_VALUE)? else { return Ok(Content::Other) };
    let mut tail = [0; NO_DDL.len()];
    if payload.len() - value.end == tail.len() as u64 {
        payload.read_at(value.end, &mut tail)?;
    }
    if tail != NO_DDL {
        return Ok(Content::Other);
    }
    let version = SchemaVersion(value.number);
    let mut next_key = [0];
    payload.read_at(value.rest, &mut next_key)?;
    if next_key != [MUTATION] {
        return Ok(Content::Notice(version));
    }
    let earlier = out.len();
    let mut offset = value.rest;
    while offset < value.end {
        let head = Head::read(payload, offset, MUTATION)?.filter(|head| head.end <= value.end);
        let Some(Head { number, end, .. }) = head else {
            out.truncate(earlier);
            return Ok(Content::Other);
        };
        out.push(Mutation { table: TableId(number), len: end - offset, payload, offset });
        offset = end;
    }
    Ok(Content::Rows(version))
}

/// The result of [`assemble`].
#[derive(Debug)]
pub(crate) enum Assembled {
    Whole(Bytes),
    Large(LargePayload),
}

/// Makes the payload that a capture of just these tables would have written. With `may_be_large`,
/// it is large exactly if a reader of that capture would have spooled it.
pub(crate) fn assemble(
    version: SchemaVersion,
    mutations: &[Mutation<'_>],
    may_be_large: bool,
) -> io::Result<Assembled> {
    let rows_len: u64 = mutations.iter().map(|mutation| mutation.len).sum();
    let value_len = 1 + encoded_len_varint(version.0 as u64) as u64 + rows_len;
    let len = 1 + encoded_len_varint(value_len) + value_len as usize + NO_DDL.len();
    let is_large = may_be_large && len > MAX_WHOLE_BYTES;
    let mut out = Vec::with_capacity(if is_large { MAX_HEAD_BYTES } else { len });
    out.push(PREWRITE_VALUE);
    varint::put(&mut out, value_len);
    out.push(FIRST_NUMBER);
    varint::put(&mut out, version.0 as u64);
    if is_large {
        return Ok(Assembled::Large(Arc::new(Spliced::new(out.into(), mutations))));
    }
    for mutation in mutations {
        if let Some(bytes) = mutation.in_memory() {
            out.extend_from_slice(bytes);
        } else {
            let start = out.len();
            out.resize(start + mutation.len as usize, 0);
            mutation.payload.read_at(mutation.offset, &mut out[start..])?;
        }
    }
    out.extend_from_slice(&NO_DDL);
    Ok(Assembled::Whole(out.into()))
}

/// Removes tables from a large transaction. None: it has none of them, or no capture wrote it.
pub(crate) fn without_tables(
    payload: &LargePayload,
    is_unwanted: impl Fn(TableId) -> bool,
) -> io::Result<Option<Assembled>> {
    let mut mutations = Vec::new();
    let Content::Rows(version) = split(Payload::Large(payload), &mut mutations)? else {
        return Ok(None);
    };
    let count = mutations.len();
    mutations.retain(|mutation| !is_unwanted(mutation.table));
    (mutations.len() < count).then(|| assemble(version, &mutations, true)).transpose()
}

/// A payload that reads its pieces where they are.
#[derive(Debug, Default)]
struct Spliced {
    pieces: Vec<Piece>,
}

#[derive(Debug)]
struct Piece {
    /// The place in the spliced payload.
    start: u64,
    end: u64,
    source: Assembled,
    source_offset: u64,
}

impl Spliced {
    fn new(head: Bytes, mutations: &[Mutation<'_>]) -> Self {
        let mut spliced = Spliced::default();
        spliced.push(Payload::Memory(&head), 0, head.len() as u64);
        for mutation in mutations {
            spliced.push(mutation.payload, mutation.offset, mutation.len);
        }
        spliced.push(Payload::Memory(&Bytes::from_static(&NO_DDL)), 0, NO_DDL.len() as u64);
        spliced
    }

    fn push(&mut self, source: Payload<'_>, source_offset: u64, len: u64) {
        let source = match source {
            Payload::Memory(bytes) => Assembled::Whole(bytes.clone()),
            Payload::Large(large) => Assembled::Large(Arc::clone(large)),
        };
        let start = self.len();
        self.pieces.push(Piece { start, end: start + len, source, source_offset });
    }
}

impl PayloadReader for Spliced {
    fn len(&self) -> u64 {
        self.pieces.last().map_or(0, |piece| piece.end)
    }

    fn read_at(&self, mut offset: u64, mut out: &mut [u8]) -> io::Result<()> {
        let first = self.pieces.partition_point(|piece| piece.end <= offset);
        let mut pieces = self.pieces[first..].iter();
        while !out.is_empty() {
            let beyond_end = || io::Error::other("a read goes beyond the end of a transaction");
            let piece = pieces.next().ok_or_else(beyond_end)?;
            let source = match &piece.source {
                Assembled::Whole(bytes) => Payload::Memory(bytes),
                Assembled::Large(large) => Payload::Large(large),
            };
            let (now, later) = out.split_at_mut(out.len().min((piece.end - offset) as usize));
            source.read_at(piece.source_offset + offset - piece.start, now)?;
            offset = piece.end;
            out = later;
        }
        Ok(())
    }
}
