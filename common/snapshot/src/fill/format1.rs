//! Migrates the progress of a fill from format 1, so that the fill can resume.
//!
//! Format 1 entries have row numbers but no bounds, except for an upper bound with integer handles.
//! A single scan of the keys finds the missing bounds. The entries have no byte counts either, so
//! these are taken as zero.

use binlog_sql_client::{OwnTable, Session};
use binlog_types::CommitTs;

use super::progress::{Entry, LaneId, PAGE_ENTRIES};
use super::run::Run;
use crate::error::Error;
use crate::ranges::{Bound, KeyRange, Side, Walk};
use crate::table_pair::TablePair;

fn table_name(id: CommitTs) -> String {
    format!("fill1_{id}")
}

pub(super) async fn remove(session: &mut Session, schema: &str, id: CommitTs) -> Result<(), Error> {
    OwnTable::new(schema, &table_name(id), "").remove(session).await.map_err(Error::copy)
}

/// Rewrites the progress of format 1, if there is any. The old table is dropped last, so after a
/// crash this begins again.
pub(super) async fn convert(run: &Run, tables: &[TablePair]) -> Result<(), Error> {
    let schema = &run.fill.own_schema;
    let name = table_name(run.fill.id);
    let mut reader = run.reader().await?;
    let mut session = run.writer().await?;
    if session.has_table(schema, &name).await.map_err(Error::copy)? {
        tracing::info!("taking over the copy of an earlier version");
        let name = session.quoted_table_name(schema, &name);
        for table in tables {
            for walk in Walk::by_handle(&table.source, &[]) {
                let lane = LaneId::whole(walk.id());
                let mut entries = read(&mut session, &name, lane.part).await?;
                Cursor { walk, row: 0, after: None }.add_bounds(&mut reader, &mut entries).await?;
                run.progress.clear(&mut session, lane).await?;
                for entry in entries {
                    run.progress.save(&mut session, lane, entry).await.map_err(Error::copy)?;
                }
            }
        }
        remove(&mut session, schema, run.fill.id).await?;
    }
    session.give_back();
    reader.give_back();
    Ok(())
}

/// Reads the entries of a table or partition, and joins adjacent ones.
async fn read(session: &mut Session, quoted_name: &str, part: i64) -> Result<Vec<Entry>, Error> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut from = 0;
    loop {
        let sql = format!(
            "SELECT first_row, row_count, last_handle, is_last, warning FROM {quoted_name} WHERE \
             part = {part} AND first_row >= {from} ORDER BY first_row LIMIT {PAGE_ENTRIES}"
        );
        let page = session.fetch_texts(&sql).await.map_err(Error::copy)?;
        for row in &page {
            let unreadable = || Error::OwnTableUnreadable { row: format!("{row:?}") };
            let mut entry = parse(row).ok_or_else(unreadable)?;
            from = entry.first_row + 1;
            if let Some(before) = entries.pop_if(|before| before.end() == entry.first_row) {
                entry.first_row = before.first_row;
                entry.rows += before.rows;
                entry.warning = before.warning.or(entry.warning);
            }
            entries.push(entry);
        }
        if page.len() < PAGE_ENTRIES {
            return Ok(entries);
        }
    }
}

fn parse(row: &[Option<String>]) -> Option<Entry> {
    let [Some(first_row), Some(rows), Some(handle), Some(is_last), warning] = row else {
        return None;
    };
    Some(Entry {
        first_row: first_row.parse().ok()?,
        rows: rows.parse().ok()?,
        bytes: 0,
        range: KeyRange { after: None, through: handle.parse().ok().map(Bound::of_integer) },
        is_last: is_last == "1",
        warning: warning.clone(),
    })
}

/// A place in a walk, as a row number and as the key of the row before.
struct Cursor {
    walk: Walk,
    row: u64,
    after: Option<Bound>,
}

impl Cursor {
    async fn add_bounds(mut self, reader: &mut Side, entries: &mut [Entry]) -> Result<(), Error> {
        for entry in entries {
            entry.range.after = self.advance(reader, entry.first_row).await?;
            if entry.range.through.is_none() && !entry.is_last {
                entry.range.through = self.advance(reader, entry.end()).await?;
            }
            self.row = entry.end();
            self.after.clone_from(&entry.range.through);
        }
        Ok(())
    }

    async fn advance(&mut self, reader: &mut Side, row: u64) -> Result<Option<Bound>, Error> {
        while self.row < row {
            let rest = KeyRange { after: self.after.take(), through: None };
            let page = self.walk.page(reader, &rest, row - self.row).await?;
            if page.is_last {
                let row = format!("the snapshot has no row {row}");
                return Err(Error::OwnTableUnreadable { row });
            }
            self.row += page.rows.len() as u64;
            self.after = page.through;
        }
        Ok(self.after.clone())
    }
}

#[cfg(test)]
mod tests {
    use binlog_sql_client::Destination;
    use binlog_testkit::fixtures::testdata_dir;

    use super::*;

    #[tokio::test]
    async fn version_1_opens() {
        let folder = tempfile::tempdir().unwrap();
        let file = Destination::Sqlite(folder.path().join("db"));
        let mut session = Session::open(&file).await.unwrap();
        let frozen = std::fs::read_to_string(testdata_dir().join("formats/fill-1.sql")).unwrap();
        session.execute(&frozen).await.unwrap();
        let name = session.quoted_table_name("tidb_binlog", &table_name(CommitTs::new(5)));
        let entries = read(&mut session, &name, 80).await.unwrap();
        let [first, last] = &entries[..] else { panic!("{entries:?}") };
        assert_eq!((first.first_row, first.end(), first.is_last), (0, 10, false));
        assert_eq!(first.range.through, Some(Bound::of_integer(18_446_744_073_709_551_000)));
        assert_eq!((last.first_row, last.end(), last.is_last), (20, 23, true));
        assert_eq!(last.warning.as_deref(), Some("cut"));
    }
}
