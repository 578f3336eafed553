//! The results of copies and comparisons for each table, and the orders that are waiting. Tables
//! have their names in the source.
//!
//! The states are saved in `tables.json` in the data directory. Losing that file does not harm the
//! replica, but its tables count as never compared.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use binlog_catalog::{Ddl, SchemaChange, Table, TableKind};
use binlog_monitor::TableReport;
use binlog_types::CommitTs;
use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::selection::table_name::Name;

/// The version of this file's format, and of the journal's.
pub(crate) const VERSION: u32 = 1;

/// Who has ordered a copy: an operator, or the drainer itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum CopyOrder {
    Operator,
    Repair,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CompareOrder {
    /// The comparison must be at this position or a later one.
    pub(crate) at: CommitTs,
    /// Copy the table if it differs.
    pub(crate) repairs: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TableState {
    pub(crate) name: Name,
    pub(crate) copy: Option<CopyOrder>,
    pub(crate) comparison: Option<CompareOrder>,
    pub(crate) equal_as_of: Option<CommitTs>,
    pub(crate) copied_as_of: Option<CommitTs>,
    /// The position of the last comparison, and the differences that it found.
    pub(crate) differences: Option<(CommitTs, Vec<String>)>,
    /// Why the last copy or comparison has failed.
    pub(crate) problem: Option<String>,
    /// When the drainer last tried to resolve a doubt about the table.
    pub(crate) tried_at: CommitTs,
    /// When the drainer ordered copies of the table by itself, within the last 24 hours.
    pub(crate) repairs: Vec<CommitTs>,
    /// Whether the destination coerced values in the last copy. Copying again would not help.
    pub(crate) is_lossy: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_view: bool,
    /// When the source created the table. Set only while a new table waits for its first comparison
    /// to be ordered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) created_at: Option<CommitTs>,
    /// The commit_ts of the table's last DDL in this run.
    #[serde(skip)]
    pub(crate) changed_at: CommitTs,
    /// The progress of the running copy or comparison, as a text for operators.
    #[serde(skip)]
    pub(crate) activity: Option<String>,
}

/// How much a report says about the differences of a table.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Detail {
    Summary,
    /// Also lists the keys of the rows that differ. Keys are user data, so only guarded endpoints
    /// may ask for them.
    WithKeys,
}

impl TableState {
    /// Orders a comparison. Merges the order with one that is still waiting.
    pub(crate) fn order_comparison(&mut self, order: CompareOrder) {
        let earlier = self.comparison.unwrap_or_default();
        self.comparison = Some(CompareOrder {
            at: order.at.max(earlier.at),
            repairs: order.repairs || earlier.repairs,
        });
    }

    fn report(&self, detail: Detail) -> TableReport {
        let differences = match (detail, &self.differences) {
            (Detail::WithKeys, Some((_, lines))) => lines.clone(),
            _ => Vec::new(),
        };
        TableReport {
            table: self.name.to_string(),
            is_view: self.is_view,
            equal_as_of: self.equal_as_of,
            copied_as_of: self.copied_as_of,
            differs_as_of: self.differences.as_ref().map(|(at, _)| *at),
            differences,
            problem: self.problem.clone(),
            activity: self.activity.clone(),
            awaits_copy: self.copy.is_some(),
            awaits_comparison: self.comparison.map(|order| order.at),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct States {
    /// By [`Name::key`].
    pub(crate) tables: BTreeMap<Name, TableState>,
    /// The commit_ts of the newest DDL passed to the sink. After a crash, DDLs up to here may be
    /// replayed.
    pub(crate) last_ddl: CommitTs,
    /// When the schedule last ordered a comparison.
    pub(crate) scheduled_at: CommitTs,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    version: u32,
    last_ddl: CommitTs,
    scheduled_at: CommitTs,
    tables: Vec<TableState>,
}

/// Parses JSON, and refuses it if its field `version` is above [`VERSION`].
pub(crate) fn parse_versioned<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let json: serde_json::Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if json["version"].as_u64() > Some(VERSION.into()) {
        return Err(format!(
            "a later version of this program has written it, in format {}",
            json["version"]
        ));
    }
    serde_json::from_value(json).map_err(|error| error.to_string())
}

impl States {
    pub(crate) fn entry(&mut self, name: &Name) -> &mut TableState {
        self.tables
            .entry(name.key())
            .or_insert_with(|| TableState { name: name.clone(), ..TableState::default() })
    }

    /// Returns the new tables for whose creation time `is_due` is true. Returns each table only
    /// once.
    pub(crate) fn take_created(&mut self, is_due: impl Fn(CommitTs) -> bool) -> Vec<Name> {
        let mut names = Vec::new();
        for state in self.tables.values_mut() {
            if state.created_at.is_some_and(&is_due) {
                state.created_at = None;
                names.push(state.name.clone());
            }
        }
        names
    }

    /// Updates the states for a DDL. Returns whether they must be saved at once.
    fn follow(&mut self, ddl: &Ddl) -> bool {
        let mut renamed = Vec::new();
        let mut needs_save = false;
        let is_new = ddl.commit_ts > self.last_ddl;
        for change in &ddl.changes {
            match change {
                SchemaChange::RenameTable { before, after } if is_new => {
                    if let Some(state) = self.tables.remove(&Name::of(before).key()) {
                        renamed.push(TableState { name: Name::of(after), activity: None, ..state });
                    }
                }
                SchemaChange::DropTable(_) | SchemaChange::DropDatabase { .. } if is_new => {
                    for table in change.tables() {
                        needs_save |= self.tables.remove(&Name::of(table).key()).is_some();
                    }
                }
                // The upkeep task saves this later. One save for each of many new tables would be
                // too slow.
                SchemaChange::CreateTable(table)
                    if is_new && table.table.kind == TableKind::Table && !table.table.temporary =>
                {
                    self.entry(&Name::of(table)).created_at = Some(ddl.commit_ts);
                }
                // The destination converts values by its own rules, so the result may differ.
                SchemaChange::AlterTable { before, after }
                    if converts_values(&before.table, &after.table) =>
                {
                    let order = CompareOrder { at: ddl.commit_ts, repairs: true };
                    self.entry(&Name::of(after)).order_comparison(order);
                    needs_save = true;
                }
                _ => {}
            }
        }
        needs_save |= !renamed.is_empty();
        self.tables.extend(renamed.into_iter().map(|state| (state.name.key(), state)));
        for table in ddl.changes.iter().flat_map(SchemaChange::tables) {
            self.tables
                .entry(Name::of(table).key())
                .and_modify(|state| state.changed_at = ddl.commit_ts);
        }
        self.last_ddl = self.last_ddl.max(ddl.commit_ts);
        needs_save
    }
}

/// Whether an ALTER TABLE changes a column's type, so that its values are converted.
fn converts_values(before: &Table, after: &Table) -> bool {
    // TiDB gives a converted column a new id, also when the same statement renames it.
    let is_gone = |old: &&binlog_catalog::Column| after.columns.iter().all(|new| new.id != old.id);
    after.columns.iter().any(|new| {
        let old =
            before.columns.iter().find(|old| old.id == new.id).or_else(|| before.column(&new.name));
        old.or_else(|| before.columns.iter().find(is_gone))
            .is_some_and(|old| !old.is_compatible_with(new))
    })
}

#[derive(Debug)]
pub(crate) struct TableStates {
    path: PathBuf,
    states: Mutex<States>,
    /// The states that were last written to the file.
    saved: Mutex<States>,
}

impl TableStates {
    /// Starts without states.
    pub(crate) fn new(data_dir: &Path) -> Self {
        TableStates {
            path: data_dir.join("tables.json"),
            states: Mutex::default(),
            saved: Mutex::default(),
        }
    }

    pub(crate) fn load(&self) -> Result<(), Error> {
        let text = match std::fs::read_to_string(&self.path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            text => text.map_err(Error::file("read", &self.path))?,
        };
        let Saved { last_ddl, scheduled_at, tables, .. } =
            parse_versioned(&text).map_err(|why| {
                Error::Config(format!(
                    "cannot read {}: {why}. Delete it, and compare the tables again",
                    self.path.display()
                ))
            })?;
        let states = States {
            tables: tables.into_iter().map(|state| (state.name.key(), state)).collect(),
            last_ddl,
            scheduled_at,
        };
        self.saved.lock().clone_from(&states);
        *self.lock() = states;
        Ok(())
    }

    /// Writes the file, if the states have changed.
    pub(crate) fn save(&self) -> Result<(), Error> {
        let mut saved = self.saved.lock();
        let states = {
            let current = self.lock();
            if *current == *saved {
                return Ok(());
            }
            States::clone(&current)
        };
        let tables = states.tables.values().cloned().collect();
        let file = Saved {
            version: VERSION,
            last_ddl: states.last_ddl,
            scheduled_at: states.scheduled_at,
            tables,
        };
        let write = || binlog_disk::replace_file(&self.path, &serde_json::to_vec(&file)?);
        write().map_err(Error::file("write", &self.path))?;
        *saved = states;
        Ok(())
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, States> {
        self.states.lock()
    }

    /// Calls `visit` with the state of a table. Returns `None` if there is no state, for example
    /// because a DDL has dropped or renamed the table.
    pub(crate) fn with<T>(
        &self,
        name: &Name,
        visit: impl FnOnce(&mut TableState) -> T,
    ) -> Option<T> {
        self.lock().tables.get_mut(&name.key()).map(visit)
    }

    /// Notes a DDL, before the sink gets it.
    pub(crate) fn follow(&self, ddl: &Ddl) -> Result<(), Error> {
        let needs_save = self.lock().follow(ddl);
        if needs_save { self.save() } else { Ok(()) }
    }

    /// Returns a report for each table.
    pub(crate) fn reports(&self, detail: Detail) -> Vec<TableReport> {
        self.lock().tables.values().map(|state| state.report(detail)).collect()
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::TableRef;

    use super::*;

    #[test]
    fn a_new_table_is_due_once_under_its_last_name() {
        let table = |name: &str| TableRef {
            schema: "shop".into(),
            table: Table { name: name.into(), ..Table::default() }.into(),
        };
        let mut states = States::default();
        states.follow(&binlog_snapshot::ddl_of(
            CommitTs::new(10),
            vec![SchemaChange::CreateTable(table("a"))],
        ));
        let rename = SchemaChange::RenameTable { before: table("a"), after: table("b") };
        states.follow(&binlog_snapshot::ddl_of(CommitTs::new(20), vec![rename]));
        assert_eq!(states.take_created(|at| at < CommitTs::new(10)), []);
        assert_eq!(states.take_created(|at| at == CommitTs::new(10)), [Name::new("shop", "b")]);
        assert_eq!(states.take_created(|_| true), []);
    }

    #[test]
    fn version_1_opens_and_an_order_follows_its_table_once() {
        let path = binlog_testkit::fixtures::testdata_dir().join("formats/tables-1.json");
        let states = TableStates { path, ..TableStates::new(Path::new("")) };
        states.load().unwrap();
        let table = |name: &str| TableRef {
            schema: "shop".into(),
            table: Table { name: name.into(), ..Table::default() }.into(),
        };
        let rename = |from, to| SchemaChange::RenameTable { before: table(from), after: table(to) };
        let swap = binlog_snapshot::ddl_of(
            CommitTs::new(100),
            vec![rename("orders", "log"), rename("log", "orders")],
        );
        assert!(states.lock().follow(&swap));
        assert!(!states.lock().follow(&swap));
        let [log, orders] = &states.reports(Detail::WithKeys)[..] else { panic!("{states:?}") };
        assert!(log.awaits_copy && log.differences == ["missing: id = 1"], "{log:?}");
        assert!(
            orders.awaits_comparison.is_some() && orders.equal_as_of == Some(CommitTs::new(30)),
            "{orders:?}"
        );
        assert!(states.reports(Detail::Summary)[0].differences.is_empty());
        assert!(
            parse_versioned::<Name>(r#"{"version": 2}"#).unwrap_err().contains("a later version")
        );
    }
}
