//! The downstream progress table of a fill, with an entry for each committed page and a marker for
//! each finished table.
//!
//! An entry records its key bounds and the number of rows that precede it in its lane. That number
//! is fixed by the snapshot, so it orders the entries and reveals the gaps between them without
//! comparing keys.

use std::collections::BTreeMap;

use binlog_sql_client::{DbKind, OwnTable, Session};
use binlog_types::{CommitTs, TableId};
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::ranges::{Bound, KeyRange};

const COLUMNS: &str = "lane INT, part BIGINT, first_row BIGINT, row_count BIGINT NOT NULL, \
    byte_count BIGINT NOT NULL, details LONGTEXT NOT NULL, PRIMARY KEY (lane, part, first_row)";
/// The `lane` of a mark. Its `part` is the id of the table, and its `details` a [`FilledTable`].
const MARK: i64 = -1;
pub(super) const PAGE_ENTRIES: usize = 10_000;

/// A downstream table that contains all rows of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilledTable {
    /// Its downstream database.
    pub database: String,
    /// Its downstream name.
    pub table: String,
    /// The number of its rows.
    pub rows: u64,
    /// The first warning from the downstream about a coerced value.
    pub warning: Option<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct LaneId {
    /// The id of the table or partition in TiKV.
    pub(super) part: i64,
    /// Counts from 1. The lane 0 is the whole part.
    pub(super) number: i64,
}

impl LaneId {
    pub(super) fn whole(part: i64) -> Self {
        LaneId { part, number: 0 }
    }

    fn condition(self) -> String {
        format!("lane = {} AND part = {}", self.number, self.part)
    }
}

/// A committed page. Only the last one of a lane may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) first_row: u64,
    pub(super) rows: u64,
    pub(super) bytes: u64,
    pub(super) range: KeyRange,
    pub(super) is_last: bool,
    pub(super) warning: Option<String>,
}

/// The JSON in an entry's column `details`.
#[derive(Serialize, Deserialize)]
struct Details {
    after: Option<Bound>,
    through: Option<Bound>,
    is_last: bool,
    warning: Option<String>,
}

impl Entry {
    /// The number of the row after the page.
    pub(super) fn end(&self) -> u64 {
        self.first_row + self.rows
    }

    fn parse(row: &[Option<String>]) -> Option<Self> {
        let [Some(first_row), Some(rows), Some(bytes), Some(details)] = row else { return None };
        let Details { after, through, is_last, warning } = serde_json::from_str(details).ok()?;
        Some(Entry {
            first_row: first_row.parse().ok()?,
            rows: rows.parse().ok()?,
            bytes: bytes.parse().ok()?,
            range: KeyRange { after, through },
            is_last,
            warning,
        })
    }
}

/// Rows of a lane that are not committed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Gap {
    pub(super) first_row: u64,
    pub(super) range: KeyRange,
    /// Whether it reaches to the end of the lane.
    pub(super) is_last: bool,
}

/// What the entries of a lane say.
#[derive(Debug, Default)]
pub(super) struct Committed {
    pub(super) gaps: Vec<Gap>,
    pub(super) written_rows: u64,
    /// The rows that the source has up to the end of the last entry.
    pub(super) source_rows: u64,
    /// Whether rows were written twice, because a commit of a killed run came very late.
    pub(super) has_overlap: bool,
    /// The destination's first warning about a coerced value.
    pub(super) warning: Option<String>,
}

impl Committed {
    fn nothing_of(lane: &KeyRange) -> Self {
        let gap = Gap { first_row: 0, range: lane.clone(), is_last: true };
        Committed { gaps: vec![gap], ..Committed::default() }
    }

    /// Cuts an entry out of the last gap. Call this in the order of `first_row`.
    fn add(&mut self, entry: Entry) {
        let end = entry.end();
        self.has_overlap |= entry.first_row < self.source_rows;
        self.written_rows += entry.rows;
        self.source_rows = self.source_rows.max(end);
        self.warning = self.warning.take().or(entry.warning);
        let Some(Gap { first_row, range, .. }) = self.gaps.pop_if(|gap| gap.is_last) else {
            return;
        };
        if first_row < entry.first_row {
            let range = KeyRange { after: range.after, through: entry.range.after };
            self.gaps.push(Gap { first_row, range, is_last: false });
        }
        if !entry.is_last {
            let range = KeyRange { after: entry.range.through, through: range.through };
            self.gaps.push(Gap { first_row: end, range, is_last: true });
        }
    }
}

/// The sums of all entries.
pub(super) struct Totals {
    pub(super) rows: u64,
    pub(super) bytes: u64,
}

/// The progress table of one fill.
pub(super) struct ProgressTable {
    schema: String,
    name: String,
    quoted_name: String,
}

impl ProgressTable {
    pub(super) fn new(session: &Session, schema: &str, id: CommitTs) -> Self {
        // The `2` is the version of the format.
        let name = format!("fill2_{id}");
        let quoted_name = session.quoted_table_name(schema, &name);
        ProgressTable { schema: schema.to_owned(), name, quoted_name }
    }

    fn table(&self) -> OwnTable<'_> {
        OwnTable::new(&self.schema, &self.name, COLUMNS)
    }

    pub(super) async fn create(&self, session: &mut Session) -> Result<(), Error> {
        self.table().create(session).await.map_err(Error::copy)
    }

    pub(super) async fn remove(&self, session: &mut Session) -> Result<(), Error> {
        self.table().remove(session).await.map_err(Error::copy)
    }

    /// Adds up the entries. Waits for the commits that a killed run has begun: in InnoDB by a lock,
    /// and in TiDB as every read does.
    pub(super) async fn totals(&self, session: &mut Session) -> Result<Totals, Error> {
        let is_innodb = matches!(session.kind(), DbKind::MySql | DbKind::MariaDb);
        let lock = if is_innodb { " LOCK IN SHARE MODE" } else { "" };
        let sql = format!("SELECT SUM(row_count), SUM(byte_count) FROM {}{lock}", self.quoted_name);
        let sums = session.fetch_texts(&sql).await.map_err(Error::copy)?;
        let sum = |index: usize| sums.first()?.get(index)?.as_ref()?.parse().ok();
        Ok(Totals { rows: sum(0).unwrap_or(0), bytes: sum(1).unwrap_or(0) })
    }

    /// Returns the committed rows of each table or partition.
    pub(super) async fn rows_by_part(
        &self,
        session: &mut Session,
    ) -> Result<BTreeMap<i64, u64>, Error> {
        let sums = self.table().select(session, "part, SUM(row_count)", "GROUP BY part").await;
        let parse = |row: &[Option<String>]| {
            let [Some(part), Some(rows)] = row else { return None };
            part.parse().ok().zip(rows.parse().ok())
        };
        let sums = sums.map_err(Error::copy)?;
        sums.iter().map(|row| parse(row).ok_or_else(|| self.unreadable())).collect()
    }

    pub(super) async fn has_entries(
        &self,
        session: &mut Session,
        lane: LaneId,
    ) -> Result<bool, Error> {
        let sql = format!("SELECT 1 FROM {} WHERE {} LIMIT 1", self.quoted_name, lane.condition());
        Ok(!session.fetch_texts(&sql).await.map_err(Error::copy)?.is_empty())
    }

    /// Reads the entries of the lane that covers `range`.
    pub(super) async fn read(
        &self,
        session: &mut Session,
        lane: LaneId,
        range: &KeyRange,
    ) -> Result<Committed, Error> {
        let mut committed = Committed::nothing_of(range);
        let mut from = 0;
        loop {
            let sql = format!(
                "SELECT first_row, row_count, byte_count, details FROM {} WHERE {} AND first_row \
                 >= {from} ORDER BY first_row LIMIT {PAGE_ENTRIES}",
                self.quoted_name,
                lane.condition()
            );
            let page = session.fetch_texts(&sql).await.map_err(Error::copy)?;
            for row in &page {
                let entry = Entry::parse(row).ok_or_else(|| self.unreadable())?;
                from = entry.first_row + 1;
                committed.add(entry);
            }
            if page.len() < PAGE_ENTRIES {
                return Ok(committed);
            }
        }
    }

    /// Writes an entry in the open transaction.
    pub(super) async fn save(
        &self,
        session: &mut Session,
        lane: LaneId,
        entry: Entry,
    ) -> Result<(), binlog_sql_client::Error> {
        let Entry { first_row, rows, bytes, range, is_last, warning } = entry;
        let details = Details { after: range.after, through: range.through, is_last, warning };
        let details = session.text_literal(&serde_json::json!(details).to_string());
        let LaneId { part, number } = lane;
        let values = format!("{number}, {part}, {first_row}, {rows}, {bytes}, {details}");
        let sql = format!("INSERT INTO {} VALUES ({values})", self.quoted_name);
        session.execute(&sql).await.map(drop)
    }

    pub(super) fn count_entry_sql(&self, lane: LaneId, entry: &Entry) -> String {
        let Entry { first_row, rows, .. } = entry;
        format!(
            "SELECT COUNT(*) FROM {} WHERE {} AND first_row = {first_row} AND row_count = {rows}",
            self.quoted_name,
            lane.condition()
        )
    }

    pub(super) async fn clear(&self, session: &mut Session, lane: LaneId) -> Result<(), Error> {
        let sql = format!("DELETE FROM {} WHERE {}", self.quoted_name, lane.condition());
        session.execute_with_retry(&sql).await.map(drop).map_err(Error::copy)
    }

    pub(super) async fn mark(
        &self,
        session: &mut Session,
        id: TableId,
        table: &FilledTable,
    ) -> Result<(), Error> {
        let details = session.text_literal(&serde_json::json!(table).to_string());
        let values = format!("{MARK}, {}, 0, 0, 0, {details}", id.0);
        self.table().replace(session, &values).await.map_err(Error::copy)
    }

    pub(super) async fn unmark(&self, session: &mut Session, id: TableId) -> Result<(), Error> {
        self.clear(session, LaneId { part: id.0, number: MARK }).await
    }

    /// Returns the marked tables, except the tables that somebody has dropped or emptied.
    pub(super) async fn finished(
        &self,
        session: &mut Session,
    ) -> Result<BTreeMap<TableId, FilledTable>, Error> {
        let marks = format!("WHERE lane = {MARK}");
        let marks = self.table().select(session, "part, details", &marks).await;
        let mut finished = BTreeMap::new();
        for row in marks.map_err(Error::copy)? {
            let [Some(id), Some(details)] = &row[..] else { return Err(self.unreadable()) };
            let id = id.parse().map_err(|_| self.unreadable())?;
            let table = serde_json::from_str(details).map_err(|_| self.unreadable())?;
            if is_still_filled(session, &table).await.map_err(Error::copy)? {
                finished.insert(TableId(id), table);
            }
        }
        Ok(finished)
    }

    /// The message does not show the row, which has keys.
    fn unreadable(&self) -> Error {
        Error::OwnTableUnreadable { row: format!("a row of {}", self.quoted_name) }
    }
}

async fn is_still_filled(
    session: &mut Session,
    FilledTable { database, table, rows, .. }: &FilledTable,
) -> Result<bool, binlog_sql_client::Error> {
    match session.has_rows(database, table).await {
        Ok(has_rows) => Ok(has_rows == (*rows > 0)),
        Err(error) if session.has_table(database, table).await? => Err(error),
        Err(_) => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use binlog_sql_client::Destination;
    use binlog_testkit::fixtures::testdata_dir;

    use super::*;

    #[tokio::test]
    async fn version_2_opens() {
        let folder = tempfile::tempdir().unwrap();
        let file = Destination::Sqlite(folder.path().join("db"));
        let session = &mut Session::open(&file).await.unwrap();
        let frozen = std::fs::read_to_string(testdata_dir().join("formats/fill-2.sql")).unwrap();
        session.execute(&frozen).await.unwrap();
        let table = ProgressTable::new(session, "tidb_binlog", CommitTs::new(5));
        let lane = table.read(session, LaneId::whole(80), &KeyRange::default()).await.unwrap();
        let after = serde_json::from_str(r#"["-1.5", "t:it's", "x:00FF"]"#).unwrap();
        let through = serde_json::from_str(r#"["2.0", "t:", "x:"]"#).unwrap();
        let range = KeyRange { after, through };
        assert_eq!(lane.gaps, [Gap { first_row: 10, range, is_last: false }]);
        assert_eq!((lane.source_rows, lane.warning.as_deref()), (23, Some("cut")));
        let totals = table.totals(session).await.unwrap();
        assert_eq!((totals.rows, totals.bytes), (14, 131));
        assert_eq!(table.finished(session).await.unwrap()[&TableId(90)].table, "done");
    }

    #[test]
    fn the_gaps_are_exactly_the_pages_that_are_not_committed() {
        const PAGES: u64 = 7;
        let bound = |page: u64| (1..PAGES).contains(&page).then(|| Bound::of_integer(page.into()));
        let entry = |page| Entry {
            first_row: 3 * page,
            rows: 3,
            range: KeyRange { after: bound(page), through: bound(page + 1) },
            is_last: page + 1 == PAGES,
            ..Entry::default()
        };
        for pages in 0..1_u64 << PAGES {
            let (done, missing): (Vec<u64>, Vec<u64>) =
                (0..PAGES).partition(|page| pages >> page & 1 == 1);
            let mut lane = Committed::nothing_of(&KeyRange::default());
            done.iter().for_each(|page| lane.add(entry(*page)));
            let gaps = missing.chunk_by(|page, next| page + 1 == *next).map(|pages| {
                let [first, last] = [pages[0], pages[pages.len() - 1]].map(entry);
                let range = KeyRange { after: first.range.after, through: last.range.through };
                Gap { first_row: first.first_row, range, is_last: last.is_last }
            });
            assert_eq!(lane.gaps, gaps.collect::<Vec<_>>());
            assert!(!lane.has_overlap);
            if let Some(last) = done.last() {
                lane.add(Entry { first_row: 3 * last + 2, ..entry(*last) });
                assert!(lane.has_overlap);
            }
        }
    }
}
