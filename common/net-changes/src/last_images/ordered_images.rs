//! Returns the last images of a table in the order in which they must be written: first all
//! deletes, then all other rows, each by key.

use std::io;
use std::vec::IntoIter;

use binlog_catalog::{ChangeKind, Row, RowChange, TableRef, Transaction};
use binlog_fs::Span;
use bytes::Bytes;

use super::transaction_header::TransactionHeader;
use crate::codec::take_row;
use crate::runs::{Merge, corrupt_run_error};

/// The maximum number of rows in a transaction for the sink. With this many rows, each connection
/// of the sink gets a full batch.
const MAX_TRANSACTION_ROWS: usize = 32_768;
/// A transaction for the sink ends once its rows reach this size.
pub const MAX_TRANSACTION_BYTES: usize = 8 << 20;

const IS_NEW: u8 = 1;
const IS_DELETED: u8 = 2;

/// The last image of a row, as bytes.
#[derive(Debug)]
pub(super) struct StoredImage {
    /// The row did not exist before its first change.
    pub is_new: bool,
    /// Whether the last change deleted the row. If so, `row` holds the deleted values.
    pub(super) is_deleted: bool,
    /// Encoded by [`put_row`](crate::codec::put_row).
    pub row: Box<[u8]>,
}

impl StoredImage {
    /// Packs `is_new` and `is_deleted` into the tag byte of an entry in a sorted run.
    pub(super) fn tag(&self) -> u8 {
        (IS_NEW * u8::from(self.is_new)) | (IS_DELETED * u8::from(self.is_deleted))
    }
}

/// The rows that one pass over the runs returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pass {
    DeletedRows,
    ExistingRows,
}

/// Returns the last image of the next row that belongs to `pass`.
fn next_merged(merge: &mut Merge, pass: Pass) -> io::Result<Option<StoredImage>> {
    let is_deleted = pass == Pass::DeletedRows;
    // A row may have an entry in each run. The oldest entry says whether the row is new, and the
    // newest has its values.
    let mut first_tag = None;
    while let Some(entry) =
        merge.next(|tag, is_last| is_last && (tag & IS_DELETED != 0) == is_deleted)?
    {
        let is_new = *first_tag.get_or_insert(entry.tag) & IS_NEW != 0;
        if let Some(row) = entry.value {
            return Ok(Some(StoredImage { is_new, is_deleted, row: row.into() }));
        }
        if entry.is_last {
            first_tag = None;
        }
    }
    Ok(None)
}

/// Decodes a row that [`put_row`](crate::codec::put_row) has encoded.
pub(super) fn decode_row(bytes: Box<[u8]>) -> io::Result<Row> {
    take_row(&mut Bytes::from(bytes)).ok_or_else(corrupt_run_error)
}

/// The last images of a table, in the order in which they must be written.
#[derive(Debug)]
pub struct OrderedImages {
    pub(super) table: TableRef,
    pub(super) transaction: TransactionHeader,
    pub(super) source: ImageSource,
}

#[derive(Debug)]
pub(super) enum ImageSource {
    Memory(IntoIter<(Box<[u8]>, StoredImage)>),
    /// The runs are read in two passes: first the deletes, then all other rows. `merge` is the
    /// reader of the current pass.
    Files {
        runs: Vec<Span>,
        merge: Option<Merge>,
        pass: Pass,
    },
}

impl ImageSource {
    fn next_image(&mut self) -> io::Result<Option<StoredImage>> {
        let (runs, merge, pass) = match self {
            ImageSource::Memory(images) => return Ok(images.next().map(|(_, image)| image)),
            ImageSource::Files { runs, merge, pass } => (runs, merge, pass),
        };
        loop {
            let open_merge = match merge {
                Some(open_merge) => open_merge,
                None => merge.insert(Merge::open(runs)?),
            };
            let image = next_merged(open_merge, *pass)?;
            if image.is_some() || *pass == Pass::ExistingRows {
                return Ok(image);
            }
            *merge = None;
            *pass = Pass::ExistingRows;
        }
    }
}

impl OrderedImages {
    /// Returns the next images as a transaction for the sink, with the size of its rows in bytes.
    /// Returns `None` after the last image.
    pub fn next_transaction(&mut self) -> io::Result<Option<(Transaction, usize)>> {
        let mut changes = Vec::new();
        let mut bytes = 0;
        while changes.len() < MAX_TRANSACTION_ROWS && bytes < MAX_TRANSACTION_BYTES {
            let Some(StoredImage { is_new, is_deleted, row }) = self.source.next_image()? else {
                break;
            };
            bytes += row.len();
            let row = decode_row(row)?;
            let kind = match (is_deleted, is_new) {
                (true, _) => ChangeKind::Delete(row),
                (false, true) => ChangeKind::Insert(row),
                // The sink takes equal images for an update from unknown values.
                (false, false) => ChangeKind::Update { before: row.clone(), after: row },
            };
            changes.push(RowChange { table: self.table.clone(), kind });
        }
        Ok((!changes.is_empty()).then(|| (self.transaction.with_changes(changes), bytes)))
    }
}
