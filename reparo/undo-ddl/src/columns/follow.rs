//! Applies key events to the side table, so that each old value is stored under the current key of
//! its row. The state lives in the side table, so memory use does not grow with the row count.
//!
//! The *side table* stages the old values of dropped or narrowed columns until `values` backfills
//! them. A *key event* is what a later transaction did to the row with a given key, such as
//! deleting it or changing its key.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::undo_marks::{DDL_UNDO_PREFIX, UndoMark};
use binlog_catalog::{ChangeKind, Chunk, Event, Transaction};
use binlog_cli::text::counted;
use binlog_error::Error;
use binlog_error::undo_ddl::DdlUndoError;
use binlog_row_changes::side_table::{ROW, RowState, WRITTEN};
use binlog_sql_client::names::backtick;
use binlog_types::{StartTs, TableId};

use super::key_events::{self, ImageColumns, Key, KeyEvent, Move, Statements};
use crate::batches::is_refusal;
use crate::binlogs::{Binlogs, range_of};
use crate::run::{Run, TableUndo};
use crate::server::Server;
use crate::side_table::{MAY_RETURN, SideTable, among};

const KEYS_PER_STATEMENT: usize = 500;
const EVENTS_PER_COMMIT: usize = 5000;

/// Whether [`follow`] may commit the open transaction, and begin the next one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Commits {
    Allowed,
    Forbidden,
}

/// Replays row changes into the side table, up to `lineage.position`. Requires an open transaction.
pub(super) async fn follow(
    run: &mut Run<'_>,
    table: &mut TableUndo,
    commits: Commits,
) -> Result<(), Error> {
    let mut position = table.entry.followed;
    let through = table.lineage.position;
    if through <= position {
        return Ok(());
    }
    let range = range_of(&run.settings.range, &table.lineage.names, position, Some(through))?;
    let mut binlogs = Binlogs::open(&range).await?;
    let mut reader = KeyEventReader::open(table, &mut binlogs).await?;
    let mut writer = KeyEventWriter::new(table);
    let mut uncommitted = 0;
    while let Some(batch) = binlogs.next().await? {
        for event in &batch.events {
            let Event::Transaction(txn) = event else { continue };
            // The journal stores only a commit_ts, so a commit must not fall between chunks or
            // transactions that share one.
            let may_commit = commits == Commits::Allowed && txn.commit_ts > position;
            if may_commit && uncommitted >= EVENTS_PER_COMMIT {
                writer.flush(&mut run.server).await?;
                table.entry.followed = position;
                table.entry.commit(&mut run.server).await?;
                table.entry.begin(&mut run.server).await?;
                uncommitted = 0;
            }
            position = txn.commit_ts;
            let key_events = reader.read(txn).ok_or_else(|| DdlUndoError::InexactCopy {
                table: table.name(),
                why: format!("the binlog at {position} is missing a value of the key"),
            })?;
            uncommitted += key_events.len();
            for key_event in key_events {
                writer.add(&mut run.server, key_event, reader.author).await?;
            }
        }
    }
    writer.flush(&mut run.server).await?;
    table.entry.followed = through;
    if reader.columns.compares_contents && writer.moved_rows > 0 {
        run.report.warn(format!(
            "ASSUMED: {} of {} changed keys in {}. A delete and an insert with the same other \
             values look the same: `reparo look` shows them",
            counted(writer.moved_rows, "row"),
            table.name(),
            binlogs.checked.range
        ));
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    Application,
    Undo,
    DdlUndo,
}

impl Author {
    fn from_marks(first_chunk: &Transaction) -> Self {
        match UndoMark::of(first_chunk).next() {
            Some(mark) if mark.id.starts_with(DDL_UNDO_PREFIX) => Author::DdlUndo,
            Some(_) => Author::Undo,
            None => Author::Application,
        }
    }
}

struct KeyEventReader {
    table_ids: BTreeSet<TableId>,
    columns: ImageColumns,
    statements: Statements,
    is_captured: bool,
    /// The captured multi-chunk transactions that both delete and insert rows.
    unpaired: BTreeSet<StartTs>,
    /// The transaction whose chunks are currently being read, and its author.
    start_ts: Option<StartTs>,
    author: Author,
}

impl KeyEventReader {
    async fn open(table: &TableUndo, binlogs: &mut Binlogs) -> Result<Self, Error> {
        let lineage = &table.lineage;
        let mut returned = lineage.columns.clone();
        returned.retain(|column| table.damage.columns().contains(&column.old));
        let key = lineage.key_columns().into_iter().cloned().collect();
        let is_captured = binlogs.checked.feed.is_captured();
        let old = &table.before.table;
        let compares_contents = is_captured || old.pk_is_handle || old.is_common_handle;
        let mut reader = KeyEventReader {
            table_ids: lineage.ids.clone(),
            columns: ImageColumns { old_table: old.id, key, returned, compares_contents },
            statements: Statements::default(),
            is_captured,
            unpaired: BTreeSet::new(),
            start_ts: None,
            author: Author::Application,
        };
        if reader.is_captured {
            reader.find_unpaired(binlogs).await?;
            binlogs.rewind().await?;
        }
        Ok(reader)
    }

    async fn find_unpaired(&mut self, binlogs: &mut Binlogs) -> Result<(), Error> {
        let mut deleting = BTreeSet::new();
        let mut inserting = BTreeSet::new();
        while let Some(batch) = binlogs.next().await? {
            for event in &batch.events {
                let Event::Transaction(txn) = event else { continue };
                if txn.chunk == Chunk::WHOLE {
                    continue;
                }
                for change in &txn.changes {
                    let transactions = match change.kind {
                        _ if !self.table_ids.contains(&change.table.table.id) => continue,
                        ChangeKind::Update { .. } => continue,
                        ChangeKind::Delete(_) => &mut deleting,
                        ChangeKind::Insert(_) => &mut inserting,
                    };
                    transactions.insert(txn.start_ts);
                }
            }
        }
        self.unpaired = &deleting & &inserting;
        Ok(())
    }

    fn read(&mut self, txn: &Transaction) -> Option<Vec<KeyEvent>> {
        if self.start_ts.replace(txn.start_ts) != Some(txn.start_ts) {
            self.author = Author::from_marks(txn);
        }
        let mut changes = Vec::new();
        for change in &txn.changes {
            // Such an update changes no key, and writes only old values.
            let is_own =
                self.author == Author::DdlUndo && matches!(change.kind, ChangeKind::Update { .. });
            if !is_own && self.table_ids.contains(&change.table.table.id) {
                changes.push(self.columns.read(change)?);
            }
        }
        Some(if !self.is_captured {
            self.statements.add(changes, txn.chunk.through.is_none())
        } else if self.unpaired.contains(&txn.start_ts) {
            key_events::from_unpaired_changes(changes)
        } else {
            key_events::from_net_changes(changes)
        })
    }
}

/// Buffers the key events between two moves, and writes them in a few batched statements.
struct KeyEventWriter {
    side: SideTable,
    /// The quoted columns of the key.
    key_columns: Vec<String>,
    /// The keys of deleted rows. `deleted`, `taken` and `restored` are flushed in that order.
    deleted: Vec<Key>,
    /// The keys that another row has, or may have, taken.
    taken: BTreeSet<Key>,
    /// The keys whose rows an undo has restored.
    restored: BTreeSet<Key>,
    moved_rows: usize,
    /// The keys of the rows in which a re-added column has a newer value, by old column ID.
    written: BTreeMap<i64, Vec<Key>>,
    count: usize,
}

impl KeyEventWriter {
    fn new(table: &TableUndo) -> Self {
        let key = table.lineage.key_columns();
        KeyEventWriter {
            side: table.entry.side.clone(),
            key_columns: key.iter().map(|column| backtick(&column.old.name)).collect(),
            deleted: Vec::new(),
            taken: BTreeSet::new(),
            restored: BTreeSet::new(),
            moved_rows: 0,
            written: BTreeMap::new(),
            count: 0,
        }
    }

    async fn add(
        &mut self,
        server: &mut Server,
        key_event: KeyEvent,
        author: Author,
    ) -> Result<(), Error> {
        if let KeyEvent::Deleted(key)
        | KeyEvent::Inserted(key)
        | KeyEvent::Ambiguous(key)
        | KeyEvent::Written(key, _) = &key_event
            && self.restored.contains(key)
        {
            self.flush(server).await?;
        }
        match key_event {
            KeyEvent::Deleted(key) if self.taken.contains(&key) => {}
            KeyEvent::Deleted(key) => self.deleted.push(key),
            KeyEvent::Inserted(key) if author != Author::Application => self.restored.extend([key]),
            KeyEvent::Inserted(key) | KeyEvent::Ambiguous(key) => self.taken.extend([key]),
            KeyEvent::Written(key, column) => self.written.entry(column).or_default().push(key),
            KeyEvent::Moved(moves) => {
                self.flush(server).await?;
                self.move_rows(server, &moves).await?;
            }
        }
        self.count += 1;
        if self.count >= KEYS_PER_STATEMENT { self.flush(server).await } else { Ok(()) }
    }

    /// Records that other rows now have these keys. If no delete was seen for the old row, it was
    /// removed without a binlog, for example by TRUNCATE.
    async fn take_keys(&self, server: &mut Server, keys: &[Key]) -> Result<(), Error> {
        self.update(server, &RowState::Ambiguous.sql(), keys, MAY_RETURN).await?;
        self.update(server, &RowState::Reused.sql(), keys, &RowState::Deleted.sql()).await
    }

    async fn flush(&mut self, server: &mut Server) -> Result<(), Error> {
        self.count = 0;
        for (column, keys) in std::mem::take(&mut self.written) {
            self.update(server, &note_as_written(column), &keys, &unwritten_sql(column)).await?;
        }
        let deleted = std::mem::take(&mut self.deleted);
        self.update(server, &RowState::Deleted.sql(), &deleted, MAY_RETURN).await?;
        let taken = Vec::from_iter(std::mem::take(&mut self.taken));
        self.take_keys(server, &taken).await?;
        let restored = Vec::from_iter(std::mem::take(&mut self.restored));
        self.update(server, &RowState::Waiting.sql(), &restored, &RowState::Deleted.sql()).await?;
        self.update(server, &RowState::Ambiguous.sql(), &restored, &RowState::Reused.sql()).await
    }

    async fn update(
        &self,
        server: &mut Server,
        assignment: &str,
        keys: &[Key],
        condition: &str,
    ) -> Result<(), Error> {
        // Look the rows up first, because an UPDATE may fail on a key that exceeds the old type.
        let rows = self.find(server, keys, condition).await?;
        if rows.is_empty() {
            return Ok(());
        }
        self.side.update(server, assignment, &among(&rows)).await
    }

    async fn find(
        &self,
        server: &mut Server,
        keys: &[Key],
        condition: &str,
    ) -> Result<Vec<u64>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let keys: Vec<String> = keys.iter().map(|key| self.equations(key).join(" AND ")).collect();
        let sql = format!(
            "SELECT {ROW} FROM {} FORCE INDEX (old_key) WHERE ({}) AND {condition}",
            self.side.quoted(),
            keys.join(" OR ")
        );
        let mut rows: Vec<u64> = server.values(&sql).await?;
        rows.sort_unstable();
        Ok(rows)
    }

    fn equations(&self, key: &Key) -> Vec<String> {
        self.key_columns.iter().zip(key).map(|(name, value)| format!("{name} = {value}")).collect()
    }

    /// Moves rows to their new keys. All rows are detached from their old keys first, because one
    /// may move to the key of another. A row stays ambiguous if its new key does not fit the old
    /// type.
    async fn move_rows(&mut self, server: &mut Server, moves: &[Move]) -> Result<(), Error> {
        let mut moving = Vec::new();
        for Move { from, .. } in moves {
            let rows = self.find(server, std::slice::from_ref(from), MAY_RETURN).await?;
            self.side.mark(server, &rows, RowState::Ambiguous).await?;
            moving.push(rows);
        }
        for (Move { from, to }, rows) in moves.iter().zip(moving) {
            self.take_keys(server, std::slice::from_ref(to)).await?;
            if from != to {
                self.moved_rows += rows.len();
            }
            let assignments =
                format!("{}, {}", self.equations(to).join(", "), RowState::Waiting.sql());
            match self.side.update(server, &assignments, &among(&rows)).await {
                Err(error) if is_refusal(&error) => {}
                result => result?,
            }
        }
        Ok(())
    }
}

/// Returns the SQL assignment that adds `column` to a row's list of written columns.
pub(super) fn note_as_written(column: i64) -> String {
    format!("{WRITTEN} = CONCAT_WS(',', {WRITTEN}, '{column}')")
}

/// Returns the condition that the column with this old ID has not been written since it was
/// re-added.
pub(super) fn unwritten_sql(column: i64) -> String {
    format!("FIND_IN_SET('{column}', COALESCE({WRITTEN}, '')) = 0")
}
