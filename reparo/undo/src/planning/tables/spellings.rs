//! Detects that a cluster ignores collations when this was not specified.
//!
//! Binlogs do not record this setting. However, if `a` and `A` are the same key, only one of these
//! *spellings* can exist at a time, so a history in which both coexist belongs to two rows.

use std::collections::{HashMap, HashSet};

use binlog_net_changes::{Error, HistoryEntry, Image, RowHistories, VersionId};
use binlog_row_changes::row_keys::Identity;
use binlog_types::{RecordId, TableId};

/// Returns the tables in which two distinct rows were mapped to the same key.
pub(super) fn tables_with_merged_rows(
    rows: &mut RowHistories,
    is_selected: impl Fn(&HistoryEntry) -> bool,
) -> Result<HashSet<TableId>, Error> {
    let mut exact: HashMap<VersionId, Identity> = HashMap::new();
    let mut search = Search::default();
    let mut is_followed = false;
    rows.for_each::<Error>(|versions, entry| {
        // Skip the changes before the first selected one, because they may be incomplete.
        is_followed = is_followed && !entry.is_first || is_selected(&entry);
        let image = entry.before.as_ref().or(entry.after.as_ref());
        let Some(version) = image.map(|image| image.version) else { return Ok(()) };
        let Some(table) = versions.table(version) else { return Ok(()) };
        // A DDL may have removed the row, or changed its spelling.
        if entry.is_first || version != search.version {
            search.begin_row(table.id, version);
        }
        let identity = exact.entry(version).or_insert_with(|| Identity::new(table, true));
        if is_followed && identity.has_key {
            let mut spelling = |image: Option<Image>| image.map(|image| identity.key(&image.row));
            search.add(entry.record, spelling(entry.before), spelling(entry.after));
        }
        Ok(())
    })?;
    search.end_transaction();
    Ok(search.found)
}

#[derive(Default)]
struct Search {
    table: TableId,
    version: VersionId,
    record: RecordId,
    /// The spellings of the current row, each with whether it exists.
    spellings: HashMap<Vec<u8>, bool>,
    /// Whether it is known which spelling existed before the current transaction, if any.
    is_start_known: bool,
    found: HashSet<TableId>,
}

impl Search {
    fn begin_row(&mut self, table: TableId, version: VersionId) {
        self.end_transaction();
        self.spellings.clear();
        self.is_start_known = false;
        self.table = table;
        self.version = version;
    }

    fn add(&mut self, record: RecordId, before: Option<Vec<u8>>, after: Option<Vec<u8>>) {
        if record != self.record {
            self.end_transaction();
            self.record = record;
        }
        if let Some(before) = before
            && self.spellings.insert(before, false).is_none()
        {
            // No change has written this spelling, so it has existed all along.
            if self.is_start_known {
                self.found.insert(self.table);
            }
            self.is_start_known = true;
        }
        self.spellings.extend(after.map(|after| (after, true)));
    }

    /// Spellings are counted only here, because capture mode does not preserve the order of changes
    /// within a transaction.
    fn end_transaction(&mut self) {
        self.is_start_known |= !self.spellings.is_empty();
        if self.spellings.values().filter(|exists| **exists).count() > 1 {
            self.found.insert(self.table);
        }
    }
}
