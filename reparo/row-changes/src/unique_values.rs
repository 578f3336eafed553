//! Tracks the values of rows in unique indexes. The undo can only restore such a value while no
//! other row holds it.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::{Token, tokens};
use binlog_catalog::{Column, Index, Row, Table, Value};
use binlog_net_changes::equal_values::{Equality, key_index};

use crate::guarded_change::{Guard, GuardedChange};

/// A change of a row's value in a unique index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UniqueValueChange {
    /// The position of the index in the table.
    pub index: usize,
    /// A hash of the value before the change. None: the row did not exist, or the value was NULL.
    pub lost: Option<u64>,
    /// A hash of the value after the change.
    pub gained: Option<u64>,
}

/// Returns the old and the new value for each unique index that `change` affects. Skips the row's
/// key, which never changes.
///
/// Images contain generated values only for stored columns, and not always then. An index on
/// generated columns therefore yields a second item, which hashes the inputs of the expression.
/// Several rows may share that hash if the expression evaluates to NULL.
pub fn unique_value_changes(change: &GuardedChange) -> Vec<UniqueValueChange> {
    changes_by(change, Equality::of_index)
}

/// Like [`unique_value_changes`], in a cluster that ignores collations.
pub fn unique_byte_changes(change: &GuardedChange) -> Vec<UniqueValueChange> {
    changes_by(change, by_bytes)
}

fn by_bytes(column: &Column, prefix: Option<u32>) -> Equality {
    Equality::of_index(column, prefix).without_collation()
}

/// Hashes the known values of a row in its unique indexes, excluding its key. Returns each hash
/// with the position of its index.
pub fn unique_values(table: &Table, row: &Row, ignores_collations: bool) -> Vec<(usize, u64)> {
    let equality_of = if ignores_collations { by_bytes } else { Equality::of_index };
    let indexes = table.indexes.iter().enumerate();
    let unique = indexes
        .filter(|(_, index)| index.unique && !index.primary && Some(*index) != key_index(table));
    let hash = |(position, index)| {
        let index = UniqueIndex { table, index, position, equality_of };
        Some((position, index.hash(row, GeneratedValue::StoredValue)?))
    };
    unique.filter_map(hash).collect()
}

/// Returns how an index with this prefix length compares a column.
type EqualityOf = fn(&Column, Option<u32>) -> Equality;

fn changes_by(change: &GuardedChange, equality_of: EqualityOf) -> Vec<UniqueValueChange> {
    let table = &*change.table.table;
    let is_secondary_or_generated_unique =
        |index: &Index| index.unique && (!index.primary || is_generated(table, index));
    if !table.indexes.iter().any(is_secondary_or_generated_unique) {
        return Vec::new();
    }
    let key = key_index(table);
    let mut changes = Vec::new();
    for (position, index) in table.indexes.iter().enumerate() {
        if index.unique && Some(index) != key {
            UniqueIndex { table, index, position, equality_of }.add_changes(change, &mut changes);
        }
    }
    changes.retain(|change| change.lost != change.gained);
    changes
}

/// Whether `index` includes a generated column.
pub fn is_generated(table: &Table, index: &Index) -> bool {
    let mut columns = index.columns.iter().filter_map(|part| table.columns.get(part.offset));
    columns.any(Column::is_generated)
}

/// How a generated column is represented in a hash: by its stored value or by its inputs.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum GeneratedValue {
    StoredValue,
    Inputs,
}

struct UniqueIndex<'a> {
    table: &'a Table,
    index: &'a Index,
    position: usize,
    equality_of: EqualityOf,
}

impl UniqueIndex<'_> {
    fn add_changes(&self, change: &GuardedChange, changes: &mut Vec<UniqueValueChange>) {
        let change_by = |generated| UniqueValueChange {
            index: self.position,
            lost: change.expected.as_ref().and_then(|row| self.hash(row, generated)),
            gained: change.wanted.as_ref().and_then(|row| self.hash(row, generated)),
        };
        let mut stored = change_by(GeneratedValue::StoredValue);
        if is_generated(self.table, self.index) {
            let inputs = change_by(GeneratedValue::Inputs);
            // A row that is restored by column still carries its current generated values.
            if change.guard == Guard::Columns && inputs.lost != inputs.gained {
                stored.gained = stored.gained.filter(|_| stored.gained != stored.lost);
            }
            changes.push(inputs);
        }
        changes.push(stored);
    }

    /// Returns `None` if a value is NULL or unknown.
    fn hash(&self, row: &Row, generated: GeneratedValue) -> Option<u64> {
        let mut encoded = Vec::new();
        let mut has_value = false;
        for part in &self.index.columns {
            let column = self.table.columns.get(part.offset)?;
            let equality = (self.equality_of)(column, part.prefix);
            if !column.is_generated()
                || generated == GeneratedValue::StoredValue && column.generated_stored
            {
                equality.put(&mut encoded, &column.ty, Some(value_at(row, part.offset)?));
                has_value = true;
            } else if generated == GeneratedValue::StoredValue {
                return None;
            } else if let Some(text) = self.text_in_one_case(column, row) {
                equality.put(&mut encoded, &column.ty, Some(&text));
                has_value = true;
            } else {
                for offset in inputs(self.table, column) {
                    let input = &self.table.columns[offset];
                    let value = value_at(row, offset);
                    (self.equality_of)(input, None).put(&mut encoded, &input.ty, value);
                    has_value |= value.is_some();
                }
            }
        }
        let mut hasher = DefaultHasher::new();
        (self.table.id.0, self.index.id, generated, encoded).hash(&mut hasher);
        has_value.then(|| hasher.finish())
    }

    /// Computes `LOWER(column)` or `UPPER(column)`, whose purpose is that different inputs collide.
    fn text_in_one_case(&self, column: &Column, row: &Row) -> Option<Value> {
        let words: Vec<Token<'_>> = tokens(&column.generated_expr).collect();
        let [function, _, argument, _] = words.as_slice() else { return None };
        let Value::Text(bytes) = value_at(row, offset_of(self.table, argument)?)? else {
            return None;
        };
        let text = str::from_utf8(bytes).ok()?;
        let converted = match function.text.to_ascii_lowercase().as_str() {
            "lower" | "lcase" => text.to_lowercase(),
            "upper" | "ucase" => text.to_uppercase(),
            _ => return None,
        };
        Some(Value::Text(converted.into()))
    }
}

/// Returns `None` if the value is unknown or NULL.
fn value_at(row: &Row, offset: usize) -> Option<&Value> {
    row.get(offset)?.as_ref().filter(|value| **value != Value::Null)
}

/// The positions of the non-generated columns that a column depends on, directly or transitively.
fn inputs(table: &Table, column: &Column) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let mut unvisited = vec![column];
    while let Some(column) = unvisited.pop() {
        let mut words = tokens(&column.generated_expr).peekable();
        while let Some(word) = words.next() {
            let is_function = words.peek().is_some_and(|next| next.is_symbol('('));
            if let Some(offset) = offset_of(table, &word).filter(|_| !is_function)
                && found.insert(offset)
            {
                unvisited.push(&table.columns[offset]);
            }
        }
    }
    found.retain(|offset| !table.columns[*offset].is_generated());
    found
}

fn offset_of(table: &Table, word: &Token<'_>) -> Option<usize> {
    let name = word.name()?;
    table.columns.iter().position(|column| column.name.is_same_name(&name))
}
