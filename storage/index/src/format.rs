//! The layout of an index file.
//!
//! ```text
//! header    magic, version, sizes and checksums of the next two parts, checksum of the header
//! outline   the blocks: their ranges and tables (protocol buffers, zstd)
//! counts    the changed rows of each table and block (protocol buffers, zstd)
//! filters   the filter of the row keys of each block, one after the other
//! ```
//!
//! Most readers need only the outline and a few filters, so counts and filters are stored
//! separately. A file with an unknown version is treated as damaged, so the indexer rebuilds it.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use binlog_types::{CommitTs, Range, StoreUuid};
use prost::Message;

use crate::error::Error;
use crate::key_filter;

const MAGIC: &[u8; 8] = b"binlogix";
/// Increment this whenever the content changes, including changes to row decoding or key hashing.
const VERSION: u32 = 3;
/// Version 2 differs only in its filters, which have a higher false-positive rate.
const REMAINDER_BITS_OF_VERSION_2: u32 = 7;
const HEADER_LEN: usize = 48;
const COMPRESSION_LEVEL: i32 = 3;
/// The maximum uncompressed size of a part.
const MAX_PART_BYTES: u32 = 512 << 20;

/// The blocks of a file.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Outline {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) store_uuid: Vec<u8>,
    /// The range that the file covers: (after, through].
    #[prost(uint64, tag = "2")]
    pub(crate) after: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) through: u64,
    /// The tables that have changed rows in the file's range. Blocks refer to them by their
    /// position here.
    #[prost(message, repeated, tag = "4")]
    pub(crate) tables: Vec<TableEntry>,
    /// In log order. Every record in the file's range belongs to a block.
    #[prost(message, repeated, tag = "5")]
    pub(crate) blocks: Vec<BlockEntry>,
}

/// A table as it was in a part of the log. If its name or key changes, it gets another entry.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(crate) struct TableEntry {
    #[prost(int64, tag = "1")]
    pub(crate) id: i64,
    #[prost(string, tag = "2")]
    pub(crate) database: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    /// The key columns, in key order. Empty if the table has no key.
    #[prost(string, repeated, tag = "4")]
    pub(crate) key_columns: Vec<String>,
}

/// A part of the log: the records after the previous block, up to `through`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct BlockEntry {
    /// The commit_ts of the first and of the last record.
    #[prost(uint64, tag = "1")]
    pub(crate) first: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) through: u64,
    /// The size of the payloads.
    #[prost(uint64, tag = "3")]
    pub(crate) bytes: u64,
    /// Every reader must read the block: it has DDLs, or records that the indexer could not decode.
    #[prost(bool, tag = "4")]
    pub(crate) is_always_read: bool,
    /// Whether the block has DDLs.
    #[prost(bool, tag = "5")]
    pub(crate) has_ddl: bool,
    /// The table numbers, ascending and delta-encoded.
    #[prost(uint32, repeated, tag = "6")]
    pub(crate) tables: Vec<u32>,
    /// Tables with rows whose keys are not in the filter, as positions in `tables`.
    #[prost(uint32, repeated, tag = "7")]
    pub(crate) tables_without_keys: Vec<u32>,
    /// Tables whose name or key changed near the time of this block, as positions in `tables`. A
    /// reader may know such a table by its other name or key.
    #[prost(uint32, repeated, tag = "8")]
    pub(crate) changed_tables: Vec<u32>,
    /// The filter of the row keys: its key count, length in bytes, and checksum.
    #[prost(uint64, tag = "9")]
    pub(crate) key_count: u64,
    #[prost(uint64, tag = "10")]
    pub(crate) filter_len: u64,
    #[prost(uint32, tag = "11")]
    pub(crate) filter_checksum: u32,
    /// Whether another store may have some of the records, too.
    #[prost(bool, tag = "12")]
    pub(crate) may_have_duplicates: bool,
}

impl BlockEntry {
    /// The smallest range with all records of the block.
    pub(crate) fn range(&self) -> Range {
        let after = CommitTs::new(self.first).ts().prev().into();
        Range { after, through: CommitTs::new(self.through) }
    }

    /// The positions of the block's tables in [`Outline::tables`].
    pub(crate) fn table_numbers(&self) -> impl Iterator<Item = usize> {
        self.tables.iter().scan(0, |number, difference| {
            *number += *difference as usize;
            Some(*number)
        })
    }
}

/// The counts of all blocks of a file.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct FileCounts {
    #[prost(message, repeated, tag = "1")]
    pub(crate) blocks: Vec<BlockCounts>,
}

/// The change counts of a block. Each list has one element per table, in the order of
/// [`BlockEntry::tables`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct BlockCounts {
    /// The number of transactions that changed a user table.
    #[prost(uint64, tag = "1")]
    pub(crate) transactions: u64,
    /// Maxima over these transactions: changed rows, deleted rows, and time from start to commit in
    /// milliseconds. Rows in system tables are not counted.
    #[prost(uint64, tag = "2")]
    pub(crate) most_rows: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) most_deleted: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) longest_millis: u64,
    #[prost(uint64, repeated, tag = "5")]
    pub(crate) inserted: Vec<u64>,
    #[prost(uint64, repeated, tag = "6")]
    pub(crate) updated: Vec<u64>,
    #[prost(uint64, repeated, tag = "7")]
    pub(crate) deleted: Vec<u64>,
    /// Per table: the number of transactions that changed it, then the same three maxima, counting
    /// only its rows.
    #[prost(uint64, repeated, tag = "8")]
    pub(crate) table_transactions: Vec<u64>,
    #[prost(uint64, repeated, tag = "9")]
    pub(crate) table_most_rows: Vec<u64>,
    #[prost(uint64, repeated, tag = "10")]
    pub(crate) table_most_deleted: Vec<u64>,
    #[prost(uint64, repeated, tag = "11")]
    pub(crate) table_longest_millis: Vec<u64>,
    /// Per table, and only in summaries: bounds on the maximum number of rows that a single
    /// transaction updated.
    #[prost(uint64, repeated, tag = "12")]
    pub(crate) table_updated_at_least: Vec<u64>,
    #[prost(uint64, repeated, tag = "13")]
    pub(crate) table_updated_at_most: Vec<u64>,
}

/// The location of a compressed part of the file.
#[derive(Clone, Copy, Debug, Default)]
struct Part {
    offset: u64,
    stored_len: u32,
    plain_len: u32,
    checksum: u32,
}

/// Encodes a file.
pub(crate) fn encode(
    outline: &Outline,
    counts: &FileCounts,
    filters: &[u8],
) -> Result<Vec<u8>, String> {
    let mut header = Vec::with_capacity(HEADER_LEN);
    header.extend(MAGIC);
    header.extend(VERSION.to_le_bytes());
    let mut parts = Vec::new();
    for plain in [outline.encode_to_vec(), counts.encode_to_vec()] {
        let stored =
            zstd::bulk::compress(&plain, COMPRESSION_LEVEL).map_err(|error| error.to_string())?;
        let length = |bytes: &[u8]| {
            u32::try_from(bytes.len())
                .ok()
                .filter(|length| *length <= MAX_PART_BYTES)
                .ok_or("the index is too large")
        };
        for number in [length(&stored)?, length(&plain)?, crc32c::crc32c(&stored)] {
            header.extend(number.to_le_bytes());
        }
        parts.extend(stored);
    }
    header.resize(HEADER_LEN - 4, 0);
    header.extend(crc32c::crc32c(&header).to_le_bytes());
    Ok([&header, &parts, filters].concat())
}

/// An open index file, with its outline in memory.
#[derive(Debug)]
pub(crate) struct IndexFile {
    path: PathBuf,
    file: File,
    pub(crate) outline: Outline,
    counts: Part,
    /// The offset of each block's filter.
    filter_offsets: Vec<u64>,
    /// See [`key_filter`].
    remainder_bits: u32,
}

impl IndexFile {
    /// Opens a file, and checks that it describes `range` of the store.
    pub(crate) fn open(path: &Path, store: StoreUuid, range: Range) -> Result<Self, Error> {
        let file = File::open(path).map_err(Error::file(path))?;
        let mut header = [0; HEADER_LEN];
        read_exact(&file, path, &mut header, 0)?;
        let u32_at = |offset: usize| {
            let bytes = header.get(offset..offset + 4).and_then(|bytes| bytes.try_into().ok());
            bytes.map_or(0, u32::from_le_bytes)
        };
        if header[..8] != *MAGIC
            || u32_at(HEADER_LEN - 4) != crc32c::crc32c(&header[..HEADER_LEN - 4])
        {
            return Err(Error::damaged(path, "the header is damaged"));
        }
        let remainder_bits = match u32_at(8) {
            2 => REMAINDER_BITS_OF_VERSION_2,
            VERSION => key_filter::REMAINDER_BITS,
            other => {
                return Err(Error::damaged(path, format!("its format is {other}, not {VERSION}")));
            }
        };
        let part = |offset: u64, at: usize| Part {
            offset,
            stored_len: u32_at(at),
            plain_len: u32_at(at + 4),
            checksum: u32_at(at + 8),
        };
        let outline_part = part(HEADER_LEN as u64, 12);
        let counts = part(outline_part.offset + u64::from(outline_part.stored_len), 24);
        let outline: Outline = read_part(&file, path, outline_part)?;
        if outline.store_uuid != store.0
            || (outline.after, outline.through) != (range.after.raw(), range.through.raw())
        {
            return Err(Error::damaged(path, "it describes another store or range"));
        }
        let mut offset = counts.offset + u64::from(counts.stored_len);
        let mut filter_offsets = Vec::with_capacity(outline.blocks.len());
        for block in &outline.blocks {
            filter_offsets.push(offset);
            offset += block.filter_len;
        }
        Ok(IndexFile {
            path: path.to_owned(),
            file,
            outline,
            counts,
            filter_offsets,
            remainder_bits,
        })
    }

    /// The range that the file covers.
    pub(crate) fn range(&self) -> Range {
        Range {
            after: CommitTs::new(self.outline.after),
            through: CommitTs::new(self.outline.through),
        }
    }

    /// Whether the file is of version 2, whose filters have a higher false-positive rate.
    pub(crate) fn is_outdated(&self) -> bool {
        self.remainder_bits == REMAINDER_BITS_OF_VERSION_2
    }

    /// Reads the counts of all blocks.
    pub(crate) fn read_counts(&self) -> Result<Vec<BlockCounts>, Error> {
        let counts: FileCounts = read_part(&self.file, &self.path, self.counts)?;
        let is_complete = |(block, counts): (&BlockEntry, &BlockCounts)| {
            let lists = [
                &counts.inserted,
                &counts.updated,
                &counts.deleted,
                &counts.table_transactions,
                &counts.table_most_rows,
                &counts.table_most_deleted,
                &counts.table_longest_millis,
            ];
            lists.iter().all(|list| list.len() == block.tables.len())
        };
        if counts.blocks.len() != self.outline.blocks.len()
            || !self.outline.blocks.iter().zip(&counts.blocks).all(is_complete)
        {
            return Err(Error::damaged(&self.path, "some counts are missing"));
        }
        Ok(counts.blocks)
    }

    /// Whether a block may have rows with one of these hashes.
    pub(crate) fn may_contain_key(
        &self,
        block_index: usize,
        hashes: &[u64],
    ) -> Result<bool, Error> {
        let (Some(block), Some(offset)) =
            (self.outline.blocks.get(block_index), self.filter_offsets.get(block_index))
        else {
            return Ok(true);
        };
        let file_len = self.file.metadata().map_err(Error::file(&self.path))?.len();
        if offset.saturating_add(block.filter_len) > file_len {
            return Err(Error::damaged(&self.path, "the file is too short"));
        }
        let mut filter = vec![0; block.filter_len as usize];
        read_exact(&self.file, &self.path, &mut filter, *offset)?;
        if crc32c::crc32c(&filter) != block.filter_checksum {
            return Err(Error::damaged(&self.path, "a filter is damaged"));
        }
        Ok(key_filter::may_contain(block.key_count, &filter, self.remainder_bits, hashes))
    }
}

fn read_exact(file: &File, path: &Path, out: &mut [u8], offset: u64) -> Result<(), Error> {
    file.read_exact_at(out, offset).map_err(|error| match error.kind() {
        std::io::ErrorKind::UnexpectedEof => Error::damaged(path, "the file is too short"),
        _ => Error::file(path)(error),
    })
}

fn read_part<T: Message + Default>(file: &File, path: &Path, part: Part) -> Result<T, Error> {
    let file_len = file.metadata().map_err(Error::file(path))?.len();
    if part.plain_len > MAX_PART_BYTES || part.offset + u64::from(part.stored_len) > file_len {
        return Err(Error::damaged(path, "the file is too short"));
    }
    let mut stored = vec![0; part.stored_len as usize];
    read_exact(file, path, &mut stored, part.offset)?;
    if crc32c::crc32c(&stored) != part.checksum {
        return Err(Error::damaged(path, "the list of blocks is damaged"));
    }
    let mut plain = vec![0; part.plain_len as usize];
    zstd::bulk::decompress_to_buffer(&stored, &mut plain)
        .map_err(|error| Error::damaged(path, error.to_string()))?;
    T::decode(plain.as_slice()).map_err(|error| Error::damaged(path, error.to_string()))
}

#[cfg(test)]
mod tests {
    use binlog_types::TableId;

    use super::*;
    use crate::key_hash::hash_key;

    /// Each file has one block, with the keys 0 to 999 of the table 7. The files never change.
    #[test]
    fn the_files_of_each_version_find_their_keys() {
        for (version, most_false_matches) in [(2, 60), (3, 2)] {
            let path =
                format!("{}/tests/fixtures/version-{version}.index", env!("CARGO_MANIFEST_DIR"));
            let range = Range { after: CommitTs::new(1), through: CommitTs::new(9) };
            let file = IndexFile::open(path.as_ref(), StoreUuid::default(), range).unwrap();
            let has = |key: &u32| {
                let hash = hash_key(TableId(7), [key.to_string().as_bytes()]);
                file.may_contain_key(0, &[hash]).unwrap()
            };
            assert_eq!((0..1000).filter(has).count(), 1000, "version {version}");
            assert!((1000..6000).filter(has).count() <= most_false_matches, "version {version}");
            assert_eq!(file.read_counts().unwrap()[0].inserted, [1000]);
        }
    }
}
