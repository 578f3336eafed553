//! `-key`: selects the changes of one row.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{ChangeKind, Row, RowChange, Table};
use binlog_cli::text::{counted, counted_as};
use binlog_range::{RowKey, fold_text};
use binlog_types::TableId;

/// The values of a key, as text.
type Key = Vec<Vec<u8>>;

/// Tracks the row selected with `-key`, even across changes of its key.
#[derive(Clone, Debug, Default)]
pub struct FollowedKey {
    initial_key: Key,
    /// The names of the key's columns. Empty: the user gave only values, in the order of the
    /// table's key.
    column_names: Vec<String>,
    /// The row's later keys, by database, table id and table name. The name is only needed for
    /// binlog files, which have no table ids.
    later_keys: HashMap<(Arc<str>, TableId, String), HashSet<Key>>,
    changes_without_key: u64,
    /// The initial key and all later keys, in the form that is sent to the pumps.
    pub(crate) wanted_keys: Vec<RowKey>,
}

impl FollowedKey {
    /// Parses `5,x` or `id=5,name=x`. Allows spaces around `=`, so that keys can be pasted from the
    /// output.
    pub fn parse(text: &str) -> Self {
        let parts: Vec<&str> = text.split(',').map(str::trim).collect();
        let named: Option<Vec<(&str, &str)>> = parts.iter().map(|part| split_name(part)).collect();
        let bytes = |value: &str| value.as_bytes().to_vec();
        let (column_names, initial_key): (Vec<String>, Key) = match named {
            Some(named) => {
                named.iter().map(|(name, value)| ((*name).to_owned(), bytes(value))).unzip()
            }
            None => (Vec::new(), parts.into_iter().map(bytes).collect()),
        };
        let wanted_keys =
            vec![RowKey { columns: column_names.clone(), values: initial_key.clone() }];
        FollowedKey { initial_key, column_names, wanted_keys, ..FollowedKey::default() }
    }

    /// Whether the user gave the names of the columns.
    pub fn has_names(&self) -> bool {
        !self.column_names.is_empty()
    }

    /// Returns the indexes of the key's columns in `table`, or `None` if the given key does not fit
    /// this table.
    fn key_columns(&self, table: &Table) -> Option<Vec<usize>> {
        if self.column_names.is_empty() {
            return table.key_columns().filter(|columns| columns.len() == self.initial_key.len());
        }
        let index = |name: &String| table.columns.iter().position(|c| c.name.is_same_name(name));
        self.column_names.iter().map(index).collect()
    }

    /// Returns whether `change` affects the followed row. If the change gives the row a new key,
    /// follows that key too.
    pub(crate) fn follow_change(&mut self, change: &RowChange) -> bool {
        let table = &change.table.table;
        let Some(columns) = self.key_columns(table) else {
            self.changes_without_key += 1;
            return false;
        };
        // Ignore case if the column's collation does.
        let comparable = |index: &usize, text: Vec<u8>| {
            let ignores_case =
                table.columns.get(*index).is_some_and(|column| column.ty.collate.ends_with("_ci"));
            if ignores_case { fold_text(&text).into_owned() } else { text }
        };
        let key = |row: &Row| -> Option<Key> {
            let text = |index: &usize| {
                Some(comparable(
                    index,
                    row.get(*index)?.as_ref()?.to_text(table.columns.get(*index)?)?,
                ))
            };
            columns.iter().map(text).collect()
        };
        let initial_key: Key = columns
            .iter()
            .zip(&self.initial_key)
            .map(|(index, text)| comparable(index, text.clone()))
            .collect();
        let (old, new) = match &change.kind {
            ChangeKind::Insert(row) => (None, key(row)),
            ChangeKind::Delete(row) => (key(row), None),
            ChangeKind::Update { before, after } => (key(before), key(after)),
        };
        // In binlog files, all tables have the same id.
        let name = if table.id == TableId(0) { table.name.clone() } else { String::new() };
        let later_keys =
            self.later_keys.entry((change.table.schema.clone(), table.id, name)).or_default();
        let is_followed = [&old, &new]
            .into_iter()
            .flatten()
            .any(|key| *key == initial_key || later_keys.contains(key));
        if is_followed
            && let Some(new) = new
            && old.is_some()
            && new != initial_key
            && later_keys.insert(new.clone())
        {
            self.wanted_keys.push(RowKey { columns: self.column_names.clone(), values: new });
        }
        is_followed
    }

    /// Returns a warning if the given key did not fit some of the changed tables.
    pub(crate) fn warning(&self) -> Option<String> {
        let changes = self.changes_without_key;
        if changes == 0 {
            return None;
        }
        let changes = counted_as(changes, "change is in a table", "changes are in tables");
        Some(if self.column_names.is_empty() {
            format!(
                "-key has {}, but {changes} without a key of as many columns. Name the columns, \
                 for example -key=id=5",
                counted(self.initial_key.len(), "value")
            )
        } else {
            format!(
                "{changes} without {} {}",
                if self.column_names.len() == 1 { "the column" } else { "the columns" },
                self.column_names.join(", ")
            )
        })
    }
}

/// Splits `id=5` or `id = 5` into name and value. Returns `None` if the text before `=` is not a
/// valid column name, as in `a.b=c`.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.split_once('=')?;
    let name = name.trim_end();
    let is_allowed = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$');
    (!name.is_empty() && name.chars().all(is_allowed)).then(|| (name, value.trim_start()))
}
