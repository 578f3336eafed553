//! The table in the destination that has an entry for each committed batch.

use std::ops::Range;

use binlog_database::{OwnTable, Session};
use binlog_types::CommitTs;

use crate::error::Error;

const COLUMNS: &str = "part BIGINT, first_row BIGINT, row_count BIGINT NOT NULL, last_handle \
    VARCHAR(20) NOT NULL, is_last INT NOT NULL, warning TEXT, PRIMARY KEY (part, first_row)";
const PAGE_ENTRIES: usize = 10_000;

/// Returns the name of the progress table. The `1` is the version of its format.
fn table_name(snapshot: CommitTs) -> String {
    format!("fill1_{snapshot}")
}

/// A row of the progress table. It describes one batch.
pub(super) struct Entry {
    pub(super) first_row: u64,
    pub(super) rows: u64,
    /// The handle of the batch's last row, if handles are integers.
    pub(super) last_handle: Option<i128>,
    pub(super) is_last: bool,
}

/// The committed rows of a part.
#[derive(Debug, Default)]
pub(super) struct CommittedRows {
    /// All rows below this number are committed.
    pub(super) first_missing: u64,
    /// The handle of the row before `first_missing`.
    pub(super) last_handle: Option<i128>,
    /// Committed rows after a missing one.
    later_ranges: Vec<Range<u64>>,
    /// The number of rows in the source. `None`: the last batch is not committed.
    pub(super) total: Option<u64>,
    /// The destination's first warning about a coerced value.
    pub(super) warning: Option<String>,
}

impl CommittedRows {
    /// Adds a committed batch. Call this in the order of `first_row`.
    fn add(&mut self, entry: &Entry) {
        let end = entry.first_row + entry.rows;
        match self.later_ranges.last_mut() {
            None if entry.first_row == self.first_missing => {
                self.first_missing = end;
                self.last_handle = entry.last_handle;
            }
            Some(last) if entry.first_row == last.end => last.end = end,
            _ => self.later_ranges.push(entry.first_row..end),
        }
        if entry.is_last && self.total.is_none() {
            self.total = Some(end);
        }
    }

    pub(super) fn has(&self, row: u64) -> bool {
        row < self.first_missing || self.later_ranges.iter().any(|range| range.contains(&row))
    }

    pub(super) fn rows(&self) -> u64 {
        self.first_missing
            + self.later_ranges.iter().map(|range| range.end - range.start).sum::<u64>()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.total == Some(self.first_missing)
    }
}

/// The progress table of one fill.
#[derive(Clone)]
pub(super) struct ProgressTable {
    quoted_name: String,
}

impl ProgressTable {
    pub(super) async fn create(
        session: &mut Session,
        schema: &str,
        snapshot: CommitTs,
    ) -> Result<Self, Error> {
        OwnTable::new(schema, &table_name(snapshot), COLUMNS)
            .create(session)
            .await
            .map_err(Error::copy)?;
        Ok(ProgressTable { quoted_name: session.quoted_table_name(schema, &table_name(snapshot)) })
    }

    pub(super) async fn remove(
        session: &mut Session,
        schema: &str,
        snapshot: CommitTs,
    ) -> Result<(), Error> {
        OwnTable::new(schema, &table_name(snapshot), COLUMNS)
            .remove(session)
            .await
            .map_err(Error::copy)
    }

    pub(super) async fn read(
        &self,
        session: &mut Session,
        part: i64,
    ) -> Result<CommittedRows, Error> {
        let mut done = CommittedRows::default();
        let mut from = 0;
        loop {
            let sql = format!(
                "SELECT first_row, row_count, last_handle, is_last, warning FROM {} WHERE part = \
                 {part} AND first_row >= {from} ORDER BY first_row LIMIT {PAGE_ENTRIES}",
                self.quoted_name
            );
            let page = session.fetch_texts(&sql).await.map_err(Error::copy)?;
            for row in &page {
                let entry = parse(row)
                    .ok_or_else(|| Error::OwnTableUnreadable { row: format!("{row:?}") })?;
                done.add(&entry);
                done.warning = done.warning.or_else(|| row.last()?.clone());
                from = entry.first_row + 1;
            }
            if page.len() < PAGE_ENTRIES {
                return Ok(done);
            }
        }
    }

    /// Writes an entry in the open transaction.
    pub(super) async fn save(
        &self,
        session: &mut Session,
        part: i64,
        entry: &Entry,
        warning: Option<String>,
    ) -> Result<(), binlog_database::Error> {
        let Entry { first_row, rows, last_handle, is_last } = entry;
        let handle = last_handle.map(|handle| handle.to_string()).unwrap_or_default();
        let warning = warning.map_or("NULL".to_owned(), |text| session.text_literal(&text));
        let values = format!("{part}, {first_row}, {rows}, '{handle}', {is_last}, {warning}");
        session
            .execute(&format!("INSERT INTO {} VALUES ({values})", self.quoted_name))
            .await
            .map(drop)
    }

    pub(super) fn count_entry_sql(
        &self,
        part: i64,
        Entry { first_row, rows, .. }: &Entry,
    ) -> String {
        format!(
            "SELECT COUNT(*) FROM {} WHERE part = {part} AND first_row = {first_row} AND row_count \
             = {rows}",
            self.quoted_name
        )
    }
}

fn parse(row: &[Option<String>]) -> Option<Entry> {
    let [Some(first_row), Some(rows), Some(handle), Some(is_last), _] = row else { return None };
    Some(Entry {
        first_row: first_row.parse().ok()?,
        rows: rows.parse().ok()?,
        last_handle: handle.parse().ok(),
        is_last: is_last == "1",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn version_1_opens() {
        let folder = tempfile::tempdir().unwrap();
        let mut session =
            Session::open(&binlog_database::Destination::Sqlite(folder.path().join("db")))
                .await
                .unwrap();
        let file = binlog_testkit::fixtures::testdata_dir().join("formats/fill-1.sql");
        session.execute(&std::fs::read_to_string(file).unwrap()).await.unwrap();
        let table =
            ProgressTable::create(&mut session, "tidb_binlog", CommitTs::new(5)).await.unwrap();
        let done = table.read(&mut session, 80).await.unwrap();
        assert_eq!(
            (done.first_missing, done.last_handle, done.rows()),
            (10, Some(18_446_744_073_709_551_000), 13)
        );
        assert_eq!((done.total, done.warning.as_deref()), (Some(23), Some("cut")));
    }

    #[test]
    fn any_set_of_committed_batches_gives_exactly_its_rows() {
        const BATCHES: u64 = 7;
        for committed in 0..1_u64 << BATCHES {
            let mut done = CommittedRows::default();
            for batch in (0..BATCHES).filter(|batch| committed >> batch & 1 == 1) {
                done.add(&Entry {
                    first_row: 3 * batch,
                    rows: 3,
                    last_handle: Some(batch.into()),
                    is_last: batch == BATCHES - 1,
                });
            }
            assert!(
                (0..3 * BATCHES).all(|row| done.has(row) == (committed >> (row / 3) & 1 == 1)),
                "{done:?}"
            );
            assert_eq!(done.rows(), 3 * u64::from(committed.count_ones()));
            assert_eq!(done.last_handle, committed.trailing_ones().checked_sub(1).map(i128::from));
            assert_eq!(done.is_complete(), committed == (1 << BATCHES) - 1);
        }
    }
}
