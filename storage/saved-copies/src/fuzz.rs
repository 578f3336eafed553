//! The fuzz target for saved copies.

#[path = "../../../fuzz/drive.rs"]
mod drive;

use binlog_catalog::row::StoredRows;
use binlog_catalog::{ColumnType, TableBuilder};
use binlog_proto::saved::Rows;
use binlog_types::{SchemaVersion, TableId};
use prost::Message as _;

use crate::tests::frozen_copies;
use crate::{CopyStore, Page, SavedCopy, check_page, describe_state, id_of, rows_of};

/// Reads the bytes as a header, as a page, and as the rows of a page.
fn saved_copy(data: &[u8]) {
    if let Ok(header) = SavedCopy::decode(data) {
        describe_state(&header);
    }
    if let Ok(page) = Page::decode(data) {
        let _ = check_page(&page, 0);
        let _ = rows_of(&page);
    }
    let Ok(Rows { rows }) = Rows::decode(data) else { return };
    for kind in [ColumnType::int(), ColumnType::varchar(9)] {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", kind.clone());
        let table = table.column("c", kind).primary_key(&["id"]).build();
        let mut decoder = StoredRows::new(&table.into(), &[1, 2]).unwrap();
        for row in &rows {
            let _ = decoder.decode(&row.handle, &row.value);
        }
    }
}

#[test]
fn no_saved_copy_makes_the_reader_panic() {
    let dir = frozen_copies();
    let copies = CopyStore::open(dir.path()).unwrap();
    let mut seeds = Vec::new();
    for header in copies.list() {
        let page = copies.page(id_of(&header), 0).unwrap();
        let rows = Rows { rows: rows_of(&page).unwrap() };
        seeds.extend([header.encode_to_vec(), page.encode_to_vec(), rows.encode_to_vec()]);
    }
    drive::drive(&[("saved_copy", saved_copy)], &seeds);
}
