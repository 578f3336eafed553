//! The fuzz target for index files.

#[path = "../../../fuzz/drive.rs"]
mod drive;

use binlog_types::{CommitTs, Range, StoreUuid};
use prost::Message as _;

use crate::format::{self, BlockCounts, BlockEntry, FileCounts, IndexFile, Outline, TableEntry};
use crate::key_filter;

const HASHES: [u64; 3] = [1, 1 << 63, u64::MAX];

/// Reads the bytes as a file, as a filter, and as the outline of a file whose checksums are right.
fn file(data: &[u8]) {
    read(data);
    key_filter::may_contain(
        data.first_chunk().map_or(0, |count| u64::from_le_bytes(*count)),
        data,
        key_filter::REMAINDER_BITS,
        &HASHES,
    );
    if let Ok(outline) = Outline::decode(data) {
        read(&with_outline(&outline));
    }
}

fn with_outline(outline: &Outline) -> Vec<u8> {
    let counts = FileCounts { blocks: vec![BlockCounts::default(); 2] };
    format::encode(outline, &counts, &key_filter::encode(HASHES.to_vec()).1.repeat(2)).unwrap()
}

fn read(bytes: &[u8]) {
    drive::with_file("index", bytes, |dir| {
        let range = Range { after: CommitTs::new(1), through: CommitTs::new(9) };
        let Ok(file) = IndexFile::open(&dir.join("index"), StoreUuid::default(), range) else {
            return;
        };
        let _ = file.read_counts();
        for (number, block) in file.outline.blocks.iter().enumerate() {
            let _ = (
                block.range(),
                block.table_numbers().last(),
                file.may_contain_key(number, &HASHES),
            );
        }
    });
}

#[test]
fn no_index_file_makes_the_reader_panic() {
    let (key_count, filter) = key_filter::encode(HASHES.to_vec());
    let block = BlockEntry {
        first: 2,
        through: 5,
        tables: vec![0, 1],
        key_count,
        filter_len: filter.len() as u64,
        filter_checksum: crc32c::crc32c(&filter),
        ..BlockEntry::default()
    };
    let outline = Outline {
        store_uuid: StoreUuid::default().0.to_vec(),
        after: 1,
        through: 9,
        tables: vec![TableEntry { id: 1, name: "t".to_owned(), ..TableEntry::default() }; 2],
        blocks: vec![block; 2],
    };
    drive::drive(
        &[("index_file", file)],
        &[with_outline(&outline), outline.encode_to_vec(), filter],
    );
}
