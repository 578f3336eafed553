//! Encodes, verifies and decodes pages of rows. `saved.proto` describes the fields.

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

/// Verifies that `page` has the expected `number` and a valid checksum.
///
/// # Errors
/// If either does not match.
pub fn check_page(page: &Page, number: u64) -> Result<(), Error> {
    if page.number != number || page.check != checksum(page) {
        return Err(Error::damaged(format_args!("page {number} has a wrong checksum")));
    }
    Ok(())
}

/// Decodes the rows of a verified page.
///
/// # Errors
/// If the page has an unexpected format.
pub fn rows_of(page: &Page) -> Result<Vec<StoredRow>, Error> {
    let bytes = zstd::decode_all(&page.rows[..]).map_err(Error::damaged)?;
    Ok(Rows::decode(bytes::Bytes::from(bytes)).map_err(Error::damaged)?.rows)
}
