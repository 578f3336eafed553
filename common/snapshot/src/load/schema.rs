//! Creates the databases, tables, views and sequences of a backup in the downstream.

use std::collections::{BTreeSet, HashSet};

use binlog_catalog::Ddl;
use binlog_catalog::ddl::rename_databases;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{backtick, tokens};
use binlog_formats::backup::OtherObject;
use binlog_sink::{Doubts, MapperError, TableMapper};
use binlog_types::CommitTs;

use super::selection::SelectedBackup;
use super::sequence_defaults::without_missing_sequences;
use crate::definition::{ddl_of, dead_foreign_key_note, has_ttl, make_executable};
use crate::error::Error;
use crate::new_name::{NewName, renamed};

/// Creates schema objects in the destination, adapting the statements to that server.
pub(super) struct SchemaWriter<'a> {
    new_name: NewName<'a>,
    mapper: TableMapper,
    omissions: Doubts,
}

impl<'a> SchemaWriter<'a> {
    pub(super) fn new(mapper: TableMapper, new_name: NewName<'a>, omissions: Doubts) -> Self {
        SchemaWriter { new_name, mapper: mapper.with_doubts(omissions.clone()), omissions }
    }

    /// Creates the databases, the sequences, and all tables that are not in `existing_tables`.
    pub(super) async fn create_tables(
        &mut self,
        backup: &SelectedBackup,
        existing_databases: &BTreeSet<String>,
        existing_tables: &BTreeSet<String>,
    ) -> Result<(), Error> {
        for database in &backup.files.databases {
            let new_name = renamed(self.new_name, &database.name);
            if existing_databases.contains(&new_name.folded()) {
                continue;
            }
            let statement = match database.statement.as_str() {
                "" => format!("CREATE DATABASE {}", backtick(&database.name)),
                statement => statement.to_owned(),
            };
            self.run(&database.name, &database.name, statement).await?;
        }
        let sequences = self.create_sequences(backup).await?;
        for table in &backup.files.tables {
            let target = format!("{}.{}", renamed(self.new_name, &table.database), table.name);
            if existing_tables.contains(&target.folded()) {
                continue;
            }
            let name = format!("{}.{}", table.database, table.name);
            let (mut statement, missing) = without_missing_sequences(&table.statement, |name| {
                sequences.contains(&name.folded())
            });
            for key in make_executable(&mut statement) {
                self.omit(dead_foreign_key_note(&name, &key));
            }
            if has_ttl(&statement) && self.mapper.session().is_tidb() {
                statement = binlog_sink::with_ttl_off(&statement);
                self.omit(format!(
                    "{name} has its TTL off, so that TiDB keeps the restored rows. To turn it on, \
                     set TTL_ENABLE = 'ON' with ALTER TABLE"
                ));
            }
            for sequence in missing {
                self.omit(format!(
                    "{name} has no default from the sequence {sequence}, which is missing from the \
                     backup or the downstream"
                ));
            }
            let statement = format!("use {}; {statement}", backtick(&table.database));
            self.run(&name, &table.database, statement).await?;
        }
        Ok(())
    }

    /// Creates the sequences, and lets them continue after their last values. Returns their names
    /// in lower case.
    async fn create_sequences(
        &mut self,
        backup: &SelectedBackup,
    ) -> Result<HashSet<String>, Error> {
        let mut created = HashSet::new();
        for object in backup.files.other_objects.iter().filter(|object| object.is_sequence) {
            let database = &renamed(self.new_name, &object.database);
            let name = format!("{}.{}", backtick(database), backtick(&object.name));
            let failed = |source: binlog_sql_client::Error| Error::LoadFailed {
                object: object.name.clone(),
                source: source.into(),
            };
            if !self.mapper.session().has_sequences() {
                self.omit(format!(
                    "the sequence {name} is not created, because the downstream has no sequences"
                ));
                continue;
            }
            self.create_if_possible(object).await?;
            let session = self.mapper.session();
            if session.has_table(database, &object.name).await.map_err(failed)? {
                if let Some(value) = object.last_value {
                    session
                        .fetch_texts(&format!("SELECT SETVAL({name}, {value})"))
                        .await
                        .map_err(failed)?;
                }
                created.insert(object.name.folded());
            }
        }
        Ok(created)
    }

    pub(super) async fn create_views(&mut self, backup: &SelectedBackup) -> Result<(), Error> {
        for view in in_dependency_order(&backup.files.other_objects)
            .into_iter()
            .filter(|object| !object.is_sequence)
        {
            self.create_if_possible(view).await?;
        }
        Ok(())
    }

    /// Creates a view or a sequence. If the destination rejects it, only records an omission,
    /// because no rows depend on the object.
    async fn create_if_possible(&mut self, object: &OtherObject) -> Result<(), Error> {
        let name = format!("{}.{}", object.database, object.name);
        let statement = format!("use {}; {}", backtick(&object.database), object.statement);
        let why = match self.run(&name, &object.database, statement).await {
            Err(Error::LoadFailed { source, .. }) if !source.is_retryable() => source.to_string(),
            Err(Error::NotCreated { why, .. }) => why,
            result => return result,
        };
        self.omit(format!("{name} is not created, because the downstream refuses it: {why}"));
        Ok(())
    }

    fn omit(&self, text: String) {
        tracing::warn!("{text}");
        self.omissions.add_omission(text);
    }

    /// Runs a CREATE statement, with the new names of its databases.
    async fn run(&mut self, object: &str, database: &str, statement: String) -> Result<(), Error> {
        let new_name = |name: &str| (self.new_name)(name).map(|new_name| new_name.to_string());
        let ddl = Ddl {
            schema: new_name(database).unwrap_or_else(|| database.to_owned()),
            query: rename_databases(&statement, new_name),
            ..ddl_of(CommitTs::ZERO, Vec::new())
        };
        match self.mapper.run_ddl(&ddl, false).await {
            Err(MapperError::DdlFailed { statement, why, .. }) => {
                Err(Error::NotCreated { object: object.to_owned(), why, statement })
            }
            Err(MapperError::Sink { source, .. }) => {
                Err(Error::LoadFailed { object: object.to_owned(), source })
            }
            result => Ok(result?),
        }
    }

    pub(super) async fn close(self) {
        self.mapper.close().await;
    }
}

/// Sorts objects so that dependencies come first. As a heuristic, a view depends on every object
/// whose name appears in its statement.
fn in_dependency_order(objects: &[OtherObject]) -> Vec<&OtherObject> {
    let names =
        |object: &OtherObject| tokens(&object.statement).filter_map(|token| token.name()).collect();
    let names: Vec<HashSet<String>> = objects.iter().map(names).collect();
    let mut sorted = Vec::with_capacity(objects.len());
    let mut is_visited = vec![false; objects.len()];
    for index in 0..objects.len() {
        visit(index, objects, &names, &mut is_visited, &mut sorted);
    }
    sorted
}

/// Appends the object's dependencies to `sorted`, then the object itself.
fn visit<'a>(
    index: usize,
    objects: &'a [OtherObject],
    names: &[HashSet<String>],
    is_visited: &mut [bool],
    sorted: &mut Vec<&'a OtherObject>,
) {
    if is_visited[index] {
        return;
    }
    is_visited[index] = true;
    for (used, object) in objects.iter().enumerate() {
        if names[index].contains(&object.name) {
            visit(used, objects, names, is_visited, sorted);
        }
    }
    sorted.push(&objects[index]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_come_after_those_that_they_use() {
        let view = |name: &str, query: &str| OtherObject {
            database: "d".to_owned(),
            name: name.to_owned(),
            statement: format!("CREATE VIEW `{name}` AS {query}"),
            is_sequence: false,
            last_value: None,
        };
        let views = [
            view("a", "SELECT * FROM `d`.`b`"),
            view("b", "SELECT `x` FROM c"),
            view("c", "SELECT 1"),
            view("x", "SELECT 1 AS `y`"),
            view("y", "SELECT 1 AS `x`"),
        ];
        let names: Vec<&str> =
            in_dependency_order(&views).iter().map(|view| view.name.as_str()).collect();
        assert_eq!(names, ["c", "y", "x", "b", "a"]);
    }
}
