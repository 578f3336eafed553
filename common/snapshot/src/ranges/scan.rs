//! Chooses the partitions and the index for a paginated table scan.

use binlog_catalog::{Index, Row, Table, TableRef};
use binlog_sql_client::names::backtick;
use binlog_sql_client::{DbKind, definitions};

use super::bound::Bound;
use super::key::Key;
use super::side::{Queries, RawRow, Side, fetch, quoted_table};
use crate::error::Error;
use crate::text_rows::{parse_row, select_list};

/// Makes TiDB read the rows themselves, which it stores in the order of their handles.
const NO_INDEX: &str = " USE INDEX ()";

/// How to read some columns of a table, or of one partition, along a key.
#[derive(Clone, Debug)]
pub(super) struct Scan {
    pub(super) table: TableRef,
    pub(super) columns: Vec<usize>,
    /// Those of `columns` whose JSON is read with its types.
    pub(super) typed_json: Vec<usize>,
    pub(super) key: Key,
    pub(super) partition: Option<String>,
    /// The id of the table or partition in the source's TiKV.
    pub(super) id: i64,
    /// Whether an ORDER BY the key needs no sort.
    pub(super) keeps_order: bool,
    index_hint: String,
    /// The columns, followed by the key's columns that are not among them.
    select_list: Vec<String>,
    key_places: Vec<usize>,
}

impl Scan {
    /// Leaves the choice of the index to the database.
    pub(super) fn new(table: &TableRef, columns: &[usize], key: Key) -> Self {
        Scan::with_list(table, columns, select_list(&table.table, columns, key.kind), key)
    }

    fn with_list(
        table: &TableRef,
        columns: &[usize],
        mut select_list: Vec<String>,
        key: Key,
    ) -> Self {
        let mut key_places = Vec::new();
        for expression in key.select_list() {
            let place = select_list.iter().position(|other| *other == expression);
            key_places.push(place.unwrap_or(select_list.len()));
            if place.is_none() {
                select_list.push(expression);
            }
        }
        Scan {
            table: table.clone(),
            columns: columns.to_vec(),
            typed_json: Vec::new(),
            key,
            partition: None,
            id: table.table.id.0,
            keeps_order: true,
            index_hint: String::new(),
            select_list,
            key_places,
        }
    }

    pub(super) fn by_handle(table: &TableRef, columns: &[usize]) -> Vec<Self> {
        if let Some(index) = clustered_key(&table.table) {
            return Scan::by_key(table, columns, &offsets(index));
        }
        let scan = Scan::new(table, columns, Key::row_id());
        Scan { index_hint: NO_INDEX.to_owned(), ..scan }.in_source_partitions()
    }

    pub(super) fn by_key(table: &TableRef, columns: &[usize], key: &[usize]) -> Vec<Self> {
        let mut scan = Scan::new(table, columns, Key::new(&table.table, key, DbKind::TiDb));
        if let Some(index) = unique_index(&table.table, key) {
            scan.follow(index);
        }
        scan.in_source_partitions()
    }

    /// Follows the primary key of `found`, which is TiDB's own description of the table, or else
    /// the hidden key.
    pub(super) fn by_own_key(
        table: &TableRef,
        columns: &[usize],
        select_list: Vec<String>,
        found: &Table,
    ) -> Self {
        let Some(index) = found.primary_key() else {
            let scan = Scan::with_list(table, columns, select_list, Key::row_id());
            return Scan { index_hint: NO_INDEX.to_owned(), ..scan };
        };
        let key = Key::new(found, &offsets(index), DbKind::TiDb);
        let mut scan = Scan::with_list(table, columns, select_list, key);
        scan.follow(index);
        scan
    }

    /// Reads only the primary key, across all partitions.
    pub(super) fn by_primary_key(table: &TableRef, kind: DbKind) -> Option<Self> {
        let index = table.table.primary_key()?;
        let mut scan = Scan::new(table, &[], Key::new(&table.table, &offsets(index), kind));
        scan.follow(index);
        Some(scan)
    }

    /// Follows the replica's own definition, which may have other types, indexes and partitions.
    pub(super) async fn in_replica(
        side: &mut Side,
        table: &TableRef,
        columns: &[usize],
        key: &[usize],
    ) -> Result<Vec<Self>, Error> {
        let kind = side.kind();
        let mut scan = Scan::new(table, columns, Key::new(&table.table, key, kind));
        let Side::Server(reader) = side else { return Ok(vec![scan]) };
        // If the table or a column is missing, the first page fails with the server's message.
        if let Some(found) = reader.describe(&table.schema, &table.table.name).await?
            && let Some(key) = offsets_in(&found.table, &scan.key)
        {
            scan = Scan::new(table, columns, Key::new(&found.table, &key, kind));
            if let Some(index) = unique_index(&found.table, &key) {
                scan.follow(index);
            }
        }
        if kind != DbKind::TiDb {
            return Ok(vec![scan]);
        }
        let partitions =
            reader.read(definitions::partitions(&table.schema, &table.table.name)).await?;
        Ok(scan.in_partitions(partitions.into_iter().map(|partition| partition.name)))
    }

    /// Returns a scan of each partition, or this one if there are none.
    pub(super) fn in_partitions(self, names: impl IntoIterator<Item = String>) -> Vec<Self> {
        let scans = Vec::from_iter(names.into_iter().map(|name| self.in_partition(name)));
        if scans.is_empty() { vec![self] } else { scans }
    }

    fn follow(&mut self, index: &Index) {
        self.keeps_order = index.columns.iter().all(|column| column.prefix.is_none());
        // Another index may be invisible, and naming it would be an error.
        if index.primary {
            self.index_hint = " FORCE INDEX (PRIMARY)".to_owned();
        }
    }

    fn in_source_partitions(self) -> Vec<Self> {
        let json: serde_json::Value =
            serde_json::from_slice(&self.table.table.json).unwrap_or_default();
        let partition = |json: &serde_json::Value| {
            let scan = self.in_partition(json["name"]["O"].as_str()?.to_owned());
            Some(Scan { id: json["id"].as_i64()?, ..scan })
        };
        if json["partition"]["enable"] == true
            && let Some(definitions) = json["partition"]["definitions"].as_array()
            && let Some(scans) = definitions.iter().map(partition).collect()
        {
            return scans;
        }
        vec![self]
    }

    /// Older TiDB keeps no order even in a single partition: see `convertToTableScan` in
    /// <https://github.com/pingcap/tidb/blob/ad01574a71b3/planner/core/find_best_task.go>.
    fn in_partition(&self, name: String) -> Self {
        Scan { partition: Some(name), keeps_order: false, ..self.clone() }
    }

    /// Writes a query for the expressions in `list`.
    pub(super) fn select(&self, list: &str, condition: &str) -> String {
        let mut table = quoted_table(&self.table, self.key.kind);
        if let Some(name) = &self.partition {
            table += &format!(" PARTITION ({})", backtick(name));
        }
        format!("SELECT {list} FROM {table} t{} WHERE {condition}", self.index_hint)
    }

    /// Rewrites a condition on the key so that TiDB cannot prune the partition, which hides rows
    /// that do not belong there. TiDB then cannot seek either, so use it only if rows are missing.
    /// `None`: the scan has no partition.
    pub(super) fn without_pruning(&self, condition: &str) -> Option<String> {
        self.partition.as_ref().map(|_| format!("IF({condition}, 1, 0)"))
    }

    pub(super) fn select_rows(&self, condition: &str) -> String {
        self.select(&self.select_list.join(", "), condition)
    }

    /// Returns the key of a row from [`Scan::select_rows`].
    pub(super) fn key_of(&self, row: &RawRow) -> Result<Bound, Error> {
        let key = self.key.bound(row, self.key_places.iter().copied());
        key.ok_or_else(|| self.error("a key is NULL"))
    }

    /// Parses a row from [`Scan::select_rows`]. The columns that were not read get no value.
    pub(super) fn parse(&self, row: &RawRow) -> Result<Row, Error> {
        parse_row(&self.table, &self.columns, |place, column| row.value(place, column))
    }

    /// Runs a query that selects [`Key::select_list`].
    pub(super) async fn fetch_keys(
        &self,
        side: &mut dyn Queries,
        sql: String,
    ) -> Result<Vec<Bound>, Error> {
        let rows = fetch(side, sql).await?;
        let keys: Option<_> = rows.iter().map(|row| self.key.bound(row, 0..)).collect();
        keys.ok_or_else(|| self.error("a key is NULL"))
    }

    pub(super) fn error(&self, why: impl Into<String>) -> Error {
        let table = format!("{}.{}", self.table.schema, self.table.table.name);
        Error::UnusableKey { table, why: why.into() }
    }
}

fn clustered_key(table: &Table) -> Option<&Index> {
    table.primary_key().filter(|_| table.pk_is_handle || table.is_common_handle)
}

fn offsets(index: &Index) -> Vec<usize> {
    index.columns.iter().map(|column| column.offset).collect()
}

fn offsets_in(table: &Table, key: &Key) -> Option<Vec<usize>> {
    key.columns.iter().map(|column| Some(table.column(&column.name)?.offset)).collect()
}

/// Finds a unique index over `key`, and prefers the primary key.
fn unique_index<'a>(table: &'a Table, key: &[usize]) -> Option<&'a Index> {
    let unique =
        table.indexes.iter().filter(|index| index.public && (index.unique || index.primary));
    unique.filter(|index| offsets(index) == key).max_by_key(|index| index.primary)
}
