//! Read-only checks that the downstream has the tables that a restore needs and, for `reparo plan`,
//! that the account has the required privileges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Ddl, Event, RowChange, SchemaChange, TableKind, TableRef};
use binlog_error::Error;
use binlog_snapshot::SCHEMA;
use binlog_sql_client::{Destination, Session, definitions};
use binlog_types::CommitTs;

use super::settings::RestoreSettings;

const PRIVILEGES: [&str; 8] =
    ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "INDEX"];

/// A database and a table.
type Name = (String, String);

/// The tables and privileges that a restore needs. Add the events of the range in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct DestinationRequirements {
    /// Tables that must exist before the restore, with the commit_ts of their first change.
    required_tables: BTreeMap<Name, CommitTs>,
    /// The tables that DDLs of the range have named so far. They need not exist beforehand.
    ddl_tables: BTreeSet<Name>,
    /// The new names of the required tables that the range renames. A backup that was made during
    /// the DDL has these names.
    new_names: BTreeMap<Name, Name>,
    /// The databases in which the range creates tables, and whether they must exist beforehand.
    databases: BTreeMap<String, bool>,
    /// Whether the restore discards the rows of a table that the range drops later.
    writes_net_changes: bool,
}

impl DestinationRequirements {
    pub(crate) fn new(settings: &RestoreSettings) -> Self {
        let writes_net_changes = settings.writes_net_changes();
        DestinationRequirements { writes_net_changes, ..Self::default() }
    }

    pub(crate) fn add_event(&mut self, event: &Event) {
        match event {
            Event::Transaction(txn) => {
                let same_table = |a: &RowChange, b: &RowChange| {
                    Arc::ptr_eq(&a.table.table, &b.table.table) && a.table.schema == b.table.schema
                };
                for change in txn.changes.chunk_by(same_table).filter_map(<[_]>::first) {
                    self.require(&change.table, txn.commit_ts);
                }
            }
            Event::Ddl(ddl) => self.add_ddl(ddl),
        }
    }

    fn require(&mut self, table: &TableRef, commit_ts: CommitTs) {
        let name = table_name(table);
        if table.table.kind == TableKind::Table && !self.ddl_tables.contains(&name) {
            self.required_tables.entry(name).or_insert(commit_ts);
        }
    }

    fn add_ddl(&mut self, ddl: &Ddl) {
        for change in &ddl.changes {
            match change {
                SchemaChange::RenameTable { before, after } => {
                    self.require(before, ddl.commit_ts);
                    self.new_names.entry(table_name(before)).or_insert(table_name(after));
                }
                SchemaChange::AlterTable { before, .. }
                | SchemaChange::TruncateTable { before, .. }
                | SchemaChange::DropPartitions { before, .. } => {
                    self.require(before, ddl.commit_ts)
                }
                SchemaChange::ExchangePartition { partitioned, plain } => {
                    self.require(partitioned, ddl.commit_ts);
                    self.require(plain, ddl.commit_ts);
                }
                SchemaChange::DropTable(_) | SchemaChange::DropDatabase { .. } => {
                    for table in change.tables() {
                        let name = table_name(table);
                        let has_only_rows = !self.ddl_tables.contains(&name);
                        if self.writes_net_changes
                            && has_only_rows
                            && table.table.key_columns().is_some()
                        {
                            self.required_tables.remove(&name);
                        }
                    }
                }
                SchemaChange::CreateDatabase(database) => {
                    self.databases.entry(database.name.folded()).or_insert(false);
                }
                SchemaChange::CreateTable(table) => {
                    self.databases.entry(table.schema.folded()).or_insert(true);
                }
                SchemaChange::AlterDatabase { .. } | SchemaChange::RecoverTable(_) => {}
            }
            self.ddl_tables.extend(change.tables().into_iter().map(table_name));
        }
        // A DDL from binlog files has only its text.
        if ddl.changes.is_empty()
            && let Subject::Tables(tables) = Statement::parse(&ddl.query).subject
        {
            let tables = tables.into_iter();
            self.ddl_tables.extend(
                tables.map(|(db, table)| (db.unwrap_or_else(|| ddl.schema.clone()), table)),
            );
        }
    }

    /// Fails if a table is neither in the destination nor in the backup. Logs all such tables.
    pub(crate) async fn ensure_tables(&self, settings: &RestoreSettings) -> Result<(), Error> {
        let mut missing = self.missing_objects(settings).await?.into_iter();
        let Some(first) = missing.next() else { return Ok(()) };
        for other in missing {
            if let Error::MissingTable { table, .. } = other {
                tracing::error!("the downstream does not have the table {table}");
            }
        }
        Err(first)
    }

    /// Returns the error for each missing table or database. The tables of the backup count as
    /// present.
    ///
    /// # Errors
    /// [`Error::RestoreTable`] if the database does not answer.
    pub(crate) async fn missing_objects(
        &self,
        settings: &RestoreSettings,
    ) -> Result<Vec<Error>, Error> {
        let Some(destination) = settings.database() else { return Ok(Vec::new()) };
        let mut tables = Vec::new();
        let mut missing_databases = Vec::new();
        if !matches!(destination, Destination::Sqlite(path) if !path.exists()) {
            let mut session = Session::open(destination).await.map_err(Error::own_table)?;
            if session.is_sqlite() {
                let names = session.read(definitions::sqlite::all_tables()).await;
                tables = names.map_err(Error::own_table)?;
            } else {
                let names = session.read(definitions::all_tables()).await;
                tables.extend(names.map_err(Error::own_table)?.iter().map(ToString::to_string));
                let existing = session.read(definitions::databases()).await;
                let existing = existing.map_err(Error::own_table)?;
                // A backup may have a database without tables.
                let is_missing = |(name, is_required): &(&String, &bool)| {
                    **is_required
                        && settings.loaded_tables.is_empty()
                        && !existing.iter().any(|existing| existing.is_same_name(name))
                };
                let error =
                    |(name, _): (&String, _)| Error::MissingDatabase { database: name.clone() };
                missing_databases.extend(self.databases.iter().filter(is_missing).map(error));
            }
            session.close().await;
        }
        let tables: BTreeSet<String> = tables.iter().map(|name| name.folded()).collect();
        let text = |(schema, table): &Name| format!("{schema}.{table}");
        let exists = |name: &Name| {
            let name = text(name).folded();
            tables.contains(&name) || settings.loaded_tables.contains(&name)
        };
        let missing = self
            .required_tables
            .iter()
            .filter(|(name, _)| !exists(name) && !self.new_names.get(*name).is_some_and(exists));
        let error = |(name, &commit_ts)| Error::MissingTable { table: text(name), commit_ts };
        Ok(missing.map(error).chain(missing_databases).collect())
    }

    /// Returns notes on the privileges that the account seems to lack.
    ///
    /// # Errors
    /// [`Error::RestoreTable`] if the database does not answer.
    pub(crate) async fn privilege_notes(
        &self,
        destination: &Destination,
    ) -> Result<Vec<String>, Error> {
        if matches!(destination, Destination::Sqlite(_)) {
            return Ok(Vec::new());
        }
        let mut session = Session::open(destination).await.map_err(Error::own_table)?;
        let rows = session.fetch_texts("SHOW GRANTS").await.map_err(Error::own_table)?;
        session.close().await;
        Ok(self.missing_privileges(&Vec::from_iter(rows.into_iter().flatten().flatten())))
    }

    /// Returns notes about privileges that `SHOW GRANTS` does not list. A role may still give them.
    fn missing_privileges(&self, grants: &[String]) -> Vec<String> {
        let tables = self.required_tables.keys().chain(&self.ddl_tables);
        let schemas: BTreeSet<&str> =
            tables.map(|(schema, _)| schema.as_str()).chain([SCHEMA]).collect();
        let note = |schema: &str| {
            let granted: Vec<&str> =
                grants.iter().filter_map(|grant| privileges(grant, schema)).collect();
            let is_granted = |privilege: &str| {
                let mut granted = granted.iter().flat_map(|list| list.split(',')).map(str::trim);
                granted.any(|granted| granted == privilege || granted.starts_with("ALL"))
            };
            let missing: Vec<&str> =
                PRIVILEGES.into_iter().filter(|privilege| !is_granted(privilege)).collect();
            (!missing.is_empty()).then(|| {
                format!(
                    "note: the account may not {} in database {schema}, according to SHOW GRANTS",
                    missing.join(", ")
                )
            })
        };
        schemas.into_iter().filter_map(note).collect()
    }
}

fn table_name(table: &TableRef) -> Name {
    (table.schema.to_string(), table.table.name.clone())
}

/// Returns the privileges that a line of `SHOW GRANTS` gives on all tables of a database.
fn privileges<'a>(grant: &'a str, schema: &str) -> Option<&'a str> {
    let (list, rest) = grant.strip_prefix("GRANT ")?.split_once(" ON ")?;
    let (object, _) = rest.split_once(" TO ")?;
    let pattern = object.trim_start_matches("TABLE ").strip_suffix(".*")?.trim_matches('`');
    (pattern == "*" || matches_pattern(&pattern.folded(), &schema.folded())).then_some(list)
}

/// Whether a name matches a pattern with `%`, `_` and escapes, as LIKE does.
fn matches_pattern(pattern: &str, name: &str) -> bool {
    let mut rest_of_pattern = pattern.chars();
    match rest_of_pattern.next() {
        None => name.is_empty(),
        Some('%') => name
            .char_indices()
            .map(|(index, _)| index)
            .chain([name.len()])
            .any(|index| matches_pattern(rest_of_pattern.as_str(), &name[index..])),
        Some(next) => {
            let mut rest_of_name = name.chars();
            let literal = if next == '\\' { rest_of_pattern.next() } else { Some(next) };
            let is_match = rest_of_name.next().is_some_and(|c| Some(c) == literal || next == '_');
            is_match && matches_pattern(rest_of_pattern.as_str(), rest_of_name.as_str())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_count_for_the_databases_they_cover() {
        let all = |grant: &str| {
            let mut required = DestinationRequirements::default();
            required.ddl_tables.insert(("shop_1".to_owned(), "t".to_owned()));
            required.missing_privileges(&[grant.to_owned()])
        };
        assert!(all("GRANT ALL PRIVILEGES ON *.* TO `a`@`%` WITH GRANT OPTION").is_empty());
        assert!(
            all(
                "GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, INDEX, ALTER ON *.* TO 'a'@'%'"
            )
            .is_empty()
        );
        let some = all("GRANT ALL PRIVILEGES ON `shop\\_%`.* TO `a`@`%`");
        assert_eq!(some.len(), 1, "{some:?}");
        assert!(
            some[0].ends_with("in database tidb_binlog_reparo, according to SHOW GRANTS"),
            "{some:?}"
        );
        let some = all("GRANT SELECT ON *.* TO `a`@`%`");
        assert!(
            some[0].contains("may not INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX"),
            "{some:?}"
        );
        assert_eq!(all("GRANT `role`@`%` TO `a`@`%`").len(), 2);
    }

    #[test]
    fn names_match_patterns() {
        for (pattern, name, is) in [
            ("a_c", "abc", true),
            ("a\\_c", "abc", false),
            ("a\\_c", "a_c", true),
            ("a%", "a", true),
            ("%b%", "abc", true),
            ("a", "ab", false),
        ] {
            assert_eq!(matches_pattern(pattern, name), is, "{pattern} {name}");
        }
    }
}
