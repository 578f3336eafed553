//! Collects the last image of each changed row, so that a restore writes the row only once. For
//! keyless tables, collects the net changes instead.
//!
//! [`LastImages`] routes each change to `table_images` if the table has a key, and otherwise to
//! `keyless_rows`. Images that do not fit into memory spill to temporary files, sorted by key.
//! `ordered_images` reads a table's images back, and wraps them in transactions for the sink with a
//! `transaction_header`.

mod keyless_rows;
mod ordered_images;
mod table_images;
#[cfg(test)]
mod tests;
mod transaction_header;

use std::collections::{BTreeMap, HashMap};
use std::io;

use binlog_catalog::{Chunk, RowChange, TableRef, Transaction};
use binlog_types::{RecordId, TableId};

use self::keyless_rows::KeylessRows;
use self::table_images::move_to_file;
use self::transaction_header::TransactionHeader;
use crate::MemoryLimits;
use crate::error::Error;

pub use self::ordered_images::{MAX_TRANSACTION_BYTES, OrderedImages};
pub use self::table_images::TableImages;

/// Write all images to the destination when the temporary files exceed this multiple of the memory
/// limit.
const MAX_FILES_FACTOR: u64 = 16;
/// The minimum number of inserts before an insert-heavy table is written early.
const MIN_INSERTED_ROWS: u64 = 16_384;
/// The memory limit for changes of keyless tables. The sink applies them all in one transaction,
/// and its statements need several times as much memory.
const MAX_KEYLESS_BYTES: usize = 64 << 20;

/// An action that the caller must take for changes that cannot be collected. Steps must run in
/// order.
#[derive(Debug)]
pub enum Step {
    /// Write the images of this table.
    Write(Box<TableImages>),
    /// Apply these changes as they are.
    Apply(Transaction),
}

/// The last images of all tables.
#[derive(Debug)]
pub struct LastImages {
    limits: MemoryLimits,
    /// The image sets, by a sequence number in creation order. A table has several sets if its
    /// definition changed without a DDL.
    tables: BTreeMap<u64, TableImages>,
    /// The key in `tables` of each table's newest image set.
    newest: HashMap<TableId, u64>,
    next_number: u64,
    /// The key in `tables` of the set that received the latest change. Cached, because consecutive
    /// changes often belong to the same table.
    last_changed: u64,
    row_bytes: usize,
    /// Writing a temporary file has failed, so all images should be written now.
    cannot_spill: bool,
    /// Whether the warning about the temporary files has been logged.
    has_warned: bool,
    keyless_rows: KeylessRows,
    /// The last change of a keyless table that an earlier run applied, as its record and its number
    /// within the record.
    applied_keyless: (RecordId, u64),
}

impl LastImages {
    /// Starts without images. `applied_keyless` is the last change of a keyless table that an
    /// earlier run has applied.
    pub fn new(limits: MemoryLimits, applied_keyless: (RecordId, u64)) -> Self {
        LastImages {
            limits,
            tables: BTreeMap::new(),
            newest: HashMap::new(),
            next_number: 0,
            last_changed: 0,
            row_bytes: 0,
            cannot_spill: false,
            has_warned: false,
            keyless_rows: KeylessRows::default(),
            applied_keyless,
        }
    }

    /// Collects the changes of a transaction. Returns steps for the changes that cannot be
    /// collected. Such a change is either missing values that exist only downstream, or must be
    /// applied in its original order.
    pub fn add_transaction(&mut self, mut transaction: Transaction) -> Result<Vec<Step>, Error> {
        let mut steps = Steps::new(&transaction);
        let changes = std::mem::take(&mut transaction.changes);
        let mut header = TransactionHeader::of(&transaction);
        let record = RecordId { commit_ts: transaction.commit_ts, start_ts: transaction.start_ts };
        for (number, change) in (transaction.chunk.before + 1..).zip(changes) {
            header.chunk.through = Some(number);
            let images = self.images_of(&change.table, header);
            let is_keyless = images.is_keyless();
            let is_complete = images.is_complete(&change.kind);
            if is_complete && !is_keyless {
                let earlier_bytes = images.row_bytes;
                images.add_change(header, &change.kind);
                let row_bytes = images.row_bytes;
                self.row_bytes = self.row_bytes + row_bytes - earlier_bytes;
            } else if is_keyless && (record, number) <= self.applied_keyless {
                // Skip this change: an interrupted restore has already applied it.
            } else if is_complete && KeylessRows::can_reduce(&change.table) {
                if self.keyless_rows.has_other_definition(&change.table) {
                    steps.apply_transaction(self.take_keyless()?);
                }
                self.keyless_rows.add_change(header, &change);
            } else {
                // This change cannot be collected. First flush the changes that must precede it.
                steps.apply_transaction(self.take_keyless()?);
                if !is_keyless {
                    let id = change.table.table.id;
                    for images in self.take_tables(|images| images.table().table.id == id) {
                        steps.write(images);
                    }
                }
                steps.apply(number, change);
            }
        }
        if self.row_bytes > self.limits.max_bytes && !self.cannot_spill {
            self.move_to_file();
        }
        Ok(steps.finish())
    }

    /// Adds the directory of the temporary files to an error.
    pub fn file_error(&self, source: io::Error) -> Error {
        Error { directory: self.limits.temp_dir.clone(), source }
    }

    /// Returns the limits passed to [`LastImages::new`].
    pub fn limits(&self) -> &MemoryLimits {
        &self.limits
    }

    /// Returns the image set for this table definition, and creates it if needed.
    fn images_of(&mut self, table: &TableRef, transaction: TransactionHeader) -> &mut TableImages {
        let mut has_definition = |number: &u64| {
            self.tables.get_mut(number).is_some_and(|images| images.has_definition_of(table))
        };
        if !has_definition(&self.last_changed) {
            let newest = self.newest.get(&table.table.id).copied();
            if let Some(number) = newest.filter(has_definition) {
                self.last_changed = number;
            } else {
                self.next_number += 1;
                self.newest.insert(table.table.id, self.next_number);
                self.last_changed = self.next_number;
            }
        }
        self.tables.entry(self.last_changed).or_insert_with(|| TableImages::new(table, transaction))
    }

    /// Moves all images from memory to a temporary file. If there is no room, they stay in memory.
    fn move_to_file(&mut self) {
        match move_to_file(self.tables.values_mut(), &self.limits.temp_dir) {
            Ok(()) => self.row_bytes = 0,
            Err(error) => {
                self.cannot_spill = true;
                if !self.has_warned {
                    self.has_warned = true;
                    let directory = self.limits.temp_dir.display();
                    tracing::warn!(%error, %directory, "cannot write rows to temporary files; the \
                        restore goes on, but writes rows more often and takes longer (-temp-dir \
                        chooses another directory)");
                }
            }
        }
    }

    /// Removes the collected changes of keyless tables, if any, and returns them as one
    /// transaction. Submit it before any later event: the progress that the sink saves for a later
    /// event would mark these changes as applied.
    pub fn take_keyless(&mut self) -> Result<Option<Transaction>, Error> {
        self.keyless_rows.take().map_err(|source| self.file_error(source))
    }

    /// Whether the changes of keyless tables should be written now: they use too much memory, or
    /// nearly all of them are inserts.
    pub fn has_many_keyless_rows(&self) -> bool {
        let rows = &self.keyless_rows;
        rows.row_bytes > MAX_KEYLESS_BYTES.min(self.limits.max_bytes / 4)
            || is_mostly_inserted(rows.insert_count, rows.change_count)
    }

    /// Whether some images are in temporary files.
    pub fn has_files(&self) -> bool {
        self.tables.values().any(|images| images.file_bytes > 0)
    }

    /// Whether all images should be written now, because the temporary files are too large or
    /// cannot be written.
    pub fn is_full(&self) -> bool {
        let file_bytes: u64 = self.tables.values().map(|images| images.file_bytes).sum();
        self.cannot_spill
            || file_bytes > (self.limits.max_bytes as u64).saturating_mul(MAX_FILES_FACTOR)
    }

    /// Removes the image sets for which `is_taken` is true, and returns them in write order.
    pub fn take_tables(&mut self, is_taken: impl Fn(&TableImages) -> bool) -> Vec<TableImages> {
        let taken: Vec<u64> = self
            .tables
            .iter()
            .filter(|(_, images)| is_taken(images))
            .map(|(number, _)| *number)
            .collect();
        self.newest.retain(|_, number| taken.binary_search(number).is_err());
        let images: Vec<TableImages> =
            taken.iter().filter_map(|number| self.tables.remove(number)).collect();
        self.row_bytes -= images.iter().map(|images| images.row_bytes).sum::<usize>();
        if self.tables.is_empty() {
            // The temporary files are about to be freed, so spilling may work again.
            self.cannot_spill = false;
        }
        images
    }

    /// Takes the images of tables whose changes are mostly inserts. Waiting for more changes to
    /// these rows saves little, and writing them now overlaps with reading.
    pub fn take_inserted_rows(&mut self) -> Vec<TableImages> {
        let is_insert_heavy =
            |images: &TableImages| is_mostly_inserted(images.insert_count, images.change_count());
        if !self.tables.values().any(is_insert_heavy) {
            return Vec::new();
        }
        let ids: Vec<TableId> = self
            .tables
            .values()
            .filter(|images| is_insert_heavy(images))
            .map(|images| images.table().table.id)
            .collect();
        // Earlier images of the same table must be written first.
        self.take_tables(|images| ids.contains(&images.table().table.id))
    }
}

/// Whether there are many inserts, and they make up at least 7/8 of the changes.
fn is_mostly_inserted(insert_count: u64, change_count: u64) -> bool {
    insert_count >= MIN_INSERTED_ROWS && insert_count * 8 >= change_count * 7
}

/// Builds the steps of one transaction.
struct Steps {
    steps: Vec<Step>,
    header: TransactionHeader,
    /// The changes of the next [`Step::Apply`], and the number of the last one.
    changes: Vec<RowChange>,
    last_number: u64,
}

impl Steps {
    fn new(transaction: &Transaction) -> Self {
        Steps {
            steps: Vec::new(),
            header: TransactionHeader::of(transaction),
            changes: Vec::new(),
            last_number: 0,
        }
    }

    fn write(&mut self, images: TableImages) {
        self.end_chunk();
        self.steps.push(Step::Write(Box::new(images)));
    }

    /// Adds a transaction after the changes so far.
    fn apply_transaction(&mut self, transaction: Option<Transaction>) {
        if let Some(transaction) = transaction {
            self.end_chunk();
            self.steps.push(Step::Apply(transaction));
        }
    }

    /// Adds a change that must be applied as it is. The sink tracks its progress by the number of
    /// each change within the transaction. That number must not depend on which other changes were
    /// collected, so a jump in the numbers starts a new chunk.
    fn apply(&mut self, number: u64, change: RowChange) {
        if self.last_number + 1 != number {
            self.end_chunk();
        }
        if self.changes.is_empty() {
            self.header.chunk.before = number - 1;
        }
        self.changes.push(change);
        self.last_number = number;
    }

    /// Ends the current chunk. Always sets `through` to the chunk's last change, because the rest
    /// of the transaction may be collected instead of applied.
    fn end_chunk(&mut self) {
        if !self.changes.is_empty() {
            let chunk = Chunk { through: Some(self.last_number), ..self.header.chunk };
            let header = TransactionHeader { chunk, ..self.header };
            self.steps.push(Step::Apply(header.with_changes(std::mem::take(&mut self.changes))));
        }
    }

    fn finish(mut self) -> Vec<Step> {
        self.end_chunk();
        self.steps
    }
}
