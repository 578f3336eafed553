//! Keyset pagination (a *walk*): splits a table into pages along a key, so that the cost of each
//! page is roughly proportional to its size.
//!
//! Where the index provides the order, a page is `WHERE key > … ORDER BY key LIMIT n`. Elsewhere,
//! that query would sort the rest of the table for every page, so the walk instead takes the
//! highest of any n keys as a bound, and then reads all rows up to it. This is correct regardless
//! of the server's scan order, and yields n rows if the server scans in key order, as it usually
//! does.
//!
//! After `EXCHANGE PARTITION … WITHOUT VALIDATION`, a partition may have *misplaced* rows, whose
//! keys belong to another one. TiDB prunes the partition from a query for only such keys, and
//! returns nothing. Where rows are known to be missing, the walk repeats the query without pruning.

use std::sync::Arc;

use binlog_catalog::{Column, ColumnType, Row, TableRef, tp};
use binlog_sql_client::DbKind;

use super::bound::{Bound, KeyRange};
use super::json_types::add_json_types;
use super::scan::Scan;
use super::side::{Queries, RawRow, Side, fetch};
use crate::error::Error;

const DEFAULT_PAGE_BYTES: usize = 4 << 20;
const FIRST_PAGE_ROWS: u64 = 256;
/// For a table whose rows may have megabytes.
const FIRST_PAGE_LARGE_ROWS: u64 = 32;
const MAX_GROWTH: u64 = 8;

/// All rows from the start of a range up to a bound, in any order.
pub(crate) struct Page {
    pub(crate) rows: Vec<RawRow>,
    /// The length of their values.
    pub(crate) bytes: usize,
    pub(crate) through: Option<Bound>,
    /// Whether `through` is the end of the range.
    pub(crate) is_last: bool,
}

/// Reads a table, or one partition, in one database. The caller keeps the position.
#[derive(Clone, Debug)]
pub(crate) struct Walk {
    scan: Arc<Scan>,
    page_bytes: usize,
    /// How many rows like the last ones fit into `page_bytes`.
    page_rows: u64,
    /// Whether a range that seems empty is searched for misplaced rows.
    expects_misplaced_rows: bool,
}

/// The first rows of a query's result.
struct Fetched {
    rows: Vec<RawRow>,
    /// The length of their values.
    bytes: usize,
    /// Whether the result had more rows than fit into a page.
    is_cut: bool,
}

impl Walk {
    /// Walks each partition of a table of the source in the order in which TiKV stores it. The
    /// table needs no key.
    pub(crate) fn by_handle(table: &TableRef, columns: &[usize]) -> Vec<Walk> {
        Scan::by_handle(table, columns).into_iter().map(Walk::new).collect()
    }

    /// Walks each partition of a table of the source along the unique index over `key`.
    pub(crate) fn by_key(table: &TableRef, columns: &[usize], key: &[usize]) -> Vec<Walk> {
        Scan::by_key(table, columns, key).into_iter().map(Walk::new).collect()
    }

    /// Walks a replica, in which `key` must be unique and not NULL. Only in TiDB, each partition
    /// needs its own walk.
    pub(crate) async fn in_replica(
        side: &mut Side,
        table: &TableRef,
        columns: &[usize],
        key: &[usize],
    ) -> Result<Vec<Walk>, Error> {
        let scans = Scan::in_replica(side, table, columns, key).await?;
        Ok(scans.into_iter().map(Walk::new).collect())
    }

    pub(super) fn new(scan: Scan) -> Self {
        let is_large =
            |column: &Column| matches!(column.ty.tp, tp::MEDIUM_BLOB | tp::LONG_BLOB | tp::JSON);
        let has_large_rows = scan.table.table.columns.iter().any(is_large);
        let page_rows = if has_large_rows { FIRST_PAGE_LARGE_ROWS } else { FIRST_PAGE_ROWS };
        Walk {
            scan: Arc::new(scan),
            page_bytes: DEFAULT_PAGE_BYTES,
            page_rows,
            expects_misplaced_rows: false,
        }
    }

    /// Sets the memory that a page should take. It takes at most twice as much, plus two rows.
    pub(crate) fn with_page_bytes(self, page_bytes: usize) -> Self {
        Walk { page_bytes, ..self }
    }

    /// Reads the JSON in these columns with its types.
    pub(crate) fn with_typed_json(mut self, columns: &[usize]) -> Self {
        Arc::make_mut(&mut self.scan).typed_json = columns.to_vec();
        self
    }

    /// From now on, scans the whole partition before a range is taken to be empty.
    pub(crate) fn expect_misplaced_rows(&mut self) {
        self.expects_misplaced_rows = true;
    }

    /// Lets the next page have as many rows as `other`, which has the same rows on another side.
    pub(crate) fn expect_rows_of(&mut self, other: &Page) {
        // One more shows that the range has ended.
        self.page_rows = other.rows.len() as u64 + 1;
    }

    pub(crate) fn partition(&self) -> Option<&str> {
        self.scan.partition.as_deref()
    }

    /// The id of the table or partition in the source's TiKV.
    pub(crate) fn id(&self) -> i64 {
        self.scan.id
    }

    /// Reads the first rows of `range`, at most `max_rows`. `side` must be pinned to a snapshot.
    pub(crate) async fn page(
        &mut self,
        side: &mut dyn Queries,
        range: &KeyRange,
        max_rows: u64,
    ) -> Result<Page, Error> {
        let mut bounds = range.after.iter().chain(&range.through);
        if bounds.any(|bound| bound.0.len() != self.scan.key.columns.len()) {
            return Err(self.scan.error("a saved position belongs to another key"));
        }
        if let Some(reader) = side.reader() {
            reader.prepare_for_pages().await?;
        }
        let mut page = if self.scan.keeps_order {
            self.ordered_page(side, range, max_rows.max(1)).await?
        } else {
            self.unordered_page(side, range, max_rows.max(1)).await?
        };
        if !page.is_last && page.through == range.after {
            return Err(self.scan.error("the database takes a key to be greater than itself"));
        }
        Box::pin(add_json_types(side, &self.scan, &mut page.rows)).await?;
        Ok(page)
    }

    async fn ordered_page(
        &mut self,
        side: &mut dyn Queries,
        range: &KeyRange,
        max_rows: u64,
    ) -> Result<Page, Error> {
        let limit = self.page_rows.min(max_rows);
        let select = self.scan.select_rows(&self.condition(side, range).await?);
        let sql = format!("{select} {} LIMIT {limit}", self.scan.key.order("ASC"));
        let Fetched { rows, bytes, is_cut } = self.fetch(side, sql).await?;
        let through = match rows.last() {
            Some(last) if is_cut || rows.len() as u64 == limit => Some(self.scan.key_of(last)?),
            _ => range.through.clone(),
        };
        Ok(Page::of(range, rows, bytes, through))
    }

    async fn unordered_page(
        &mut self,
        side: &mut dyn Queries,
        range: &KeyRange,
        max_rows: u64,
    ) -> Result<Page, Error> {
        let mut part = self.without_wrap(range);
        let Some(bound) = self.highest_of(side, &part, self.page_rows.min(max_rows)).await? else {
            return Ok(Page::of(range, Vec::new(), 0, part.through));
        };
        part.through = Some(bound);
        let max_rows = max_rows.min(2 * self.page_rows);
        loop {
            let condition = self.condition(side, &part).await?;
            let query = |scan: &Scan, condition: &str| {
                format!("{} LIMIT {}", scan.select_rows(condition), max_rows + 1)
            };
            let mut fetched = self.fetch(side, query(&self.scan, &condition)).await?;
            // The range has at least the row of its bound.
            if fetched.rows.is_empty()
                && let Some(condition) = self.scan.without_pruning(&condition)
            {
                fetched = self.fetch(side, query(&self.scan, &condition)).await?;
            }
            let Fetched { rows, bytes, is_cut } = fetched;
            if !is_cut && rows.len() as u64 <= max_rows {
                return Ok(Page::of(range, rows, bytes, part.through));
            }
            // There are at least two rows. Any key but the bound itself gives a smaller range.
            let middle = rows.len() / 2;
            let mut bound = self.scan.key_of(&rows[middle - 1])?;
            if part.through.as_ref() == Some(&bound) {
                bound = self.scan.key_of(&rows[middle])?;
            }
            if part.through.as_ref() == Some(&bound) {
                return Err(self.scan.error("two rows have the same key"));
            }
            part.through = Some(bound);
        }
    }

    /// TiKV stores an unsigned handle as a signed one, so a scan returns the handles above
    /// `i64::MAX` first. Ends the range there, if it has both kinds.
    fn without_wrap(&self, range: &KeyRange) -> KeyRange {
        const WRAP: i128 = i64::MAX as i128;
        let integer = |bound: &Option<Bound>| bound.as_ref().and_then(Bound::integer);
        let wraps = self.scan.key.integer_type().is_some_and(ColumnType::is_unsigned)
            && integer(&range.after).is_none_or(|after| after < WRAP)
            && integer(&range.through).is_none_or(|through| through > WRAP);
        let through = if wraps { Some(Bound::of_integer(WRAP)) } else { range.through.clone() };
        KeyRange { after: range.after.clone(), through }
    }

    /// Returns the highest of the first `count` keys that the server finds in `range`.
    async fn highest_of(
        &self,
        side: &mut dyn Queries,
        range: &KeyRange,
        count: u64,
    ) -> Result<Option<Bound>, Error> {
        let key = &self.scan.key;
        let list = key.select_list().join(", ");
        let order = key.order("DESC");
        let condition = self.condition(side, range).await?;
        let unpruned =
            self.scan.without_pruning(&condition).filter(|_| self.expects_misplaced_rows);
        for condition in [Some(condition), unpruned].into_iter().flatten() {
            let keys = self.scan.select(&key.names(), &condition);
            let sql = format!("SELECT {list} FROM ({keys} LIMIT {count}) t {order} LIMIT 1");
            if let Some(highest) = self.scan.fetch_keys(side, sql).await?.pop() {
                return Ok(Some(highest));
            }
        }
        Ok(None)
    }

    async fn condition(&self, side: &mut dyn Queries, range: &KeyRange) -> Result<String, Error> {
        let key = &self.scan.key;
        let mut shared = 0;
        if let KeyRange { after: Some(after), through: Some(through) } = range
            && key.kind != DbKind::Sqlite
        {
            while shared + 1 < key.columns.len() && self.agree(side, after, through, shared).await?
            {
                shared += 1;
            }
        }
        Ok(key.range_condition(range, shared))
    }

    /// Whether two bounds are equal in the column `index`, as `a` and `A` may be. If no row has
    /// that value, the answer may be a wrong no. The range is then empty either way.
    async fn agree(
        &self,
        side: &mut dyn Queries,
        after: &Bound,
        through: &Bound,
        index: usize,
    ) -> Result<bool, Error> {
        if after.0[index] == through.0[index] {
            return Ok(true);
        }
        if after.0[index].integer().is_some() {
            return Ok(false);
        }
        let select = self.scan.select("1", &self.scan.key.equals_both(after, through, index));
        Ok(!fetch(side, select + " LIMIT 1").await?.is_empty())
    }

    /// Runs the query of a page, and learns from it how many rows the next one should have.
    async fn fetch(&mut self, side: &mut dyn Queries, sql: String) -> Result<Fetched, Error> {
        let mut stream = side.query(sql)?;
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut seen_rows = 0;
        let mut seen_bytes = 0;
        while let Some(row) = stream.next().await? {
            seen_rows += 1;
            let value_bytes = row.value_bytes();
            seen_bytes += row.overhead_bytes() + value_bytes;
            if seen_bytes <= 2 * self.page_bytes || rows.len() < 2 {
                bytes += value_bytes;
                rows.push(row);
            }
        }
        if let Some(fitting) = (self.page_bytes * seen_rows).checked_div(seen_bytes) {
            let most = self.page_rows.max(MAX_GROWTH * seen_rows as u64);
            self.page_rows = (fitting as u64).clamp(1, most);
        }
        Ok(Fetched { is_cut: rows.len() < seen_rows, rows, bytes })
    }

    /// Parses the rows of a page. The columns that were not read get no value.
    pub(crate) fn parse(&self, rows: Vec<RawRow>) -> Result<Vec<Row>, Error> {
        rows.into_iter().map(|row| self.scan.parse(&row)).collect()
    }

    fn has_ordered_integers(&self) -> bool {
        self.scan.keeps_order && self.scan.key.integer_type().is_some()
    }

    /// Returns the lowest and the highest key, if they are integers that need no scan.
    pub(crate) async fn integer_span(&self, side: &mut Side) -> Result<Option<[i128; 2]>, Error> {
        let key = &self.scan.key;
        if !self.has_ordered_integers() {
            return Ok(None);
        }
        let select = self.scan.select(&key.names(), "TRUE");
        let mut ends = Vec::new();
        for direction in ["ASC", "DESC"] {
            let rows = fetch(side, format!("{select} {} LIMIT 1", key.order(direction))).await?;
            ends.extend(rows.first().and_then(|row| key.bound(row, 0..)?.integer()));
        }
        Ok(ends.try_into().ok())
    }

    /// Checks that a whole walk has found `rows` rows. A key that changes on its way to us and
    /// back, as a text in a rare character set may, would make the walk skip some. A walk that has
    /// an [`Walk::integer_span`] is not checked, so it may cover a part of its table.
    ///
    /// Returns false, at most once, if the missing rows may be misplaced ones. The caller must then
    /// discard the last page, and continue from its start.
    pub(crate) async fn has_found_all(
        &mut self,
        side: &mut dyn Queries,
        rows: u64,
    ) -> Result<bool, Error> {
        let Some(reader) = side.reader() else { return Ok(true) };
        if self.has_ordered_integers() {
            return Ok(true);
        }
        reader.prepare_for_scan().await?;
        let count = reader.fetch_number(&self.scan.select("COUNT(*)", "TRUE")).await?;
        if count == rows {
            return Ok(true);
        }
        let may_be_misplaced = count > rows && !self.expects_misplaced_rows;
        let Some(partition) = self.partition().filter(|_| may_be_misplaced) else {
            return Err(self
                .scan
                .error(format!("its ranges have {rows} rows, but it has {count}")));
        };
        let TableRef { schema, table } = &self.scan.table;
        tracing::warn!(
            "the partition {partition} of {schema}.{} seems to have rows of other partitions, as \
             after EXCHANGE PARTITION … WITHOUT VALIDATION. Reading them is slow, because each \
             page scans the partition",
            table.name
        );
        self.expect_misplaced_rows();
        Ok(false)
    }
}

impl Page {
    fn of(range: &KeyRange, rows: Vec<RawRow>, bytes: usize, through: Option<Bound>) -> Self {
        Page { rows, bytes, is_last: through == range.through, through }
    }
}
