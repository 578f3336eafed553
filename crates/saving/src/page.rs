//! Packs rows into a page, and checks it. `saved.proto` describes the fields.

use binlog_proto::saved::{Page, Rows, StoredRow};
use prost::Message as _;

use crate::error::Error;

const FASTEST_ZSTD_LEVEL: i32 = 1;

pub(crate) fn with_rows(mut page: Page, rows: Vec<StoredRow>) -> Result<Page, Error> {
    page.row_count = rows.len() as u64;
    let packed = zstd::bulk::compress(&Rows { rows }.encode_to_vec(), FASTEST_ZSTD_LEVEL);
    page.rows = packed.map_err(Error::damaged)?.into();
    page.check = checksum(&page);
    Ok(page)
}

fn checksum(page: &Page) -> u32 {
    let numbers =
        [page.number, page.table_id as u64, page.ends_table.into(), page.next_id, page.row_count];
    crc32c::crc32c_append(crc32c::crc32c(numbers.map(u64::to_be_bytes).as_flattened()), &page.rows)
}

/// Checks that this is the page `number`, as the pump has made it.
///
/// # Errors
/// If it is not.
pub fn check_page(page: &Page, number: u64) -> Result<(), Error> {
    if page.number != number || page.check != checksum(page) {
        return Err(Error::damaged(format_args!("page {number} has a wrong checksum")));
    }
    Ok(())
}

/// Unpacks a checked page.
///
/// # Errors
/// If it has another format.
pub fn rows_of(page: &Page) -> Result<Vec<StoredRow>, Error> {
    let bytes = zstd::decode_all(&page.rows[..]).map_err(Error::damaged)?;
    Ok(Rows::decode(bytes::Bytes::from(bytes)).map_err(Error::damaged)?.rows)
}
