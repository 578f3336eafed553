//! Records the physical imports into the upstream cluster, whose rows appear in no binlog.
//!
//! An import consists of a period and the tables that it may have touched. A pump records it as
//! soon as `import_watch` reports it, and adds the tables once its schema history has reached that
//! time. An import without tables applies to every table, so a pump that dies between the two steps
//! cannot hide an import.

use std::collections::BTreeMap;

use binlog_catalog::TableFilter;
use binlog_catalog::history::imports::{ImportScope, ImportedTable};
use binlog_types::{CommitTs, Doubt, DoubtCause, Range, Ts};
use serde::{Deserialize, Serialize};

use super::Registry;
use crate::Error;

const ENTRY: &str = "imports";
const LIGHTNING: &str = "lightning/";
const IMPORT_INTO: &str = "import-into/";
/// BR, and the SQL statement RESTORE.
const RESTORE: &str = "restore/";
const INGESTION: &str = "ingestion/";
const UNOBSERVED: &str = "unobserved/";
/// Beyond this number, the oldest imports are merged.
const MAX_IMPORTS: usize = 200;
/// Beyond this number, an import names databases instead of tables. This keeps the entry below
/// etcd's limit of 1.5 MiB.
const MAX_TABLES: usize = 32;
/// How long a reader waits for the tables of an import, before it suspects all tables. BR may read
/// a large backup for minutes before it creates the first table.
const MAX_PENDING_MILLIS: u64 = 300_000;

/// The name of an import in the registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ImportTask(String);

impl ImportTask {
    /// Parses the name of a task registered in PD, such as `restore/UUID`. Returns `None` if the
    /// task is not an import.
    pub fn registered(name: &str) -> Option<Self> {
        let is_import = [LIGHTNING, IMPORT_INTO, RESTORE].iter().any(|kind| name.starts_with(kind));
        is_import.then(|| ImportTask(name.to_owned()))
    }

    pub(super) fn ingestion(key_id: i64, rule: &str) -> Self {
        ImportTask(format!("{INGESTION}{key_id}/{rule}"))
    }

    /// The ID of the table or partition into which the task ingests rows, if its name includes one.
    pub fn ingested_id(&self) -> Option<i64> {
        self.0.strip_prefix(INGESTION)?.split_once('/')?.0.parse().ok()
    }

    /// Converts an `IMPORT INTO` task into one that flags all tables, for when the pumps may have
    /// missed its ingestions. Returns `None` for other tasks.
    pub fn unobserved(&self) -> Option<Self> {
        self.0.strip_prefix(IMPORT_INTO).map(|id| ImportTask(format!("{UNOBSERVED}{id}")))
    }

    /// Whether the task is a restore by BR or `RESTORE`.
    pub fn is_restore(&self) -> bool {
        self.0.starts_with(RESTORE)
    }
}

/// The interval in which pumps saw an import running, and its tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    first_seen: CommitTs,
    last_seen: CommitTs,
    /// Empty: any table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tables: Vec<ImportedTable>,
    /// The pumps are still looking for its tables.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_open: bool,
}

impl Import {
    /// When a pump first saw it running.
    pub fn first_seen(&self) -> CommitTs {
        self.first_seen
    }

    /// When a pump last saw it running.
    pub fn last_seen(&self) -> CommitTs {
        self.last_seen
    }

    /// Whether the pumps are still looking for its tables.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Whether a reader should wait for the import's table list, instead of flagging all tables as
    /// suspect.
    pub fn is_pending(&self, now: Ts) -> bool {
        self.is_open
            && self.tables.is_empty()
            && now.minus_millis(MAX_PENDING_MILLIS) < self.first_seen.ts()
    }

    /// Whether the import's period overlaps `range`.
    pub fn touches(&self, range: Range) -> bool {
        range.after < self.last_seen && self.first_seen <= range.through
    }

    /// Returns the suspect-table flags for a reader of `range` that selects the tables of `filter`.
    pub fn doubts_in(&self, range: Range, filter: &TableFilter) -> Vec<Doubt> {
        if !self.touches(range) {
            return Vec::new();
        }
        if self.tables.is_empty() {
            let reason = "Lightning, BR or IMPORT INTO has loaded rows that no binlog has, and it \
                          is not known into which tables";
            return vec![Doubt::about_all(self.first_seen, DoubtCause::Import, reason)];
        }
        let is_selected = |imported: &&ImportedTable| match imported.table.as_str() {
            _ if imported.since > range.through => false,
            Doubt::ANY => filter.needs_database(&imported.database),
            table => filter.allows(&imported.database, table),
        };
        let doubt = |ImportedTable { database, table, since }: &ImportedTable| {
            let reason = "an import has loaded rows that no binlog has";
            Doubt::new((database, table), *since, DoubtCause::Import, reason)
        };
        self.tables.iter().filter(is_selected).map(doubt).collect()
    }

    /// Adds tables. If they become too many, keeps only their databases, or else nothing.
    fn add_tables(&mut self, new: impl IntoIterator<Item = ImportedTable>) {
        let tables = &mut self.tables;
        tables.extend(new);
        let keep_earliest = |tables: &mut Vec<ImportedTable>| {
            tables.sort();
            tables.dedup_by(|a, b| {
                a.database == b.database
                    && a.table == b.table
                    && (a.table == Doubt::ANY || a.since == b.since)
            });
        };
        keep_earliest(tables);
        if tables.len() > MAX_TABLES {
            tables.iter_mut().for_each(|imported| imported.table = Doubt::ANY.to_owned());
            keep_earliest(tables);
        }
        if tables.len() > MAX_TABLES {
            self.suspect_all();
        }
    }

    fn suspect_all(&mut self) {
        self.tables.clear();
        self.is_open = false;
    }

    /// Lets this entry stand for an older import, too.
    fn absorb(&mut self, older: Import) {
        self.first_seen = self.first_seen.min(older.first_seen);
        if self.tables.is_empty() || older.tables.is_empty() {
            self.suspect_all();
        } else {
            self.add_tables(older.tables);
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Imports {
    /// The version of the format. A later version only adds fields.
    version: u32,
    tasks: BTreeMap<ImportTask, Import>,
    /// When a pump last saw the task of an `IMPORT INTO`. Only its ingestions are in `tasks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    named_last_seen: Option<CommitTs>,
}

impl Imports {
    fn last_seen(&self) -> Option<CommitTs> {
        self.tasks.values().map(|import| import.last_seen).chain(self.named_last_seen).max()
    }

    /// See [`Registry::note_imports`]. Keeps at most [`MAX_IMPORTS`] entries.
    fn with_seen(mut self, seen: &[ImportTask], first_seen: CommitTs, last_seen: CommitTs) -> Self {
        for task in seen {
            if task.0.starts_with(IMPORT_INTO) {
                self.named_last_seen = self.named_last_seen.max(Some(last_seen));
                continue;
            }
            // Lightning can be configured to pause PD's schedulers for the whole cluster. Its
            // ingestions then leave no trace, so its task keeps all tables suspect.
            let is_open = ![LIGHTNING, UNOBSERVED].iter().any(|kind| task.0.starts_with(kind));
            let new = Import { first_seen, last_seen, tables: Vec::new(), is_open };
            let import = self.tasks.entry(task.clone()).or_insert(new);
            import.last_seen = import.last_seen.max(last_seen);
        }
        let mut tasks: Vec<_> = self.tasks.into_iter().collect();
        tasks.sort_by_key(|(_, import)| import.last_seen);
        while tasks.len() > MAX_IMPORTS {
            // Of any three entries, two either both name tables or both do not. Merging only those
            // keeps an old flag on all tables from spreading over later imports.
            let names_tables = |at: usize| !tasks[at].1.tables.is_empty();
            let is_alike = |(a, b): &(usize, usize)| names_tables(*a) == names_tables(*b);
            let (older, newer) = [(0, 1), (1, 2)].into_iter().find(is_alike).unwrap_or((0, 2));
            let (_, older) = tasks.remove(older);
            tasks[newer - 1].1.absorb(older);
        }
        Imports { version: 1, tasks: tasks.into_iter().collect(), ..self }
    }

    /// See [`Registry::narrow_import`].
    fn with_scope(mut self, task: &ImportTask, scope: &ImportScope, is_final: bool) -> Self {
        if let Some(import) = self.tasks.get_mut(task).filter(|import| import.is_open) {
            import.is_open = !is_final;
            match scope {
                ImportScope::NoEvidence => {}
                ImportScope::Tables(tables) => import.add_tables(tables.iter().cloned()),
                ImportScope::AnyTable => import.suspect_all(),
            }
        }
        self
    }
}

impl Registry {
    /// Records that the imports in `seen` were running at some time between `first_seen` and
    /// `last_seen`.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn note_imports(
        &self,
        seen: Vec<ImportTask>,
        first_seen: CommitTs,
        last_seen: CommitTs,
    ) -> Result<(), Error> {
        let add = move |earlier: Option<Imports>| {
            earlier.unwrap_or_default().with_seen(&seen, first_seen, last_seen)
        };
        self.update_entry(ENTRY, add).await.map(drop)
    }

    /// Adds the tables that a pump has identified for an open import. A lagging pump knows fewer of
    /// them, so tables are only ever added. `is_final` closes the import.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn narrow_import(
        &self,
        task: ImportTask,
        scope: ImportScope,
        is_final: bool,
    ) -> Result<(), Error> {
        let narrow = move |earlier: Option<Imports>| {
            earlier.unwrap_or_default().with_scope(&task, &scope, is_final)
        };
        self.update_entry(ENTRY, narrow).await.map(drop)
    }

    /// The imports that pumps have recorded.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the entry is unreadable.
    pub async fn imports(&self) -> Result<BTreeMap<ImportTask, Import>, Error> {
        Ok(self.read_entry::<Imports>(ENTRY).await?.unwrap_or_default().tasks)
    }

    /// Returns when a pump last saw a running import of any kind, or `None` if no pump ever has.
    ///
    /// # Errors
    /// As [`Registry::imports`].
    pub async fn import_last_seen(&self) -> Result<Option<CommitTs>, Error> {
        Ok(self.read_entry::<Imports>(ENTRY).await?.unwrap_or_default().last_seen())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(imports: Imports, name: &str, at: u64) -> Imports {
        imports.with_seen(&[ImportTask(name.to_owned())], CommitTs::new(at), CommitTs::new(at))
    }

    fn narrowed(imports: Imports, name: &str, tables: &[(&str, &str)], since: u64) -> Imports {
        let table = |(database, table): &(&str, &str)| ImportedTable {
            database: (*database).to_owned(),
            table: (*table).to_owned(),
            since: CommitTs::new(since),
        };
        let scope = ImportScope::Tables(tables.iter().map(table).collect());
        imports.with_scope(&ImportTask(name.to_owned()), &scope, true)
    }

    /// The suspect tables of a reader that ignores the database `other`.
    fn suspects(imports: &Imports, after: u64, through: u64) -> Vec<String> {
        let range = Range { after: CommitTs::new(after), through: CommitTs::new(through) };
        let filter = TableFilter::new(&[], &[], &["other".to_owned()], &[]).unwrap();
        let doubts = imports.tasks.values().flat_map(|import| import.doubts_in(range, &filter));
        doubts.map(|doubt| doubt.name()).collect()
    }

    #[test]
    fn the_frozen_imports_are_read_and_written() {
        let frozen = include_str!("../../../../testdata/formats/imports-1.json").trim_end();
        let written = seen(seen(Imports::default(), "lightning/a", 10), "lightning/a", 20);
        assert_eq!(serde_json::to_string(&written).unwrap(), frozen);
        let read: Imports = serde_json::from_str(frozen).unwrap();
        let ranges = [(0, 9), (0, 10), (19, 30), (20, 30)];
        assert_eq!(
            ranges.map(|(after, through)| suspects(&read, after, through) == ["*.*"]),
            [false, true, true, false]
        );
    }

    #[test]
    fn the_task_of_an_import_into_counts_as_running_but_flags_no_table() {
        let imports = seen(Imports::default(), "import-into/1", 10);
        let frozen = include_str!("../../../../testdata/formats/imports-1-named.json").trim_end();
        assert_eq!(serde_json::to_string(&imports).unwrap(), frozen);
        let read: Imports = serde_json::from_str(frozen).unwrap();
        assert_eq!(read.last_seen(), Some(CommitTs::new(10)));
        assert!(suspects(&read, 0, 20).is_empty());
    }

    #[test]
    fn an_import_flags_all_tables_until_it_has_names() {
        let open = seen(seen(Imports::default(), "restore/a", 10), "restore/a", 20);
        assert_eq!(suspects(&open, 0, 30), ["*.*"]);
        let named = narrowed(open, "restore/a", &[("d", "t"), ("other", "u")], 15);
        let written = seen(named, "ingestion/7/b", 40);
        let frozen = include_str!("../../../../testdata/formats/imports-1-tables.json").trim_end();
        assert_eq!(serde_json::to_string(&written).unwrap(), frozen);
        let read: Imports = serde_json::from_str(frozen).unwrap();
        assert_eq!(suspects(&read, 17, 30), ["d.t"], "a range that begins during the restore");
        assert!(suspects(&read, 0, 14).is_empty() && suspects(&read, 20, 30).is_empty());
    }

    #[test]
    fn an_old_flag_on_all_tables_does_not_spread_in_a_full_list() {
        let add = |imports: Imports, at: u64| {
            let name = format!("ingestion/{at}/a");
            narrowed(seen(imports, &name, at), &name, &[("d", "t")], at)
        };
        let last = 2 * MAX_IMPORTS as u64;
        let imports = (10..=last).fold(seen(Imports::default(), "lightning/a", 5), add);
        assert_eq!(imports.tasks.len(), MAX_IMPORTS);
        assert_eq!(suspects(&imports, 0, 5), ["*.*"]);
        assert!(!suspects(&imports, 5, last).contains(&"*.*".to_owned()));
    }

    #[test]
    fn a_full_list_forgets_no_time_and_no_table() {
        let add = |imports: Imports, at: u64| {
            let name = format!("ingestion/{at}/a");
            narrowed(seen(imports, &name, at), &name, &[("d", &at.to_string())], at)
        };
        let imports = (1..=2 * MAX_IMPORTS as u64).fold(Imports::default(), add);
        assert_eq!(imports.tasks.len(), MAX_IMPORTS);
        assert_eq!(suspects(&imports, 0, 1), ["d.*"]);
    }
}
