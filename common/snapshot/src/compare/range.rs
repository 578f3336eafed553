//! Compares one range: buffers the rows of one side, and matches the other side's rows against
//! them.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::Value;

use super::findings::{Difference, Findings};
use super::layout::RowLayout;
use super::progress::{CompareProgress, Cursor};
use crate::error::Error;
use crate::ranges::{KeyRange, Lookup, Page, RawRow, Side, Walk};
use crate::table_pair::TablePair;

/// The source's bounds say nothing of how much the replica has between them. A range is given up
/// if the replica has this many more rows, or bytes.
const MAX_SURPLUS_ROWS: u64 = 5000;
const MAX_SURPLUS_BYTES: usize = 16 << 20;
/// For each key of the replica, a range scans at most this many in the source.
const NEIGHBOURS_PER_KEY: usize = 4;

/// Connections to the upstream and the replica, with snapshots at the same position.
#[derive(Debug)]
pub struct Sides {
    /// Reads the upstream.
    pub source: Side,
    /// Reads the replica.
    pub replica: Side,
}

/// What the ranges of a table share.
pub(super) struct KeyedTable {
    pub(super) pair: TablePair,
    pub(super) layout: RowLayout,
    /// The offsets of the layout's columns.
    pub(super) columns: Vec<usize>,
    /// See [`RowLayout::typed_json`].
    pub(super) typed_json: Vec<usize>,
    /// The first of `columns`.
    pub(super) key: Vec<usize>,
}

impl KeyedTable {
    fn rows_in_replica(&self) -> Lookup<'_> {
        let KeyedTable { pair, columns, typed_json, key, .. } = self;
        Lookup { table: &pair.target, columns, key, typed_json }
    }

    fn keys_in_source(&self) -> Lookup<'_> {
        Lookup { table: &self.pair.source, columns: &self.key, key: &self.key, typed_json: &[] }
    }
}

/// How the second side of a range is read.
#[derive(Clone)]
pub(super) enum OtherSide {
    /// Walk the replica between the source's bounds. This finds all differences.
    SameBounds(Box<Walk>),
    /// Look up the source's keys in the replica. This finds missing and changed rows.
    RowsInReplica,
    /// Look up the replica's keys in the source. This finds extra rows.
    KeysInSource,
}

/// A range that has been read on one side only.
pub struct HalfReadRange {
    pub(super) table: Arc<KeyedTable>,
    pub(super) page: Page,
    pub(super) other_half: OtherSide,
    pub(super) start: Cursor,
    pub(super) end: Cursor,
}

/// The result of one range.
#[derive(Default)]
pub struct ComparedRange {
    /// The keys of the rows that differ.
    pub wrong_keys: Vec<Vec<Value>>,
    /// Whether `wrong_keys` omits a downstream key that is not a valid value of the upstream type.
    pub has_invalid_key: bool,
    /// Whether the range was abandoned. The caller must discard the later ranges and seek again.
    pub is_given_up: bool,
    findings: Findings,
    walked_rows: u64,
    next: Cursor,
}

impl ComparedRange {
    /// Adds this range to the result of all earlier ones.
    pub fn add_to(&self, progress: &mut CompareProgress) {
        progress.findings.merge(&self.findings);
        progress.walked_rows += self.walked_rows;
        progress.cursor = self.next.clone();
    }

    fn add_wrong_row(&mut self, table: &KeyedTable, difference: Difference, row: &RawRow) {
        self.findings.add(difference, || table.layout.key_text(row));
        match table.keys_in_source().key_of(row) {
            Ok(key) => self.wrong_keys.push(key),
            Err(_) => self.has_invalid_key = true,
        }
    }

    /// Compares two rows that have the same key.
    fn add_pair(&mut self, table: &KeyedTable, wanted: &RawRow, found: &RawRow) {
        self.findings.replica_rows += 1;
        if !table.layout.values.iter().all(|field| field.is_equal(wanted, found)) {
            self.add_wrong_row(table, Difference::Changed, wanted);
            return;
        }
        for field in &table.layout.generated {
            if !field.is_equal(wanted, found) {
                self.findings.generated_columns.insert(field.column.name.clone());
            }
        }
    }

    fn add_extra_row(&mut self, table: &KeyedTable, found: &RawRow) {
        self.findings.replica_rows += 1;
        self.add_wrong_row(table, Difference::Extra, found);
    }
}

impl HalfReadRange {
    /// Returns the number of rows read so far.
    pub fn rows(&self) -> u64 {
        self.page.rows.len() as u64
    }

    /// Reads the other side, and compares.
    ///
    /// # Errors
    /// If that side cannot be read.
    pub async fn finish(self, sides: &mut Sides) -> Result<ComparedRange, Error> {
        match self.other_half.clone() {
            OtherSide::SameBounds(walk) => self.walk_replica(*walk, &mut sides.replica).await,
            OtherSide::RowsInReplica => self.look_up_rows(&mut sides.replica).await,
            OtherSide::KeysInSource => self.look_up_keys(&mut sides.source).await,
        }
    }

    async fn walk_replica(
        &self,
        mut walk: Walk,
        replica: &mut Side,
    ) -> Result<ComparedRange, Error> {
        let mut result = ComparedRange { walked_rows: 2 * self.rows(), ..self.empty_result() };
        let mut unmatched = Unmatched::new(&self.table.layout, &self.page.rows);
        let mut rest =
            KeyRange { after: self.start.after.clone(), through: self.page.through.clone() };
        let max_rows = self.rows() + MAX_SURPLUS_ROWS;
        let max_bytes = self.page.bytes + MAX_SURPLUS_BYTES;
        let mut bytes = 0;
        walk.expect_rows_of(&self.page);
        while result.findings.replica_rows < max_rows && bytes < max_bytes {
            let page = walk.page(replica, &rest, max_rows - result.findings.replica_rows).await?;
            for found in &page.rows {
                match unmatched.take(found) {
                    Some(wanted) => result.add_pair(&self.table, wanted, found),
                    None => result.add_extra_row(&self.table, found),
                }
            }
            if page.is_last {
                return Ok(self.with_missing_rows(result, &unmatched));
            }
            bytes += page.bytes;
            rest.after = page.through;
        }
        let floor = self.start.after.clone();
        let next = Cursor { pass: self.start.pass + 1, after: floor.clone(), floor };
        Ok(ComparedRange { is_given_up: true, next, ..ComparedRange::default() })
    }

    async fn look_up_rows(&self, replica: &mut Side) -> Result<ComparedRange, Error> {
        let mut result = self.empty_result();
        let mut unmatched = Unmatched::new(&self.table.layout, &self.page.rows);
        let lookup = self.table.rows_in_replica();
        let keys: Result<Vec<_>, _> = self.page.rows.iter().map(|row| lookup.key_of(row)).collect();
        // The replica may answer 'a' with 'A'. The walk of the replica judges such a row.
        let visit = |found: RawRow| {
            if let Some(wanted) = unmatched.take(&found) {
                result.add_pair(&self.table, wanted, &found);
            }
        };
        lookup.for_each(replica, &keys?, visit).await?;
        Ok(self.with_missing_rows(result, &unmatched))
    }

    async fn look_up_keys(&self, source: &mut Side) -> Result<ComparedRange, Error> {
        let mut result = self.empty_result();
        let mut unmatched = Unmatched::new(&self.table.layout, &self.page.rows);
        let lookup = self.table.keys_in_source();
        if let [first, .., last] = &self.page.rows[..] {
            let limit = NEIGHBOURS_PER_KEY * self.page.rows.len();
            let visit = |wanted: RawRow| {
                unmatched.take(&wanted);
            };
            lookup.for_some_between(source, first, last, limit, visit).await?;
        }
        // A key that is no value of the source's type stays unmatched.
        let keys: Vec<_> = unmatched.rest().filter_map(|row| lookup.key_of(row).ok()).collect();
        let visit = |wanted: RawRow| {
            unmatched.take(&wanted);
        };
        lookup.for_each(source, &keys, visit).await?;
        for found in unmatched.rest() {
            result.add_extra_row(&self.table, found);
        }
        Ok(result)
    }

    fn empty_result(&self) -> ComparedRange {
        ComparedRange { walked_rows: self.rows(), next: self.end.clone(), ..Default::default() }
    }

    fn with_missing_rows(
        &self,
        mut result: ComparedRange,
        source: &Unmatched<'_>,
    ) -> ComparedRange {
        result.findings.source_rows = self.rows();
        for wanted in source.rest() {
            result.add_wrong_row(&self.table, Difference::Missing, wanted);
        }
        result
    }
}

/// The rows of one side whose keys the other side has not shown yet.
struct Unmatched<'a> {
    layout: &'a RowLayout,
    rows: Vec<Option<&'a RawRow>>,
    /// The place after the last match. Most often, both sides send their rows in the same order.
    expected: usize,
    /// The place of each key. Built when the first row comes out of order.
    places: Option<HashMap<Vec<u8>, usize>>,
}

impl<'a> Unmatched<'a> {
    fn new(layout: &'a RowLayout, rows: &'a [RawRow]) -> Self {
        Unmatched { layout, rows: rows.iter().map(Some).collect(), expected: 0, places: None }
    }

    /// Removes and returns the row that has exactly the key of `other`.
    fn take(&mut self, other: &RawRow) -> Option<&'a RawRow> {
        let place = self.place_of(other)?;
        self.expected = place + 1;
        self.rows[place].take()
    }

    fn place_of(&mut self, other: &RawRow) -> Option<usize> {
        if let Some(Some(row)) = self.rows.get(self.expected)
            && self.layout.key.iter().all(|field| field.is_equal(row, other))
        {
            return Some(self.expected);
        }
        let places = self.places.get_or_insert_with(|| {
            let rows = self.rows.iter().copied().enumerate();
            rows.filter_map(|(place, row)| Some((self.layout.key_bytes(row?), place))).collect()
        });
        places.get(&self.layout.key_bytes(other)).copied()
    }

    fn rest(&self) -> impl Iterator<Item = &'a RawRow> {
        self.rows.iter().copied().flatten()
    }
}
