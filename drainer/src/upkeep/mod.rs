//! Copies, compares and repairs the tables of a replica. docs/design/upkeep.md explains the method.
//!
//! One task, [`Upkeep::run`], does this work for one table at a time. An *order* is a request to
//! copy or compare a table. Orders wait in [`crate::table_states`].
//!
//! - `orders` adds an operator's orders. `repairs` adds orders for tables in doubt, such as those
//!   that `new_tables` finds after a change of the filter.
//! - `first_copy` copies all tables before the replication starts.
//! - `table_copy` copies one table again, and `catch_up` brings that copy up to date.
//! - `comparing` compares a table. `views` checks or recreates a view.
//! - Both kinds of copy check their `privileges`, create tables with `definitions`, and record
//!   their steps in the `journal`.
//! - `access` connects to the source and the destination, and `progress` reports to the operator.

mod access;
mod catch_up;
mod comparing;
mod definitions;
mod first_copy;
mod journal;
mod new_tables;
pub(crate) mod orders;
mod privileges;
mod progress;
mod repairs;
mod table_copy;
mod views;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use binlog_database::{Destination, Session};
use binlog_monitor::TableReport;
use binlog_types::CommitTs;
use tokio::time::{Instant, sleep};

use self::access::{Access, POLL_INTERVAL};
use self::journal::{Journal, Selection, Stage, Work};
use crate::context::Context;
use crate::error::Error;
use crate::selection::table_name::Name;
use crate::source::failure::Failure;
use crate::source::schema::Schema;
use crate::table_states::{CompareOrder, States};

/// How often the doubts and the schedule are checked for new orders.
const PLAN_INTERVAL: Duration = Duration::from_secs(1);
/// The interval after such a check has failed.
const PLAN_RETRY_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Upkeep {
    access: Access,
    journal: Journal,
    needs_first_copy: bool,
    /// PD's timestamp at the start of this run. No earlier run has applied a change above it.
    started_at: CommitTs,
}

/// What to do with a table.
#[derive(Clone, Copy)]
enum Order {
    Copy,
    Compare(CompareOrder),
}

/// Looks for a more helpful error after the destination has failed to open, such as a list of
/// missing privileges. Does so only with `-copy`.
pub(crate) async fn diagnose_open_failure(context: &Arc<Context>) -> Option<Error> {
    let access = Access::of(context).filter(|access| access.settings.copy)?;
    match first_copy::check_access(&access).await {
        Err(failure @ Failure::Permanent(_)) => Some(failure.into()),
        _ => None,
    }
}

impl Upkeep {
    /// Prepares the destination for the replication. Call this before the sink gets events. `None`:
    /// there is no `-source`.
    pub(crate) async fn open(
        context: &Arc<Context>,
        destination: &Destination,
        checkpoint: Option<CommitTs>,
    ) -> Result<Option<Self>, Error> {
        let access = Access::of(context);
        let needs_first_copy =
            checkpoint.is_none() && access.as_ref().is_some_and(|access| access.settings.copy);
        if access.is_some() {
            context.tables.load()?;
        }
        if checkpoint.is_none() {
            *context.tables.lock() = States::default();
        }
        let mut journal = Journal::open(context, destination).await?;
        if needs_first_copy && let Some(access) = &access {
            let schema = first_copy::check_access(access).await?;
            if journal.work.is_none() {
                first_copy::check_empty(access, &schema).await?;
            }
        } else {
            Box::pin(finish_earlier_run(context, &mut journal, destination, checkpoint)).await?;
        }
        create_routed_databases(context, destination).await?;
        let Some(access) = access else {
            journal.discard(context).await?;
            journal.close().await;
            return Ok(None);
        };
        if !needs_first_copy {
            Box::pin(update_selection(&access, &mut journal, checkpoint)).await?;
        }
        Ok(Some(Upkeep { started_at: access.now().await?, access, journal, needs_first_copy }))
    }

    /// Runs until the drainer aborts it. Only a failure of the first copy ends it.
    pub(crate) async fn run(mut self) -> Result<(), Error> {
        let context = Arc::clone(&self.access.context);
        if self.needs_first_copy {
            let snapshot = first_copy::run(&self.access, &mut self.journal).await?;
            context.first_copy.send_replace(Some(snapshot));
            while context.checkpoint() < snapshot {
                sleep(POLL_INTERVAL).await;
            }
            end_first_copy(&context, &mut self.journal).await?;
        }
        let mut schema = Schema::default();
        let mut plan_at = Instant::now();
        let mut needs_clean_up = true;
        loop {
            if Instant::now() >= plan_at {
                let interval = match Box::pin(self.plan()).await {
                    Ok(()) => PLAN_INTERVAL,
                    Err(error) => {
                        tracing::warn!(%error, "cannot plan comparisons and repairs");
                        PLAN_RETRY_INTERVAL
                    }
                };
                plan_at = Instant::now() + interval;
            }
            if let Some((name, order)) = self.next_order() {
                Box::pin(self.carry_out(&mut schema, &name, order)).await;
                needs_clean_up = true;
            } else if needs_clean_up {
                needs_clean_up = false;
                schema = Schema::default();
                self.clean_up().await;
            } else {
                sleep(4 * POLL_INTERVAL).await;
            }
        }
    }

    /// Adds the orders that the schedule and the doubts call for.
    async fn plan(&mut self) -> Result<(), Error> {
        let context = &self.access.context;
        let every = self.access.settings.compare_every;
        let now = context.applied_through();
        let is_due = |every| {
            let states = context.tables.lock();
            // Wait until the last round has finished. Otherwise, its last tables might never get
            // their turn.
            repairs::time_between(states.scheduled_at, now) >= every
                && states.tables.values().all(|state| state.comparison.is_none())
        };
        if every.is_some_and(is_due) {
            orders::compare(context, None).await?;
            context.tables.lock().scheduled_at = now;
        }
        repairs::compare_new_tables(&self.access);
        repairs::compare_suspects(&self.access, self.started_at);
        let planned = repairs::plan_all(&self.access).await;
        context.tables.save().and(planned.map_err(Error::from))
    }

    /// Chooses the next order: first an interrupted copy, then other copies, then comparisons.
    fn next_order(&self) -> Option<(Name, Order)> {
        let states = self.access.context.tables.lock();
        let unfinished = match &self.journal.work {
            Some(Work::Again(copy)) => states.tables.get(&copy.table.key()),
            _ => None,
        };
        if let Some(state) =
            unfinished.into_iter().chain(states.tables.values()).find(|state| state.copy.is_some())
        {
            return Some((state.name.clone(), Order::Copy));
        }
        // Take the newest order first, because an operator may be waiting for its result.
        let state = states
            .tables
            .values()
            .rev()
            .max_by_key(|state| state.comparison.map(|order| order.at))?;
        state.comparison.map(|order| (state.name.clone(), Order::Compare(order)))
    }

    async fn carry_out(&mut self, schema: &mut Schema, name: &Name, order: Order) {
        let problem = match order {
            Order::Compare(order) => {
                let order = CompareOrder { at: order.at.max(self.started_at), ..order };
                let compared = comparing::run(&self.access, schema, name, order).await;
                compared.err().map(|why| format!("{}: {why}", TableReport::NOT_COMPARED))
            }
            Order::Copy => {
                let copied = match self.access.context.tables.with(name, |state| state.is_view) {
                    Some(true) => views::create(&self.access, name).await,
                    _ => table_copy::run(&self.access, &mut self.journal, name).await,
                };
                copied.err().map(|why| format!("{}: {why}", TableReport::NOT_COPIED))
            }
        };
        self.access.context.tables.with(name, |state| {
            state.activity = None;
            // Keep an order that has arrived meanwhile, because it needs a newer snapshot.
            if let Order::Compare(finished) = order
                && state.comparison == Some(finished)
            {
                state.comparison = None;
            }
            if let Some(problem) = problem {
                tracing::warn!(table = %name, "{problem}");
                if matches!(order, Order::Copy) {
                    state.copy = None;
                }
                state.problem = Some(problem);
            }
        });
    }

    async fn clean_up(&mut self) {
        let context = &self.access.context;
        self.access.release_gc().await;
        let discarded = self.journal.discard(context).await.map_err(Error::from);
        context.keep_binlogs_after(None);
        if let Err(error) = context.tables.save().and(discarded) {
            tracing::warn!(%error, "cannot clean up after a copy or a comparison");
        }
    }
}

/// Finishes what a killed run has left half done, as far as the replication needs it: the end of
/// the first copy, or a swap.
async fn finish_earlier_run(
    context: &Context,
    journal: &mut Journal,
    destination: &Destination,
    checkpoint: Option<CommitTs>,
) -> Result<(), Failure> {
    let swaps_at_checkpoint = |stage: &Stage| match stage {
        Stage::Swapping { position, .. } => Some(*position) == checkpoint,
        _ => false,
    };
    match &journal.work {
        Some(Work::First { .. }) if checkpoint.is_some() => end_first_copy(context, journal).await,
        Some(Work::First { .. }) => Err(Failure::Permanent(
            "the first copy into this destination is not complete. Continue it with -source and \
             -copy"
                .to_owned(),
        )),
        Some(Work::Again(copy)) if swaps_at_checkpoint(&copy.stage) => {
            tracing::info!(table = %copy.table, "finishing the swap of a copy");
            // A RENAME of the killed run may still be waiting for its lock. It times out after one
            // second.
            sleep(Duration::from_secs(2)).await;
            table_copy::finish_swap(context, journal, Session::open(destination).await?)
                .await
                .map(drop)
        }
        _ => Ok(()),
    }
}

/// Removes the first copy's progress table and journal entry. Call this only after the checkpoint
/// is saved.
async fn end_first_copy(context: &Context, journal: &mut Journal) -> Result<(), Failure> {
    journal.forget_progress().await?;
    journal.save(context, None).await
}

async fn create_routed_databases(
    context: &Context,
    destination: &Destination,
) -> Result<(), Failure> {
    let databases: BTreeSet<&str> = context.settings.routes.databases_of_moved_tables().collect();
    for database in databases {
        let mut session = Session::open(destination).await?;
        session.create_database(database).await?;
        session.close().await;
    }
    Ok(())
}

/// Checks the source, and adds the tables that the filter or the routes have not selected before.
async fn update_selection(
    access: &Access,
    journal: &mut Journal,
    checkpoint: Option<CommitTs>,
) -> Result<(), Failure> {
    match access.reader().await {
        Err(Failure::Transient(why)) => {
            tracing::warn!(why, "-source does not answer; the replication does not need it")
        }
        reader => reader?.close().await,
    }
    let selection = Some(Selection::of(&access.context.settings));
    if journal.selection == selection {
        return Ok(());
    }
    journal.discard(&access.context).await?;
    if let Some(checkpoint) = checkpoint {
        let added = new_tables::add(access, journal.selection.as_ref(), checkpoint).await;
        access.release_gc().await;
        added?;
    }
    journal.selection = selection;
    journal.save(&access.context, None).await
}
