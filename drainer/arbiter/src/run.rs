//! Starts the parts of an arbiter in order, and stops them.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::get;
use binlog_cli::Supervisor;
use binlog_cli::tls::Handshake;
use binlog_sink::{MapperError, Sink, SinkOptions, TableMapper};
use binlog_types::SystemClock;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::apply::Applier;
use crate::bookmark::BookmarkTable;
use crate::error::Error;
use crate::lock::Lock;
use crate::metrics::Metrics;
use crate::reader::Reader;
use crate::settings::Settings;
use crate::topic::Topic;

/// How many batches may wait between the reader and the sink.
const MAX_WAITING_BATCHES: usize = 4;
/// How long the applier may take to save its checkpoint after another task has failed.
const APPLY_GRACE: Duration = Duration::from_secs(30);

const APPLY: &str = "apply";

/// Applies the topic until `stop` is canceled or a task fails. The applier stops first and saves its
/// checkpoint, then the Kafka reader, and the metrics are served until both have ended.
pub(crate) async fn run(settings: Settings, stop: CancellationToken) -> Result<(), Error> {
    let settings = Arc::new(settings);
    let metrics = Arc::new(Metrics::new(SystemClock::handle())?);
    let mut tasks = Supervisor::new(Error::TaskCrashed);
    serve_metrics(&settings, &metrics, &mut tasks).await?;
    tasks.spawn_fallible(APPLY, lock_and_apply(settings, metrics, stop.clone()));
    supervise(tasks, &stop, APPLY_GRACE).await
}

/// Waits for `stop` or a failure, and then for the applier. After a failure, that wait is limited
/// to `grace`, so that the arbiter exits and can be restarted even if the downstream hangs.
async fn supervise(
    mut tasks: Supervisor<Error>,
    stop: &CancellationToken,
    grace: Duration,
) -> Result<(), Error> {
    let limit = tokio::select! {
        biased;
        () = stop.cancelled() => Duration::MAX,
        _ = tasks.wait_for_failure() => grace,
    };
    stop.cancel();
    if !tasks.join(APPLY, limit).await {
        tracing::warn!(
            "stopping before the downstream has applied all messages that were read; the next \
             start resumes from the checkpoint"
        );
    }
    tasks.finish().await
}

async fn lock_and_apply(
    settings: Arc<Settings>,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
) -> Result<(), Error> {
    // The lock comes first, because a new sink ends the statements of the previous one.
    let Some(lock) = stop.run_until_cancelled(Lock::take(&settings)).await else {
        return Ok(());
    };
    let mut lock = lock?;
    tokio::select! {
        error = lock.keep() => Err(error),
        result = apply_across_restarts(settings, metrics, stop) => result,
    }
}

/// Starts again from the destination's checkpoint whenever the destination may have lost changes.
async fn apply_across_restarts(
    settings: Arc<Settings>,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
) -> Result<(), Error> {
    loop {
        match apply_topic(Arc::clone(&settings), Arc::clone(&metrics), stop.clone()).await {
            Err(
                Error::ApplyFailed { source, .. }
                | Error::Mapping(MapperError::Sink { source, .. }),
            ) if source.may_have_lost_rows() && !stop.is_cancelled() => {
                tracing::warn!(
                    error = %source,
                    "the downstream may have lost changes; starting again from the checkpoint \
                     that it has"
                );
            }
            result => return result,
        }
    }
}

async fn apply_topic(
    settings: Arc<Settings>,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
) -> Result<(), Error> {
    let options =
        SinkOptions { observer: Some(metrics.statement_observer()), ..settings.sink.clone() };
    let sink =
        Sink::open(&settings.destination, options).await.map_err(Error::DestinationUnavailable)?;
    let checkpoint = sink.checkpoint().await.map_err(Error::DestinationUnavailable)?;
    let after = checkpoint.map_or(settings.initial_commit_ts, |checkpoint| checkpoint.commit_ts);
    let mapper =
        TableMapper::open(&settings.destination, settings.sink.source_compares_bytes).await?;
    let mut mapper = mapper.with_doubts(sink.doubts().clone());
    mapper.read_definitions(&settings.sink, after).await?;
    let (bookmarks, bookmark) =
        BookmarkTable::open(&settings).await.map_err(Error::DestinationUnavailable)?;
    tracing::info!(
        topic = settings.topic, %after, has_checkpoint = checkpoint.is_some(),
        "arbiter starts"
    );

    let stop_reading = CancellationToken::new();
    let topic = Topic::new(Arc::clone(&settings), stop_reading.clone())?;
    let bookmark = if checkpoint.is_some() { bookmark } else { None };
    let reader = Reader::new(Arc::clone(&settings), topic, after, bookmark);
    // The runtime waits for the reader's thread, so it must end however this function ends.
    let stop_reading = stop_reading.drop_guard();
    let (sender, batches) = mpsc::channel(MAX_WAITING_BATCHES);
    let reading = tokio::task::spawn_blocking(move || reader.run(&sender));
    let applier = Applier::new(&settings, metrics, sink, mapper, bookmarks, checkpoint);
    applier.run(batches, &stop).await?;
    drop(stop_reading);
    reading.await.map_err(|_| Error::TaskCrashed("reader"))?
}

/// Serves and pushes the metrics until the process ends.
async fn serve_metrics(
    settings: &Settings,
    metrics: &Arc<Metrics>,
    tasks: &mut Supervisor<Error>,
) -> Result<(), Error> {
    let host = settings.addr.host.as_str();
    let port = settings.addr.port;
    let listener = TcpListener::bind((if host.is_empty() { "0.0.0.0" } else { host }, port)).await;
    let listener = listener.map_err(Error::system(format!("listen on {}", settings.addr)))?;
    metrics.runtime.add_runtime(tokio::runtime::Handle::current());
    let metrics = Arc::clone(metrics);
    let gather = move || metrics.text();
    if let Some((address, interval)) = settings.metrics_push.clone() {
        let host = binlog_cli::hostname().map_err(Error::system("read this machine's name"))?;
        let instance = format!("{host}_{port}");
        let gather = gather.clone();
        tasks.spawn("metrics push", async move {
            binlog_cli::push_metrics(&address, &instance, interval, gather).await
        });
    }
    let router = Router::new().route("/metrics", get(move || std::future::ready(gather())));
    tasks.spawn(
        "serve",
        binlog_cli::serve_http(listener, Handshake::default(), router, CancellationToken::new()),
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::{sleep, timeout};

    use super::*;

    const GRACE: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_hung_applier_does_not_keep_a_failed_arbiter_alive() {
        let mut tasks = Supervisor::new(Error::TaskCrashed);
        tasks.spawn(APPLY, pending());
        tasks.spawn("serve", ready(()));
        let stop = CancellationToken::new();
        let result = timeout(Duration::from_secs(10), supervise(tasks, &stop, GRACE)).await;
        assert!(matches!(result, Ok(Err(Error::TaskCrashed("serve")))), "{result:?}");
        assert!(stop.is_cancelled());
    }

    #[tokio::test]
    async fn a_requested_stop_waits_for_a_slow_applier() {
        let mut tasks = Supervisor::new(Error::TaskCrashed);
        tasks.spawn_fallible(APPLY, async {
            sleep(GRACE * 50).await;
            Err(Error::Locked { topic: String::new() })
        });
        let stop = CancellationToken::new();
        stop.cancel();
        let result = supervise(tasks, &stop, GRACE).await;
        assert!(matches!(result, Err(Error::Locked { .. })), "{result:?}");
    }
}
