//! Checks, for `reparo plan`, that the destination has the tables and privileges that a restore
//! needs. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::ddl::{Statement, Subject};
use binlog_catalog::internals::SqlName as _;
use binlog_catalog::{Ddl, SchemaChange, TableRef, Transaction};
use binlog_database::{Destination, Session, definitions};
use binlog_snapshot::SCHEMA;
use binlog_task::Error;
use binlog_types::CommitTs;

const PRIVILEGES: [&str; 8] =
    ["SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "INDEX"];

/// The tables and privileges that a restore needs. Add the events of the range in their order.
#[derive(Clone, Debug, Default)]
pub(crate) struct DestinationRequirements {
    /// Tables that must exist before the restore, with the commit_ts of the first row.
    required_tables: BTreeMap<(String, String), CommitTs>,
    /// The tables that DDLs of the range have named so far. They need not exist beforehand.
    ddl_tables: BTreeSet<(String, String)>,
}

/// What a destination lacks for a restore.
pub(crate) struct UnmetRequirements {
    /// The error that the restore would return for each missing table.
    pub(crate) missing_tables: Vec<Error>,
    /// Notes on privileges that the account seems to lack.
    pub(crate) privilege_notes: Vec<String>,
}

impl DestinationRequirements {
    pub(crate) fn add_transaction(&mut self, txn: &Transaction) {
        for change in &txn.changes {
            let name = table_name(&change.table);
            if !self.ddl_tables.contains(&name) {
                self.required_tables.entry(name).or_insert(txn.commit_ts);
            }
        }
    }

    pub(crate) fn add_ddl(&mut self, ddl: &Ddl) {
        if ddl.early_index_drop {
            // The restore drops the index before the DDL itself arrives, so the table must already
            // exist.
            for change in &ddl.changes {
                if let SchemaChange::AlterTable { before, .. } = change
                    && !self.ddl_tables.contains(&table_name(before))
                {
                    self.required_tables.entry(table_name(before)).or_insert(ddl.commit_ts);
                }
            }
            return;
        }
        self.ddl_tables.extend(ddl.changes.iter().flat_map(SchemaChange::tables).map(table_name));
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

    /// Returns the tables and privileges that `destination` lacks. Tables in `loaded_tables` count
    /// as present, because a backup will supply them.
    ///
    /// # Errors
    /// [`Error::RestoreTable`] if the database does not answer.
    pub(crate) async fn check(
        &self,
        destination: &Destination,
        loaded_tables: &BTreeSet<String>,
    ) -> Result<UnmetRequirements, Error> {
        let missing_tables = |existing: &BTreeSet<String>| {
            let missing = self.required_tables.iter().filter(|((schema, table), _)| {
                let name = format!("{schema}.{table}").folded();
                !existing.contains(&name) && !loaded_tables.contains(&name)
            });
            let error = |((schema, table), commit_ts): (&(String, String), &CommitTs)| {
                let table = format!("{schema}.{table}");
                let commit_ts = *commit_ts;
                Error::MissingTable { table, commit_ts }
            };
            missing.map(error).collect::<Vec<_>>()
        };
        if let Destination::Sqlite(path) = destination
            && !path.exists()
        {
            return Ok(UnmetRequirements {
                missing_tables: missing_tables(&BTreeSet::new()),
                privilege_notes: Vec::new(),
            });
        }
        let mut session = Session::open(destination).await.map_err(Error::own_table)?;
        let names = if session.is_sqlite() {
            session.read(definitions::sqlite::all_tables()).await.map_err(Error::own_table)?
        } else {
            let tables = session.read(definitions::all_tables()).await.map_err(Error::own_table)?;
            tables.iter().map(ToString::to_string).collect()
        };
        let existing = names.iter().map(|name| name.folded()).collect();
        let mut notes = Vec::new();
        if !session.is_sqlite() {
            let rows = session.fetch_texts("SHOW GRANTS").await.map_err(Error::own_table)?;
            let grants: Vec<String> = rows.into_iter().flatten().flatten().collect();
            notes = self.missing_privileges(&grants);
        }
        session.close().await;
        Ok(UnmetRequirements { missing_tables: missing_tables(&existing), privilege_notes: notes })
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

fn table_name(table: &TableRef) -> (String, String) {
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
