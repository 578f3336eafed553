//! The fetch stage: reads events from the pumps while the sink is still applying earlier ones.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use binlog_catalog::Start;
use binlog_pump_client::{ConnectOptions, EventBatch, EventStream, Member, StreamOptions};
use binlog_replica_sync::SourceSettings;
use binlog_sink::Checkpoint;
use binlog_sink::mysql_binlog::Numbering;
use binlog_sql_client::Destination;
use binlog_types::{CommitTs, SchemaVersion};
use tokio::sync::{mpsc, oneshot};

use crate::Error;
use crate::context::{Context, NewMembers};
use crate::reader_state::ReaderStateFile;
use crate::replication::halt;
use crate::settings::destination::Output;

/// Runs until the drainer stops or the stream fails. Dropping the sender tells the apply task that
/// there are no more batches. An error that halts the MySQL binlog is sent to `halts`, because the
/// batches before it must reach the clients first.
pub(crate) async fn run(
    context: Arc<Context>,
    checkpoint: Option<Checkpoint>,
    mut new_members: mpsc::Receiver<NewMembers>,
    start_sender: mpsc::Sender<CommitTs>,
    batches: mpsc::Sender<EventBatch>,
    halts: oneshot::Sender<Error>,
) -> Result<(), Error> {
    let stop = context.stop.clone();
    let fetching = async {
        match fetch(&context, checkpoint, &mut new_members, start_sender, batches).await {
            Err(error) if halt::is_caused_by(&context, &error) => drop(halts.send(error)),
            Err(error) => return Err(error),
            // The apply task has finished, and decides when the drainer stops.
            Ok(()) => drop(halts),
        }
        // Keep acknowledging updates, because a new pump waits until every running drainer knows
        // it.
        loop {
            accept_members(new_members.recv().await)?;
        }
    };
    tokio::select! {
        // Check `stop` first. It also ends the pump discovery task, and `fetch` would report that
        // as a failure.
        biased;
        () = stop.cancelled() => Ok(()),
        result = fetching => {
            match result {
                // The stop can also come while `fetch` runs.
                Err(Error::TaskPanicked(_)) if stop.is_cancelled() => Ok(()),
                result => result,
            }
        }
    }
}

async fn fetch(
    context: &Arc<Context>,
    checkpoint: Option<Checkpoint>,
    new_members: &mut mpsc::Receiver<NewMembers>,
    start_sender: mpsc::Sender<CommitTs>,
    batches: mpsc::Sender<EventBatch>,
) -> Result<(), Error> {
    // None: the registry has not been read yet.
    let mut members: Option<Vec<Member>> = None;
    let (after, start) = {
        let starting = start_position(context, checkpoint, start_sender);
        tokio::pin!(starting);
        loop {
            tokio::select! {
                position = &mut starting => break position?,
                update = new_members.recv() => members = Some(accept_members(update)?),
            }
        }
    };
    crate::replication::imports::watch(context, after).await;
    // Publish only a configured start position. A start at the current time must first be saved as
    // a checkpoint. Otherwise, after a crash, `registrar::check_first_start` would conclude that
    // the checkpoint was lost.
    if context.settings.initial_commit_ts.is_some() {
        context.set_start_position(after);
    }
    let members = loop {
        match members {
            Some(members) if !members.is_empty() => break members,
            Some(_) => tracing::info!("no pump is registered yet: waiting for one"),
            None => {}
        }
        context.set_startup_wait("no pump is registered");
        members = Some(accept_members(new_members.recv().await)?);
    };
    tracing::info!(%after, ?start, pumps = members.len(), "replicating");
    let settings = &context.settings;
    let is_sqlite = match &settings.destination {
        Output::Database(database) => matches!(**database, Destination::Sqlite(_)),
        _ => false,
    };
    let options = StreamOptions {
        connect: ConnectOptions { tls: settings.security.clone(), gzip: settings.gzip },
        reader_state: Arc::<ReaderStateFile>::clone(&context.reader_state),
        schema_source: context.cluster.schema_source.clone(),
        cluster: context.cluster.id,
        after,
        needed_tables: Some(settings.event_filter.needed_tables()),
        trims_after: context.reader_state.trims_after(),
        memory_budget: settings.memory_budget,
        unknown_ddl: settings.unknown_ddl,
        passes_undecodable_rows: matches!(settings.destination, Output::Database(_))
            && settings.source.as_ref().is_some_and(SourceSettings::quarantines_tables),
        // Kafka messages contain the values of virtual columns, as in the Go implementation.
        virtual_values: matches!(settings.destination, Output::Topic(_)),
        observer: Some(context.metrics.receive_observer()),
        skipped_commits: context.skipped_commits.clone(),
        begun_jobs: context.finished_jobs.get().cloned().unwrap_or_default(),
        // SQLite commits each submission, so a whole transaction has to be in memory there.
        spool_dir: (!is_sqlite || !settings.keeps_transactions_whole())
            .then(|| settings.data_dir.clone()),
        ..StreamOptions::default()
    };
    let mut event_filter = settings.event_filter.clone();
    event_filter.event_rules.judges_whole_batches =
        context.binlog_tail.borrow().numbering == Some(Numbering::FIRST);
    let mut stream = EventStream::open_with(options, members, start, event_filter.into_filter());
    context.set_stream_status(stream.status());
    let mut ready_batch: Option<EventBatch> = None;
    loop {
        // A batch that waits for the sink must not delay new pumps. All three branches are
        // cancel-safe.
        tokio::select! {
            biased;
            update = new_members.recv() => {
                let update = update.ok_or(Error::TaskPanicked("pump discovery"))?;
                stream.set_members(update.members);
                let _ = update.in_use.send(());
            }
            slot = batches.reserve(), if ready_batch.is_some() => {
                let Ok(slot) = slot else { return Ok(()) };
                if let Some(batch) = ready_batch.take() {
                    slot.send(batch);
                }
            }
            batch = next_batch(context, &mut stream), if ready_batch.is_none() => {
                ready_batch = Some(batch?);
            }
        }
    }
}

/// Returns the next batch. If the capturing pumps are missing records, looks for a new pump that
/// has them.
async fn next_batch(
    context: &Context,
    stream: &mut EventStream,
) -> Result<EventBatch, binlog_pump_client::Error> {
    let result = next_batch_of_known_pumps(context, stream).await;
    if result.as_ref().is_err_and(binlog_pump_client::Error::is_lack_of_records)
        && stream.status().members().iter().all(|member| member.is_replica)
    {
        // A changed list goes to the caller first, which drops this future and calls again.
        while context.discover_pumps().await.is_some_and(|result| result.is_err()) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
    result
}

/// Returns the next batch, but blocks while the list of pumps is stale, because the stream could
/// otherwise skip a new pump's binlogs.
async fn next_batch_of_known_pumps(
    context: &Context,
    stream: &mut EventStream,
) -> Result<EventBatch, binlog_pump_client::Error> {
    let mut renewals = context.members_valid_until.subscribe();
    let mut next = pin!(stream.next());
    loop {
        // Check on every poll, because a timer would fire too late in a process that was suspended.
        let batch =
            poll_fn(
                |cx| if context.knows_all_pumps() { next.as_mut().poll(cx) } else { Poll::Pending },
            );
        tokio::select! {
            batch = batch => return batch,
            _ = renewals.changed() => {}
        }
    }
}

/// Takes the pumps from an update that arrives before the stream has started.
fn accept_members(update: Option<NewMembers>) -> Result<Vec<Member>, Error> {
    let update = update.ok_or(Error::TaskPanicked("pump discovery"))?;
    let _ = update.in_use.send(());
    Ok(update.members)
}

/// Returns where the stream starts: at the checkpoint, at the configured position, after the
/// initial load, or at the current time. In the last two cases, also sends the position to
/// `start_sender`.
async fn start_position(
    context: &Context,
    checkpoint: Option<Checkpoint>,
    start_sender: mpsc::Sender<CommitTs>,
) -> Result<(CommitTs, Start), Error> {
    if let Some(checkpoint) = checkpoint.filter(|c| c.commit_ts > CommitTs::ZERO) {
        // Version 0 means that no DDL has been applied yet. In that case, look up the schema by
        // timestamp.
        let start = match checkpoint.schema_version {
            SchemaVersion(0) => Start::At(checkpoint.commit_ts),
            version => Start::Version(version),
        };
        return Ok((checkpoint.commit_ts, start));
    }
    let after = match context.settings.initial_commit_ts {
        Some(ts) => ts,
        None => {
            let start = if context.settings.copies_first() {
                wait_for_first_copy(context).await?
            } else {
                current_timestamp(context).await?
            };
            let _ = start_sender.send(start).await;
            start
        }
    };
    Ok((after, Start::At(after)))
}

async fn wait_for_first_copy(context: &Context) -> Result<CommitTs, Error> {
    let mut copy = context.first_copy.snapshot.subscribe();
    let snapshot = copy.wait_for(Option::is_some).await;
    snapshot.ok().and_then(|snapshot| *snapshot).ok_or(Error::TaskPanicked("upkeep"))
}

async fn current_timestamp(context: &Context) -> Result<CommitTs, Error> {
    let mut logged = false;
    loop {
        match context.cluster.oracle.now().await {
            Ok(ts) => return Ok(CommitTs::from(ts)),
            Err(error) if error.is_retryable() => {
                context.set_startup_wait(format!("a timestamp to start from: {error}"));
                if !logged {
                    tracing::info!(%error, "waiting for a timestamp to start from");
                    logged = true;
                }
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            Err(source) => return Err(Error::cluster("get a timestamp to start from")(source)),
        }
    }
}
