//! The suspect flags (`Doubt`) of quarantined and left-behind tables, together called *refusals*.
//!
//! A table is *quarantined* (`SetAside`) if the downstream has rejected one of its changes. It
//! receives no changes until it is copied again. A table is *left behind* if the downstream may
//! still have a stale copy under a name that is no longer replicated, for example because it has
//! rejected a DROP or RENAME. A replicated table that later takes this name is quarantined.
//!
//! These entries decide whether the next row for a table name is written, so they are updated as
//! soon as a DDL has run. Other entries are updated only once all earlier events are durable.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableKind, TableRef};
use binlog_types::{CommitTs, Doubt, DoubtCause};

use super::{Entry, List, MAX_ENTRIES};
use crate::doubts::names;

impl Entry {
    pub(super) fn stems_from_refusal(&self) -> bool {
        matches!(self.doubt.cause, DoubtCause::SetAside | DoubtCause::LeftBehind)
    }

    pub(super) fn is_quarantined(&self) -> bool {
        self.doubt.cause == DoubtCause::SetAside && self.is_current()
    }

    /// Returns the entries that replace this one, which stems from a refusal, after `ddl`.
    fn refusal_after(self, ddl: &Ddl) -> Vec<Entry> {
        let has_our_name =
            |table: &&TableRef| table.table.kind == TableKind::Table && self.is_about(table);
        let successor = names::remaining(ddl).into_iter().find(has_our_name);
        let successor = successor.map(|table| self.moved_to(table, ddl));
        if self.doubt.cause == DoubtCause::SetAside {
            return self.after(ddl).unwrap_or_else(|| vec![successor.unwrap_or(self)]);
        }
        if let Some(mut entry) = successor {
            entry.doubt.cause = DoubtCause::SetAside;
            entry.doubt.since = ddl.commit_ts;
            entry.doubt.reason = "it is set aside until it is copied, because the downstream had \
                                  an outdated table of this name"
                .to_owned();
            tracing::warn!("a table is in doubt: {}", entry.doubt);
            return vec![entry];
        }
        let drops_our_database = ddl.changes.iter().any(|change| {
            let SchemaChange::DropDatabase { database, .. } = change else { return false };
            database.name.is_same_name(&self.doubt.database)
        });
        if drops_our_database { Vec::new() } else { vec![self] }
    }
}

impl List {
    pub(crate) fn has_quarantined_tables(&self) -> bool {
        self.entries.iter().any(Entry::is_quarantined)
    }

    pub(crate) fn is_quarantined(&self, database: &str, table: &str) -> bool {
        self.entries.iter().any(|entry| entry.is_quarantined() && entry.has_name(database, table))
    }

    /// Whether a table is quarantined, or a DDL can bring back one that was.
    pub(crate) fn has_refusals(&self) -> bool {
        self.entries.iter().any(Entry::stems_from_refusal)
    }

    pub(crate) fn has_refusal_of(&self, table: &TableRef) -> bool {
        self.entries.iter().any(|entry| entry.stems_from_refusal() && entry.is_about(table))
    }

    /// Refusals cannot be merged into a suspect flag for all tables, so they have room of their
    /// own.
    pub(crate) fn has_room_for_refusals(&self) -> bool {
        self.entries.iter().filter(|entry| entry.stems_from_refusal()).count() < MAX_ENTRIES
    }

    /// Adds a suspect flag that names its table as it is after the DDLs up to `followed_through`.
    pub(crate) fn add_refusal(&mut self, doubt: Doubt, followed_through: CommitTs) {
        let entry = Entry { followed_through, ..Entry::new(doubt) };
        if !self.has_duplicate_of(&entry) {
            self.add_entry(entry);
        }
    }

    /// Moves or ends the entries that `ddl` affects.
    pub(crate) fn move_refusals(&mut self, ddl: &Ddl) {
        // It changes no name, and may have borrowed the commit_ts of a DDL that does.
        if ddl.early_index_drop {
            return;
        }
        let is_behind = |entry: &mut Entry| {
            entry.stems_from_refusal() && entry.followed_through < ddl.commit_ts
        };
        let behind: Vec<Entry> = self.entries.extract_if(.., is_behind).collect();
        for entry in behind.into_iter().flat_map(|entry| entry.refusal_after(ddl)) {
            let is_unchanged = entry.followed_through < ddl.commit_ts;
            if is_unchanged || !self.has_duplicate_of(&entry) {
                self.entries.push(entry);
            }
        }
    }

    /// Removes and returns the suspect flag that quarantines a table, unless it is later than
    /// `position`.
    pub(crate) fn take_back(
        &mut self,
        database: &str,
        table: &str,
        position: CommitTs,
    ) -> Option<Doubt> {
        let ends = |entry: &mut Entry| {
            entry.is_quarantined()
                && entry.has_name(database, table)
                && entry.followed_through.max(entry.doubt.since) <= position
        };
        self.entries.extract_if(.., ends).last().map(|entry| entry.doubt)
    }
}
