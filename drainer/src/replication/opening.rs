//! Opens the downstream, and finds the position from which replication resumes.

use std::sync::Arc;

use binlog_cluster::{NodeKind, NodeState};
use binlog_replica_sync::{Upkeep, diagnose_open_failure};
use binlog_sink::mysql_binlog::{Definitions, Identity, Options};
use binlog_sink::{Checkpoint, FileDestination, Sink, SinkOptions};
use binlog_types::{CommitTs, Ts};

use crate::Error;
use crate::context::Context;
use crate::membership::registrar;
use crate::relay::{self, Blocking, run_blocking};
use crate::replica_sync_context::replica_sync_context;
use crate::replication::first_start;
use crate::settings::destination::Output;
use crate::settings::kafka;

/// What [`open_sink`] returns.
pub(crate) struct OpenSink {
    pub(crate) sink: Sink,
    pub(crate) checkpoint: Option<Checkpoint>,
    pub(crate) relay: Option<Blocking<relay::Writer>>,
    pub(crate) upkeep: Option<Upkeep>,
}

/// Opens the downstream, reads the checkpoint, and publishes this position in the drainer's
/// registry entry.
pub(crate) async fn open_sink(context: &Arc<Context>) -> Result<OpenSink, Error> {
    let Context { settings, cluster, metrics, .. } = &**context;
    let observer = Some(metrics.statement_observer());
    let mut options =
        SinkOptions { observer, ..settings.sink_options(cluster.id, cluster.compares_bytes) };
    // The relay log knows how far earlier runs have advanced, and corrects the last checkpoint
    // itself.
    let is_database = matches!(settings.destination, Output::Database(_));
    if options.keep_transactions_whole || (is_database && settings.relay.is_none()) {
        options.opened_at =
            context.cluster_now().await.map_err(Error::cluster("get a timestamp"))?.into();
    }
    let sink = match &settings.destination {
        Output::Database(database) => Sink::open(database, options).await,
        Output::Files(files) => {
            let files = FileDestination { cluster: cluster.id, ..files.clone() };
            Sink::open_files_as(files, binlog_options(context).await?).await
        }
        Output::Topic(topic) => {
            let topic = kafka::with_default_topic(topic.as_ref().clone(), cluster.id);
            Sink::open_topic(topic, &options).await
        }
    };
    let replica_sync_context = replica_sync_context(context);
    let mut sink = match sink {
        Ok(sink) => sink,
        Err(error) => {
            if let Some(replica_sync_context) = &replica_sync_context
                && let Some(diagnosis) = diagnose_open_failure(replica_sync_context).await
            {
                return Err(diagnosis.into());
            }
            return Err(Error::DestinationUnavailable(error));
        }
    };
    context.doubts.get_or_init(|| sink.doubts().clone());
    if context.reader_state.had_other_selection(&settings.selection_text) {
        sink.repeat_after_checkpoint().await.map_err(Error::DestinationUnavailable)?;
    }
    context.consistent_from.get_or_init(|| sink.consistent_from());
    context.finished_jobs.get_or_init(|| sink.finished_jobs());
    let mut checkpoint = sink.checkpoint().await.map_err(Error::DestinationUnavailable)?;
    if let (Some(Checkpoint { commit_ts, .. }), Some(initial)) =
        (checkpoint, settings.initial_commit_ts)
        && commit_ts != initial.max(CommitTs::new(1))
    {
        tracing::info!(checkpoint = %commit_ts, %initial, "initial-commit-ts is ignored, because \
            there is a checkpoint");
    }
    let mut upkeep = None;
    if let Some(replica_sync_context) = &replica_sync_context {
        let database = &replica_sync_context.settings.destination;
        let partly_applied = sink.partly_applied().map(|record| record.commit_ts);
        if context.reader_state.note_selection(&settings.selection_text, partly_applied)? {
            sink.distrust_row_progress();
        }
        upkeep =
            Upkeep::open(replica_sync_context, checkpoint.map(|saved| saved.commit_ts)).await?;
        if checkpoint.is_none() && settings.initial_commit_ts.is_none() && !settings.copies_first()
        {
            registrar::check_first_start(context).await?;
            checkpoint =
                first_start::continue_restore(&mut sink, database, cluster.id, settings).await?;
        }
    }
    if let Some(checkpoint) = checkpoint {
        let doubt = registrar::doubt_older_checkpoint(context, checkpoint.commit_ts).await?;
        if let Some(doubt) = doubt.filter(|_| is_database) {
            // Persist the flag before this run's registry entry overwrites the evidence.
            sink.doubts().add(doubt);
            sink.doubts().save().await.map_err(Error::DestinationUnavailable)?;
        }
        context.set_checkpoint(checkpoint.commit_ts);
    }
    context.take_ordered_skips().await?;
    let relay = open_relay(context, checkpoint).await?;
    // Register before looking for pumps. Then a pump that starts in between finds this drainer and
    // notifies it.
    registrar::publish(context).await.map_err(Error::cluster("write to the registry"))?;
    Ok(OpenSink { sink, checkpoint, relay, upkeep })
}

async fn binlog_options(context: &Context) -> Result<Option<Options>, Error> {
    let Context { settings, cluster, .. } = context;
    let Some(binlog) = &settings.binlog else { return Ok(None) };
    let pumps = cluster
        .registry
        .list_readable(NodeKind::Pump)
        .await
        .map_err(Error::cluster("list the pumps"))?;
    let captures =
        pumps.iter().find(|pump| pump.state != NodeState::Offline).map(|pump| pump.captures());
    let now = context.cluster_now().await.map_err(Error::cluster("get a timestamp"))?;
    // A checkpoint of 0 would count as none.
    let start = settings.initial_commit_ts.unwrap_or(now.into()).max(CommitTs::new(1));
    Ok(Some(Options {
        identity: Identity {
            start,
            captures,
            settings: format!("cluster {}{}", cluster.id, binlog.selection_text),
        },
        numbering: binlog.numbering,
        definitions: Definitions::new(cluster.compares_bytes),
        recycle_bin: settings.recycle_bin.clone(),
        first_file: first_file(context, now).await?,
        virtual_columns: binlog.virtual_columns,
        full_images: binlog.full_images,
        max_file_bytes: binlog.file_size.0,
        accepts_doubts_through: binlog.accepts_doubts_through,
        tail: context.binlog_tail.clone(),
    }))
}

/// Chooses the number of the first file, in case the directory is new. If this drainer has run
/// before, clients may hold positions in its earlier files, so those names must not be reused. The
/// number increases by one per second, which is faster than files of a typical size rotate.
async fn first_file(context: &Context, now: Ts) -> Result<u64, Error> {
    // Some clients compare file names as strings, so the number of digits must not change soon.
    const NUMBERS: std::ops::Range<u64> = 100_000_000..900_000_000;
    let entry = context.cluster.registry.get(NodeKind::Drainer, context.node.id()).await;
    Ok(match entry.map_err(Error::cluster("read this drainer's entry in the registry"))? {
        Some(_) => NUMBERS.start + now.physical() / 1000 % (NUMBERS.end - NUMBERS.start),
        None => 1,
    })
}

async fn open_relay(
    context: &Context,
    checkpoint: Option<Checkpoint>,
) -> Result<Option<Blocking<relay::Writer>>, Error> {
    let Some(options) = context.settings.relay.clone() else { return Ok(None) };
    let start = relay::Start {
        cluster: context.cluster.id,
        compares_bytes: context.cluster.compares_bytes,
        checkpoint,
        retention: context.settings.relay_retention,
        initial_commit_ts: context.settings.initial_commit_ts,
        now: context.cluster_now().await.map_err(Error::cluster("get a timestamp"))?.into(),
    };
    Ok(Some(run_blocking(move || relay::Writer::open(options, start)).await?.into()))
}
