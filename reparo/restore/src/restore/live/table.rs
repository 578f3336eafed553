//! The sampled rows of one table.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{Column, Row, Value};
use binlog_net_changes::TableVersion;
use binlog_net_changes::codec::copy_value;
use binlog_sink::{RowPattern, ValueDigest};
use binlog_sql_client::names::sqlite_table_name;
use binlog_types::CommitTs;
use sha2::{Digest as _, Sha256};

/// Returns `db.table` in lower case, for matching binlog tables with destination tables.
pub(super) fn lowercase_name(schema: &str, table: &str) -> String {
    sqlite_table_name(schema, table).folded()
}

/// The most states kept per row. Beyond that, states are dropped from the middle.
const MAX_STATES_PER_ROW: usize = 8;
/// For longer values, only a digest is kept, to save memory.
const MAX_VALUE_BYTES: usize = 256;
/// JSON cannot be compared by a digest, so it stays in memory. After a value above this size, the
/// check of all rows compares its buffered rows at once, to free them.
const MAX_JSON_BYTES: usize = 4096;

/// Which values the destination has exactly as the binlogs have them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Precision {
    /// A dump may have rounded floats and reformatted JSON, so these are not compared.
    #[default]
    OfDump,
    /// All values are compared.
    Exact,
}

/// What a row holds between two changes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct RowState {
    /// A value is `None` if it is not compared, or is compared only by its digest.
    pub(super) values: Row,
    digests: Vec<ValueDigest>,
}

impl RowState {
    fn new(version: &TableVersion, row: &Row, precision: Precision) -> Self {
        let is_key = |index: usize| version.key.as_ref().is_some_and(|key| key.contains(&index));
        let mut state = RowState { values: Row::new(), digests: Vec::new() };
        for (index, (value, column)) in row.iter().zip(&version.table.table.columns).enumerate() {
            let compared = match value {
                Some(value) if is_key(index) => Some(copy_value(value)),
                None => None,
                Some(Value::Float(_) | Value::Double(_) | Value::Json(_))
                    if precision == Precision::OfDump =>
                {
                    None
                }
                Some(Value::Text(bytes) | Value::Bytes(bytes)) if bytes.len() > MAX_VALUE_BYTES => {
                    state.digests.extend(value_digest(index, column, bytes));
                    None
                }
                Some(value) => Some(copy_value(value)),
            };
            state.values.push(compared);
        }
        state
    }

    /// Whether every writable column is compared, by its value or by its digest.
    pub(super) fn has_all_values(&self, version: &TableVersion) -> bool {
        let writable = version
            .table
            .table
            .columns
            .iter()
            .enumerate()
            .filter(|(_, column)| column.is_writable());
        writable.into_iter().all(|(index, _)| {
            self.values.get(index).is_some_and(Option::is_some)
                || self.digests.iter().any(|digest| digest.column_offset == index)
        })
    }

    pub(super) fn compared_value_count(&self) -> usize {
        self.values.iter().flatten().count() + self.digests.len()
    }

    pub(super) fn pattern(&self) -> RowPattern<'_> {
        RowPattern { values: &self.values, digests: &self.digests }
    }
}

/// Returns the digest of a long value. Returns `None` if the destination may store the text in
/// another encoding.
fn value_digest(index: usize, column: &Column, bytes: &[u8]) -> Option<ValueDigest> {
    let has_same_bytes = column.ty.is_bytes()
        || bytes.is_ascii()
        || column.ty.charset.eq_ignore_ascii_case("utf8mb4") && std::str::from_utf8(bytes).is_ok();
    has_same_bytes.then(|| ValueDigest {
        column_offset: index,
        length: bytes.len() as u64,
        sha256: Sha256::digest(bytes).into(),
    })
}

/// A row that the range changes. In a keyless table, one entry covers all identical copies.
#[derive(Debug)]
pub(super) struct SampledRow {
    /// The states before the first change and after each change. Never empty.
    pub(super) states: Vec<RowState>,
    /// The row did not exist before the range, or a change deletes it.
    pub(super) may_be_absent: bool,
    /// The net number of copies that the range adds: inserts minus deletes.
    pub(super) added_copies: i64,
    /// The minimum number of copies that must exist before the range for its deletes to succeed.
    pub(super) required_copies: u64,
    pub(super) first_change: CommitTs,
}

#[derive(Debug)]
pub(super) struct SampledTable {
    pub(super) version: TableVersion,
    pub(super) created_in_range: bool,
    precision: Precision,
    /// The rows, by the hash of their key.
    pub(super) rows: BTreeMap<u64, SampledRow>,
    pub(super) state_count: usize,
    /// Whether the buffered rows should be compared and released now. Set when a row reaches
    /// [`MAX_STATES_PER_ROW`], so that its next change may evict a state, or has a large JSON
    /// value.
    pub(super) needs_flush: bool,
    /// The hashes of the rows that matched the destination. Their further changes are ignored.
    pub(super) matched: HashSet<u64>,
    /// The rows that have not matched the destination so far, by hash. The first ones have a
    /// description for the error message.
    pub(super) suspects: BTreeMap<u64, Option<String>>,
}

impl SampledTable {
    pub(super) fn new(version: TableVersion, created_in_range: bool, precision: Precision) -> Self {
        SampledTable {
            version,
            created_in_range,
            precision,
            rows: BTreeMap::new(),
            state_count: 0,
            needs_flush: false,
            matched: HashSet::new(),
            suspects: BTreeMap::new(),
        }
    }

    pub(super) fn take_rows(&mut self) -> BTreeMap<u64, SampledRow> {
        self.state_count = 0;
        self.needs_flush = false;
        std::mem::take(&mut self.rows)
    }

    /// Hashes the row's key. In a keyless table, hashes all compared values.
    fn row_hash(&self, row: &Row) -> u64 {
        let mut hasher = DefaultHasher::new();
        if self.version.key.is_some() {
            self.version.row_key(row).hash(&mut hasher);
        } else {
            let state = RowState::new(&self.version, row, self.precision);
            self.version.row_key(&state.values).hash(&mut hasher);
            state.digests.iter().for_each(|digest| digest.sha256.hash(&mut hasher));
        }
        hasher.finish()
    }

    /// Keeps only the `max_rows` rows with the smallest hashes.
    pub(super) fn limit_rows(&mut self, max_rows: usize) {
        while self.rows.len() > max_rows {
            self.state_count -= self.rows.pop_last().map_or(0, |(_, row)| row.states.len());
        }
    }

    /// Records a change from `before` to `after`. `before` is `None` for an insert, and `after` for
    /// a delete.
    pub(super) fn add_change(
        &mut self,
        commit_ts: CommitTs,
        before: Option<&Row>,
        after: Option<&Row>,
        max_rows: usize,
    ) {
        let Some(row) = before.or(after) else { return };
        let hash = self.row_hash(row);
        if self.matched.contains(&hash) {
            return;
        }
        if self.rows.len() >= max_rows
            && self.rows.last_key_value().is_some_and(|(largest, _)| hash > *largest)
        {
            return;
        }
        if !self.rows.contains_key(&hash) {
            self.rows.insert(
                hash,
                SampledRow {
                    states: Vec::new(),
                    // If the range created the table, an ALTER may have reset the sample and
                    // discarded the row's insert.
                    may_be_absent: self.created_in_range,
                    added_copies: 0,
                    required_copies: 0,
                    first_change: commit_ts,
                },
            );
            self.add_state(hash, before);
            self.limit_rows(max_rows);
        }
        self.add_state(hash, after);
        if let Some(row) = self.rows.get_mut(&hash) {
            row.added_copies += i64::from(after.is_some()) - i64::from(before.is_some());
            row.required_copies = row.required_copies.max(row.added_copies.min(0).unsigned_abs());
        }
    }

    /// Adds a state to the row with this hash. `row` is `None` if the row does not exist in this
    /// state.
    fn add_state(&mut self, hash: u64, row: Option<&Row>) {
        let Some(sampled_row) = self.rows.get_mut(&hash) else { return };
        let Some(row) = row else {
            sampled_row.may_be_absent = true;
            return;
        };
        let state = RowState::new(&self.version, row, self.precision);
        if sampled_row.states.contains(&state) {
            return;
        }
        if sampled_row.states.len() == MAX_STATES_PER_ROW {
            sampled_row.states.remove(MAX_STATES_PER_ROW / 2);
            self.state_count -= 1;
        }
        let is_long =
            |value: &Value| matches!(value, Value::Json(json) if json.body.len() > MAX_JSON_BYTES);
        self.needs_flush |= state.values.iter().flatten().any(is_long);
        sampled_row.states.push(state);
        self.needs_flush |= sampled_row.states.len() == MAX_STATES_PER_ROW;
        self.state_count += 1;
    }
}
