//! A running drainer: starting, replicating and stopping.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use binlog_cli::tls::Handshake;
use binlog_cli::{HostPort, hostname};
use binlog_cluster::{Action, NodeState};
use binlog_fs::DirLock;
use binlog_types::{NodeId, SystemClock};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinError, JoinHandle};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::cluster::{Cluster, SOURCE_TIMEOUT};
use crate::context::{Context, Requests};
use crate::membership::{action_log, pump_discovery, registrar};
use crate::metrics::Metrics;
use crate::reader_state::ReaderStateFile;
use crate::replication::apply::Applier;
use crate::replication::opening::{OpenSink, open_sink};
use crate::replication::{fetch, halt};
use crate::serving::{listener, report};
use crate::settings::checked::Settings;
use crate::settings::destination::Output;
use crate::{Config, Error, mysql_port, relay, upkeep_context};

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

/// A running drainer. Dropping it without [`Drainer::run_until`] has the effect of a crash.
#[derive(Debug)]
pub struct Drainer {
    context: Arc<Context>,
    addr: SocketAddr,
    fetching: TaskHandle,
    applying: TaskHandle,
    heartbeat: TaskHandle,
    serving: TaskHandle,
    upkeep: TaskHandle,
    discovery: JoinHandle<()>,
    action_log: JoinHandle<()>,
    stop_serving: CancellationToken,
    claims: Claims,
}

/// The locks that keep other processes from doing the same work.
#[derive(Debug)]
struct Claims {
    /// Renews the lease on the drainer's name.
    name_renewal: TaskHandle,
    /// Canceled once the drainer has stopped writing, after which another process may take the
    /// lease.
    release_name: CancellationToken,
    /// Held until the drainer has stopped.
    _directories: Vec<DirLock>,
}

/// Why a drainer began to stop. It may also fail while it stops.
pub(crate) enum StopCause {
    /// A signal, or an operator.
    Request,
    Failure,
}

type TaskHandle = JoinHandle<Result<(), Error>>;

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
        let name_renewal = tokio::spawn(registrar::hold_name(release_name.clone(), lease));
        let claims = Claims { name_renewal, release_name, _directories: directories };
        // Read the checkpoint only after acquiring the name lease. Until then, another drainer with
        // this node ID may change it.
        let opened = match open_sink(&context).await {
            Ok(opened) => opened,
            Err(error) => {
                claims.release_name.cancel();
                let _ = timeout(CLOSE_TIMEOUT, claims.name_renewal).await;
                return Err(error);
            }
        };
        tracing::info!(
            node_id = %context.node.id(),
            %addr,
            cluster = %context.cluster.id,
            downstream = ?context.settings.destination,
            checkpoint = ?opened.checkpoint,
            "drainer starts"
        );
        if let Some((listener, server)) = mysql_server {
            tokio::spawn(
                context
                    .stop
                    .clone()
                    .run_until_cancelled_owned(binlog_mysql_server::run(server, listener)),
            );
        }
        let listener = listener::Listener { listener, handshake };
        Ok(Self::spawn(context, addr, listener, requests, opened, claims))
    }

    fn spawn(
        context: Arc<Context>,
        addr: SocketAddr,
        listener: listener::Listener,
        requests: Requests,
        OpenSink { sink, checkpoint, relay, upkeep }: OpenSink,
        claims: Claims,
    ) -> Self {
        let (members, new_members) = mpsc::channel(1);
        let (batches, fetched_batches) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (start_sender, start_receiver) = mpsc::channel(1);
        let stop_serving = CancellationToken::new();
        if let Some((address, interval)) = context.settings.metrics_push.clone() {
            let context = Arc::clone(&context);
            let stop = stop_serving.clone();
            tokio::spawn(async move {
                let gather_context = Arc::clone(&context);
                let gather = move || report::metrics_text(&gather_context);
                let push = binlog_cli::push_metrics(
                    &address,
                    context.node.id().as_str(),
                    interval,
                    gather,
                );
                stop.run_until_cancelled(push).await;
            });
        }
        tokio::spawn(report::run(Arc::clone(&context)));
        let applier = Applier::new(Arc::clone(&context), sink, relay, checkpoint, start_receiver);
        let applying = applier.run(fetched_batches, requests.pauses, STOP_SUBMIT_TIMEOUT);
        let (halts, stream_halt) = oneshot::channel();
        Drainer {
            addr,
            serving: tokio::spawn(listener::run(
                Arc::clone(&context),
                listener,
                stop_serving.clone(),
            )),
            discovery: tokio::spawn(pump_discovery::run(
                Arc::clone(&context),
                requests.discovery,
                members,
            )),
            fetching: tokio::spawn(fetch::run(
                Arc::clone(&context),
                checkpoint,
                new_members,
                start_sender,
                batches,
                halts,
            )),
            applying: tokio::spawn(halt::after(Arc::clone(&context), applying, stream_halt)),
            upkeep: match upkeep {
                Some(upkeep) => tokio::spawn(async { Ok(upkeep.run().await?) }),
                None => tokio::spawn(std::future::pending()),
            },
            heartbeat: tokio::spawn(registrar::heartbeat(Arc::clone(&context))),
            action_log: tokio::spawn(action_log::run(Arc::clone(&context))),
            context,
            stop_serving,
            claims,
        }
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
        let mut failure = None;
        let mut cause = StopCause::Failure;
        let mut fetching_ended = false;
        let mut applying_ended = false;
        let is_stopping =
            |state: &NodeState| matches!(state, NodeState::Pausing | NodeState::Closing);
        tokio::select! {
            () = shutdown => {
                cause = StopCause::Request;
                let _ = self.context.node.request(Action::Pause);
            }
            _ = state_changes.wait_for(is_stopping) => cause = StopCause::Request,
            end = &mut self.fetching => {
                fetching_ended = true;
                failure = task_error("fetch", end);
            }
            end = &mut self.applying => {
                applying_ended = true;
                failure = task_error("apply", end);
            }
            end = &mut self.heartbeat => failure = task_error("heartbeat", end),
            end = &mut self.upkeep => failure = task_error("upkeep", end),
            end = &mut self.serving => failure = task_error("serve", end),
            end = &mut self.claims.name_renewal => {
                // Another drainer may now be writing to the downstream, so stop immediately, as in
                // a crash, without any further writes.
                let error =
                    task_error("name lease", end).unwrap_or(Error::TaskPanicked("name lease"));
                tracing::error!(%error, "the drainer stops at once");
                return (Err(error), StopCause::Failure);
            }
        }
        if let Some(error) = &failure {
            let kind = match error {
                Error::StreamFailed(_) => "pull",
                Error::ApplyFailed { .. } => "sink",
                _ => "other",
            };
            self.context.metrics.errors.with_label_values(&[kind]).inc();
            tracing::error!(%error, "the drainer must stop because of an error");
        }
        let stop_result = self.stop(fetching_ended, applying_ended).await;
        (failure.map_or(stop_result, Err), cause)
    }

    /// Stops in this order: fetching ends, fetched events are applied and the checkpoint is saved,
    /// the registry is updated, and the port closes.
    async fn stop(mut self, fetching_ended: bool, applying_ended: bool) -> Result<(), Error> {
        self.context.stop.cancel();
        if let Err(error) = registrar::publish(&self.context).await {
            tracing::warn!(%error, "cannot write to the registry that this drainer is stopping");
        }
        let mut result = Ok(());
        if !fetching_ended {
            // The stop signal makes the task return `Ok`, so any error happened before the signal.
            result = (&mut self.fetching).await.unwrap_or(Ok(()));
        }
        if !applying_ended {
            match timeout(STOP_SUBMIT_TIMEOUT + APPLY_GRACE, &mut self.applying).await {
                Ok(end) => result = result.and(task_error("apply", end).map_or(Ok(()), Err)),
                Err(_) => {
                    tracing::warn!(
                        "stopping before the destination has applied all fetched binlogs; the next \
                         start continues from the checkpoint"
                    );
                    self.applying.abort();
                }
            }
        }
        // Abort replica maintenance only after the apply task, which waits for a running swap to
        // finish.
        self.upkeep.abort();
        // Wait for the heartbeat task first: an in-flight heartbeat could overwrite the final
        // registry entry.
        if !self.heartbeat.is_finished()
            && timeout(CLOSE_TIMEOUT, &mut self.heartbeat).await.is_err()
        {
            self.heartbeat.abort();
        }
        let finish =
            self.context.node.finish(self.context.kept_position(), self.context.approximate_now());
        // If PD does not respond, the hold on TiKV's GC expires by itself.
        let release = timeout(CLOSE_TIMEOUT, upkeep_context::release_gc(&self.context));
        let (finished, _) = tokio::join!(timeout(CLOSE_TIMEOUT, finish), release);
        if finished.is_err() {
            tracing::error!(
                "the registry does not answer, so it does not show that this drainer has stopped; \
                 binlogctl shows its old state"
            );
        }
        if timeout(CLOSE_TIMEOUT, &mut self.action_log).await.is_err() {
            self.action_log.abort();
        }
        self.discovery.abort();
        self.claims.release_name.cancel();
        if timeout(CLOSE_TIMEOUT, &mut self.claims.name_renewal).await.is_err() {
            self.claims.name_renewal.abort();
        }
        self.stop_serving.cancel();
        if !self.serving.is_finished() && timeout(CLOSE_TIMEOUT, &mut self.serving).await.is_err() {
            self.serving.abort();
        }
        tracing::info!(
            state = %self.context.node.state(),
            checkpoint = %self.context.checkpoint(),
            "drainer has stopped"
        );
        result
    }
}

impl Drop for Drainer {
    fn drop(&mut self) {
        self.context.stop.cancel();
        self.claims.release_name.cancel();
        self.stop_serving.cancel();
        for task in [&self.fetching, &self.applying, &self.heartbeat, &self.serving, &self.upkeep] {
            task.abort();
        }
        self.discovery.abort();
        self.action_log.abort();
    }
}

/// The error with which a task ended. None if it ended without one.
fn task_error(name: &'static str, result: Result<Result<(), Error>, JoinError>) -> Option<Error> {
    match result {
        Ok(result) => result.err(),
        Err(_) => Some(Error::TaskPanicked(name)),
    }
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
    tracing::warn!(pd_urls = ?settings.pd_urls, waited = ?SOURCE_TIMEOUT, "the source cluster is \
        gone: PD does not answer. Bringing the destination to a consistent point from the relay \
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
