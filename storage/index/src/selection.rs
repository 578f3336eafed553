//! The tables and rows that a scan selects.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{FilterLists, TableFilter};
use binlog_proto::store as wire;
use binlog_types::{Range, TableId};

use crate::file_list::overlaps_any;
use crate::format::TableEntry;
use crate::key_hash::hash_key;

/// Identifies a row by its key. With reserved column names, it instead encodes a
/// [`Lookup`](crate::Lookup) of transactions or of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowKey {
    /// The names of the columns. If empty, `values` refers to the table's key columns, in key
    /// order.
    pub columns: Vec<String>,
    /// The values as text.
    pub values: Vec<Vec<u8>>,
}

/// Selects the records that a reader needs. DDLs are always selected.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The tables.
    pub tables: TableFilter,
    /// The rows to select. If empty, all rows are selected.
    pub keys: Vec<RowKey>,
    /// Count the changes instead of reading them.
    pub counting: Option<Counting>,
}

/// How to count changes. Transactions that may be among the largest or longest are read, not
/// counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counting {
    /// The length of a counting interval, in milliseconds. Counts are grouped by table and
    /// interval.
    pub interval_millis: u64,
    /// How many of the largest and longest transactions the reader needs.
    pub top: usize,
    /// Read these ranges instead of counting, because several stores may have the same records. The
    /// ranges are sorted and merged. See [`possible_duplicates`](crate::possible_duplicates).
    pub uncounted: Vec<Range>,
}

impl Counting {
    /// Whether the records of a block may be counted.
    pub(crate) fn may_count(&self, block: Range) -> bool {
        !overlaps_any(&self.uncounted, block)
    }
}

impl Selection {
    /// Whether the reader needs everything, or nearly so.
    pub fn is_everything(&self) -> bool {
        let FilterLists { do_dbs, do_tables, .. } = self.tables.lists();
        do_dbs.is_empty() && do_tables.is_empty() && self.keys.is_empty() && self.counting.is_none()
    }

    /// Reads a selection from a request.
    ///
    /// # Errors
    /// When a regular expression is invalid.
    pub fn from_wire(selection: &wire::Selection) -> Result<Self, String> {
        let tables = selection.tables.clone().unwrap_or_default();
        let pairs = |patterns: Vec<wire::TablePattern>| -> Vec<(String, String)> {
            patterns.into_iter().map(|pattern| (pattern.database, pattern.table)).collect()
        };
        let do_tables = pairs(tables.do_tables);
        let ignored_tables = pairs(tables.ignored_tables);
        let tables = TableFilter::new(
            &tables.do_databases,
            &do_tables,
            &tables.ignored_databases,
            &ignored_tables,
        )
        .map_err(|error| format!("bad table pattern: {error}"))?;
        let keys = selection.keys.iter().map(|key| RowKey {
            columns: key.columns.clone(),
            values: key.values.iter().map(|value| value.to_vec()).collect(),
        });
        let counting = selection.counting.as_ref().map(|counting| {
            let mut uncounted = counting.uncounted.iter().copied().map(Range::from).collect();
            Range::join(&mut uncounted);
            Counting {
                interval_millis: counting.interval_millis.max(1),
                top: counting.top as usize,
                uncounted,
            }
        });
        Ok(Selection { tables, keys: keys.collect(), counting })
    }

    /// Writes the selection into a request.
    pub fn to_wire(&self) -> wire::Selection {
        let FilterLists { do_dbs, do_tables, ignore_dbs, ignore_tables } =
            self.tables.lists().clone();
        let patterns = |pairs: Vec<(String, String)>| {
            pairs
                .into_iter()
                .map(|(database, table)| wire::TablePattern { database, table })
                .collect()
        };
        let keys = self.keys.iter().map(|key| wire::RowKey {
            columns: key.columns.clone(),
            values: key.values.iter().map(|value| value.clone().into()).collect(),
        });
        wire::Selection {
            tables: Some(wire::TableSelection {
                do_databases: do_dbs,
                do_tables: patterns(do_tables),
                ignored_databases: ignore_dbs,
                ignored_tables: patterns(ignore_tables),
            }),
            keys: keys.collect(),
            counting: self.counting.as_ref().map(|counting| wire::Counting {
                interval_millis: counting.interval_millis,
                top: u32::try_from(counting.top).unwrap_or(u32::MAX),
                uncounted: counting.uncounted.iter().copied().map(Into::into).collect(),
            }),
        }
    }
}

/// The rows of a table that a reader needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SelectedRows {
    None,
    /// No rows, because counts are reported under the name at the time of the change, and the table
    /// has a selected name only at another time. Used only when counting. Unlike `None`, it
    /// prevents a block from being counted if the table changed near the time of that block.
    UnderOtherName,
    /// The rows whose keys have these hashes, and all rows of the transactions that a
    /// [`Lookup`](crate::Lookup) selects.
    Keys(Vec<u64>),
    All,
}

impl SelectedRows {
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, SelectedRows::None | SelectedRows::UnderOtherName)
    }
}

impl RowKey {
    /// The hash of this key in a table. Returns `None` if the columns do not match the table's key,
    /// so that any row may match.
    pub(crate) fn hash_in(&self, table: &TableEntry) -> Option<u64> {
        if table.key_columns.is_empty() {
            return None;
        }
        let value_of = |column: &String| {
            let position = self.columns.iter().position(|name| name.is_same_name(column))?;
            self.values.get(position)
        };
        let values: Vec<&Vec<u8>> = if self.columns.is_empty() {
            // On a column count mismatch, select all rows, so that the reader can tell the user why
            // nothing matches.
            if self.values.len() != table.key_columns.len() {
                return None;
            }
            self.values.iter().collect()
        } else {
            table.key_columns.iter().map(value_of).collect::<Option<_>>()?
        };
        Some(hash_key(TableId(table.id), values.into_iter().map(Vec::as_slice)))
    }
}

#[cfg(test)]
mod tests {
    use binlog_types::CommitTs;

    use super::*;

    fn key(columns: &[&str], values: &[&str]) -> RowKey {
        RowKey {
            columns: columns.iter().map(|name| (*name).to_owned()).collect(),
            values: values.iter().map(|value| value.as_bytes().to_vec()).collect(),
        }
    }

    #[test]
    fn columns_can_have_any_order_and_case() {
        let table = TableEntry {
            id: 5,
            database: "shop".into(),
            name: "orders".into(),
            key_columns: vec!["region".into(), "Id".into()],
        };
        let by_position = key(&[], &["eu", "7"]).hash_in(&table);
        assert!(by_position.is_some());
        assert_eq!(key(&["id", "REGION"], &["7", "EU"]).hash_in(&table), by_position);
        assert_eq!(
            key(&["id", "status", "region"], &["7", "new", "eu"]).hash_in(&table),
            by_position
        );
        for other in [key(&["id"], &["7"]), key(&[], &["7"]), key(&["status"], &["new"])] {
            assert_eq!(other.hash_in(&table), None, "{other:?}");
        }
        assert_eq!(key(&[], &["7"]).hash_in(&TableEntry { key_columns: vec![], ..table }), None);
    }

    #[test]
    fn a_selection_survives_the_wire() {
        let tables =
            TableFilter::user_tables(&["shop".into()], &[("a".into(), "~^b".into())], &[], &[]);
        let uncounted = vec![Range { after: CommitTs::new(5), through: CommitTs::new(7) }];
        let counting = Some(Counting { interval_millis: 60_000, top: 10, uncounted });
        let selection =
            Selection { tables: tables.unwrap(), keys: vec![key(&["id"], &["7"])], counting };
        let received = Selection::from_wire(&selection.to_wire()).unwrap();
        assert_eq!(received.tables.lists(), selection.tables.lists());
        assert_eq!((received.keys, received.counting), (selection.keys, selection.counting));
    }
}
