//! Routes databases and tables to different names downstream.
//!
//! Filters are applied before routing, and see the upstream names. The relay log, the sink and the
//! suspect flags come after it, and see the downstream names.
//!
//! **Invariant:** no two tables are routed to the same downstream name.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use binlog_catalog::cursor::Cursor;
use binlog_catalog::ddl::{rename_databases, rename_tables};
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::sql::tokens;
use binlog_catalog::{Database, Ddl, Event, Remarks, SchemaChange, Table, TableKind, TableRef};
use binlog_snapshot::TablePair;
use binlog_types::{Doubt, TableId};

use crate::config::Route;

const MAX_NAME_CHARS: usize = 64;

/// A route is invalid, or maps two tables to the same name.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RouteError(String);

fn refuse<T>(text: impl Into<String>) -> Result<T, RouteError> {
    Err(RouteError(text.into()))
}

/// The routes of a drainer. A name without a route is unchanged.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    /// The target of each source. Both maps are by [`QualifiedName::folded`].
    targets: BTreeMap<QualifiedName, QualifiedName>,
    sources: BTreeMap<QualifiedName, QualifiedName>,
}

impl Routes {
    /// Parses and validates the route sections of the configuration file.
    pub fn parse(routes: &[Route]) -> Result<Self, RouteError> {
        let mut pairs = Vec::new();
        for Route { source, target } in routes {
            let names = [&source.schema, &source.table, &target.schema, &target.table];
            if source.schema.is_empty() || target.schema.is_empty() {
                return refuse("each [[syncer.route]] needs source.schema and target.schema");
            } else if source.table.is_empty() && !target.table.is_empty() {
                return refuse(format!(
                    "[[syncer.route]] gives all tables of {} one target. Set source.table",
                    source.schema
                ));
            } else if let Some(name) = names.iter().find(|name| {
                name.contains(['*', '?'])
                    || name.starts_with('~')
                    || name.chars().count() > MAX_NAME_CHARS
            }) {
                return refuse(format!(
                    "[[syncer.route]] has {name:?}. Write a name of at most {MAX_NAME_CHARS} \
                     characters, not a pattern"
                ));
            }
            let table = if target.table.is_empty() { &source.table } else { &target.table };
            pairs.push((
                QualifiedName::new(&source.schema, &source.table),
                QualifiedName::new(&target.schema, table),
            ));
        }
        Routes::new(pairs)
    }

    /// Takes pairs of upstream and downstream names. Fails if a name occurs twice on the same side.
    pub fn new(pairs: Vec<(QualifiedName, QualifiedName)>) -> Result<Self, RouteError> {
        let mut routes = Routes::default();
        for (source, target) in pairs {
            if routes.targets.insert(source.folded(), target.clone()).is_some() {
                return refuse(format!("[[syncer.route]] has two routes for {source}. Remove one"));
            }
            if let Some(other) = routes.sources.insert(target.folded(), source.clone()) {
                return Err(target_conflict(&source, &other, &target));
            }
        }
        Ok(routes)
    }

    /// The pairs from which [`Routes::new`] reconstructs these routes.
    pub fn pairs(&self) -> Vec<(QualifiedName, QualifiedName)> {
        self.targets.clone().into_iter().collect()
    }

    /// The downstream name of a table or database.
    pub fn target(&self, source: &QualifiedName) -> QualifiedName {
        look_up(&self.targets, source)
    }

    /// The reverse of [`Routes::target`].
    pub fn source(&self, target: &QualifiedName) -> QualifiedName {
        look_up(&self.sources, target)
    }

    /// Returns the target of `source`. Fails if a route has reserved that name for another source.
    fn checked_target(&self, source: &QualifiedName) -> Result<QualifiedName, RouteError> {
        let target = self.target(source);
        let owner = self.source(&target);
        if owner.folded() == source.folded() {
            Ok(target)
        } else {
            Err(target_conflict(source, &owner, &target))
        }
    }

    /// Returns a table under its upstream and downstream names. Fails if another table has the same
    /// downstream name.
    pub fn pair(&self, table: &TableRef) -> Result<TablePair, RouteError> {
        let target = self.checked_target(&QualifiedName::of(table))?;
        Ok(TablePair::new(table, &target.database, &target.table))
    }

    /// Renames the databases and tables in `events`.
    pub fn apply(&self, events: &mut [Event]) -> Result<(), RouteError> {
        if self.targets.is_empty() {
            return Ok(());
        }
        let mut cache: HashMap<TableId, TablePair> = HashMap::new();
        for event in events {
            let changes = match event {
                Event::Transaction(transaction) => &mut transaction.changes,
                Event::Ddl(ddl) => {
                    self.apply_to_ddl(ddl)?;
                    continue;
                }
            };
            for table in changes.iter_mut().map(|change| &mut change.table) {
                let is_current = |pair: &&TablePair| {
                    Arc::ptr_eq(&pair.source.table, &table.table)
                        && pair.source.schema == table.schema
                };
                *table = match cache.get(&table.table.id).filter(is_current) {
                    Some(pair) => pair.target.clone(),
                    None => {
                        let pair = self.pair(table)?;
                        let target = pair.target.clone();
                        cache.insert(table.table.id, pair);
                        target
                    }
                };
            }
        }
        Ok(())
    }

    /// Like [`Routes::apply`], for the names in `remarks`.
    pub fn apply_to_remarks(&self, mut remarks: Remarks) -> Result<Remarks, RouteError> {
        for doubt in &mut remarks.doubts {
            let QualifiedName { database, table } =
                self.target(&QualifiedName::new(&doubt.database, &doubt.table));
            // Routes may move tables to any database. So a suspect flag for all tables of one
            // database must cover all databases.
            let covers_all_databases = table == Doubt::ANY && !self.targets.is_empty();
            doubt.database = if covers_all_databases { table.clone() } else { database };
            doubt.table = table;
        }
        for value in &mut remarks.sequences {
            value.sequence = self.pair(&value.sequence)?.target;
        }
        Ok(remarks)
    }

    fn apply_to_ddl(&self, ddl: &mut Ddl) -> Result<(), RouteError> {
        use SchemaChange::{AlterDatabase, CreateDatabase, DropDatabase};
        let is_of_database = ddl.changes.iter().any(|change| {
            matches!(change, CreateDatabase(_) | AlterDatabase { .. } | DropDatabase { .. })
        });
        ddl.query = if is_of_database {
            rename_databases(&ddl.query, |name| {
                Some(self.targets.get(&QualifiedName::new(name, "").folded())?.database.clone())
            })
        } else {
            rename_tables(&ddl.query, &ddl.schema, |database, table| {
                let QualifiedName { database, table } =
                    self.target(&QualifiedName::new(database, table));
                (database, table)
            })
        };
        if let [SchemaChange::CreateTable(table)] = ddl.changes.as_slice()
            && self.targets.contains_key(&QualifiedName::of(table).folded())
            && let Some(query) = with_own_collation(&ddl.query, &table.table)
        {
            ddl.query = query;
        }
        ddl.schema = self.target(&QualifiedName::new(&ddl.schema, "")).database;
        for change in std::mem::take(&mut ddl.changes) {
            ddl.changes.extend(self.route_change(change)?);
        }
        Ok(())
    }

    /// Renames the objects in a change. A DROP DATABASE may turn into several changes, if routes
    /// have moved tables into or out of the database.
    fn route_change(&self, mut change: SchemaChange) -> Result<Vec<SchemaChange>, RouteError> {
        let (database, tables) = match &mut change {
            SchemaChange::CreateDatabase(database)
            | SchemaChange::AlterDatabase { after: database, .. } => (Some(database), Vec::new()),
            SchemaChange::DropDatabase { database, tables } => {
                (Some(database), tables.iter_mut().collect())
            }
            SchemaChange::CreateTable(table)
            | SchemaChange::DropTable(table)
            | SchemaChange::RecoverTable(table) => (None, vec![table]),
            SchemaChange::AlterTable { before, after }
            | SchemaChange::RenameTable { before, after }
            | SchemaChange::TruncateTable { before, after }
            | SchemaChange::DropPartitions { before, after }
            | SchemaChange::ExchangePartition { partitioned: before, plain: after } => {
                (None, vec![before, after])
            }
        };
        for table in tables {
            *table = self.pair(table)?.target;
        }
        if let Some(database) = database {
            let name = self.checked_target(&QualifiedName::new(&database.name, ""))?.database;
            *database = Arc::new(Database { name, ..Database::clone(database) });
        }
        let SchemaChange::DropDatabase { database, tables } = change else {
            return Ok(vec![change]);
        };
        // The database stays if routes put single tables into it.
        let stays = self.databases_of_moved_tables().any(|name| name.is_same_name(&database.name));
        let (single, tables): (Vec<_>, Vec<_>) =
            tables.into_iter().partition(|table| stays || *table.schema != database.name);
        let mut changes: Vec<_> = single.into_iter().map(SchemaChange::DropTable).collect();
        if !stays {
            changes.push(SchemaChange::DropDatabase { database, tables });
        }
        Ok(changes)
    }

    /// The databases into which individual tables of other databases are routed. No upstream DDL
    /// creates them.
    pub fn databases_of_moved_tables(&self) -> impl Iterator<Item = &str> {
        let moves = |(source, target): &(&QualifiedName, &QualifiedName)| {
            self.target(&QualifiedName::new(&source.database, "")).folded().database
                != target.folded().database
        };
        self.targets.iter().filter(moves).map(|(_, target)| target.database.as_str())
    }
}

/// Adds the table's collation to a CREATE TABLE that leaves it to the database. The database into
/// which a route moves the table may have another one.
fn with_own_collation(statement: &str, table: &Table) -> Option<String> {
    let words: Vec<_> = tokens(statement).collect();
    let mut cursor = Cursor::new(&words);
    cursor.take_until(|word| word.is_symbol('('));
    let is_like_another = cursor.take_brackets()?.first()?.is_word("like");
    let has_own = ["charset", "character set", "collate"].iter().any(|word| cursor.has_ahead(word));
    if is_like_another || has_own || table.kind != TableKind::Table || table.collate.is_empty() {
        return None;
    }
    let (head, options) = statement.split_at_checked(cursor.previous()?.end())?;
    Some(format!("{head} CHARSET={} COLLATE={} {options}", table.charset, table.collate))
}

/// Maps a name, or returns it unchanged if it has no route. A table's route takes precedence over
/// the route of its database.
fn look_up(map: &BTreeMap<QualifiedName, QualifiedName>, name: &QualifiedName) -> QualifiedName {
    let of_database = || {
        Some(QualifiedName::new(
            &map.get(&QualifiedName::new(&name.database, "").folded())?.database,
            &name.table,
        ))
    };
    map.get(&name.folded()).cloned().or_else(of_database).unwrap_or_else(|| name.clone())
}

fn target_conflict(a: &QualifiedName, b: &QualifiedName, target: &QualifiedName) -> RouteError {
    RouteError(format!(
        "{a} and {b} have one target, {target}. Give {a} another one in [[syncer.route]], or \
         filter it out"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> QualifiedName {
        let (database, table) = text.split_once('.').unwrap_or((text, ""));
        QualifiedName::new(database, table)
    }

    #[test]
    fn no_pair_of_routes_gives_two_tables_one_name() {
        let tables = ["a.x", "a.y", "b.x", "b.y", "c.x"].map(name);
        let all = |names: &[QualifiedName]| -> Vec<_> {
            names.iter().flat_map(|a| names.iter().map(|b| (a.clone(), b.clone()))).collect()
        };
        let pairs = [all(&tables), all(&["A", "b", "c"].map(name))].concat();
        let mut accepted = 0;
        for chosen in pairs.iter().flat_map(|a| pairs.iter().map(|b| vec![a.clone(), b.clone()])) {
            let Ok(routes) = Routes::new(chosen) else { continue };
            let mut targets: Vec<QualifiedName> = tables
                .iter()
                .filter_map(|table| Some(routes.checked_target(table).ok()?.folded()))
                .collect();
            targets.sort();
            assert!(targets.windows(2).all(|pair| pair[0] != pair[1]), "{routes:?}");
            accepted += usize::from(targets.len() == tables.len());
        }
        assert!(accepted > 50, "{accepted}");
    }

    #[test]
    fn a_dropped_database_takes_its_own_tables_along_and_no_others() {
        let routes = Routes::new(vec![(name("a.x"), name("b.z"))]).unwrap();
        for (database, expected) in [("a", ["b.z", "a"].as_slice()), ("b", &["b.x"])] {
            let table = TableRef {
                schema: database.into(),
                table: Arc::new(Table { name: "x".into(), ..Table::default() }),
            };
            let database = Arc::new(Database { name: database.into(), ..Database::default() });
            let changes = routes
                .route_change(SchemaChange::DropDatabase { database, tables: vec![table] })
                .unwrap();
            let dropped = changes.iter().map(|change| match change {
                SchemaChange::DropDatabase { database, .. } => database.name.clone(),
                change => QualifiedName::of(change.tables()[0]).to_string(),
            });
            assert_eq!(dropped.collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn a_moved_table_names_the_collation_that_it_has_from_its_database() {
        let table = Table { charset: "gbk".into(), collate: "gbk_bin".into(), ..Table::default() };
        assert_eq!(
            with_own_collation("CREATE TABLE t (c CHAR(1) CHARSET ascii);", &table).unwrap(),
            "CREATE TABLE t (c CHAR(1) CHARSET ascii) CHARSET=gbk COLLATE=gbk_bin ;"
        );
        for rest in ["LIKE u", "(LIKE u)", "(c TEXT) DEFAULT CHARACTER SET gbk"] {
            assert_eq!(with_own_collation(&format!("CREATE TABLE t {rest}"), &table), None);
        }
    }
}
