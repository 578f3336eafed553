//! Copies one table again while the replication goes on: fills a copy, lets it catch up, and swaps
//! it in.

use std::time::Duration;

use binlog_catalog::meta::is_being_imported;
use binlog_database::Session;
use binlog_snapshot::{Fill, Swap, SwapOutcome, TablePair};
use binlog_types::{Backoff, ByteSize, CommitTs, Doubt, DoubtCause};
use tokio::time::{Instant, sleep, timeout};

use super::access::{Access, SIDE_WRITERS};
use super::catch_up::CatchUp;
use super::journal::{Journal, Stage, TableCopy, Work};
use super::progress::{Progress, show};
use super::{definitions, privileges};
use crate::context::Context;
use crate::pause::Tables;
use crate::selection::table_name::Name;
use crate::source::expect_no_ddl;
use crate::source::failure::Failure;
use crate::table_states::CopyOrder;

/// With their pauses, the attempts outlast a restart of a server.
const MAX_ATTEMPTS: u32 = 30;
/// How often a copy may read the table from its start.
const MAX_SNAPSHOTS: u32 = 5;
/// After a round of catching up that is this short, the next one runs in a pause.
const SHORT_ROUND: Duration = Duration::from_millis(200);
const MAX_ROUNDS: u32 = 20;
/// How long the last round may hold the replication.
const MAX_LAST_ROUND: Duration = Duration::from_secs(30);
/// Each attempt to swap a table that a reader holds costs the replication a second.
const SWAP_INTERVAL: Duration = Duration::from_secs(10);
const MAX_SWAP_ATTEMPTS: u32 = 360;

/// Carries out the order of a table. After a failure, the destination has the old table.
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
        if journal.work.is_some() && !(is_filling && matches!(failure, Failure::Passing(_))) {
            snapshots += 1;
            journal.discard(context).await?;
        }
        attempts += 1;
        // The replication needs the room of a full destination more.
        if matches!(failure, Failure::Lasting(_) | Failure::Full(_))
            || attempts == MAX_ATTEMPTS
            || snapshots == MAX_SNAPSHOTS
        {
            return journal.discard(context).await.and(Err(failure));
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
    let resumed = resumable(access, journal, name).await?;
    let snapshot = resumed.unwrap_or(now);
    context.keep_binlogs_after(Some(snapshot));
    if access.hold(snapshot).await? > snapshot {
        return Err(Failure::collected());
    }
    access.reach(now).await?;
    show(context, name, snapshot, "preparing its copy".to_owned())?;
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
        expect_order(order, access.purpose(name).or(too_large.as_deref()))?;
        privileges::check(access, &[&table.source]).await?;
        expect_no_ddl(&mut reader, &[&table.source]).await?;
        if is_being_imported(&table.source.table.json) {
            return Err(Failure::Passing("an import is filling the table".to_owned()));
        }
        journal.save(context, Some(copy.at(Stage::Creating))).await?;
        let own_columns =
            Box::pin(definitions::create_copy(access, &mut reader, &table, &temporary)).await?;
        show(context, name, snapshot, "preparing its copy".to_owned())?;
        expect_order(
            order,
            own_columns
                .first()
                .map(|column| format!("a copy would lose the destination's column {column}"))
                .as_deref(),
        )?;
        journal.save(context, Some(copy.at(Stage::Filling))).await?;
    }
    reader.close().await;
    tracing::info!(table = %name, %snapshot, resumed = resumed.is_some(), "copying a table");
    let filled = [TablePair::new(&table.source, &temporary.database, &temporary.table)];
    let fill = Fill { writers: SIDE_WRITERS, shares_destination: true, ..access.fill(snapshot) };
    let progress =
        Progress { title: format!("copying {name}"), rows: &fill.rows, expected_rows: size.rows };
    let doubts = progress
        .watch(Box::pin(fill.run(&filled)), |text| show(context, name, snapshot, text))
        .await?;
    journal.save(context, Some(copy.at(Stage::CatchingUp))).await?;
    journal.forget_progress().await?;
    access.release().await;
    let [TablePair { target: filled, .. }] = filled;
    Box::pin(catch_up_and_swap(
        access,
        journal,
        &copy,
        &TablePair { source: filled, target: table.target },
        &doubts,
    ))
    .await
}

/// Returns the snapshot of a copy that can go on. Discards any other copy.
async fn resumable(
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
    journal.discard(&access.context).await.map(|()| None)
}

/// Fails if there is a reason against a copy, and no operator has ordered it.
fn expect_order(order: CopyOrder, reason: Option<&str>) -> Result<(), Failure> {
    match (order, reason) {
        (CopyOrder::Repair, Some(reason)) => {
            Err(Failure::Lasting(format!("{reason}. `binlogctl copy-table` copies it anyway")))
        }
        _ => Ok(()),
    }
}

/// `tables` has the copy as its source.
async fn catch_up_and_swap(
    access: &Access,
    journal: &mut Journal,
    copy: &TableCopy,
    tables: &TablePair,
    doubts: &[Doubt],
) -> Result<(), Failure> {
    let context = &access.context;
    let show = |text: &str| show(context, &copy.table, copy.snapshot, text.to_owned());
    let mut catch_up = CatchUp::open(access, copy).await?;
    for _ in 0..MAX_SWAP_ATTEMPTS {
        show("its copy catches up")?;
        let mut session = access.session().await?;
        let planned_at = context.applied_through();
        let mut swap = Swap::plan(&mut session, &tables.source, &tables.target).await?;
        let mut is_fresh = true;
        for _ in 0..MAX_ROUNDS {
            let started_at = Instant::now();
            catch_up.advance(context.applied_through()).await?;
            is_fresh &= started_at.elapsed() < SWAP_INTERVAL;
            if started_at.elapsed() < SHORT_ROUND {
                break;
            }
        }
        let pause = access.pause().await;
        let paused_at = Instant::now();
        show("its copy takes its place")?;
        expect_order(copy.order, access.purpose(&copy.table))?;
        let last_round = timeout(MAX_LAST_ROUND, catch_up.advance(pause.position)).await;
        last_round.map_err(|_| Failure::Outdated("the copy does not catch up".to_owned()))??;
        // Planning can take long in a server with many tables, so it is in the pause only if it
        // must be.
        if !is_fresh || context.tables.lock().last_ddl > planned_at {
            swap = Swap::plan(&mut session, &tables.source, &tables.target).await?;
        }
        let swapping = copy.at(Stage::Swapping {
            position: pause.position,
            swap,
            doubts: [doubts, &catch_up.doubts()].concat(),
        });
        pause.set(Tables::Unknown);
        let swapped = async {
            journal.save(context, Some(swapping)).await?;
            finish_swap(context, journal, session).await
        };
        let Ok(refusal) = Box::pin(swapped).await.inspect_err(
            |failure| tracing::error!(table = %copy.table, %failure, "cannot finish a swap"),
        ) else {
            // This stops the drainer. Its next start needs the journal as it is.
            drop(pause);
            return std::future::pending().await;
        };
        pause.set(Tables::Swapped);
        drop(pause);
        match refusal {
            None => {
                tracing::info!(table = %copy.table, paused_ms = paused_at.elapsed().as_millis(), "the copy has replaced the table");
                catch_up.close().await;
                return Ok(());
            }
            Some(Failure::Passing(why)) => {
                show(&format!("its copy waits for a reader of the destination: {why}"))?
            }
            Some(failure) => return Err(failure),
        }
        sleep(SWAP_INTERVAL).await;
    }
    Err(Failure::Lasting("a reader of the destination has held the table for an hour".to_owned()))
}

/// Does the swap that the journal has, while the replication stands at its position. If the
/// destination refuses it, and nothing has changed, returns why.
pub(super) async fn finish_swap(
    context: &Context,
    journal: &mut Journal,
    session: Session,
) -> Result<Option<Failure>, Failure> {
    let Some(Work::Again(copy)) = journal.work.clone() else { return Ok(None) };
    let Stage::Swapping { position, swap, doubts: new_doubts } = &copy.stage else {
        return Ok(None);
    };
    let lost = match swap.run(session).await? {
        SwapOutcome::Done(lost) => lost,
        SwapOutcome::Refused(error) => {
            return journal
                .save(context, Some(copy.at(Stage::CatchingUp)))
                .await
                .map(|()| Some(error.into()));
        }
    };
    let doubts = context.doubts.get().cloned().unwrap_or_default();
    // An import may still be running. Only a later comparison ends its doubt.
    let ends = |doubt: &Doubt| {
        copy.order == CopyOrder::Operator
            || !matches!(doubt.cause, DoubtCause::Import | DoubtCause::Other)
    };
    doubts.settle(&copy.target.to_string(), *position, ends);
    let lost = lost
        .iter()
        .map(|error| (DoubtCause::Other, format!("its copy lacks a key or a trigger: {error}")));
    for (cause, reason) in
        new_doubts.iter().map(|doubt| (doubt.cause, doubt.reason.clone())).chain(lost)
    {
        doubts.add(Doubt::new(
            (&copy.target.database, &copy.target.table),
            *position,
            cause,
            reason,
        ));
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
