//! A running drainer: starting, replicating and stopping.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::tls::Handshake;
use binlog_cli::{HostPort, Supervisor, hostname};
use binlog_cluster::{Action, NodeState};
use binlog_fs::DirLock;
use binlog_types::{NodeId, SystemClock};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::cluster::{Cluster, SOURCE_TIMEOUT};
use crate::context::{Context, Requests};
use crate::membership::{action_log, pump_discovery, registrar};
use crate::metrics::Metrics;
use crate::reader_state::ReaderStateFile;
use crate::replication::apply::Applier;
use crate::replication::opening::{OpenSink, open_sink};
use crate::replication::{fetch, halt, imports};
use crate::serving::{listener, report};
use crate::settings::checked::Settings;
use crate::settings::destination::Output;
use crate::{Config, Error, mysql_port, relay, replica_sync_context};

/// The maximum number of decoded batches queued between the fetch and apply tasks. The memory
/// budget also limits them.
const MAX_QUEUED_BATCHES: usize = 16;
/// How long a stopping drainer keeps submitting fetched events to the sink. The next start fetches
/// the rest again.
const STOP_SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The grace period after `STOP_SUBMIT_TIMEOUT` for the downstream to apply the submitted events.
const APPLY_GRACE: Duration = Duration::from_secs(20);
/// How long a stopping drainer waits for the registry, and for in-flight requests.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

// The tasks that the shutdown stops in a particular order.
const FETCH: &str = "fetch";
const APPLY: &str = "apply";
const UPKEEP: &str = "upkeep";
const HEARTBEAT: &str = "heartbeat";
const ACTION_LOG: &str = "action log";
const DISCOVERY: &str = "pump discovery";
const NAME_LEASE: &str = "name lease";
const SERVE: &str = "serve";

/// A running drainer. Dropping it without [`Drainer::run_until`] has the effect of a crash.
#[derive(Debug)]
pub struct Drainer {
    context: Arc<Context>,
    addr: SocketAddr,
    tasks: Supervisor<Error>,
    stop_serving: CancellationToken,
    claims: Claims,
}

/// The locks that keep other processes from doing the same work.
#[derive(Debug)]
struct Claims {
    /// Canceled once the drainer has stopped writing, after which another process may take the
    /// lease on its name.
    release_name: CancellationToken,
    /// Canceled when the task that holds the name lease has ended, for any reason.
    lease_ended: CancellationToken,
    /// Held until the drainer has stopped.
    _directories: Vec<DirLock>,
}

/// Why a drainer began to stop. It may also fail while it stops.
pub(crate) enum StopCause {
    /// A signal, or an operator.
    Request,
    Failure,
}

impl Drainer {
    /// Starts a drainer. When this returns, the drainer is registered, and replicates or waits for
    /// pumps.
    ///
    /// # Errors
    /// When the drainer cannot start.
    pub async fn start(config: Config) -> Result<Self, Error> {
        // Boxed, because the startup future holds all of a drainer's components at once.
        Box::pin(Self::assemble(config)).await
    }

    async fn assemble(config: Config) -> Result<Self, Error> {
        let mut settings = config.check(|name| std::env::var(name).ok())?;
        let directories = lock_directories(&settings)?;
        let (listener, addr) = listen(&settings.addr).await?;
        for address in [&mut settings.addr, &mut settings.advertise_addr] {
            if address.port == 0 {
                address.port = addr.port();
            }
        }
        let id = match settings.node_id.clone() {
            Some(id) => id,
            None => {
                let host = hostname().map_err(|e| {
                    Error::Config(format!("cannot read this machine's name ({e}); set node-id"))
                })?;
                NodeId::new(&format!("{host}:{}", settings.addr.port))
                    .map_err(|e| Error::Config(format!("{e}; set node-id")))?
            }
        };
        let handshake = Handshake::new(&settings.security)?;
        let Some(cluster) = Cluster::connect(&settings).await? else {
            return Err(recover(&settings).await);
        };
        let reader_state =
            ReaderStateFile::open(&settings.data_dir, cluster.id, settings.accepted.clone())?;
        let clock = SystemClock::handle();
        let metrics = Metrics::new(clock.clone())?;
        metrics.runtime.add_runtime(tokio::runtime::Handle::current());

        let node = registrar::node(id, &settings, &cluster, &clock);
        let (context, requests) =
            Context::new(settings, cluster, node, metrics, Arc::new(reader_state), clock);
        context.reader_state.start_trimming(context.approximate_now().into())?;
        let context = Arc::new(context);
        let mysql_server =
            match context.settings.binlog.as_ref().and_then(|binlog| binlog.port.as_ref()) {
                Some(port) => {
                    let (listener, _) = listen(&port.addr).await?;
                    let server = mysql_port::open(&context, port).await?;
                    Some((listener, server))
                }
                None => None,
            };
        let lease = registrar::claim_name(&context)
            .await
            .map_err(Error::cluster("take this node's name"))?;
        let release_name = CancellationToken::new();
        let mut tasks = Supervisor::new(Error::TaskPanicked);
        let lease_ended = CancellationToken::new();
        let holding =
            registrar::hold_name(release_name.clone(), lease, lease_ended.clone().drop_guard());
        tasks.spawn_fallible(NAME_LEASE, holding);
        let claims = Claims { release_name, lease_ended, _directories: directories };
        // Read the checkpoint only after acquiring the name lease. Until then, another drainer with
        // this node ID may change it.
        let opened = match open_sink(&context).await {
            Ok(opened) => opened,
            Err(error) => {
                claims.release_name.cancel();
                tasks.join(NAME_LEASE, CLOSE_TIMEOUT).await;
                return Err(error);
            }
        };
        tracing::info!(
            node_id = %context.node.id(),
            %addr,
            cluster = %context.cluster.id,
            downstream = ?context.settings.destination,
            checkpoint = opened.checkpoint.map(|checkpoint| checkpoint.commit_ts.raw()),
            "drainer starts"
        );
        let stop_serving = CancellationToken::new();
        let mut drainer = Drainer { context, addr, tasks, stop_serving, claims };
        if let Some((listener, server)) = mysql_server {
            drainer.spawn_until_stop("MySQL port", binlog_mysql_server::run(server, listener));
        }
        drainer.spawn_tasks(listener::Listener { listener, handshake }, requests, opened);
        Ok(drainer)
    }

    /// Starts a task that is dropped as soon as the shutdown begins.
    fn spawn_until_stop(
        &mut self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let task = self.context.stop.clone().run_until_cancelled_owned(Box::pin(task));
        self.tasks.spawn(name, async { _ = task.await });
    }

    fn spawn_tasks(
        &mut self,
        listener: listener::Listener,
        requests: Requests,
        OpenSink { sink, checkpoint, relay, upkeep }: OpenSink,
    ) {
        let shared = Arc::clone(&self.context);
        let context = || Arc::clone(&shared);
        self.spawn_until_stop("imports", imports::keep_refreshing(context()));
        let Drainer { tasks, stop_serving, .. } = self;
        if let Some((address, interval)) = shared.settings.metrics_push.clone() {
            let push = push_metrics(context(), address, interval, stop_serving.clone());
            tasks.spawn("metrics push", push);
        }
        tasks.spawn("report", report::run(context()));
        tasks.spawn_fallible(SERVE, listener::run(context(), listener, stop_serving.clone()));

        let (members, new_members) = mpsc::channel(1);
        let (batches, fetched_batches) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (start_sender, start_receiver) = mpsc::channel(1);
        let (halts, stream_halt) = oneshot::channel();
        tasks.spawn(DISCOVERY, pump_discovery::run(context(), requests.discovery, members));
        let fetching = fetch::run(context(), checkpoint, new_members, start_sender, batches, halts);
        tasks.spawn_fallible(FETCH, fetching);
        let applier = Applier::new(context(), sink, relay, checkpoint, start_receiver);
        let applying = applier.run(fetched_batches, requests.pauses, STOP_SUBMIT_TIMEOUT);
        tasks.spawn_fallible(APPLY, halt::after(context(), applying, stream_halt));
        if let Some(upkeep) = upkeep {
            tasks.spawn_fallible(UPKEEP, async { Ok(upkeep.run().await?) });
        }
        tasks.spawn_fallible(HEARTBEAT, registrar::heartbeat(context()));
        tasks.spawn(ACTION_LOG, action_log::run(context()));
    }

    /// The address on which the drainer listens.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The node's name.
    pub fn node_id(&self) -> &NodeId {
        self.context.node.id()
    }

    /// The last saved checkpoint. Zero: none yet.
    pub fn checkpoint(&self) -> binlog_types::CommitTs {
        self.context.checkpoint()
    }

    /// Everything at or below this position is durable downstream. The checkpoint trails it.
    pub fn applied_through(&self) -> binlog_types::CommitTs {
        self.context.applied_through()
    }

    /// An operator-facing description of what the drainer is waiting for.
    pub fn waits_for(&self) -> String {
        self.context.waits_for()
    }

    /// Replicates until `shutdown`, until an operator pauses or closes the drainer, or until
    /// something fails. Then applies the events that are already fetched, saves the checkpoint, and
    /// writes the drainer's new state to the registry.
    ///
    /// # Errors
    /// The first failure.
    pub async fn run_until(self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        self.run_and_stop(shutdown).await.0
    }

    pub(crate) async fn run_and_stop(
        mut self,
        shutdown: impl Future<Output = ()>,
    ) -> (Result<(), Error>, StopCause) {
        let mut state_changes = self.context.node.state_changes();
        let is_stopping =
            |state: &NodeState| matches!(state, NodeState::Pausing | NodeState::Closing);
        let failed_task = tokio::select! {
            () = shutdown => {
                let _ = self.context.node.request(Action::Pause);
                None
            }
            _ = state_changes.wait_for(is_stopping) => None,
            task = self.tasks.wait_for_failure() => Some(task),
        };
        if failed_task == Some(NAME_LEASE) {
            return (self.stop_at_once().await, StopCause::Failure);
        }
        if let Some(error) = self.tasks.error() {
            let kind = match error {
                Error::StreamFailed(_) => "pull",
                Error::ApplyFailed { .. } => "sink",
                _ => "other",
            };
            self.context.metrics.errors.with_label_values(&[kind]).inc();
            tracing::error!(%error, "the drainer must stop because of an error");
        }
        let cause = if failed_task.is_some() { StopCause::Failure } else { StopCause::Request };
        (self.stop().await, cause)
    }

    /// Stops after the loss of the name lease. Another drainer may now be writing to the
    /// downstream, so this one stops as in a crash, without any further writes.
    async fn stop_at_once(&mut self) -> Result<(), Error> {
        let stops = |error: &Error| tracing::error!(%error, "the drainer stops at once");
        self.tasks.finish().await.inspect_err(stops)
    }

    /// Stops in this order: fetching ends, fetched events are applied and the checkpoint is saved,
    /// the registry is updated, and the port closes.
    async fn stop(mut self) -> Result<(), Error> {
        self.context.stop.cancel();
        // A slow downstream can delay the last writes for longer than the lease lasts.
        let lease_ended = self.claims.lease_ended.clone();
        if lease_ended.run_until_cancelled(Box::pin(self.finish_writing())).await.is_none() {
            self.tasks.join(NAME_LEASE, CLOSE_TIMEOUT).await;
            return self.stop_at_once().await;
        }
        self.tasks.abort(DISCOVERY);
        self.claims.release_name.cancel();
        self.tasks.join(NAME_LEASE, CLOSE_TIMEOUT).await;
        self.stop_serving.cancel();
        self.tasks.join(SERVE, CLOSE_TIMEOUT).await;
        tracing::info!(
            state = %self.context.node.state(),
            checkpoint = %self.context.checkpoint(),
            "drainer has stopped"
        );
        self.tasks.finish().await
    }

    /// The steps of [`Self::stop`] that write to the downstream or the registry, and therefore need
    /// the name lease. Dropping the future aborts the task that it is waiting for.
    async fn finish_writing(&mut self) {
        if let Err(error) = registrar::publish(&self.context).await {
            tracing::warn!(%error, "cannot write to the registry that this drainer is stopping");
        }
        // The stop signal makes this task return `Ok`, so any error happened before the signal.
        self.tasks.join(FETCH, Duration::MAX).await;
        if !self.tasks.join(APPLY, STOP_SUBMIT_TIMEOUT + APPLY_GRACE).await {
            tracing::warn!(
                "stopping before the downstream has applied all fetched binlogs; the next start \
                 continues from the checkpoint"
            );
        }
        // Abort replica maintenance only after the apply task, which waits for a running swap to
        // finish.
        self.tasks.abort(UPKEEP);
        // Wait for the heartbeat task first: an in-flight heartbeat could overwrite the final
        // registry entry.
        self.tasks.join(HEARTBEAT, CLOSE_TIMEOUT).await;
        let finish =
            self.context.node.finish(self.context.kept_position(), self.context.approximate_now());
        // If PD does not respond, the hold on TiKV's GC expires by itself.
        let release = timeout(CLOSE_TIMEOUT, replica_sync_context::release_gc(&self.context));
        let (finished, _) = tokio::join!(timeout(CLOSE_TIMEOUT, finish), release);
        if finished.is_err() {
            tracing::error!(
                "the registry does not answer, so it does not show that this drainer has stopped; \
                 binlogctl shows its old state"
            );
        }
        self.tasks.join(ACTION_LOG, CLOSE_TIMEOUT).await;
    }
}

impl Drop for Drainer {
    fn drop(&mut self) {
        self.context.stop.cancel();
        self.claims.release_name.cancel();
        self.stop_serving.cancel();
    }
}

async fn push_metrics(
    context: Arc<Context>,
    address: String,
    interval: Duration,
    stop: CancellationToken,
) {
    let reported = Arc::clone(&context);
    let gather = move || report::metrics_text(&reported);
    let push = binlog_cli::push_metrics(&address, context.node.id().as_str(), interval, gather);
    stop.run_until_cancelled(push).await;
}

/// Locks the data directory, and the directory of the binlog files or the relay log if it is a
/// different one.
fn lock_directories(settings: &Settings) -> Result<Vec<DirLock>, Error> {
    let mut locks = vec![DirLock::take(&settings.data_dir)?];
    if let Output::Files(files) = &settings.destination
        && files.upload.is_none()
        && files.dir.canonicalize().ok() != settings.data_dir.canonicalize().ok()
    {
        locks.push(DirLock::take(&files.dir)?);
    }
    if let Some(relay) = &settings.relay
        && relay.dir.canonicalize().ok() != settings.data_dir.canonicalize().ok()
    {
        locks.push(DirLock::take(&relay.dir)?);
    }
    Ok(locks)
}

async fn listen(addr: &HostPort) -> Result<(TcpListener, SocketAddr), Error> {
    // An empty host means every address, as in Go programs.
    let text = if addr.host.is_empty() { format!("0.0.0.0{addr}") } else { addr.to_string() };
    let listen_error = |source| Error::Listen { addr: text.clone(), source };
    let listener = TcpListener::bind(&text).await.map_err(listen_error)?;
    let addr = listener.local_addr().map_err(listen_error)?;
    Ok((listener, addr))
}

/// Recovers the downstream from the relay log. Returns the reason why the drainer exits.
async fn recover(settings: &Settings) -> Error {
    tracing::warn!(pd_urls = ?settings.pd_urls, waited = ?SOURCE_TIMEOUT, "the upstream cluster is \
        gone: PD does not answer. Bringing the downstream to a consistent point from the relay \
        log");
    let (Output::Database(destination), Some(relay)) = (&settings.destination, &settings.relay)
    else {
        return Error::Config("only a database can have a relay log".to_owned());
    };
    match relay::recover(settings, destination, &relay.dir).await {
        Ok(commit_ts) => Error::Recovered { commit_ts },
        Err(error) => Error::NotRecovered(Box::new(error)),
    }
}
