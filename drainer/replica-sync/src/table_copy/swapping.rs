//! Lets a filled copy catch up, and swaps it in during a short pause.

use std::time::Duration;

use binlog_snapshot::{Keep, SwapError, SwapPlanner, SwapSession};
use binlog_sql_client::DbKind;
use binlog_types::Backoff;
use binlog_upstream::Failure;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::attempts::{Attempts, CopyStep};
use super::job::Job;
use super::renaming;
use crate::catch_up::{CatchUp, CatchUpPlan};
use crate::journal::Stage;
use crate::pause::{Pause, PauseOutcome};
use crate::saved;
use crate::table_states::CopyRequest;

const CATCHING_UP: &str = "its copy catches up";
const SWAPPING: &str = "its copy takes its place";
/// A copy catches up in rounds. Once a round is shorter than this, the replication pauses for the
/// last round.
const SHORT_ROUND: Duration = Duration::from_millis(100);
const MAX_ROUNDS: u32 = 20;
/// How long a pause may last before the rename begins. Each try that exceeds this allows the next
/// one half as much again, so that a slow or distant destination gets its swap, too.
const FIRST_PREPARATION_TIME: Duration = Duration::from_millis(400);
const MAX_PREPARATION_TIME: Duration = Duration::from_secs(30);
/// How long the pause goes on for the foreign keys, so that most often no DDL comes in between.
const KEYS_TIME: Duration = Duration::from_millis(150);
const PATIENCE: Duration = Duration::from_secs(3600);

/// Why one try has not swapped the tables.
enum SwapFailure {
    /// Contains what the swap waits for.
    Wait(String),
    Failed(Failure),
}

impl From<Failure> for SwapFailure {
    fn from(failure: Failure) -> Self {
        SwapFailure::Failed(failure)
    }
}

impl From<SwapError> for SwapFailure {
    fn from(error: SwapError) -> Self {
        match error {
            SwapError::Busy(what) => SwapFailure::Wait(what),
            error => SwapFailure::Failed(error.into()),
        }
    }
}

struct Swapper<'a> {
    job: &'a Job<'a>,
    catch_up: CatchUp<'a>,
    attempts: &'a mut Attempts,
    preparation_time: Duration,
}

/// Replaces the table, and ends the journal's entry. Returns what could not be kept.
pub(super) async fn run(job: &Job<'_>, attempts: &mut Attempts) -> Result<Vec<String>, Failure> {
    let plan = CatchUpPlan {
        id: job.copy.id,
        table: job.copy.table.clone(),
        target: job.copy.temporary_name(),
        snapshot: job.copy.snapshot,
    };
    let mut swapper = Swapper {
        job,
        catch_up: CatchUp::new(job.access, plan)?,
        attempts,
        preparation_time: FIRST_PREPARATION_TIME,
    };
    swapper.catch_up.resume().await?;
    let problems = swapper.try_until_swapped().await?;
    swapper.catch_up.close().await;
    Ok(problems)
}

impl Swapper<'_> {
    async fn try_until_swapped(&mut self) -> Result<Vec<String>, Failure> {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10));
        let mut waits_since = None;
        loop {
            let what = match self.try_once().await {
                Ok(problems) => return Ok(problems),
                Err(SwapFailure::Failed(failure)) => return Err(failure),
                Err(SwapFailure::Wait(what)) => what,
            };
            if waits_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                return Err(Failure::Permanent(format!("its copy has waited an hour for {what}")));
            }
            let activity = format!("its copy waits for {what}");
            tracing::info!(table = %self.job.copy.table, "{activity}");
            self.job.watch(&activity, sleep(backoff.next_pause())).await?;
        }
    }

    async fn try_once(&mut self) -> Result<Vec<String>, SwapFailure> {
        let job = self.job;
        let copy = &job.filled.target;
        let mut session =
            SwapSession::open(&job.access.destination).await.map_err(Failure::from)?;
        SwapPlanner::clear(&mut session, copy).await?;
        self.catch_up().await?;
        let turn = match session.kind() {
            DbKind::TiDb => Some(
                job.watch("its copy waits for another swap", job.journal.ddl_turn.lock()).await?,
            ),
            _ => None,
        };
        let mut planner =
            SwapPlanner::check(&mut session, copy, &job.replica, &job.copy.blueprint).await?;
        job.watch(SWAPPING, planner.expect_no_reader()).await??;
        let keep = self.keep().await?;
        self.catch_up().await?;

        let pause = job.watch(SWAPPING, job.access.pause()).await?;
        let paused_at = Instant::now();
        let deadline = paused_at + self.preparation_time;
        self.expect_settled_keys()?;
        let pause = self.last_round(pause, deadline).await?;
        let planned = timeout_at(deadline, planner.plan(&keep)).await;
        let swap = planned.map_err(|_| self.too_slow())??;
        job.show(SWAPPING)?;
        let has_keys = swap.has_foreign_keys();
        let doubts = [job.copy.fill_doubts.clone().unwrap_or_default(), self.catch_up.doubts()];
        let stage = Stage::Swapping { position: pause.position, swap, doubts: doubts.concat() };
        let pause = rename(job, pause, stage, session).await?;
        let paused_ms = paused_at.elapsed().as_millis();
        tracing::info!(table = %job.copy.table, paused_ms, "the copy has replaced the table");

        // A DDL for a key may block TiDB's queue, so the turn lasts until the keys have moved.
        let _turn = turn.filter(|_| has_keys);
        Ok(end(job, has_keys.then_some(pause)).await?)
    }

    async fn catch_up(&mut self) -> Result<(), Failure> {
        for _ in 0..MAX_ROUNDS {
            let started_at = Instant::now();
            let round =
                self.catch_up.advance(self.job.access.context.replication.applied_through());
            let result = self.job.watch(CATCHING_UP, round).await?;
            self.attempts.note(CopyStep::Position(self.catch_up.position()));
            result?;
            if started_at.elapsed() < SHORT_ROUND {
                break;
            }
        }
        self.attempts.note(CopyStep::Replication);
        Ok(())
    }

    /// Catches up with the paused replication. Ends the pause if that takes too long.
    async fn last_round(&mut self, pause: Pause, deadline: Instant) -> Result<Pause, SwapFailure> {
        let mut round = Box::pin(self.catch_up.advance(pause.position));
        if let Ok(result) = timeout_at(deadline, &mut round).await {
            result?;
            return Ok(pause);
        }
        drop(pause);
        self.job.watch(CATCHING_UP, round).await??;
        Err(self.too_slow())
    }

    fn too_slow(&mut self) -> SwapFailure {
        self.preparation_time = (self.preparation_time * 3 / 2).min(MAX_PREPARATION_TIME);
        SwapFailure::Wait("a moment in which the downstream is fast enough for a pause".to_owned())
    }

    async fn keep(&mut self) -> Result<Keep, Failure> {
        let Job { access, copy, .. } = self.job;
        Ok(Keep {
            database: access.context.settings.sink.checkpoint_schema.clone(),
            name: saved::table_name(&copy.target, access.now().await?),
            for_its_rows: copy.request == CopyRequest::Repair,
        })
    }

    /// A plan would miss a foreign key that the swap of a parent or a child is just moving.
    fn expect_settled_keys(&self) -> Result<(), SwapFailure> {
        let target = &self.job.copy.target;
        for other in self.job.journal.copies() {
            if let Stage::Swapped { swap, .. } = &other.stage
                && swap.moves_key_of(&target.database, &target.table)
            {
                return Err(SwapFailure::Wait(format!("the swap of {}", other.table)));
            }
        }
        Ok(())
    }
}

/// Saves the swap, and runs the part of it that needs the pause.
async fn rename(
    job: &Job<'_>,
    pause: Pause,
    stage: Stage,
    session: SwapSession,
) -> Result<Pause, SwapFailure> {
    let copy = job.copy.at_stage(stage);
    pause.set_outcome(PauseOutcome::Unknown);
    let renamed = async {
        job.journal.save(&copy).await?;
        renaming::run(&job.access.context, job.journal, &copy, session).await
    };
    match renamed.await {
        Ok(None) => {
            pause.set_outcome(PauseOutcome::Swapped);
            Ok(pause)
        }
        Ok(Some(refusal)) => {
            pause.set_outcome(PauseOutcome::Untouched);
            Err(refusal.into())
        }
        Err(failure) => {
            tracing::error!(table = %copy.table, %failure, "cannot finish a swap");
            // Ending the pause with an unknown outcome stops the drainer. Do not return: the caller
            // would discard the journal's entry, which the next start needs to finish the swap.
            drop(pause);
            std::future::pending().await
        }
    }
}

/// Completes the swap. Keeps `pause` for at most [`KEYS_TIME`].
async fn end(job: &Job<'_>, pause: Option<Pause>) -> Result<Vec<String>, Failure> {
    let mut ending = Box::pin(job.journal.end(&job.copy.table));
    if let Ok(result) = timeout(KEYS_TIME, &mut ending).await {
        return result;
    }
    drop(pause);
    ending.await
}
