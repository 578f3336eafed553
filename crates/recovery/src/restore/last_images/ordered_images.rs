//! Returns the last images of a table in the order in which they must be written: first all deletes, then all other
//! rows, each by key.

use std::io;
use std::vec::IntoIter;

use binlog_catalog::{ChangeKind, Row, RowChange, TableRef, Transaction};
use bytes::Bytes;

use super::sorted_run::{RunMerge, SortedRun, StoredImage};
use super::transaction_header::TransactionHeader;
use crate::net_changes::codec::take_row;

/// The maximum number of rows in a transaction for the sink. It is large enough to fill the sink's statements on all
/// connections.
const MAX_ROWS: usize = 32_768;
/// A transaction for the sink ends once its rows reach this size.
pub(crate) const MAX_BYTES: usize = 8 << 20;

/// Decodes a row that [`put_row`](crate::net_changes::codec::put_row) has encoded.
pub(super) fn decode_row(bytes: Box<[u8]>) -> io::Result<Row> {
    take_row(&mut Bytes::from(bytes))
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "another program changed a temporary file"))
}

/// The last images of a table, in the order in which they must be written.
#[derive(Debug)]
pub(crate) struct OrderedImages {
    pub(super) table: TableRef,
    pub(super) transaction: TransactionHeader,
    pub(super) source: ImageSource,
}

#[derive(Debug)]
pub(super) enum ImageSource {
    Memory(IntoIter<(Box<[u8]>, StoredImage)>),
    /// The runs are read in two passes: first the deletes, then all other rows. `merge` is the reader of the current
    /// pass.
    Files {
        runs: Vec<SortedRun>,
        merge: Option<RunMerge>,
        only_deletes: bool,
    },
}

impl ImageSource {
    fn next_image(&mut self) -> io::Result<Option<StoredImage>> {
        let (runs, merge, only_deletes) = match self {
            ImageSource::Memory(images) => return Ok(images.next().map(|(_, image)| image)),
            ImageSource::Files { runs, merge, only_deletes } => (runs, merge, only_deletes),
        };
        loop {
            let open_merge = match merge {
                Some(open_merge) => open_merge,
                None => merge.insert(RunMerge::open(runs)?),
            };
            let image = open_merge.next_image(*only_deletes)?;
            if image.is_some() || !*only_deletes {
                return Ok(image);
            }
            (*merge, *only_deletes) = (None, false);
        }
    }
}

impl OrderedImages {
    /// Returns the next images as a transaction for the sink, with the size of its rows. `None`: there are no more.
    pub(crate) fn next_transaction(&mut self) -> io::Result<Option<(Transaction, usize)>> {
        let (mut changes, mut bytes) = (Vec::new(), 0);
        while changes.len() < MAX_ROWS && bytes < MAX_BYTES {
            let Some(StoredImage { is_new, is_deleted, row }) = self.source.next_image()? else { break };
            bytes += row.len();
            let row = decode_row(row)?;
            let kind = match (is_deleted, is_new) {
                (true, _) => ChangeKind::Delete(row),
                (false, true) => ChangeKind::Insert(row),
                // The sink only reads the key of `before`.
                (false, false) => ChangeKind::Update { before: row.clone(), after: row },
            };
            changes.push(RowChange { table: self.table.clone(), kind });
        }
        Ok((!changes.is_empty()).then(|| (self.transaction.with_changes(changes), bytes)))
    }
}
