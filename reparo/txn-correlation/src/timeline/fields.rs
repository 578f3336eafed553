//! The columns that may link rows to each other, and their values.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_anomaly::incidents::Verb;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::{Column, Row, Table, TableRef, Value, tp};

const VALUE_BITS: u32 = 40;
const VERB_BITS: u32 = 2;

/// A foreign key.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names say it")]
pub struct DeclaredKey {
    pub child: QualifiedName,
    pub child_columns: Vec<String>,
    pub parent: QualifiedName,
    pub parent_columns: Vec<String>,
}

/// An index into [`Fields::all`].
pub(crate) type FieldId = usize;

/// One column, or the columns of a key.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) table: QualifiedName,
    pub(crate) columns: Vec<String>,
    /// It identifies the row.
    pub(crate) is_key: bool,
    /// It is unique, or the `id` in a composite key, so another column may be named after it.
    pub(crate) is_second_key: bool,
}

/// Records that a transaction changed a row with this value in this field. Traces sort by field,
/// and then by value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Trace(u64);

impl Trace {
    pub(super) fn new(field: FieldId, value: u64, verb: Verb) -> Self {
        let value = value & ((1 << VALUE_BITS) - 1);
        Trace(((field as u64) << VALUE_BITS | value) << VERB_BITS | verb as u64)
    }

    pub(crate) fn field(self) -> FieldId {
        (self.0 >> (VALUE_BITS + VERB_BITS)) as FieldId
    }

    /// The value itself for a small number, and a hash for any other value.
    pub(crate) fn value(self) -> u64 {
        self.0 >> VERB_BITS & ((1 << VALUE_BITS) - 1)
    }

    pub(crate) fn verb(self) -> Verb {
        [Verb::Delete, Verb::Update, Verb::Insert][(self.0 & ((1 << VERB_BITS) - 1)) as usize]
    }
}

#[derive(Debug, Default)]
pub(crate) struct Fields {
    pub(crate) all: Vec<Field>,
    pub(crate) declared: Vec<DeclaredKey>,
    by_name: HashMap<(QualifiedName, Vec<String>), FieldId>,
}

fn folded(table: &QualifiedName, columns: &[String]) -> (QualifiedName, Vec<String>) {
    (table.folded(), columns.iter().map(|name| name.folded()).collect())
}

impl Fields {
    pub(crate) fn find(&self, table: &QualifiedName, columns: &[String]) -> Option<FieldId> {
        self.by_name.get(&folded(table, columns)).copied()
    }

    pub(crate) fn name(&self, field: FieldId) -> String {
        format!("{}.{}", self.all[field].table.table, self.all[field].columns.join(","))
    }

    /// Returns the fields of one definition of a table, with the offsets of their columns.
    pub(super) fn add_table(&mut self, named: &TableRef) -> Vec<(FieldId, Vec<usize>)> {
        let name = QualifiedName::of(named);
        let table = &named.table;
        let key = table.key_columns();
        let mut lists = Vec::from_iter(key.clone());
        let single = table.columns.iter().filter(|column| may_refer(table, column));
        lists.extend(single.map(|column| vec![column.offset]));
        let ends = self
            .declared
            .iter()
            .flat_map(|key| [(&key.child, &key.child_columns), (&key.parent, &key.parent_columns)]);
        let own = ends.filter(|(end, _)| {
            end.table.is_same_name(&name.table) && end.database.is_same_name(&name.database)
        });
        lists.extend(own.filter_map(|(_, columns)| {
            columns.iter().map(|name| Some(table.column(name)?.offset)).collect()
        }));
        lists.sort();
        lists.dedup();

        let add = |offsets: Vec<usize>| {
            let columns = Vec::from_iter(offsets.iter().map(|at| table.columns[*at].name.clone()));
            let id = *self.by_name.entry(folded(&name, &columns)).or_insert(self.all.len());
            if id == self.all.len() {
                self.all.push(Field {
                    table: name.clone(),
                    columns,
                    is_key: false,
                    is_second_key: false,
                });
            }
            self.all[id].is_key |= key.as_ref() == Some(&offsets);
            self.all[id].is_second_key |=
                matches!(offsets[..], [only] if is_second_key(table, only));
            (id, offsets)
        };
        lists.into_iter().map(add).collect()
    }
}

fn is_second_key(table: &Table, offset: usize) -> bool {
    let is_id = table.columns[offset].name.is_same_name("id");
    let mut unique =
        table.indexes.iter().filter(|index| index.unique && (is_id || index.columns.len() == 1));
    unique.any(|index| index.columns.iter().any(|part| part.offset == offset))
}

/// Whether a column may be a reference. A TINYINT is usually a flag or a state, and an unindexed
/// string is usually content.
fn may_refer(table: &Table, column: &Column) -> bool {
    let mut indexed = table.indexes.iter().flat_map(|index| &index.columns);
    match column.ty.tp {
        tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG => true,
        tp::VARCHAR | tp::STRING => {
            column.name.folded().ends_with("id") || indexed.any(|part| part.offset == column.offset)
        }
        _ => false,
    }
}

/// Returns `None` if the row refers to nothing, which applications express as NULL, 0 or an empty
/// string.
pub(super) fn value_of(table: &Table, row: &Row, offsets: &[usize]) -> Option<u64> {
    let number = |at: usize| match row.get(at)?.as_ref()? {
        Value::Null => None,
        value => Some(number_of(value, &table.columns[at])),
    };
    match offsets {
        [only] => number(*only).filter(|number| *number != 0),
        _ => offsets.iter().try_fold(0, |sum, at| Some(mix(sum, number(*at)?))),
    }
}

pub(super) fn number_of(value: &Value, column: &Column) -> u64 {
    let small = |number: u64| if number >> VALUE_BITS == 0 { number } else { mix(0, number) };
    let mut hasher = DefaultHasher::new();
    match value {
        Value::Int(number) => return small(number.cast_unsigned()),
        Value::UInt(number) => return small(*number),
        Value::Text(text) | Value::Bytes(text) if text.is_empty() => return 0,
        Value::Text(text) | Value::Bytes(text) => text.hash(&mut hasher),
        Value::Json(json) => json.body.hash(&mut hasher),
        other => other.to_text(column).hash(&mut hasher),
    }
    hasher.finish()
}

/// Adds a number to a hash. The factor is 2^64 divided by the golden ratio.
pub(super) fn mix(hash: u64, number: u64) -> u64 {
    let product = u128::from(hash ^ !number) * 0x9e37_79b9_7f4a_7c15;
    (product >> 64) as u64 ^ product as u64
}
