//! When an interrupted initial load moves to a newer snapshot, rolls the tables that it had already
//! completed forward by applying binlogs (a *catch-up*), so that they need not be copied again.

use std::cmp::Reverse;
use std::time::Duration;

use binlog_sql_client::names::mysql_table;
use binlog_types::CommitTs;
use binlog_upstream::{Failure, Schema};
use tokio::time::Instant;

use super::{hold, leftovers, survey};
use crate::access::Access;
use crate::catch_up::{self, CatchUp, CatchUpPlan};
use crate::context::Context;
use crate::journal::Journal;
use crate::journal::first::{Claim, Content, Finished, FirstCopy};

/// For this long, even tables are kept that would be quicker to copy again.
const TIME_FOR_ANY_TABLE: Duration = Duration::from_secs(60);
/// A high guess at the time that a fill takes for a row.
const MICROS_PER_ROW: u64 = 100;

/// What the catch-ups have taken so far.
#[derive(Default)]
struct Cost {
    total: Duration,
    /// Each one reads the same stretch of binlogs and saves the journal, which takes this long.
    quickest: Option<Duration>,
}

impl Cost {
    fn add(&mut self, time: Duration) {
        self.total += time;
        self.quickest = Some(self.quickest.map_or(time, |quickest| quickest.min(time)));
    }

    fn is_worth_keeping(&self, rows: u64) -> bool {
        let time_to_fill = Duration::from_micros(rows.saturating_mul(MICROS_PER_ROW));
        self.total < TIME_FOR_ANY_TABLE || self.quickest < Some(time_to_fill)
    }
}

enum Outcome {
    Kept {
        rows: u64,
    },
    /// The table is discarded from the initial load's progress, for the given reason.
    Lost(String),
}

/// Applies the binlogs up to `schema.at` to each table that the initial load has finished. Marks a
/// table as obsolete instead if it is no longer selected, is quicker to copy again, or cannot catch
/// up.
pub(super) async fn advance_all(
    access: &Access,
    journal: &Journal,
    schema: &Schema,
    copy: &mut FirstCopy,
) -> Result<(), Failure> {
    forget_ended(access, copy).await?;
    if copy.claims.iter().all(|claim| claim.finished().is_none()) {
        return Ok(());
    }
    look_for_pumps(&access.context).await?;
    copy.claims.sort_by_key(|claim| Reverse(claim.finished().map(|finished| finished.rows)));
    let mut cost = Cost::default();
    for (index, claim) in copy.claims.clone().into_iter().enumerate() {
        let Some(mut finished) = claim.finished().cloned() else { break };
        let outcome = if !is_still_selected(access, schema, &claim) {
            Outcome::Lost("it is no longer selected under this name".to_owned())
        } else if !cost.is_worth_keeping(finished.rows) {
            Outcome::Lost("it is quicker to copy it again".to_owned())
        } else {
            let started_at = Instant::now();
            let id = *finished.catch_up.get_or_insert(access.now().await?);
            copy.claims[index].content = Content::Finished(finished.clone());
            journal.save_first_copy(Some(copy.clone())).await?;
            let Claim { table, target, .. } = claim.clone();
            let plan = CatchUpPlan { id, table, target, snapshot: finished.as_of };
            let outcome = advance(access, &claim, plan, schema.at).await?;
            cost.add(started_at.elapsed());
            outcome
        };
        copy.ended_catch_up = finished.catch_up.take();
        copy.claims[index].content = match outcome {
            Outcome::Kept { rows } => {
                tracing::info!(table = %claim.table, rows, "the initial load keeps a finished table");
                Content::Finished(Finished { as_of: schema.at, rows, ..finished })
            }
            Outcome::Lost(why) => {
                tracing::info!(table = %claim.table, why, "the initial load discards a table");
                Content::Obsolete
            }
        };
        if copy.ended_catch_up.is_some() {
            // Without its checkpoint, a catch-up that the journal still names would run twice.
            journal.save_first_copy(Some(copy.clone())).await?;
            forget_ended(access, copy).await?;
            hold::renew(access, schema.at).await?;
        }
    }
    journal.save_first_copy(Some(copy.clone())).await
}

async fn forget_ended(access: &Access, copy: &mut FirstCopy) -> Result<(), Failure> {
    let Some(id) = copy.ended_catch_up.take() else { return Ok(()) };
    let mut session = access.session().await?;
    catch_up::forget(&mut session, &access.context.settings.sink.checkpoint_schema, id).await?;
    session.close().await;
    Ok(())
}

/// Afterwards, the drainer knows every pump that can have a binlog from before the call.
async fn look_for_pumps(context: &Context) -> Result<(), Failure> {
    let reply = context.replication.discover_pumps().await;
    let found = reply.unwrap_or_else(|| Err("the drainer is stopping".to_owned()));
    found.map_err(Failure::Transient)
}

fn is_still_selected(access: &Access, schema: &Schema, claim: &Claim) -> bool {
    schema.table(&claim.table).is_ok_and(|table| survey::gets_rows(access, table))
        && access.context.settings.routes.target(&claim.table) == claim.target
}

async fn advance(
    access: &Access,
    claim: &Claim,
    plan: CatchUpPlan,
    snapshot: CommitTs,
) -> Result<Outcome, Failure> {
    access
        .context
        .replication
        .set_startup_wait(format!("the initial load: bringing {} up to date", claim.table));
    match Box::pin(apply_changes(access, plan, snapshot)).await {
        Ok(()) => compare_counts(access, claim, snapshot).await,
        Err(Failure::Outdated(why) | Failure::Permanent(why)) => Ok(Outcome::Lost(why)),
        Err(passing) => Err(passing),
    }
}

async fn apply_changes(
    access: &Access,
    plan: CatchUpPlan,
    through: CommitTs,
) -> Result<(), Failure> {
    let mut catch_up = CatchUp::new(access, plan)?;
    catch_up.resume().await?;
    let advanced = catch_up.advance(through).await;
    let doubt = catch_up.doubts().pop();
    catch_up.close().await;
    advanced?;
    doubt.map_or(Ok(()), |doubt| Err(Failure::Outdated(doubt.reason)))
}

/// Notices rows that are in no binlog, such as the rows of an import.
async fn compare_counts(
    access: &Access,
    Claim { table, target, .. }: &Claim,
    snapshot: CommitTs,
) -> Result<Outcome, Failure> {
    let mut reader = access.reader_at(snapshot).await?;
    let query = format!("SELECT COUNT(*) FROM {}", mysql_table(&table.database, &table.table));
    let in_source = reader.fetch(&query).await?.concat().pop().flatten();
    reader.close().await;
    let mut session = access.session().await?;
    let in_destination = leftovers::count(&mut session, target).await?;
    session.close().await;
    Ok(match in_destination {
        Some(rows) if in_source == Some(rows.to_string()) => Outcome::Kept { rows },
        _ => Outcome::Lost("the upstream has another number of rows".to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_tables_do_not_each_read_the_binlogs() {
        let mut cost = Cost::default();
        for _ in 0..10_000 {
            if cost.is_worth_keeping(10) {
                cost.add(Duration::from_secs(5));
            }
        }
        assert_eq!(cost.total, TIME_FOR_ANY_TABLE);
        assert!(cost.is_worth_keeping(1_000_000));
    }
}
