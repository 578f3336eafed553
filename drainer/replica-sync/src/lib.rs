//! Replica maintenance ("upkeep"): the initial load, table copies, consistency checks and repairs.
//! See docs/design/upkeep.md.
//!
//! This crate is internal: its items may change in any release.
//!
//! Streaming replication alone can neither load existing rows nor fix a table that has become
//! inconsistent with the upstream. `common/snapshot` provides the operations that fill, swap,
//! compare and repair tables. This crate decides when and at which position they run, and briefly
//! pauses replication for the steps that need an exact position.
//!
//! A *request* asks for a copy or a consistency check of one table. Requests are queued in
//! [`TableStates`].
//!
//! - `requests` adds and cancels an operator's requests. `planning` adds the drainer's own:
//!   `repairs` handles a suspect table, and `sweep` a wildcard flag that names no specific table.
//!   `new_tables` flags tables as suspect after a filter change.
//! - `permission` decides which tables may be modified, and `advice` suggests remedies for the
//!   others.
//! - `scheduler` executes the requests, and `results` records their outcomes.
//! - `initial_load` performs the initial load before replication starts.
//! - `table_copy` copies a single table online, and `catch_up` brings that copy up to date.
//! - Both kinds of copy check their `privileges`, create tables with `definitions`, and record
//!   their steps in the `journal`.
//! - `comparing` checks a table at an exact `position`, and `row_repair` rewrites the rows that
//!   differ. `saved` manages the data that a repair has replaced. `views` checks or recreates a
//!   view.
//! - `access` connects to the upstream and the downstream, with a `schema_cache`. `progress`
//!   reports to the operator.

mod access;
mod advice;
mod catch_up;
mod comparing;
mod context;
mod definitions;
mod initial_load;
mod journal;
mod new_tables;
mod pause;
mod permission;
mod planning;
mod position;
mod privileges;
mod progress;
mod repairs;
pub mod requests;
mod results;
mod row_repair;
mod saved;
mod scheduler;
mod schema_cache;
mod settings;
mod sweep;
mod table_copy;
mod table_states;
mod views;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use binlog_sql_client::{Destination, Session};
use binlog_types::CommitTs;
use binlog_upstream::Failure;

use self::access::Access;
use self::journal::{Journal, Selection};
use self::scheduler::Scheduler;

pub use context::{Context, FirstCopyStatus, Replication};
pub use pause::{PauseOutcome, PauseQueue, PauseRequest};
pub use settings::{Settings, SourceSettings};
pub use table_states::{Detail, TableStates};

/// How often the drainer looks for saved rows and tables whose time is over.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

/// The replica maintenance task, which copies, checks and repairs tables concurrently with
/// replication.
#[derive(Debug)]
pub struct Upkeep {
    access: Arc<Access>,
    journal: Journal,
    needs_first_copy: bool,
}

/// Looks for a more helpful error, such as a list of missing privileges, after the downstream could
/// not be opened. Applies only with `-copy`.
pub async fn diagnose_open_failure(context: &Arc<Context>) -> Option<Failure> {
    let access = Access::open(context).await.ok()?.filter(|access| access.settings.copy)?;
    match initial_load::check_access(&access).await {
        Err(failure @ Failure::Permanent(_)) => Some(failure),
        _ => None,
    }
}

/// Releases the hold on TiKV's GC after replica maintenance was aborted, unless the next run needs
/// it to resume a copy.
pub async fn release_gc(context: &Arc<Context>) {
    let first_copy = context
        .first_copy
        .running(context.settings.copies_first(), context.replication.checkpoint());
    let is_copying =
        first_copy.is_some() || context.tables.lock().all().any(|state| state.copy.is_some());
    if !is_copying && let Some(source) = context.open_source() {
        source.gc.release_now().await;
    }
}

impl Upkeep {
    /// Prepares the downstream for replication. Call this before the sink receives any events.
    /// `None`: there is no `-source`.
    pub async fn open(
        context: &Arc<Context>,
        checkpoint: Option<CommitTs>,
    ) -> Result<Option<Self>, Failure> {
        let destination = &context.settings.destination;
        let access = Access::open(context).await?.map(Arc::new);
        let needs_first_copy =
            checkpoint.is_none() && access.as_ref().is_some_and(|access| access.settings.copy);
        // Without a checkpoint, the saved states are about another destination.
        if access.is_some() && checkpoint.is_some() {
            context.tables.load()?;
        }
        let journal = Journal::open(context, destination).await?;
        if needs_first_copy && let Some(access) = &access {
            initial_load::prepare(access, &journal).await?;
        } else {
            initial_load::finish_earlier_run(context, &journal, destination, checkpoint).await?;
            table_copy::finish_swaps(context, &journal, destination, checkpoint).await?;
        }
        create_routed_databases(context, destination).await?;
        let Some(access) = access else {
            journal.discard_copies().await?;
            journal.close().await;
            return Ok(None);
        };
        if !needs_first_copy {
            update_selection(&access, &journal, checkpoint).await?;
        }
        Ok(Some(Upkeep { access, journal, needs_first_copy }))
    }

    /// Runs until the drainer aborts it. Only a failure of the initial load makes it return.
    pub async fn run(self) -> Result<(), Failure> {
        let Upkeep { access, journal, needs_first_copy } = self;
        if needs_first_copy {
            initial_load::run(&access, &journal).await?;
        }
        let scheduler = Scheduler::new(Arc::clone(&access), journal);
        tokio::select! {
            never = planning::run(&access) => match never {},
            never = scheduler.run() => match never {},
            never = access.gc.release_unused() => match never {},
            never = expire_saved(&access) => match never {},
        }
    }
}

async fn expire_saved(access: &Access) -> Infallible {
    loop {
        if let Err(error) = saved::expire(access).await {
            tracing::warn!(%error, "cannot remove the saved rows and tables whose time is over");
        }
        tokio::time::sleep(EXPIRY_INTERVAL).await;
    }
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
    journal: &Journal,
    checkpoint: Option<CommitTs>,
) -> Result<(), Failure> {
    match access.reader().await {
        Err(Failure::Transient(why)) => {
            tracing::warn!(why, "-source does not answer; the replication does not need it")
        }
        reader => reader?.close().await,
    }
    let selection = Selection::from_settings(&access.context.settings);
    let earlier = journal.selection();
    if earlier.as_ref() == Some(&selection) {
        return Ok(());
    }
    journal.discard_copies().await?;
    if let Some(checkpoint) = checkpoint {
        let added = new_tables::add(access, earlier.as_ref(), checkpoint).await;
        // A start that fails again and again must not hold GC.
        access.gc.release_now().await;
        added?;
    }
    journal.save_selection(selection).await
}
