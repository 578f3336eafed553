//! The last images of the rows that changed in one table.

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use binlog_catalog::{ChangeKind, Row, TableRef};
use binlog_fs::{Span, Spool};

use super::ordered_images::{ImageSource, OrderedImages, Pass, StoredImage};
use super::transaction_header::TransactionHeader;
use crate::TableVersion;
use crate::codec::put_row;
use crate::runs::write_run;

/// The memory that a row takes in addition to its key and its image.
const ENTRY_BYTES: usize = 112;
/// The largest capacity at which the row buffer is kept for reuse.
const MAX_BUFFER_BYTES: usize = 1 << 20;

/// Whether `known` and `table` have the same id, name, columns and indexes. If so, points `known`
/// at the `Arc` of `table`. The following changes share that `Arc`, so a pointer comparison is
/// enough for them.
pub(super) fn has_same_definition(known: &mut TableRef, table: &TableRef) -> bool {
    let a = &known.table;
    let b = &table.table;
    if known.schema != table.schema || a.id != b.id {
        return false;
    }
    let is_same =
        Arc::ptr_eq(a, b) || (a.name == b.name && a.columns == b.columns && a.indexes == b.indexes);
    if is_same && !Arc::ptr_eq(a, b) {
        *known = table.clone();
    }
    is_same
}

/// What a change does to the row with a given key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Insert,
    Update,
    Delete,
}

/// The last image of each changed row of one table, by key.
#[derive(Debug)]
pub struct TableImages {
    version: TableVersion,
    /// The indexes of the writable columns. A complete row has a value for each.
    writable_columns: Vec<usize>,
    images: HashMap<Box<[u8]>, StoredImage>,
    /// The memory that `images` take.
    pub row_bytes: usize,
    /// Images that did not fit into memory, the oldest first.
    runs: Vec<Span>,
    pub(super) file_bytes: u64,
    change_count: u64,
    pub(super) insert_count: u64,
    has_deletes: bool,
    /// The header of the transaction with the latest change. `chunk.through` is the number of that
    /// change.
    last_transaction: TransactionHeader,
    /// Reusable buffers for encoding a key and a row.
    key_buffer: Vec<u8>,
    row_buffer: Vec<u8>,
}

impl TableImages {
    /// Creates an empty set. `transaction` is the header of the transaction with the first change.
    pub(super) fn new(table: &TableRef, transaction: TransactionHeader) -> Self {
        let columns = table.table.columns.iter().enumerate();
        TableImages {
            version: TableVersion::new(table),
            writable_columns: columns
                .filter(|(_, c)| c.is_writable())
                .map(|(index, _)| index)
                .collect(),
            images: HashMap::new(),
            row_bytes: 0,
            runs: Vec::new(),
            file_bytes: 0,
            change_count: 0,
            insert_count: 0,
            has_deletes: false,
            last_transaction: transaction,
            key_buffer: Vec::new(),
            row_buffer: Vec::new(),
        }
    }

    /// The table that the images belong to.
    pub fn table(&self) -> &TableRef {
        &self.version.table
    }

    /// The number of changes that were added.
    pub fn change_count(&self) -> u64 {
        self.change_count
    }

    /// See [`has_same_definition`].
    pub(super) fn has_definition_of(&mut self, table: &TableRef) -> bool {
        has_same_definition(&mut self.version.table, table)
    }

    pub(super) fn is_keyless(&self) -> bool {
        self.version.key.is_none()
    }

    /// Whether the change has all the values needed to write its row. If not, some values exist
    /// only downstream.
    pub fn is_complete(&self, kind: &ChangeKind) -> bool {
        let has_all = |row: &Row| {
            self.writable_columns.iter().all(|index| matches!(row.get(*index), Some(Some(_))))
        };
        match kind {
            ChangeKind::Insert(row) => has_all(row),
            ChangeKind::Delete(row) => self.version.has_identity(row),
            ChangeKind::Update { before, after } => {
                self.version.has_identity(before) && has_all(after)
            }
        }
    }

    /// Adds a change for which `is_complete` holds. `transaction.chunk.through` must be the number
    /// of this change.
    pub(super) fn add_change(&mut self, transaction: TransactionHeader, kind: &ChangeKind) {
        self.last_transaction = transaction;
        self.change_count += 1;
        match kind {
            ChangeKind::Insert(row) => {
                self.insert_count += 1;
                self.set_image(row, Operation::Insert);
            }
            ChangeKind::Delete(row) => self.set_image(row, Operation::Delete),
            ChangeKind::Update { before, after } => {
                if self.version.is_same_row(before, after) {
                    self.set_image(after, Operation::Update);
                } else {
                    self.set_image(before, Operation::Delete);
                    self.set_image(after, Operation::Insert);
                }
            }
        }
    }

    fn set_image(&mut self, row: &Row, operation: Operation) {
        let is_new = operation == Operation::Insert;
        let is_deleted = operation == Operation::Delete;
        self.key_buffer.clear();
        self.version.put_identity(&mut self.key_buffer, row);
        self.row_buffer.clear();
        put_row(&mut self.row_buffer, row);
        self.has_deletes |= is_deleted;
        match self.images.get_mut(self.key_buffer.as_slice()) {
            Some(image) => {
                image.is_deleted = is_deleted;
                if image.row.len() == self.row_buffer.len() {
                    image.row.copy_from_slice(&self.row_buffer);
                } else {
                    self.row_bytes = self.row_bytes + self.row_buffer.len() - image.row.len();
                    image.row = self.row_buffer.as_slice().into();
                }
            }
            None => {
                self.row_bytes += ENTRY_BYTES + self.key_buffer.len() + self.row_buffer.len();
                let image =
                    StoredImage { is_new, is_deleted, row: self.row_buffer.as_slice().into() };
                self.images.insert(self.key_buffer.as_slice().into(), image);
            }
        }
        if self.row_buffer.capacity() > MAX_BUFFER_BYTES {
            self.row_buffer = Vec::new();
        }
    }

    /// Writes the in-memory images as a run.
    fn write_run(&self, spool: &mut Spool) -> io::Result<Span> {
        let mut images: Vec<(&Box<[u8]>, &StoredImage)> = self.images.iter().collect();
        images.sort_unstable_by_key(|(key, _)| *key);
        write_run(spool, images.into_iter().map(|(key, image)| (key, image.tag(), &image.row)))
    }

    /// Returns the images in the order in which they must be written: first all deletes, then all
    /// other rows, each by key.
    ///
    /// Usually returns one list. If the in-memory images cannot be added to the temporary files,
    /// they form a second list. The second list has the newer images, so submit the lists in order.
    pub fn into_ordered(mut self, temp_dir: &Path) -> Vec<OrderedImages> {
        if !self.runs.is_empty()
            && let Err(error) = move_to_file([&mut self], temp_dir)
        {
            tracing::debug!(%error, "writing some rows twice, because there is no room for \
                temporary files");
        }
        let table = self.version.table;
        let transaction = self.last_transaction;
        let mut sources = Vec::new();
        if !self.runs.is_empty() {
            let pass = if self.has_deletes { Pass::DeletedRows } else { Pass::ExistingRows };
            sources.push(ImageSource::Files { runs: self.runs, merge: None, pass });
        }
        if !self.images.is_empty() {
            let mut images: Vec<(Box<[u8]>, StoredImage)> = self.images.into_iter().collect();
            images.sort_unstable_by(|(a_key, a), (b_key, b)| {
                (!a.is_deleted, a_key).cmp(&(!b.is_deleted, b_key))
            });
            sources.push(ImageSource::Memory(images.into_iter()));
        }
        sources
            .into_iter()
            .map(|source| OrderedImages { table: table.clone(), transaction, source })
            .collect()
    }
}

/// Moves the images of some tables from memory to a temporary file. If this fails, they stay in
/// memory.
pub(super) fn move_to_file<'a>(
    tables: impl IntoIterator<Item = &'a mut TableImages>,
    temp_dir: &Path,
) -> io::Result<()> {
    let tables: Vec<&mut TableImages> =
        tables.into_iter().filter(|images| !images.images.is_empty()).collect();
    let mut spool = Spool::create(temp_dir)?;
    let runs: Vec<Span> =
        tables.iter().map(|images| images.write_run(&mut spool)).collect::<io::Result<_>>()?;
    for (images, run) in tables.into_iter().zip(runs) {
        images.file_bytes += run.len();
        images.runs.push(run);
        images.images = HashMap::new();
        images.row_bytes = 0;
    }
    Ok(())
}
