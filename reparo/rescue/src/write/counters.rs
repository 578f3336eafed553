//! Adjusts counters by their delta, because a guarded (compare-and-set) write would never succeed
//! on a hot counter.

use anyhow::Result;
use binlog_row_history::{Fate, Target, Targets};
use binlog_runner::producer::Producer;
use binlog_sql_client::Session;
use binlog_sql_client::error_class::{ErrorClass, classify};
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_state_tables::own_tables::marker_row_upsert;
use binlog_types::CommitTs;

use crate::plans::turn::Turn;
use crate::verdict::saved_rows::{key_condition, literal_at};

const ROWS_PER_TRANSACTION: usize = 100;

/// The UPDATE that adjusts the counters of a row.
pub(super) struct Correction {
    sql: String,
    /// If false, the guarded writer sets the remaining columns in the next round.
    is_whole: bool,
}

/// Returns `None` if the row must go through the guarded writer instead.
pub(super) fn correction(target: &Target) -> Option<Correction> {
    if target.fate != Fate::Write || target.counters.is_empty() || !target.links.is_empty() {
        return None;
    }
    let (now, wanted) = target.now.as_ref().zip(target.wanted.as_ref())?;
    let table = &target.table.table;
    let mut conditions = vec![key_condition(table, now)?];
    let mut assignments = Vec::new();
    let mut is_whole = true;
    for (at, column) in table.columns.iter().enumerate().filter(|(_, one)| one.is_writable()) {
        let name = backtick(&column.name);
        if column.updates_itself() {
            assignments.push(format!("{name} = {name}"));
        }
        if now[at] == wanted[at] || column.updates_itself() {
            continue;
        }
        if target.counters.contains(&at)
            && let Some((old, new)) = literal_at(table, now, at).zip(literal_at(table, wanted, at))
            && old != "NULL"
            && new != "NULL"
        {
            // Computing in DECIMAL prevents intermediate results from overflowing.
            let scale = column.ty.decimal.max(0);
            assignments
                .push(format!("{name} = CAST({name} AS DECIMAL(65, {scale})) + ({new}) - ({old})"));
            conditions.push(format!("{name} IS NOT NULL"));
        } else {
            is_whole = false;
        }
    }
    let name = mysql_table(&target.table.schema, &table.name);
    let sql =
        format!("UPDATE {name} SET {} WHERE {}", assignments.join(", "), conditions.join(" AND "));
    (conditions.len() > 1).then_some(Correction { sql, is_whole })
}

/// One run of corrections. They are not idempotent, so none is ever retried: the next reading of
/// the history shows which ones committed.
pub(super) struct Corrections<'a> {
    pub(super) session: &'a mut Session,
    pub(super) turn: &'a Turn,
    pub(super) run: &'a str,
    pub(super) seen_through: CommitTs,
}

impl Corrections<'_> {
    /// Also returns the number of fully restored rows.
    pub(super) async fn write(&mut self, mut targets: Targets) -> Result<(Targets, u64)> {
        let mut updates = Producer::start(self.seen_through, move |send| {
            targets.for_each(|target| correction(&target).map_or(Ok(()), send))?;
            Ok(targets)
        });
        let mut changed = 0;
        let mut batch = Vec::new();
        while let Some(update) = updates.next().await {
            batch.push(update);
            if batch.len() == ROWS_PER_TRANSACTION {
                changed += self.commit(std::mem::take(&mut batch)).await?;
            }
        }
        changed += self.commit(batch).await?;
        Ok((updates.finish().await?, changed))
    }

    async fn commit(&mut self, updates: Vec<Correction>) -> Result<u64> {
        let session = &mut *self.session;
        self.turn.begin(session).await?;
        session
            .execute(&marker_row_upsert(session, self.run, "counters", self.run, self.seen_through))
            .await?;
        let mut changed = 0;
        for update in updates {
            match session.execute(&update.sql).await {
                Ok(rows) => changed += rows * u64::from(update.is_whole),
                Err(error)
                    if error.is_refused_value()
                        || error.is_refused_row()
                        || error.is_duplicate_key() => {}
                Err(error) if classify(error.cause()) == ErrorClass::Retry => {
                    session.execute("ROLLBACK").await?;
                    return Ok(0);
                }
                Err(error) => return Err(error.into()),
            }
        }
        session.execute("COMMIT").await?;
        Ok(changed)
    }
}
