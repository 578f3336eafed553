//! Extracts the referenced and the referencing values of foreign keys from a row change.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use binlog_catalog::cascades::Cascade;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{ChangeKind, Row, Table, TableRef, Value};
use binlog_net_changes::equal_values::Equality;
use binlog_types::CommitTs;

use super::links::{Certainty, KeyNumber, LostValues, Reference};

/// The foreign keys of each table, by its name in lower case.
#[derive(Debug, Default)]
pub(super) struct EndIndex {
    by_parent: HashMap<QualifiedName, Vec<KeyNumber>>,
    by_child: HashMap<QualifiedName, Vec<KeyNumber>>,
}

/// The foreign keys of one version of a table.
#[derive(Debug)]
pub(super) struct TableEnds {
    pub(super) table: Arc<Table>,
    as_parent: Vec<End>,
    as_child: Vec<End>,
}

/// One side of a foreign key: its columns in either the parent or the child table.
#[derive(Debug)]
struct End {
    key: KeyNumber,
    offsets: Vec<usize>,
}

impl EndIndex {
    pub(super) fn new(cascades: &[Cascade]) -> Self {
        let mut index = EndIndex::default();
        for (key, cascade) in (0..).zip(cascades) {
            index.by_parent.entry(cascade.parent.folded()).or_default().push(key);
            index.by_child.entry(cascade.child.folded()).or_default().push(key);
        }
        index
    }

    pub(super) fn ends_of(&self, table: &TableRef, all: &[Cascade], at: CommitTs) -> TableEnds {
        let name = QualifiedName::new(&table.schema, &table.table.name).folded();
        let ends = |keys: Option<&Vec<KeyNumber>>, columns: fn(&Cascade) -> &[String]| {
            let keys = keys.into_iter().flatten().copied();
            keys.filter(|key| all[*key as usize].period.contains(at))
                .filter_map(|key| End::new(key, columns(&all[key as usize]), &table.table))
                .collect()
        };
        TableEnds {
            table: Arc::clone(&table.table),
            as_parent: ends(self.by_parent.get(&name), |cascade| &cascade.parent_columns),
            as_child: ends(self.by_child.get(&name), |cascade| &cascade.columns),
        }
    }
}

impl TableEnds {
    /// The foreign keys that refer to this table.
    pub(super) fn keys_of_children(&self) -> impl Iterator<Item = KeyNumber> {
        self.as_parent.iter().map(|end| end.key)
    }

    /// The referenced values that a change removed from a parent row.
    ///
    /// A net change that keeps the values may hide a REPLACE, or a row that took over the key of
    /// another. Both trigger a cascade.
    pub(super) fn lost_values(&self, change: &ChangeKind, is_net_change: bool) -> Vec<LostValues> {
        let lost = |end: &End| {
            let certainty = match (end.is_changed(change), is_net_change) {
                (true, _) => Certainty::Certain,
                (false, true) => Certainty::Possible,
                (false, false) => return None,
            };
            let reference = end.reference(&self.table, old_row(change)?)?;
            Some(LostValues { reference, certainty })
        };
        self.as_parent.iter().filter_map(lost).collect()
    }

    /// The parents that the row no longer refers to after a change.
    pub(super) fn dropped_references(&self, change: &ChangeKind) -> Vec<Reference> {
        let changed = self.as_child.iter().filter(|end| end.is_changed(change));
        changed.filter_map(|end| end.reference(&self.table, old_row(change)?)).collect()
    }
}

impl End {
    /// Returns `None` if the table is missing one of the columns. TiDB cannot follow such a foreign
    /// key either.
    fn new(key: KeyNumber, columns: &[String], table: &Table) -> Option<Self> {
        let offset = |name: &String| {
            let name = name.folded();
            table.columns.iter().position(|column| column.name.folded() == name)
        };
        Some(End { key, offsets: columns.iter().map(offset).collect::<Option<_>>()? })
    }

    fn is_changed(&self, change: &ChangeKind) -> bool {
        let ChangeKind::Update { before, after } = change else { return true };
        self.offsets.iter().any(|offset| before.get(*offset) != after.get(*offset))
    }

    /// Returns `None` if a value is NULL, which refers to nothing.
    fn reference(&self, table: &Table, row: &Row) -> Option<Reference> {
        let mut bytes = Vec::new();
        for &offset in &self.offsets {
            let value = row.get(offset)?.as_ref().filter(|value| **value != Value::Null)?;
            let column = &table.columns[offset];
            Equality::of_index(column, None).put(&mut bytes, &column.ty, Some(value));
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(&bytes);
        Some(Reference { key: self.key, hash: hasher.finish() })
    }
}

fn old_row(change: &ChangeKind) -> Option<&Row> {
    match change {
        ChangeKind::Insert(_) => None,
        ChangeKind::Update { before: row, .. } | ChangeKind::Delete(row) => Some(row),
    }
}
