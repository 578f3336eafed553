//! Tracks suspect flags across table renames, drops and recoveries. Does no I/O.
//!
//! Some DDLs are replayed after a crash, so each entry records the last DDL that was applied to it.

mod quarantine;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use binlog_catalog::meta::job_type;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableKind, TableRef, doubt_about};
use binlog_types::{CommitTs, Doubt, DoubtCause};
use serde::{Deserialize, Serialize};

use super::names;

/// The capacity of the list, so that it fits into one row on any server. Further suspect flags are
/// merged into one flag for all tables for each cause.
pub(super) const MAX_ENTRIES: usize = 5000;
/// How long a dropped table keeps its suspect flags, in case FLASHBACK brings it back.
const DROPPED_RETENTION: Duration = Duration::from_secs(30 * 24 * 3600);

/// How many repeated suspect flags to remember. Only the flags ahead of the last applied DDL
/// matter.
const MAX_REPEATS: usize = 1000;
/// How many import flags to remember. A forgotten one can only be raised again.
const MAX_RAISED_IMPORTS: usize = 256;

/// The import flags that have been raised, each with its original commit_ts and table name.
pub(super) type RaisedImports = BTreeSet<(CommitTs, String)>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct List {
    entries: Vec<Entry>,
    /// The suspect flags that duplicated an entry. They are kept because an earlier DDL, not yet
    /// followed, may still move or end that entry. They are not saved: a run after a crash finds
    /// them again.
    #[serde(skip)]
    repeats: VecDeque<Entry>,
    /// Saved in a separate field of the same document, which earlier releases ignore.
    #[serde(skip)]
    pub(super) raised_imports: RaisedImports,
}

impl PartialEq for List {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries && self.raised_imports == other.raised_imports
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    #[serde(flatten)]
    doubt: Doubt,
    /// The entry reflects the DDLs up to here.
    followed_through: CommitTs,
    /// When the cause last occurred, if it has occurred again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    repeated_at: Option<CommitTs>,
    /// The id of the table, if it was dropped or truncated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dropped_table: Option<i64>,
    /// The entry is not a suspect flag, but marks a table with misplaced rows, or an outdated one.
    /// A DDL adds the flag if it removes a partition of the first, or needs the name of the second.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_standing: bool,
}

impl Entry {
    fn new(doubt: Doubt) -> Self {
        Entry {
            followed_through: doubt.since,
            repeated_at: None,
            dropped_table: None,
            is_standing: false,
            doubt,
        }
    }

    fn last_occurred_at(&self) -> CommitTs {
        self.repeated_at.unwrap_or(self.doubt.since)
    }

    /// Lets the entry stand for a duplicate, too.
    fn absorb(&mut self, duplicate: &Entry) {
        if duplicate.last_occurred_at() > self.last_occurred_at() {
            self.repeated_at = Some(duplicate.last_occurred_at());
        }
    }

    /// Whether this is a suspect flag for the existing table with this [`Doubt::name`].
    fn is_doubt_about(&self, name: &str) -> bool {
        self.dropped_table.is_none() && !self.is_standing && self.doubt.name().is_same_name(name)
    }

    /// Whether the entry currently flags an existing table as suspect.
    fn is_current(&self) -> bool {
        self.dropped_table.is_none() && self.doubt.after_job.is_none() && !self.is_standing
    }

    fn is_about(&self, table: &TableRef) -> bool {
        self.has_name(&table.schema, &table.table.name)
    }

    fn has_name(&self, database: &str, table: &str) -> bool {
        self.dropped_table.is_none()
            && self.doubt.table.is_same_name(table)
            && self.doubt.database.is_same_name(database)
    }

    fn is_duplicate_of(&self, other: &Entry) -> bool {
        let a = &self.doubt;
        let b = &other.doubt;
        // Each definition of a view keeps its own entry. Duplicates are not saved, and a run after
        // a crash would not find this one again.
        let is_same_definition = a.cause != DoubtCause::View || a.since == b.since;
        a.cause == b.cause
            && a.table == b.table
            && a.database == b.database
            && a.after_job == b.after_job
            && self.dropped_table == other.dropped_table
            && self.is_standing == other.is_standing
            && is_same_definition
    }

    /// Returns a copy of the entry that names `table`, and has followed `ddl`.
    fn moved_to(&self, table: &TableRef, ddl: &Ddl) -> Entry {
        let mut entry =
            Entry { followed_through: ddl.commit_ts, dropped_table: None, ..self.clone() };
        entry.doubt.database = table.schema.to_string();
        entry.doubt.table = table.table.name.clone();
        entry
    }

    /// Returns the entries that replace this one after `ddl`, or `None` if the DDL does not affect
    /// it.
    fn after(&self, ddl: &Ddl) -> Option<Vec<Entry>> {
        let dropped = |table: &TableRef| Entry {
            dropped_table: Some(table.table.id.0),
            ..self.moved_to(table, ddl)
        };
        if self.doubt.after_job == Some(ddl.job_id) && !ddl.changes.is_empty() {
            let mut entry = self.clone();
            entry.doubt.after_job = None;
            return Some(vec![entry]);
        }
        if self.doubt.cause == DoubtCause::Outdated && self.is_standing {
            return ddl.changes.iter().find_map(|change| match change {
                SchemaChange::DropDatabase { database, .. } => {
                    database.name.is_same_name(&self.doubt.database).then(Vec::new)
                }
                SchemaChange::CreateTable(new) | SchemaChange::RecoverTable(new)
                    if self.is_about(new) =>
                {
                    let reason = &self.doubt.reason;
                    let doubt = doubt_about(new, ddl.commit_ts, DoubtCause::Differs, reason);
                    Some(vec![Entry::new(doubt)])
                }
                _ => None,
            });
        }
        if self.doubt.cause == DoubtCause::Outdated {
            let ends = ddl.changes.iter().any(|change| match change {
                SchemaChange::DropDatabase { database, .. } => {
                    database.name.is_same_name(&self.doubt.database)
                }
                // The name is replicated again.
                change => change.tables().into_iter().any(|table| self.is_about(table)),
            });
            return ends.then(Vec::new);
        }
        ddl.changes.iter().find_map(|change| match change {
            SchemaChange::DropPartitions { after: table, .. }
            | SchemaChange::ExchangePartition { partitioned: table, .. }
                if self.is_standing && self.is_about(table) =>
            {
                let reason = "a DDL has removed a partition, and only TiDB knows which misplaced \
                              rows were in it";
                let cause = DoubtCause::MisplacedRows;
                let mut entries = Vec::new();
                for changed in change.tables() {
                    entries.push(Entry::new(doubt_about(changed, ddl.commit_ts, cause, reason)));
                }
                entries.push(self.moved_to(table, ddl));
                Some(entries)
            }
            SchemaChange::RenameTable { before, after } if self.is_about(before) => {
                Some(vec![self.moved_to(names::after_renames(ddl, after), ddl)])
            }
            // Redefining a view clears its suspect flag. If the destination refuses the new
            // definition, that adds a new flag.
            SchemaChange::AlterTable { before, .. }
                if self.doubt.cause == DoubtCause::View && self.is_about(before) =>
            {
                Some(Vec::new())
            }
            SchemaChange::DropTable(table) if self.is_about(table) => Some(vec![dropped(table)]),
            SchemaChange::DropDatabase { tables, .. } => {
                tables.iter().find(|table| self.is_about(table)).map(|table| vec![dropped(table)])
            }
            // TRUNCATE clears the suspect flags for rows. The flags for the definition stay, and so
            // do skips and refusals, because they may concern the definition.
            SchemaChange::TruncateTable { before, after } if self.is_about(before) => {
                use DoubtCause::{Definition, SetAside, Skip};
                if matches!(self.doubt.cause, Definition | Skip | SetAside) {
                    Some(vec![self.moved_to(after, ddl), dropped(before)])
                } else {
                    Some(vec![dropped(before)])
                }
            }
            SchemaChange::RecoverTable(table) if self.dropped_table == Some(table.table.id.0) => {
                Some(vec![self.moved_to(table, ddl)])
            }
            SchemaChange::ExchangePartition { partitioned, plain }
                if self.is_about(partitioned) || self.is_about(plain) =>
            {
                Some(vec![self.moved_to(partitioned, ddl), self.moved_to(plain, ddl)])
            }
            _ => None,
        })
    }
}

impl List {
    pub(super) fn add(&mut self, doubt: Doubt) {
        let mut entry = Entry::new(doubt);
        if self.entries.len() >= MAX_ENTRIES && !self.has_duplicate_of(&entry) {
            let reason = "more tables are in doubt than the list can name";
            entry = Entry::new(Doubt::about_all(entry.doubt.since, entry.doubt.cause, reason));
        }
        self.add_entry(entry);
    }

    pub(super) fn note_raised_import(&mut self, doubt: &Doubt) {
        self.raised_imports.insert((doubt.since, doubt.name()));
        if self.raised_imports.len() > MAX_RAISED_IMPORTS {
            self.raised_imports.pop_first();
        }
    }

    fn has_duplicate_of(&self, entry: &Entry) -> bool {
        self.entries.iter().any(|known| known.is_duplicate_of(entry))
    }

    fn duplicate_of(&mut self, entry: &Entry) -> Option<&mut Entry> {
        self.entries.iter_mut().find(|known| known.is_duplicate_of(entry))
    }

    /// Adds a suspect flag for misplaced rows, and a standing entry that outlives the flag.
    pub(super) fn add_standing(&mut self, doubt: Doubt) {
        self.add_entry(Entry { is_standing: true, ..Entry::new(doubt.clone()) });
        self.add(doubt);
    }

    /// Adds a standing entry for an outdated table. A full list flags all tables instead.
    pub(super) fn mark_outdated(&mut self, doubt: Doubt) {
        let entry = Entry { is_standing: true, ..Entry::new(doubt) };
        if self.entries.len() < MAX_ENTRIES || self.has_duplicate_of(&entry) {
            self.add_entry(entry);
        } else {
            let reason = "more tables have left the filter than the list can name";
            self.add(Doubt::about_all(entry.doubt.since, DoubtCause::Other, reason));
        }
    }

    pub(super) fn has_misplaced_rows(&self, database: &str, table: &str) -> bool {
        self.entries.iter().any(|entry| {
            entry.is_standing
                && entry.doubt.cause == DoubtCause::MisplacedRows
                && entry.has_name(database, table)
        })
    }

    /// Whether an outdated suspect table has had the name of `table` since before `commit_ts`.
    pub(super) fn is_outdated(&self, table: &TableRef, commit_ts: CommitTs) -> bool {
        self.entries.iter().any(|entry| {
            entry.doubt.cause == DoubtCause::Outdated
                && !entry.is_standing
                && entry.doubt.since < commit_ts
                && entry.is_about(table)
        })
    }

    /// Whether the destination is known to have other values or rows in this table, so that it may
    /// lack a row.
    pub(super) fn explains_missing_rows(&self, database: &str, table: &str) -> bool {
        use DoubtCause::{Conversion, DdlUnderWrites, MisplacedRows, RenamedIntoFilter};
        self.entries.iter().any(|entry| {
            matches!(
                entry.doubt.cause,
                Conversion | DdlUnderWrites | MisplacedRows | RenamedIntoFilter
            ) && entry.has_name(database, table)
        })
    }

    /// Adds an entry. Of two duplicates, the earlier one is listed, and the later one goes to
    /// `repeats`.
    fn add_entry(&mut self, mut entry: Entry) {
        let Some(known) = self.duplicate_of(&entry) else {
            if entry.is_current() {
                tracing::warn!("a table is in doubt: {}", entry.doubt);
            }
            self.entries.push(entry);
            return;
        };
        if entry.followed_through < known.doubt.since {
            std::mem::swap(known, &mut entry);
        }
        known.absorb(&entry);
        if self.repeats.len() == MAX_REPEATS {
            self.repeats.pop_front();
        }
        self.repeats.push_back(entry);
    }

    /// Moves or ends the entries that `ddl` affects, and expires the entries of long-dropped
    /// tables.
    pub(super) fn follow(&mut self, ddl: &Ddl) {
        let mut changed = Vec::new();
        let now_millis = ddl.commit_ts.ts().physical();
        self.entries.retain(|entry| {
            if entry.followed_through < ddl.commit_ts
                && !entry.stems_from_refusal()
                && let Some(replacements) = entry.after(ddl)
            {
                changed.extend(replacements);
                return false;
            }
            let age_millis = now_millis.saturating_sub(entry.followed_through.ts().physical());
            entry.dropped_table.is_none() || Duration::from_millis(age_millis) < DROPPED_RETENTION
        });
        for entry in changed {
            if entry.doubt.since == ddl.commit_ts {
                self.add_entry(entry);
            } else if let Some(known) = self.duplicate_of(&entry) {
                known.absorb(&entry);
            } else {
                self.entries.push(entry);
            }
        }
        for repeat in std::mem::take(&mut self.repeats) {
            if repeat.doubt.since >= ddl.commit_ts {
                self.add_entry(repeat);
            }
        }
        // The table filter turns a rename from a name that it excludes into a creation.
        for change in &ddl.changes {
            if let SchemaChange::CreateTable(table) = change
                && matches!(ddl.job_type, job_type::RENAME_TABLE | job_type::RENAME_TABLES)
                && table.table.kind == TableKind::Table
            {
                let reason = "it was renamed from a name that the filter excludes, so its earlier \
                              rows are missing";
                self.add(doubt_about(table, ddl.commit_ts, DoubtCause::RenamedIntoFilter, reason));
            }
        }
    }

    /// The current suspect flags that name a table, or cover it with [`Doubt::ANY`].
    pub(super) fn about(&self, database: &str, table: &str) -> Vec<Doubt> {
        let covers = |pattern: &str, name| pattern == Doubt::ANY || pattern.is_same_name(name);
        let doubts = self.entries.iter().filter(|entry| entry.is_current()).map(|e| &e.doubt);
        doubts
            .filter(|doubt| covers(&doubt.table, table) && covers(&doubt.database, database))
            .cloned()
            .collect()
    }

    pub(super) fn current(&self) -> Vec<Doubt> {
        let entries = self.entries.iter().filter(|entry| entry.is_current());
        let mut doubts: Vec<Doubt> = entries.map(|entry| entry.doubt.clone()).collect();
        doubts.sort_by(|a, b| {
            (&a.database, &a.table, a.since).cmp(&(&b.database, &b.table, b.since))
        });
        doubts
    }

    /// Whether the cause of a suspect flag for the table `name` has occurred after `position`.
    pub(super) fn has_doubt_after(&self, name: &str, position: CommitTs) -> bool {
        let mut later = self.entries.iter().filter(|entry| entry.last_occurred_at() > position);
        later.any(|entry| entry.is_doubt_about(name))
    }

    /// Removes the suspect flags for the table `name` for which `ends` is true. Returns whether
    /// there were any. A quarantined table stays so.
    pub(super) fn remove(&mut self, name: &str, ends: impl Fn(&Doubt) -> bool) -> bool {
        let before = self.entries.len();
        self.entries.retain(|entry| {
            entry.is_quarantined() || !entry.is_doubt_about(name) || !ends(&entry.doubt)
        });
        self.entries.len() < before
    }
}
