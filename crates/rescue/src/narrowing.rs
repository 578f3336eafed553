//! Chooses some rows of a run, and the children that refer to them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use anyhow::{Result, ensure};
use binlog_accidents::incidents::Run;
use binlog_catalog::internals::{QualifiedName, SqlName as _};
use binlog_catalog::{ChangeKind, Event, RowChange, TableFilter, TableRef, Transaction};
use binlog_changes::equal_values::Equality;
use binlog_database::definitions::{self, ForeignKey};
use binlog_range::{CheckedRange, RangeSettings};
use binlog_task::reading::read_events::read_events;
use binlog_task::selection::change_filter::{ChangeFilter, ChosenChanges};
use binlog_task::{Context, Error};
use binlog_types::{RecordId, TableId};

use crate::cluster::Cluster;
use crate::likely_keys::likely_keys;

/// The part of a run that `-table` and `-where` select.
#[derive(Debug)]
pub(crate) struct Choice {
    pub(crate) changes: Arc<ChosenChanges>,
    /// The transactions that have any of them.
    pub(crate) records: BTreeSet<RecordId>,
    /// What was guessed, and what is left out.
    pub(crate) notes: Vec<String>,
}

/// A foreign key, and the values that the chosen parents have lost.
struct Link {
    key: ForeignKey,
    is_guessed: bool,
    parents: HashSet<Vec<u8>>,
    /// For a guessed key: the values to which the chosen children refer.
    references: HashSet<Vec<u8>>,
    /// How many of these are left out, in the last pass.
    missing_parents: u64,
}

struct Chooser<'a> {
    selected: &'a TableFilter,
    filter: ChangeFilter,
    links: Vec<Link>,
    /// Otherwise a guessed key only warns of missing parents.
    follows_guesses: bool,
    changes: ChosenChanges,
    records: BTreeSet<RecordId>,
    /// The tables that have lost rows.
    deleted_from: BTreeMap<TableId, TableRef>,
    /// These two describe the last pass.
    left_out: BTreeMap<QualifiedName, u64>,
    has_new_keys: bool,
}

pub(crate) async fn choose(
    cluster: &mut Cluster,
    run: &Run,
    range: &RangeSettings,
    context: &Context,
) -> Result<Choice> {
    let keys = cluster.session.read(definitions::all_foreign_keys()).await?;
    let source = Box::pin(CheckedRange::open(range)).await?;
    let link = |key, is_guessed| Link {
        key,
        is_guessed,
        parents: HashSet::new(),
        references: HashSet::new(),
        missing_parents: 0,
    };
    let mut chooser = Chooser {
        selected: &cluster.settings.range.tables,
        filter: ChangeFilter::new(Vec::new(), cluster.settings.condition.clone()),
        links: keys.iter().map(|key| link(key.clone(), false)).collect(),
        follows_guesses: cluster.settings.condition.is_some(),
        changes: ChosenChanges::default(),
        records: BTreeSet::new(),
        deleted_from: BTreeMap::new(),
        left_out: BTreeMap::new(),
        has_new_keys: false,
    };
    Box::pin(chooser.read(&source, run, context)).await?;
    ensure!(!chooser.changes.is_empty(), "-table and -where select no row of this incident");

    let guessed = likely_keys(&Vec::from_iter(chooser.deleted_from.values()), &keys);
    if !guessed.is_empty() {
        chooser.links.extend(guessed.into_iter().map(|key| link(key, true)));
        Box::pin(chooser.read(&source, run, context)).await?;
    }
    let notes = chooser.notes();
    Ok(Choice { changes: Arc::new(chooser.changes), records: chooser.records, notes })
}

impl Chooser<'_> {
    /// Reads until no more children turn up, because these may come before their parents.
    async fn read(&mut self, source: &CheckedRange, run: &Run, context: &Context) -> Result<()> {
        self.has_new_keys = true;
        while std::mem::take(&mut self.has_new_keys) {
            self.left_out.clear();
            self.links.iter_mut().for_each(|link| link.missing_parents = 0);
            let mut reader = source.open_reader().await?;
            read_events(source.range, &mut reader, "choosing rows", context, |event| {
                let Event::Transaction(txn) = event else { return Ok(true) };
                let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
                if run.records.binary_search(&record).is_ok() {
                    self.add(record, txn)?;
                }
                Ok(true)
            })
            .await?;
        }
        Ok(())
    }

    fn add(&mut self, record: RecordId, txn: &Transaction) -> Result<(), Error> {
        for change in &txn.changes {
            let table = &change.table;
            let is_delete = matches!(change.kind, ChangeKind::Delete(_));
            if is_delete {
                self.deleted_from.entry(table.table.id).or_insert_with(|| table.clone());
            }
            let is_named = self.selected.allows(&table.schema, &table.table.name)
                && self.filter.selects(txn, change)?;
            let applies = |link: &Link| is_delete || !link.is_guessed;
            if !is_named && !self.links.iter().any(|link| applies(link) && link.has_child(change)) {
                *self.left_out.entry(QualifiedName::of(table)).or_default() += 1;
                for link in self.links.iter_mut().filter(|_| is_delete) {
                    link.leave_out(change);
                }
                continue;
            }
            self.changes.insert(change);
            self.records.insert(record);
            for link in self.links.iter_mut().filter(|link| applies(link)) {
                let is_followed = self.follows_guesses || !link.is_guessed;
                self.has_new_keys |= is_followed && link.add_parent(change);
                self.has_new_keys |= link.is_guessed && link.add_child(change);
            }
        }
        Ok(())
    }

    fn notes(&self) -> Vec<String> {
        let guessed = self.links.iter().filter(|link| !link.parents.is_disjoint(&link.references));
        let guesses = guessed.map(|Link { key, .. }| {
            format!(
                "NOTE: {}.{} has no foreign key. By its name, it is taken to refer to {}",
                key.child, key.columns[0].child, key.parent
            )
        });
        let left_out = self.left_out.iter().map(|(table, changes)| {
            format!("{table}: {changes} other changes of the incident are not selected")
        });
        let with_orphans = self.links.iter().filter(|link| link.missing_parents > 0);
        let orphans = with_orphans.map(|Link { key, missing_parents, .. }| {
            format!(
                "WARNING: selected rows of {} seem to refer to {missing_parents} deleted rows of \
                 {}, which are not selected",
                key.child, key.parent
            )
        });
        guesses.chain(orphans).chain(left_out).collect()
    }
}

impl Link {
    fn has_child(&self, change: &RowChange) -> bool {
        self.in_child(change).is_some_and(|values| self.parents.contains(&values))
    }

    fn add_parent(&mut self, change: &RowChange) -> bool {
        self.in_parent(change).is_some_and(|values| self.parents.insert(values))
    }

    fn add_child(&mut self, change: &RowChange) -> bool {
        self.in_child(change).is_some_and(|values| self.references.insert(values))
    }

    fn leave_out(&mut self, change: &RowChange) {
        if self.in_parent(change).is_some_and(|values| self.references.contains(&values)) {
            self.missing_parents += 1;
        }
    }

    fn in_child(&self, change: &RowChange) -> Option<Vec<u8>> {
        old_values(change, &self.key.child, self.key.columns.iter().map(|column| &*column.child))
    }

    fn in_parent(&self, change: &RowChange) -> Option<Vec<u8>> {
        old_values(change, &self.key.parent, self.key.columns.iter().map(|column| &*column.parent))
    }
}

/// Encodes the values so that those are equal which an index takes for equal.
fn old_values<'a>(
    change: &RowChange,
    name: &QualifiedName,
    columns: impl Iterator<Item = &'a str>,
) -> Option<Vec<u8>> {
    let table = &change.table.table;
    let is_of_table =
        name.database.is_same_name(&change.table.schema) && name.table.is_same_name(&table.name);
    let (ChangeKind::Insert(row)
    | ChangeKind::Delete(row)
    | ChangeKind::Update { before: row, .. }) = &change.kind;
    let mut values = Vec::new();
    for name in columns {
        let column = table.column(name).filter(|_| is_of_table)?;
        let value = row
            .get(column.offset)?
            .as_ref()
            .filter(|value| **value != binlog_catalog::Value::Null)?;
        Equality::of_index(column, None).put(&mut values, &column.ty, Some(value));
    }
    Some(values)
}
