//! Copies one table again while the replication goes on: fills a copy, lets it catch up, and swaps
//! it in.

use std::time::Duration;

use binlog_catalog::TableRef;
use binlog_catalog::meta::is_being_imported;
use binlog_database::Session;
use binlog_snapshot::{Fill, Swap, SwapOutcome, TablePair};
use binlog_types::{Backoff, ByteSize, CommitTs, Doubt, DoubtCause};
use tokio::time::{Instant, sleep, timeout};

use super::access::{Access, SIDE_WRITERS};
use super::catch_up::CatchUp;
use super::journal::{Journal, Stage, TableCopy, Work};
use super::progress::{Progress, report_activity};
use super::{definitions, privileges};
use crate::context::Context;
use crate::pause::PauseOutcome;
use crate::selection::table_name::Name;
use crate::source::expect_no_ddl;
use crate::source::failure::Failure;
use crate::table_states::CopyOrder;

/// With the backoff, this many attempts last long enough for a server to restart.
const MAX_ATTEMPTS: u32 = 30;
/// How often a copy may read the table from its start.
const MAX_SNAPSHOTS: u32 = 5;
/// A copy catches up in rounds. Once a round is shorter than this, the replication pauses for the
/// last round.
const SHORT_ROUND: Duration = Duration::from_millis(200);
const MAX_ROUNDS: u32 = 20;
/// How long the last round may keep the replication paused.
const LAST_ROUND_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between two attempts to swap a table that a reader has locked. Each attempt pauses the
/// replication for a second.
const SWAP_RETRY_INTERVAL: Duration = Duration::from_secs(10);
const MAX_SWAP_ATTEMPTS: u32 = 360;

/// Copies the table `name`, with retries. After a failure, the destination still has the old table.
pub(super) async fn run(
    access: &Access,
    journal: &mut Journal,
    name: &Name,
) -> Result<(), Failure> {
    let context = &access.context;
    let mut attempts = 0;
    let mut snapshots = 0;
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(15));
    while let Some(order) = context.tables.with(name, |state| state.copy).flatten() {
        let Err(failure) = Box::pin(attempt(access, journal, name, order)).await else {
            return Ok(());
        };
        let is_filling =
            matches!(&journal.work, Some(Work::Again(copy)) if copy.stage == Stage::Filling);
        let can_resume = is_filling && matches!(failure, Failure::Transient(_));
        if journal.work.is_some() && !can_resume {
            snapshots += 1;
            journal.discard(context).await?;
        }
        attempts += 1;
        // Give up if the destination is full, so that the replication gets the copy's disk space.
        if matches!(failure, Failure::Permanent(_) | Failure::Full(_))
            || attempts == MAX_ATTEMPTS
            || snapshots == MAX_SNAPSHOTS
        {
            journal.discard(context).await?;
            return Err(failure);
        }
        tracing::warn!(table = %name, %failure, "trying the copy again");
        context
            .tables
            .with(name, |state| state.activity = Some(format!("trying the copy again: {failure}")));
        sleep(backoff.next_pause()).await;
    }
    journal.discard(context).await
}

async fn attempt(
    access: &Access,
    journal: &mut Journal,
    name: &Name,
    order: CopyOrder,
) -> Result<(), Failure> {
    let context = &access.context;
    let now = access.now().await?;
    let resumed = resume_or_discard(access, journal, name).await?;
    let snapshot = resumed.unwrap_or(now);
    context.keep_binlogs_after(Some(snapshot));
    if access.hold_gc(snapshot).await? > snapshot {
        return Err(Failure::snapshot_collected());
    }
    access.wait_until_applied(now).await?;
    report_activity(context, name, snapshot, "preparing its copy".to_owned())?;
    let table = context.settings.routes.pair(access.schema(snapshot).await?.table(name)?)?;
    let copy = TableCopy {
        snapshot,
        table: Name::of(&table.source),
        target: Name::of(&table.target),
        order,
        stage: Stage::Creating,
    };
    let temporary = copy.temporary_name();
    let mut reader = access.reader_at(snapshot).await?;
    let size = reader.table_size(&copy.table.database, &copy.table.table).await?;
    if resumed.is_none() {
        let limit = access.settings.repair_max_size;
        let too_large = (size.bytes > limit.0)
            .then(|| format!("it has {}, and repair-max-size is {limit}", ByteSize(size.bytes)));
        check_objection(order, access.reason_to_differ(name).or(too_large.as_deref()))?;
        privileges::check(access, &[&table.source]).await?;
        expect_no_ddl(&mut reader, &[&table.source]).await?;
        if is_being_imported(&table.source.table.json) {
            return Err(Failure::Transient("an import is filling the table".to_owned()));
        }
        journal.save(context, Some(copy.at_stage(Stage::Creating))).await?;
        let extra_columns =
            Box::pin(definitions::create_copy(access, &mut reader, &table, &temporary)).await?;
        report_activity(context, name, snapshot, "preparing its copy".to_owned())?;
        let objection = extra_columns
            .first()
            .map(|column| format!("a copy would lose the destination's column {column}"));
        check_objection(order, objection.as_deref())?;
        journal.save(context, Some(copy.at_stage(Stage::Filling))).await?;
    }
    reader.close().await;
    tracing::info!(table = %name, %snapshot, resumed = resumed.is_some(), "copying a table");
    let filled = [TablePair::new(&table.source, &temporary.database, &temporary.table)];
    let fill = Fill { writers: SIDE_WRITERS, shares_destination: true, ..access.fill(snapshot) };
    let progress =
        Progress { title: format!("copying {name}"), rows: &fill.rows, expected_rows: size.rows };
    let doubts = progress
        .watch(Box::pin(fill.run(&filled)), |text| report_activity(context, name, snapshot, text))
        .await?;
    journal.save(context, Some(copy.at_stage(Stage::CatchingUp))).await?;
    journal.forget_progress().await?;
    access.release_gc().await;
    let [TablePair { target: filled, .. }] = filled;
    Box::pin(catch_up_and_swap(access, journal, &copy, &filled, &table.target, &doubts)).await
}

/// Returns the snapshot of the journal's copy, if that is a copy of `name` whose fill can resume.
/// Otherwise, discards the journal's copy.
async fn resume_or_discard(
    access: &Access,
    journal: &mut Journal,
    name: &Name,
) -> Result<Option<CommitTs>, Failure> {
    if let Some(Work::Again(copy)) = &journal.work
        && copy.stage == Stage::Filling
        && copy.table.key() == name.key()
        && copy.target == access.context.settings.routes.target(&copy.table)
    {
        let mut session = access.session().await?;
        let temporary = copy.temporary_name();
        let exists = session.has_table(&temporary.database, &temporary.table).await?;
        session.close().await;
        if exists {
            return Ok(Some(copy.snapshot));
        }
    }
    journal.discard(&access.context).await?;
    Ok(None)
}

/// Fails if there is an objection to an automatic repair. An operator's order overrides the
/// objection.
fn check_objection(order: CopyOrder, objection: Option<&str>) -> Result<(), Failure> {
    match (order, objection) {
        (CopyOrder::Repair, Some(reason)) => {
            Err(Failure::Permanent(format!("{reason}. `binlogctl copy-table` copies it anyway")))
        }
        _ => Ok(()),
    }
}

/// Brings the table `filled` up to date, and replaces `replica` with it. `doubts` are those that
/// the fill has raised.
async fn catch_up_and_swap(
    access: &Access,
    journal: &mut Journal,
    copy: &TableCopy,
    filled: &TableRef,
    replica: &TableRef,
    doubts: &[Doubt],
) -> Result<(), Failure> {
    let context = &access.context;
    let show = |text: &str| report_activity(context, &copy.table, copy.snapshot, text.to_owned());
    let mut catch_up = CatchUp::open(access, copy).await?;
    for _ in 0..MAX_SWAP_ATTEMPTS {
        show("its copy catches up")?;
        let mut session = access.session().await?;
        let planned_at = context.applied_through();
        let mut swap = Swap::plan(&mut session, filled, replica).await?;
        let mut is_plan_fresh = true;
        for _ in 0..MAX_ROUNDS {
            let started_at = Instant::now();
            catch_up.advance(context.applied_through()).await?;
            is_plan_fresh &= started_at.elapsed() < SWAP_RETRY_INTERVAL;
            if started_at.elapsed() < SHORT_ROUND {
                break;
            }
        }
        let pause = access.pause().await;
        let paused_at = Instant::now();
        show("its copy takes its place")?;
        check_objection(copy.order, access.reason_to_differ(&copy.table))?;
        let last_round = timeout(LAST_ROUND_TIMEOUT, catch_up.advance(pause.position)).await;
        last_round.map_err(|_| Failure::Outdated("the copy does not catch up".to_owned()))??;
        // Plan again only if the plan may be stale. Planning is slow in a server with many tables,
        // and the replication is paused.
        if !is_plan_fresh || context.tables.lock().last_ddl > planned_at {
            swap = Swap::plan(&mut session, filled, replica).await?;
        }
        let swapping = copy.at_stage(Stage::Swapping {
            position: pause.position,
            swap,
            doubts: [doubts, &catch_up.doubts()].concat(),
        });
        pause.set_outcome(PauseOutcome::Unknown);
        let swapped = async {
            journal.save(context, Some(swapping)).await?;
            finish_swap(context, journal, session).await
        };
        let refusal = match Box::pin(swapped).await {
            Ok(refusal) => refusal,
            Err(failure) => {
                tracing::error!(table = %copy.table, %failure, "cannot finish a swap");
                // Ending the pause with an unknown outcome stops the drainer. Do not return: the
                // caller would discard the journal, which the next start needs to finish the swap.
                drop(pause);
                return std::future::pending().await;
            }
        };
        pause.set_outcome(PauseOutcome::Swapped);
        drop(pause);
        match refusal {
            None => {
                tracing::info!(
                    table = %copy.table,
                    paused_ms = paused_at.elapsed().as_millis(),
                    "the copy has replaced the table"
                );
                catch_up.close().await;
                return Ok(());
            }
            Some(Failure::Transient(why)) => {
                show(&format!("its copy waits for a reader of the destination: {why}"))?
            }
            Some(failure) => return Err(failure),
        }
        sleep(SWAP_RETRY_INTERVAL).await;
    }
    Err(Failure::Permanent("a reader of the destination has held the table for an hour".to_owned()))
}

/// Runs the swap that is saved in the journal. The replication must be paused at the swap's
/// position. Returns `Ok(Some(why))` if the destination has refused the swap, and nothing has
/// changed.
pub(super) async fn finish_swap(
    context: &Context,
    journal: &mut Journal,
    session: Session,
) -> Result<Option<Failure>, Failure> {
    let Some(Work::Again(copy)) = journal.work.clone() else { return Ok(None) };
    let Stage::Swapping { position, swap, doubts: new_doubts } = &copy.stage else {
        return Ok(None);
    };
    let failed_additions = match swap.run(session).await? {
        SwapOutcome::Done(failed_additions) => failed_additions,
        SwapOutcome::Refused(error) => {
            journal.save(context, Some(copy.at_stage(Stage::CatchingUp))).await?;
            return Ok(Some(error.into()));
        }
    };
    let doubts = context.doubts.get().cloned().unwrap_or_default();
    // An import may still be running. Only a later comparison ends its doubt.
    let is_resolved = |doubt: &Doubt| {
        copy.order == CopyOrder::Operator
            || !matches!(doubt.cause, DoubtCause::Import | DoubtCause::Other)
    };
    doubts.settle(&copy.target.to_string(), *position, is_resolved);
    let Name { database, table } = &copy.target;
    for doubt in new_doubts {
        doubts.add(Doubt::new((database, table), *position, doubt.cause, &doubt.reason));
    }
    for error in &failed_additions {
        let reason = format!("its copy lacks a key or a trigger: {error}");
        doubts.add(Doubt::new((database, table), *position, DoubtCause::Other, reason));
    }
    doubts.save().await?;
    journal.save(context, None).await?;
    context.tables.with(&copy.table, |state| {
        state.copy = None;
        state.problem = None;
        state.copied_as_of = Some(*position);
        state.is_lossy = !new_doubts.is_empty();
    });
    Ok(None)
}
