//! Splits the payload of a large record into smaller payloads. Each part repeats the leading
//! fields, and has some of the rows.

use std::io::{self, BufReader, Read};

use binlog_types::varint;
use bytes::{Buf as _, Bytes};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};

use crate::files::encode::BINLOG_DML_DATA;
use crate::files::record::Payload;
use crate::files::record_details::RecordDetails;

/// A part ends with the row that takes it to this size.
const PART_BYTES: usize = 4 << 20;

const VARINT: u64 = WireType::Varint as u64;
const LENGTH_DELIMITED: u64 = WireType::LengthDelimited as u64;
const ROWS_KEY: u64 = (BINLOG_DML_DATA as u64) << 3 | LENGTH_DELIMITED;

/// The parts of a payload. The same payload always has the same parts.
pub(crate) enum Splitter {
    Small(Option<Bytes>),
    Large(Fields),
}

/// Reads a payload field by field.
pub(crate) struct Fields {
    from: io::Take<BufReader<Box<dyn Read + Send>>>,
    /// The encoded varint fields before the first row, such as the commit_ts. Each part repeats
    /// them.
    head: Vec<u8>,
    /// The value that `from.limit()` has at the end of the current list of rows. It is `None`
    /// before the first list.
    rows_end: Option<u64>,
}

impl Splitter {
    pub(crate) fn new(Payload { buffered, spooled }: Payload) -> Self {
        if spooled.is_empty() && buffered.len() <= PART_BYTES {
            return Splitter::Small(Some(buffered));
        }
        let len = buffered.len() as u64 + spooled.len();
        let from: Box<dyn Read + Send> = Box::new(Read::chain(buffered.reader(), spooled));
        let from = BufReader::with_capacity(1 << 16, from).take(len);
        Splitter::Large(Fields { from, head: Vec::new(), rows_end: None })
    }

    /// The next part; `None` after the last one.
    pub(crate) fn next_part(&mut self) -> io::Result<Option<Bytes>> {
        match self {
            Splitter::Small(payload) => Ok(payload.take()),
            Splitter::Large(fields) if fields.from.limit() == 0 => Ok(None),
            Splitter::Large(fields) => fields.read_part().map(Some),
        }
    }
}

impl Fields {
    fn read_part(&mut self) -> io::Result<Bytes> {
        let mut part = self.head.clone();
        let mut field = Vec::new();
        let mut has_rows = false;
        while self.from.limit() > 0 {
            let is_row = self.rows_end.is_some_and(|end| self.from.limit() > end);
            if is_row && has_rows && part.len() >= PART_BYTES {
                part.extend(
                    RecordDetails { is_continued: true, ..RecordDetails::default() }
                        .encode_to_vec(),
                );
                break;
            }
            let key = self.read_varint()?;
            if key == ROWS_KEY && !is_row {
                let len = self.read_length()?;
                self.rows_end = Some(self.from.limit() - len);
                continue;
            }
            self.read_field(key, &mut field)?;
            if is_row {
                // Each row becomes a list of its own. Protobuf joins the lists.
                encode_key(BINLOG_DML_DATA, WireType::LengthDelimited, &mut part);
                encode_varint(field.len() as u64, &mut part);
                has_rows = true;
            } else if self.rows_end.is_none() && key & 7 == VARINT {
                self.head.extend(&field);
            }
            part.extend(&field);
        }
        Ok(part.into())
    }

    /// Replaces the contents of `field` by the key and the value that follows it.
    fn read_field(&mut self, key: u64, field: &mut Vec<u8>) -> io::Result<()> {
        field.clear();
        encode_varint(key, field);
        match key & 7 {
            VARINT => encode_varint(self.read_varint()?, field),
            LENGTH_DELIMITED => {
                let len = self.read_length()?;
                encode_varint(len, field);
                self.from.by_ref().take(len).read_to_end(field)?;
            }
            other => return Err(io::Error::other(format!("a field has the wire type {other}"))),
        }
        Ok(())
    }

    fn read_length(&mut self) -> io::Result<u64> {
        match self.read_varint()? {
            len if len <= self.from.limit() => Ok(len),
            len => Err(io::Error::other(format!(
                "a field of {len} bytes does not fit into the record"
            ))),
        }
    }

    fn read_varint(&mut self) -> io::Result<u64> {
        let mut byte = [0];
        varint::read(|| self.from.read_exact(&mut byte).map(|()| byte[0]))?
            .ok_or_else(|| io::Error::other("a number has more than ten bytes"))
    }
}
