//! All tables, and the transactions that have changed them.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};

use super::definition::{Column, Definition, Row};
use super::shape::as_shown;
use super::table::{Change, Table};
use crate::site::Mode;

/// Changes by the name of their table.
pub(crate) type Changes = BTreeMap<String, Vec<Change>>;

/// A key of a table. Without a key, a set of values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowId {
    pub(crate) table: String,
    pub(crate) identity: Row,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Author {
    Application,
    Mistake,
    /// The application, after the next undo has read the binlogs.
    Racer,
    /// An undo with `-into`. A script counts as the application.
    Undo,
}

#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    pub(crate) author: Author,
    /// As the pumps show them, but with the present columns.
    pub(crate) changes: Changes,
    /// Those of its rows whose table or partition was emptied later, as deletes.
    pub(crate) lost: Changes,
    /// How many columns each table had at that time.
    pub(crate) widths: BTreeMap<String, usize>,
}

/// What a transaction has done to a row, all in all.
#[derive(Clone, Debug)]
pub(crate) struct Effect {
    pub(crate) change: Change,
    pub(crate) added_copies: i64,
}

#[derive(Clone, Debug)]
pub(crate) struct History {
    pub(crate) mode: Mode,
    pub(crate) tables: BTreeMap<String, Table>,
    pub(crate) transactions: Vec<Transaction>,
}

impl History {
    pub(crate) fn new(mode: Mode) -> Self {
        History { mode, tables: BTreeMap::new(), transactions: Vec::new() }
    }

    pub(crate) fn create(&mut self, name: &str, body: &str) -> Result<()> {
        let table = Table { definition: Definition::parse(body)?, rows: Vec::new() };
        self.tables.insert(name.to_owned(), table);
        Ok(())
    }

    pub(crate) fn table(&mut self, name: &str) -> Result<&mut Table> {
        self.tables.get_mut(name).with_context(|| format!("there is no table {name}"))
    }

    pub(crate) fn definition(&self, table: &str) -> &Definition {
        &self.tables[table].definition
    }

    pub(crate) fn id(&self, table: &str, row: &Row) -> RowId {
        RowId { table: table.to_owned(), identity: self.definition(table).identity(row) }
    }

    /// Notes changes that the tables have already.
    pub(crate) fn commit(&mut self, author: Author, mut changes: Changes) {
        let mut widths = BTreeMap::new();
        for (table, changes) in &mut changes {
            widths.insert(table.clone(), self.definition(table).columns.len());
            *changes = as_shown(self.mode, self.definition(table), changes);
        }
        self.transactions.push(Transaction { author, changes, lost: Changes::new(), widths });
    }

    /// Leaves out the rows whose changes cancel out.
    pub(crate) fn effects(&self, changes: &Changes) -> BTreeMap<RowId, Effect> {
        let mut counts = BTreeMap::<(&String, &Row), i64>::new();
        for (table, changes) in changes {
            for Change { before, after } in changes {
                before.iter().for_each(|row| *counts.entry((table, row)).or_default() -= 1);
                after.iter().for_each(|row| *counts.entry((table, row)).or_default() += 1);
            }
        }
        let mut effects = BTreeMap::new();
        for ((table, row), count) in counts.into_iter().filter(|(_, count)| *count != 0) {
            let nothing = Effect { change: Change { before: None, after: None }, added_copies: 0 };
            let effect = effects.entry(self.id(table, row)).or_insert(nothing);
            effect.added_copies += count;
            let image =
                if count < 0 { &mut effect.change.before } else { &mut effect.change.after };
            *image = Some(row.clone());
        }
        effects
    }

    /// Runs a clause of ALTER TABLE. If it fails, nothing has changed.
    pub(crate) fn alter(&mut self, name: &str, clause: &str) -> Result<()> {
        let table = self.table(name)?;
        let (verb, rest) = clause.split_once(' ').unwrap_or((clause, ""));
        match (verb, rest.strip_prefix("PARTITION ")) {
            ("ADD", None) => self.add_column(name, Column::parse(rest)?)?,
            ("MODIFY", None) => {
                let column = Column::parse(rest)?;
                let position = table.definition.position(&column.name)?;
                ensure!(table.rows.iter().all(|row| column.fits(&row[position])), "no fit: {rest}");
                table.definition.columns[position] = column;
            }
            ("TRUNCATE", Some(partition)) => self.empty_partition(name, partition)?,
            ("DROP", Some(partition)) => {
                ensure!(table.definition.partitions.len() > 1, "one partition must stay");
                self.empty_partition(name, partition)?;
                self.table(name)?.definition.partitions.retain(|other| other.name != partition);
            }
            _ => bail!("the model does not know {clause}"),
        }
        Ok(())
    }

    fn add_column(&mut self, name: &str, column: Column) -> Result<()> {
        let value = column.initial_value();
        let table = self.table(name)?;
        ensure!(table.definition.position(&column.name).is_err(), "{} exists", column.name);
        table.definition.columns.push(column);
        table.rows.iter_mut().for_each(|row| row.push(value.clone()));
        for Transaction { changes, lost, .. } in &mut self.transactions {
            let changes = changes.get_mut(name).into_iter().chain(lost.get_mut(name)).flatten();
            for Change { before, after } in changes {
                before.iter_mut().chain(after).for_each(|row| row.push(value.clone()));
            }
        }
        Ok(())
    }

    fn empty_partition(&mut self, name: &str, partition: &str) -> Result<()> {
        let definition = self.definition(name).clone();
        ensure!(definition.partitions.iter().any(|own| own.name == partition), "no {partition}");
        let is_lost = |row: &&Row| definition.partition_of(row) == Some(partition);
        self.table(name)?.rows.retain(|row| !is_lost(&row));
        for Transaction { changes, lost, .. } in &mut self.transactions {
            let rows = changes.get(name).into_iter().flatten().flat_map(Change::images);
            lost.entry(name.to_owned())
                .or_default()
                .extend(rows.filter(is_lost).map(Change::delete));
        }
        Ok(())
    }
}
