//! Saves the rows that an undo has left, and corrects the counters among them.
//!
//! **Invariant:** a counter changes in the transaction that saves its row as `counted`. Such an
//! entry is never removed, so no later run changes the counter again.

use std::collections::{HashMap, HashSet};

use anyhow::Result;
use binlog_catalog::internals::{QualifiedName, RESCUE_PREFIX};
use binlog_catalog::{Row, Table};
use binlog_changes::codec::row_size;
use binlog_database::error_class::{ErrorClass, classify};
use binlog_database::names::{backtick, mysql_table};
use binlog_database::{Error, literal};
use binlog_sink::BEGIN_SQL;
use binlog_task::Context;
use binlog_task::bookkeeping::own_tables::{RESCUE_ROWS, UNDO, mark_statement};
use binlog_task::reading::producer::Producer;
use binlog_types::CommitTs;
use binlog_undo::{Hindrance, OpenRow, UndoPlan, plan_rest};
use sha2::{Digest as _, Sha256};

use crate::cluster::Cluster;
use crate::counters;
use crate::plan::{Plan, Undo};
use crate::same_values::SameValues;
use crate::verdict::ColumnQuestions;

const CHUNK_ROWS: usize = 200;
const CHUNK_BYTES: usize = 256 << 10;
const MAX_ATTEMPTS: u32 = 20;

/// What has become of the rows that the undo has not brought back.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) counted: u64,
    pub(crate) left: u64,
    pub(crate) reset_by_others: u64,
    pub(crate) questions: ColumnQuestions,
    pub(crate) same_values: SameValues,
}

/// Plans the undo again, without the rows that any undo in this database has brought back.
pub(crate) async fn rest_of(cluster: &mut Cluster, undo: &Undo) -> Result<UndoPlan> {
    let runs = UNDO.select_column(&mut cluster.session, "id", "WHERE done_changes > 0").await?;
    Ok(Box::pin(plan_rest(&undo.settings, runs, &undo.context)).await?)
}

/// Tells readers of the binlogs how far the rescue is, and that its transaction is no accident.
pub(crate) async fn write_mark(
    cluster: &mut Cluster,
    plan: &Plan,
    state: &str,
) -> Result<(), Error> {
    let id = format!("{RESCUE_PREFIX}{}", plan.id);
    let sql = mark_statement(&cluster.session, &id, state, &id, plan.incident.first());
    cluster.session.execute(&sql).await.map(drop)
}

pub(crate) fn saved_rows_query(cluster: &Cluster, first: CommitTs) -> String {
    format!(
        "SELECT * FROM {} WHERE incident = {first} AND state = 'left'",
        RESCUE_ROWS.quoted(&cluster.session)
    )
}

/// The [`hash_of`] each row that an earlier run has corrected.
pub(crate) async fn corrected_rows(
    cluster: &mut Cluster,
    first: CommitTs,
) -> Result<HashSet<String>> {
    let is_counted = format!("WHERE incident = {first} AND state = 'counted'");
    let hashes = RESCUE_ROWS.select_column(&mut cluster.session, "row_hash", &is_counted).await?;
    Ok(hashes.into_iter().collect())
}

/// Which rows of a plan to save.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rows {
    /// They replace those of an earlier run.
    All,
    /// Those whose keys their table lacks now, and all that have no key.
    Missing,
    /// All rows of transactions that may be the application's. No counter changes for them.
    Doubtful,
}

pub(crate) struct Saver<'a> {
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) plan: &'a Plan,
    /// The commit_ts of the first transaction that the undo takes back.
    pub(crate) first: CommitTs,
    pub(crate) context: &'a Context,
}

impl Saver<'_> {
    /// Removes what an earlier run has left.
    pub(crate) async fn clear(&mut self) -> Result<()> {
        let session = &mut self.cluster.session;
        if self.plan.part.is_none() && RESCUE_ROWS.exists(session).await? {
            let sql = format!(
                "DELETE FROM {} WHERE incident = {} AND state <> 'counted' LIMIT {CHUNK_ROWS}",
                RESCUE_ROWS.quoted(session),
                self.first
            );
            while session.execute_with_retry(&sql).await? > 0 {}
        }
        Ok(())
    }

    pub(crate) async fn save(&mut self, mut rest: UndoPlan, which: Rows) -> Result<Tally> {
        RESCUE_ROWS.create(&mut self.cluster.session).await?;
        if which == Rows::All {
            self.clear().await?;
        }
        let mut rows = Producer::start(self.first, move |send| rest.for_each_open_row(send));
        let mut tally = Tally::default();
        let mut chunk = Vec::new();
        let mut bytes = 0;
        while let Some(row) = rows.next().await {
            bytes += [&row.before, &row.after, &row.now]
                .into_iter()
                .flatten()
                .map(row_size)
                .sum::<usize>();
            chunk.push(row);
            if chunk.len() >= CHUNK_ROWS || bytes >= CHUNK_BYTES {
                tally = self.commit(std::mem::take(&mut chunk), which, tally).await?;
                bytes = 0;
            }
        }
        rows.finish().await?;
        self.commit(chunk, which, tally).await
    }

    async fn missing(&mut self, rows: Vec<OpenRow>) -> Result<Vec<OpenRow>> {
        let key_of =
            |row: &OpenRow| counters::key_condition(&row.first_table.table, &row.first_image);
        let session = &mut self.cluster.session;
        let deleted = |row: &OpenRow| {
            let hindrance = Hindrance::Reason("it was deleted as a part of the load".to_owned());
            OpenRow { now: None, hindrance, ..row.clone() }
        };
        let mut missing = Vec::new();
        for rows in rows.chunk_by(|one, next| one.table.table.id == next.table.table.id) {
            let Some(keys) = rows.iter().map(key_of).collect::<Option<Vec<_>>>() else {
                // An equal old row does not prove that this one came from the dump.
                missing.extend(rows.iter().map(deleted));
                continue;
            };
            let table = mysql_table(&rows[0].table.schema, &rows[0].table.table.name);
            let count = |condition: &str| format!("SELECT COUNT(*) FROM {table} WHERE {condition}");
            if session.fetch_number(&count(&keys.join(" OR "))).await? == keys.len() as u64 {
                continue;
            }
            for (row, key) in rows.iter().zip(&keys) {
                if session.fetch_number(&count(key)).await? == 0 {
                    missing.push(deleted(row));
                }
            }
        }
        Ok(missing)
    }

    async fn commit(
        &mut self,
        mut rows: Vec<OpenRow>,
        which: Rows,
        before: Tally,
    ) -> Result<Tally> {
        match which {
            Rows::All => {}
            Rows::Missing => rows = self.missing(rows).await?,
            Rows::Doubtful => rows.iter_mut().for_each(mark_as_doubtful),
        }
        if rows.is_empty() {
            return Ok(before);
        }
        let mut attempts = 1;
        loop {
            match Box::pin(self.try_commit(&rows, before.clone())).await {
                Ok(tally) => return Ok(tally),
                Err(error) => {
                    self.cluster.session.execute("ROLLBACK").await?;
                    if attempts == MAX_ATTEMPTS || classify(error.cause()) != ErrorClass::Retry {
                        return Err(error.into());
                    }
                    attempts += 1;
                }
            }
        }
    }

    async fn try_commit(&mut self, rows: &[OpenRow], mut tally: Tally) -> Result<Tally, Error> {
        self.cluster.session.execute(BEGIN_SQL).await?;
        write_mark(self.cluster, self.plan, "rescuing").await?;
        let table = RESCUE_ROWS.quoted(&self.cluster.session);
        let hashes: Vec<String> = rows.iter().map(|row| hash_of(row, self.first)).collect();
        let sql = format!(
            "SELECT row_hash, reason FROM {table} WHERE row_hash IN ('{}') AND state = \
             'counted' FOR UPDATE",
            hashes.join("','")
        );
        let saved = self.cluster.session.fetch_in_transaction(&sql).await?;
        let counted: HashMap<&str, &str> =
            saved.iter().filter_map(|row| Some((row[0].as_deref()?, row[1].as_deref()?))).collect();
        let mut values = Vec::new();
        for (row, hash) in rows.iter().zip(&hashes) {
            if let Some(reason) = counted.get(hash.as_str()) {
                // A loop that went on after the earlier run may have changed the counter again.
                tally.left += u64::from(!row.columns.is_empty() && *reason != counted_reason(row));
                continue;
            }
            let Fate { state, reason } = self.settle(row, &mut tally).await?;
            let name = literal::text(&QualifiedName::of(&row.table).to_string());
            let images = [&row.before, &row.after, &row.now].map(|image| {
                image.as_ref().map_or("NULL".to_owned(), |image| {
                    literal::text(&assignments(&row.table.table, image))
                })
            });
            values.push(format!(
                "({}, '{hash}', '{state}', {name}, {}, {}, {})",
                self.first,
                row.copies,
                literal::text(&reason),
                images.join(", ")
            ));
        }
        let session = &mut self.cluster.session;
        if !values.is_empty() {
            session.execute(&format!("REPLACE INTO {table} VALUES {}", values.join(", "))).await?;
        }
        session.execute("COMMIT").await?;
        Ok(tally)
    }

    async fn settle(&mut self, row: &OpenRow, tally: &mut Tally) -> Result<Fate, Error> {
        let reason = if let Some(update) = counters::correction(row, &self.cluster.settings) {
            match self.cluster.session.execute(&update).await {
                Ok(1) => {
                    tally.counted += 1;
                    tally.same_values.add_corrected(row, &self.context.masks);
                    return Ok(Fate { state: "counted", reason: counted_reason(row) });
                }
                Ok(_) => "it has changed during the rescue",
                Err(error)
                    if error.is_refused_value()
                        || error.is_refused_row()
                        || error.is_duplicate_key() =>
                {
                    "the table refuses the corrected counter"
                }
                Err(error) => return Err(error),
            }
        } else {
            match &row.hindrance {
                Hindrance::Reason(reason) => reason,
                Hindrance::Unknown => {
                    "the table has refused it, or a row that changes together with it is left"
                }
                Hindrance::ResetByOthers if counters::has_only_counters(row) => {
                    "it has its old value again. In a counter, that may be chance"
                }
                Hindrance::ResetByOthers
                    if row.before.is_none() && !self.plan.incident.ddls.is_empty() =>
                {
                    "it was loaded, and deleted since. If the old table had its key, that \
                         row is back"
                }
                Hindrance::ResetByOthers => {
                    tally.reset_by_others += row.copies;
                    return Ok(Fate {
                        state: "reset",
                        reason: "others have put it back".to_owned(),
                    });
                }
            }
        };
        counters::ask(row, &self.cluster.settings, &mut tally.questions);
        tally.left += row.copies;
        Ok(Fate { state: "left", reason: reason.to_owned() })
    }
}

fn mark_as_doubtful(row: &mut OpenRow) {
    row.columns.clear();
    row.hindrance = Hindrance::Reason("this change was taken for the application's".to_owned());
}

struct Fate {
    state: &'static str,
    reason: String,
}

fn counted_reason(row: &OpenRow) -> String {
    format!("corrected by the difference {:x}", Sha256::digest(counters::fingerprint(row)))
}

/// Identifies a row's damage. For a counter, that does not depend on how the incident was found.
/// Entries keep the hash, so its input must not change.
pub(crate) fn hash_of(row: &OpenRow, first: CommitTs) -> String {
    let steps = row.columns.iter().flat_map(|column| &column.steps);
    let damaged_at = steps.map(|step| step.first_commit_ts).min().unwrap_or(first);
    let table = &row.first_table.table;
    let key = counters::key_condition(table, &row.first_image)
        .unwrap_or_else(|| assignments(table, &row.first_image));
    format!("{:x}", Sha256::digest(format!("{damaged_at} {} {key}", table.id.0)))
}

/// Writes the values as they stand after SET.
fn assignments(table: &Table, image: &Row) -> String {
    let columns = table.columns.iter().zip(image).filter(|(column, _)| column.is_writable());
    let parts = columns.filter_map(|(column, value)| {
        Some(format!("{} = {}", backtick(&column.name), counters::literal(value.as_ref()?, column)))
    });
    Vec::from_iter(parts).join(", ")
}
