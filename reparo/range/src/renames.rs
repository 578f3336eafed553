//! Renames databases: `-rename OLD:NEW`.

use std::sync::Arc;

use binlog_catalog::ddl::rename_databases;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Database, Ddl, Event, Remarks, SchemaChange, TableRef};

use crate::error::Error;

/// The old and new names of databases.
#[derive(Clone, Debug, Default)]
pub struct Renames(Vec<(String, Arc<str>)>);

impl Renames {
    /// Parses `OLD:NEW` pairs.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] for a text that is not such a pair, and for names that occur
    /// twice.
    pub fn parse(pairs: &[String]) -> Result<Self, Error> {
        let mut renames = Renames::default();
        for pair in pairs {
            let parts = binlog_cli::split_name(pair, ':');
            let names = parts.split_first().map(|(old, new)| (old.trim(), new.join(":")));
            let names = names.as_ref().map(|(old, new)| (*old, new.trim()));
            let Some((old, new)) = names.filter(|(old, new)| !old.is_empty() && !new.is_empty())
            else {
                let text = format!(
                    "-rename: {pair:?} is not OLD:NEW, the old and the new name of a database"
                );
                return Err(Error::InvalidSettings(text));
            };
            renames.add(old, new)?;
        }
        Ok(renames)
    }

    /// Adds a pair.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] if another pair has one of the names.
    pub fn add(&mut self, old: &str, new: &str) -> Result<(), Error> {
        if self.new_name(old).is_some() || self.is_new_name(new) {
            let text = format!("-rename: {old}:{new} repeats a name of another pair");
            return Err(Error::InvalidSettings(text));
        }
        self.0.push((old.to_owned(), new.into()));
        Ok(())
    }

    /// Whether all databases keep their names.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether some database gets this name.
    pub fn is_new_name(&self, name: &str) -> bool {
        self.0.iter().any(|(_, new)| new.is_same_name(name))
    }

    /// Returns the new name of a database. None: it keeps its name.
    pub fn new_name(&self, name: &str) -> Option<&Arc<str>> {
        self.0.iter().find(|(old, _)| old.is_same_name(name)).map(|(_, new)| new)
    }

    /// Returns the old name of the database that is renamed to `name`, if there is one.
    pub fn old_name(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(_, new)| new.is_same_name(name)).map(|(old, _)| old.as_str())
    }

    /// Renames the databases in an event.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] if the binlogs also have changes of a database that already has
    /// the new name. The two would be mixed.
    pub fn rename_event(&self, event: Event) -> Result<Event, Error> {
        match event {
            Event::Transaction(mut txn) => {
                txn.changes
                    .iter_mut()
                    .try_for_each(|change| self.rename_table(&mut change.table))?;
                Ok(Event::Transaction(txn))
            }
            Event::Ddl(ddl) => self.rename_ddl(ddl).map(Event::Ddl),
        }
    }

    pub(crate) fn rename_remarks(&self, remarks: &mut Remarks) {
        for doubt in remarks.doubts.iter_mut().chain(&mut remarks.replica_doubts) {
            if let Some(new) = self.new_name(&doubt.database) {
                doubt.database = new.to_string();
            }
        }
        for value in &mut remarks.sequences {
            if let Some(new) = self.new_name(&value.sequence.schema) {
                value.sequence.schema = Arc::clone(new);
            }
        }
    }

    fn rename_ddl(&self, mut ddl: Ddl) -> Result<Ddl, Error> {
        for change in &mut ddl.changes {
            match change {
                SchemaChange::CreateDatabase(database) => self.rename_database(database)?,
                SchemaChange::AlterDatabase { before, after } => {
                    if let Some(before) = before {
                        self.rename_database(before)?;
                    }
                    self.rename_database(after)?;
                }
                SchemaChange::DropDatabase { database, tables } => {
                    self.rename_database(database)?;
                    tables.iter_mut().try_for_each(|table| self.rename_table(table))?;
                }
                SchemaChange::CreateTable(table)
                | SchemaChange::DropTable(table)
                | SchemaChange::RecoverTable(table) => self.rename_table(table)?,
                SchemaChange::AlterTable { before, after }
                | SchemaChange::RenameTable { before, after }
                | SchemaChange::TruncateTable { before, after }
                | SchemaChange::DropPartitions { before, after } => {
                    self.rename_table(before)?;
                    self.rename_table(after)?;
                }
                SchemaChange::ExchangePartition { partitioned, plain } => {
                    self.rename_table(partitioned)?;
                    self.rename_table(plain)?;
                }
            }
        }
        let new_name = |name: &str| self.new_name(name).map(|new| new.to_string());
        ddl.schema = new_name(&ddl.schema).unwrap_or(ddl.schema);
        ddl.query = rename_databases(&ddl.query, new_name);
        ddl.user_query = rename_databases(&ddl.user_query, new_name);
        Ok(ddl)
    }

    fn rename_table(&self, table: &mut TableRef) -> Result<(), Error> {
        if let Some(new) = self.checked_new_name(&table.schema)? {
            table.schema = Arc::clone(new);
        }
        Ok(())
    }

    fn rename_database(&self, database: &mut Arc<Database>) -> Result<(), Error> {
        if let Some(new) = self.checked_new_name(&database.name)? {
            Arc::make_mut(database).name = new.to_string();
        }
        Ok(())
    }

    fn checked_new_name(&self, name: &str) -> Result<Option<&Arc<str>>, Error> {
        match self.new_name(name) {
            None if self.is_new_name(name) => Err(Error::InvalidSettings(format!(
                "-rename: the binlogs also have changes of a database {name}. Choose another new \
                 name, or name the databases to read with -db"
            ))),
            new => Ok(new),
        }
    }
}

#[cfg(test)]
mod tests {
    use binlog_catalog::{Chunk, RowChange, TableBuilder, Transaction};
    use binlog_types::{CommitTs, SchemaVersion, StartTs, TableId};

    use super::*;

    fn rows_of(schema: &str) -> Event {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1)).build();
        let table = TableRef { schema: schema.into(), table: Arc::new(table) };
        Event::Transaction(Transaction {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange {
                table,
                kind: binlog_catalog::ChangeKind::Insert(Vec::new()),
            }],
        })
    }

    #[test]
    fn two_databases_do_not_become_one() {
        let renames = Renames::parse(&["shop:old".to_owned(), "a:b".to_owned()]).unwrap();
        assert_eq!(renames.rename_event(rows_of("Shop")).unwrap(), rows_of("old"));
        assert_eq!(renames.rename_event(rows_of("other")).unwrap(), rows_of("other"));
        assert!(
            renames
                .rename_event(rows_of("old"))
                .unwrap_err()
                .to_string()
                .contains("also have changes of a database old.")
        );
        let swapped = Renames::parse(&["a:b".to_owned(), "b:a".to_owned()]).unwrap();
        assert_eq!(swapped.rename_event(rows_of("b")).unwrap(), rows_of("a"));
        for (bad, reason) in [
            (&["shop"][..], "is not OLD:NEW"),
            (&["shop:"][..], "is not OLD:NEW"),
            (&[":x"][..], "is not OLD:NEW"),
            (&["a:b", "a:c"][..], "repeats a name"),
            (&["a:b", "c:B"][..], "repeats a name"),
        ] {
            let bad: Vec<String> = bad.iter().map(|pair| (*pair).to_owned()).collect();
            let error = Renames::parse(&bad).unwrap_err().to_string();
            assert!(error.contains(reason), "{bad:?}: {error}");
        }
    }
}
