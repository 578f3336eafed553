//! Tracks the identity of tables in binlog files. The files have table names but no ids, and
//! another table may reuse a name later.

use std::collections::{BTreeSet, HashMap};

use binlog_catalog::ddl::{Name as NameInStatement, Statement, StatementEffect};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Ddl, TableFilter};
use binlog_formats::files::conventions::ddl_query;
use binlog_types::CommitTs;

/// One table, from its first mention in the files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TrackedTable {
    /// The table's name at the end of the range. None: it was dropped.
    pub(super) name: Option<QualifiedName>,
    /// The files created the table, so all its rows are known.
    pub(super) created_in_range: bool,
    /// Whether the name belongs to a view or a sequence, which has no rows.
    pub(super) is_rowless: bool,
    /// The commit_ts of the last DDL that added or removed rows without row binlogs. Only later
    /// changes can be compared.
    pub(super) rows_known_after: CommitTs,
    /// Column names that refer to a different column from the given commit_ts on.
    replaced_columns: Vec<(CommitTs, String)>,
    changed_keys: Vec<KeyChange>,
}

/// A DDL that changed a key of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyChange {
    commit_ts: CommitTs,
    is_primary: bool,
}

impl TrackedTable {
    /// Whether the name `column` referred to the same column at `commit_ts` as at the end of the
    /// range.
    pub(super) fn keeps_column(&self, column: &str, commit_ts: CommitTs) -> bool {
        !self
            .replaced_columns
            .iter()
            .any(|(changed_at, name)| commit_ts < *changed_at && name.is_same_name(column))
    }

    /// Whether the table's final key already identified its rows at `commit_ts`. `is_primary` says
    /// whether the final key is the primary key.
    pub(super) fn keeps_key(&self, is_primary: bool, commit_ts: CommitTs) -> bool {
        // If the table has a primary key, changes of other keys do not matter.
        !self
            .changed_keys
            .iter()
            .any(|change| commit_ts < change.commit_ts && (change.is_primary || !is_primary))
    }
}

/// All tables of the files. A table's number is its index in `tables`. Two passes over the same
/// files give the same numbers.
#[derive(Debug, Default)]
pub(super) struct Lineage {
    tables: Vec<TrackedTable>,
    /// The number of each table that exists now, by its name in lower case.
    numbers: HashMap<QualifiedName, usize>,
    /// The old names of dropped and renamed tables, keyed by their lowercase form. Another table
    /// may have such a name now.
    former_names: HashMap<QualifiedName, QualifiedName>,
}

impl Lineage {
    /// Returns the number of the table that has this name now. Adds the table if it is new.
    pub(super) fn table_number(&mut self, schema: &str, table: &str) -> usize {
        let name = QualifiedName::new(schema, table);
        match self.numbers.get(&name.folded()) {
            Some(number) => {
                // Prefer the spelling in row changes, which is the spelling of CREATE TABLE. Other
                // DDLs may use a different letter case.
                if let Some(tracked) = self.tables.get_mut(*number) {
                    tracked.name = Some(name);
                }
                *number
            }
            None => self.add(name, TrackedTable::default()),
        }
    }

    pub(super) fn table(&self, number: usize) -> Option<&TrackedTable> {
        self.tables.get(number)
    }

    pub(super) fn tables(&self) -> &[TrackedTable] {
        &self.tables
    }

    /// Returns the former names that no table has now, if the filter selects them.
    pub(super) fn absent_tables(&self, filter: &TableFilter) -> BTreeSet<QualifiedName> {
        let names = self
            .former_names
            .iter()
            .filter(|(lowercase, _)| !self.numbers.contains_key(*lowercase))
            .map(|(_, name)| name);
        names.filter(|name| filter.allows(&name.database, &name.table)).cloned().collect()
    }

    /// Adds a table, and returns its number. An earlier table with the same name counts as dropped.
    fn add(&mut self, name: QualifiedName, tracked: TrackedTable) -> usize {
        self.remove_name(&name);
        let number = self.tables.len();
        self.numbers.insert(name.folded(), number);
        self.tables.push(TrackedTable { name: Some(name), ..tracked });
        number
    }

    /// Marks the table with this name as dropped, if there is one.
    fn remove_name(&mut self, name: &QualifiedName) {
        if let Some(tracked) =
            self.numbers.remove(&name.folded()).and_then(|number| self.tables.get_mut(number))
        {
            tracked.name = None;
        }
    }

    /// Returns the table with this name. Adds it if it is new.
    fn table_mut(&mut self, name: &QualifiedName) -> Option<&mut TrackedTable> {
        let number = match self.numbers.get(&name.folded()) {
            Some(number) => *number,
            None => self.add(name.clone(), TrackedTable::default()),
        };
        self.tables.get_mut(number)
    }

    pub(super) fn add_ddl(&mut self, ddl: &Ddl) {
        // A DDL of our drainer has its database in a field, and not in its text.
        let effects = Statement::parse(ddl_query(ddl).as_ref().unwrap_or(&ddl.query)).effects();
        let renames = effects.iter().filter_map(|effect| match effect {
            StatementEffect::Rename { from, to } => Some((full_name(from), full_name(to))),
            _ => None,
        });
        self.rename(&renames.collect::<Vec<_>>());
        for effect in effects {
            self.apply(ddl.commit_ts, effect);
        }
    }

    fn rename(&mut self, renames: &[(QualifiedName, QualifiedName)]) {
        for (from, to) in renames {
            let number = match self.numbers.get(&from.folded()) {
                Some(number) => *number,
                None => self.add(from.clone(), TrackedTable::default()),
            };
            self.numbers.remove(&from.folded());
            self.remove_name(to);
            self.numbers.insert(to.folded(), number);
            if let Some(tracked) = self.tables.get_mut(number) {
                tracked.name = Some(to.clone());
            }
            self.former_names.insert(from.folded(), from.clone());
        }
    }

    fn apply(&mut self, commit_ts: CommitTs, effect: StatementEffect) {
        match effect {
            // `rename` has applied these already.
            StatementEffect::Rename { .. } | StatementEffect::CreateDatabase(_) => {}
            StatementEffect::DropDatabase(schema) => {
                let is_in_schema = |name: &&QualifiedName| name.database == schema.folded();
                let names: Vec<QualifiedName> =
                    self.numbers.keys().filter(is_in_schema).cloned().collect();
                for name in names {
                    self.drop_table(&name);
                }
            }
            StatementEffect::RecoverDatabase(schema) => {
                self.former_names.retain(|name, _| name.database != schema.folded())
            }
            StatementEffect::CreateTable(name) | StatementEffect::Truncate(name) => {
                self.add(
                    full_name(&name),
                    TrackedTable { created_in_range: true, ..Default::default() },
                );
            }
            StatementEffect::CreateViewOrSequence(name) => {
                self.add(full_name(&name), TrackedTable { is_rowless: true, ..Default::default() });
            }
            StatementEffect::Drop(name) => self.drop_table(&full_name(&name)),
            StatementEffect::Recover(name) => {
                self.add(
                    full_name(&name),
                    TrackedTable { rows_known_after: commit_ts, ..Default::default() },
                );
            }
            StatementEffect::ChangePartitions(name) => {
                if let Some(tracked) = self.table_mut(&full_name(&name)) {
                    tracked.created_in_range = false;
                    tracked.rows_known_after = commit_ts;
                }
            }
            StatementEffect::ChangeColumns(name, columns) => {
                if let Some(tracked) = self.table_mut(&full_name(&name)) {
                    tracked
                        .replaced_columns
                        .extend(columns.into_iter().map(|column| (commit_ts, column)));
                }
            }
            StatementEffect::ChangeKeys { table, primary } => {
                if let Some(tracked) = self.table_mut(&full_name(&table)) {
                    tracked.changed_keys.push(KeyChange { commit_ts, is_primary: primary });
                }
            }
            StatementEffect::FlashbackCluster => {
                for tracked in &mut self.tables {
                    tracked.created_in_range = false;
                    tracked.rows_known_after = commit_ts;
                }
            }
        }
    }

    fn drop_table(&mut self, name: &QualifiedName) {
        let tracked = self.numbers.get(&name.folded()).and_then(|number| self.tables.get(*number));
        // If the files have not mentioned the name before, assume that it is a table, not a view or
        // a sequence.
        if !tracked.is_some_and(|tracked| tracked.is_rowless) {
            let written = tracked.and_then(|tracked| tracked.name.clone());
            self.former_names.insert(name.folded(), written.unwrap_or_else(|| name.clone()));
        }
        self.remove_name(name);
    }
}

fn full_name((schema, table): &NameInStatement) -> QualifiedName {
    QualifiedName::new(schema.as_deref().unwrap_or_default(), table)
}

#[cfg(test)]
mod tests {
    use binlog_types::{JobId, SchemaVersion, StartTs};

    use super::*;

    fn ddl(at: u64, text: &str) -> Ddl {
        Ddl {
            start_ts: StartTs::ZERO,
            commit_ts: CommitTs::new(at),
            job_id: JobId(0),
            job_type: 0,
            schema: String::new(),
            schema_version: SchemaVersion(0),
            query: format!("use `d`; {text};"),
            user_query: String::new(),
            zone: None,
            changes: Vec::new(),
            early_index_drop: false,
        }
    }

    fn name(table: &str) -> Option<QualifiedName> {
        Some(QualifiedName::new("d", table))
    }

    #[test]
    fn tables_are_followed_by_name() {
        let mut lineage = Lineage::default();
        let old = lineage.table_number("d", "T");
        lineage.add_ddl(&ddl(1, "ALTER TABLE t CHANGE a b INT, ADD PRIMARY KEY (c)"));
        lineage.add_ddl(&ddl(2, "RENAME TABLE t TO u"));
        lineage.add_ddl(&ddl(3, "CREATE TABLE t (a INT)"));
        let new = lineage.table_number("d", "t");
        assert_ne!(old, new);
        let tracked = lineage.table(old).unwrap();
        assert_eq!((tracked.name.clone(), tracked.created_in_range), (name("u"), false));
        assert!(
            !tracked.keeps_column("A", CommitTs::new(0))
                && tracked.keeps_column("A", CommitTs::new(1))
        );
        assert!(
            !tracked.keeps_key(true, CommitTs::new(0)) && tracked.keeps_key(true, CommitTs::new(1))
        );
        assert!(lineage.table(new).unwrap().created_in_range);
        lineage.add_ddl(&ddl(4, "DROP TABLE u, never_seen"));
        assert_eq!(lineage.table(old).unwrap().name, None);
        let absent = lineage.absent_tables(&TableFilter::default());
        assert_eq!(absent, [name("u").unwrap(), name("never_seen").unwrap()].into());
        lineage.add_ddl(&ddl(5, "RENAME TABLE t TO x, x TO y"));
        assert_eq!(lineage.table(new).unwrap().name, name("y"));
        lineage.add_ddl(&ddl(6, "TRUNCATE y"));
        let emptied = lineage.table_number("d", "y");
        assert!(
            lineage.table(emptied).unwrap().created_in_range
                && lineage.table(new).unwrap().name.is_none()
        );
        lineage.add_ddl(&ddl(7, "DROP DATABASE d"));
        assert_eq!(lineage.table(emptied).unwrap().name, None);
        assert!(lineage.absent_tables(&TableFilter::default()).contains(&name("y").unwrap()));
    }
}
