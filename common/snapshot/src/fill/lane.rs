//! Reads the ranges of one lane that have not been written yet, and commits each page atomically
//! with its progress entry.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use binlog_catalog::{Row, TableRef};
use binlog_sink::bulk::insert_rows;
use binlog_sql_client::Session;
use tokio::time::Instant;

use super::progress::{Committed, Entry, Gap, LaneId};
use super::run::Run;
use super::tasks::Tasks;
use crate::batch::{self, Batch};
use crate::error::Error;
use crate::ranges::{KeyRange, RawRow, Side, Walk};

/// The size of a transaction. A kill loses one for each writer.
const PAGE_BYTES: usize = 1 << 20;

/// A range of a table or partition that one reader walks.
pub(super) struct Lane {
    pub(super) run: Arc<Run>,
    pub(super) id: LaneId,
    pub(super) walk: Walk,
    pub(super) range: KeyRange,
    pub(super) target: TableRef,
    pub(super) columns: Vec<usize>,
}

impl Lane {
    pub(super) async fn committed(&self) -> Result<Committed, Error> {
        let mut session = self.run.writer().await?;
        let committed = self.run.progress.read(&mut session, self.id, &self.range).await?;
        session.give_back();
        Ok(committed)
    }

    /// Writes the rows that are not committed yet.
    pub(super) async fn fill(self: Arc<Self>) -> Result<(), Error> {
        let mut writers = Tasks::new(self.run.writers_per_lane);
        for gap in self.committed().await?.gaps {
            let mut reader = self.run.reader().await?;
            self.fill_gap(&mut reader, gap, &mut writers).await?;
            reader.give_back();
        }
        writers.finish().await
    }

    async fn fill_gap(
        self: &Arc<Self>,
        reader: &mut Side,
        Gap { mut first_row, mut range, is_last }: Gap,
        writers: &mut Tasks,
    ) -> Result<(), Error> {
        let pace = &self.run.fill.pace;
        let mut walk = self.walk.clone().with_page_bytes(PAGE_BYTES);
        if !is_last {
            // No count follows such a gap. It ends at a row, so only misplaced rows cause a scan.
            walk.expect_misplaced_rows();
        }
        loop {
            let started_at = Instant::now();
            let page = walk.page(reader, &range, pace.max_step_rows()).await?;
            let rows = page.rows.len() as u64;
            let entry = Entry {
                first_row,
                rows,
                bytes: page.bytes as u64,
                range: KeyRange { after: range.after.clone(), through: page.through.clone() },
                is_last: is_last && page.is_last,
                warning: None,
            };
            if entry.is_last
                && entry.range != self.range
                && !walk.has_found_all(reader, entry.end()).await?
            {
                continue;
            }
            if rows > 0 || entry.is_last {
                self.start_writing(writers, entry, page.rows).await?;
            }
            pace.rest(rows, started_at.elapsed()).await;
            if page.is_last {
                return Ok(());
            }
            first_row += rows;
            range.after = page.through;
        }
    }

    /// Waits until a writer takes the page, so that the reader is only one page ahead.
    async fn start_writing(
        self: &Arc<Self>,
        writers: &mut Tasks,
        entry: Entry,
        rows: Vec<RawRow>,
    ) -> Result<(), Error> {
        writers.wait_for_room().await?;
        let memory = self.run.admit(entry.bytes as usize).await?;
        let mut session = self.run.writer().await?;
        let lane = Arc::clone(self);
        let write = async move {
            let page = ParsedPage { lane: &lane, entry, rows: lane.walk.parse(rows)? };
            page.commit(&mut session).await?;
            session.give_back();
            drop(memory);
            Ok(())
        };
        writers.spawn(Box::pin(write)).await
    }
}

struct ParsedPage<'a> {
    lane: &'a Lane,
    entry: Entry,
    rows: Vec<Row>,
}

impl ParsedPage<'_> {
    async fn commit(self, session: &mut Session) -> Result<(), Error> {
        let fill = &self.lane.run.fill;
        let started_at = Instant::now();
        if let Err(mut error) = batch::commit(session, &self).await {
            if let binlog_sink::Error::RowTooLarge { location, .. } = &mut error {
                location.commit_ts = fill.snapshot;
            }
            if session.is_sqlite()
                && let Some(explained) = explain_duplicate(&self.lane.target, &error)
            {
                return Err(explained);
            }
            return Err(Error::copy(error));
        }
        fill.rows.fetch_add(self.entry.rows, Ordering::Relaxed);
        if fill.shares_destination && session.is_sqlite() {
            tokio::time::sleep(started_at.elapsed()).await;
        }
        Ok(())
    }
}

/// SQLite stores the names of members, so two values of the source can be one there.
fn explain_duplicate(target: &TableRef, error: &binlog_sink::Error) -> Option<Error> {
    let binlog_sink::Error::Statement { source, .. } = error else { return None };
    // The message ends with the key's columns, each as `TABLE.COLUMN`.
    let key = source.as_database_error().filter(|refusal| refusal.is_unique_violation())?.message();
    let column = target.table.columns.iter().find(|column| {
        column.ty.elems.iter().any(String::is_empty)
            && format!("{key},").contains(&format!(".{},", column.name))
    })?;
    let table = format!("{}.{}", target.schema, target.table.name);
    Some(Error::EmptyMember { table, column: column.name.clone() })
}

impl Batch for ParsedPage<'_> {
    async fn write(&self, session: &mut Session) -> Result<(), binlog_sink::Error> {
        let Lane { run, id, target, columns, .. } = self.lane;
        let warning = insert_rows(session, target, columns, &self.rows).await?;
        Ok(run.progress.save(session, *id, Entry { warning, ..self.entry.clone() }).await?)
    }

    fn count_entry_sql(&self) -> String {
        self.lane.run.progress.count_entry_sql(self.lane.id, &self.entry)
    }
}
