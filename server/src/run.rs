//! Starts and stops a pump. All steps are here, in order, and `tasks` has its background tasks.

mod backdated_renames;
mod joining;
mod store_opening;
mod tasks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use binlog_cli::{Supervisor, stop_on};
use binlog_cluster::{Action, LeaseHolder, NodeKind, NodeState, RunningNode};
use binlog_storage::Options;
use binlog_types::{ClusterId, NodeId, SystemClock};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use self::joining::{take_over_name, time_source};
use self::store_opening::open_store_for_source;
use crate::context::{
    CallCounts, Context, DiskSpace, GcTrigger, Samples, SchemaNotifier, SharedContext,
};
use crate::data_dir::DataDir;
use crate::error::{Error, FIRST_TSO_ACTION, REGISTER_ACTION};
use crate::membership::cluster_access::connect_to_cluster;
use crate::membership::drain_status::{DrainControl, DrainResult};
use crate::membership::registry_copy::RegistryCopy;
use crate::membership::{drain, oracle, registrar, selections};
use crate::reporting::metrics::Metrics;
use crate::retention::archive::control::ArchiveControl;
use crate::retention::archive::uploads;
use crate::retention::run_time::RunTime;
use crate::retention::saving;
use crate::serving::budget::Budget;
use crate::serving::serve;
use crate::serving::sockets::{bind, listen_on_socket};
use crate::settings::config::Config;
use crate::writing::capture;
use crate::writing::resolver::outcome_client::OutcomeClient;
use crate::writing::watermark::WatermarkNotifier;

/// The grace period for in-flight requests at shutdown.
const OPEN_REQUESTS_TIMEOUT: Duration = Duration::from_secs(10);
/// The memory budget for requests that are not stored yet. It is much larger than a batch of the
/// store.
const REQUEST_BUDGET_BYTES: u64 = 256 << 20;
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(2);
/// The listen backlog.
const MAX_UNACCEPTED_CONNECTIONS: u32 = 1024;
const BACKGROUND_TASKS_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a pump until `shutdown` ends, or until an operator pauses or closes it.
///
/// # Errors
/// When the pump cannot start, or does not stop cleanly.
pub async fn run(config: Config, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
    let stop = &CancellationToken::new();
    let run = async {
        match start_unless_shutdown(config, stop).await {
            Ok(pump) => pump.run(stop).await,
            Err(Error::Interrupted) => Ok(()),
            Err(error) => Err(error),
        }
    };
    stop_on(shutdown, stop, run).await
}

/// A running pump.
#[derive(Debug)]
pub struct Pump {
    context: SharedContext,
    addr: SocketAddr,
    tasks: Supervisor<Error>,
    _close_on_drop: CloseOnDrop,
    /// Keeps the data directory locked until the pump has stopped.
    data_dir: DataDir,
    /// The configuration with which the pump restarts after a full disk.
    config: Config,
}

/// Closes the store if a running pump is dropped. Otherwise the pump's last thread would close it
/// at some later point, and RocksDB aborts a process that exits in the meantime.
#[derive(Debug)]
struct CloseOnDrop(SharedContext);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.stop.cancel();
        // The error repeats a failed write, which the store has already logged.
        let _ = self.0.store.close();
    }
}

#[derive(PartialEq)]
enum AfterServing {
    Stop,
    Restart,
}

/// Starts a pump. When this returns, the pump is online.
///
/// # Errors
/// When the pump cannot start. Nothing is left running.
pub async fn start(config: Config) -> Result<Pump, Error> {
    start_unless_shutdown(config, &CancellationToken::new()).await
}

/// Starts a pump. Returns [`Error::Interrupted`] if `shutdown` is canceled while the start waits
/// for PD or for drainers.
async fn start_unless_shutdown(
    config: Config,
    shutdown: &CancellationToken,
) -> Result<Pump, Error> {
    let mut settings = config.to_settings()?;
    let clock = SystemClock::handle();
    let data_dir = DataDir::lock(&settings.data_dir)?;
    let (tcp_socket, addr) = bind(&settings).await?;
    if settings.addr.port == 0 {
        settings.addr.port = addr.port();
    }
    if settings.advertise_addr.port == 0 {
        settings.advertise_addr.port = addr.port();
    }
    let node_id = data_dir.node_id(settings.node_id.as_ref(), &settings.addr)?;
    let cluster_access = tokio::select! {
        access = connect_to_cluster(&settings) => access?,
        () = shutdown.cancelled() => return Err(Error::Interrupted),
    };
    let metrics = Metrics::new().map_err(metrics_error)?;
    metrics.runtime.add_runtime(Handle::current());
    let mut options = Options::new(cluster_access.cluster, node_id.clone(), clock.clone());
    options.tuning.observer = metrics.batch_observer();
    let store = tokio::select! {
        store = open_store_for_source(&data_dir, &settings, options, &cluster_access) => store?,
        () = shutdown.cancelled() => return Err(Error::Interrupted),
    };
    let stop = CancellationToken::new();
    let time = time_source(&cluster_access, &store, &node_id, &settings, &clock, stop.clone())?;
    let now = tokio::select! {
        now = time.now() => now.map_err(|e| match e {
            oracle::OracleError::Remote(cause) => Error::cluster(FIRST_TSO_ACTION)(cause),
            other => Error::Config(format!("{FIRST_TSO_ACTION}: {other}")),
        })?,
        () = shutdown.cancelled() => return Err(Error::Interrupted),
    };
    let (history, first_connection) = tokio::select! {
        opened = uploads::open(&store, &data_dir, &settings, now.into()) => opened?,
        () = shutdown.cancelled() => return Err(Error::Interrupted),
    };
    let holder = LeaseHolder {
        node_id,
        host: settings.advertise_addr.to_string(),
        owner: store.uuid().to_string(),
        incarnation: store.incarnation(),
    };
    let node = RunningNode::new(
        cluster_access.registry.clone(),
        NodeKind::Pump,
        holder,
        NodeState::Offline,
    )
    .with_capture(settings.capture.is_some(), selections::label(&settings.captured_tables));
    let lease = tokio::select! {
        lease = node.claim_name(settings.heartbeat_interval, now) => {
            lease.map_err(Error::cluster(REGISTER_ACTION))?
        }
        () = shutdown.cancelled() => return Err(Error::Interrupted),
    };
    match take_over_name(&cluster_access, &data_dir, &store, settings.accepted_loss, now).await {
        Ok(previous_state) => node.set_state(previous_state),
        Err(error) => {
            // If drainers still need binlogs from the previous pump with this node ID, that pump
            // has to run again, so release the lease.
            let _ = lease.release().await;
            return Err(error);
        }
    }
    let captured_tables =
        capture::tables::save(&settings, &store, &node, &cluster_access.registry, now.into())
            .await?;
    let run_time = RunTime::open(&store, clock.monotonic())
        .map_err(Error::store("read the store's metadata"))?;
    let registry_copy = RegistryCopy::open(cluster_access.registry.clone(), store.clone())
        .map_err(Error::store("read the store's metadata"))?;
    let budget = Budget::new(REQUEST_BUDGET_BYTES);
    metrics.register_store(store.clone(), budget.clone()).map_err(metrics_error)?;
    let context = Arc::new(Context {
        cluster: cluster_access.cluster,
        is_embedded: cluster_access.embedded.is_some(),
        node,
        registry: cluster_access.registry,
        registry_copy,
        time,
        outcomes: cluster_access
            .pd
            .clone()
            .map(|pd| OutcomeClient::new(pd, settings.rollback_after)),
        run_time: Mutex::new(run_time),
        watermark: WatermarkNotifier::new(&store),
        timestamp_request: Arc::default(),
        schema: SchemaNotifier::new(&store, clock.clone()),
        schema_outline: Default::default(),
        captured_tables,
        other_captures: Mutex::default(),
        capture_problem: Mutex::default(),
        last_undecodable: Mutex::default(),
        metrics,
        samples: Samples::default(),
        disk: DiskSpace::new(settings.min_free_bytes),
        gc: GcTrigger::default(),
        drain: DrainControl::default(),
        counts: CallCounts::default(),
        budget,
        registration_ts: AtomicU64::new(0),
        known_pumps_lock: Arc::default(),
        stop,
        clock,
        store,
        history,
        archive: ArchiveControl::default(),
        saving: Mutex::default(),
        settings,
    });
    saving::open(&context).await;
    // Listen only once the pump can serve requests. Until then, connections are refused, so TiDB
    // fails over to another pump instead of waiting.
    let listener = tcp_socket
        .listen(MAX_UNACCEPTED_CONNECTIONS)
        .map_err(|cause| Error::Listen { addr: context.settings.addr.to_string(), cause })?;
    let unix_listener = context.settings.socket.as_deref().map(listen_on_socket).transpose()?;
    let mut tasks = Supervisor::new(Error::TaskCrashed);
    serve::start(&context, &mut tasks, listener, unix_listener)?;
    let mut pump = Pump {
        context: context.clone(),
        addr,
        tasks,
        _close_on_drop: CloseOnDrop(context.clone()),
        data_dir,
        config,
    };
    let (pd, embedded) = (cluster_access.pd, cluster_access.embedded);
    let went_online = tokio::select! {
        result = tasks::go_online(&context, &mut pump.tasks, lease, now, pd, embedded) => result,
        () = shutdown.cancelled() => Err(Error::Interrupted),
    };
    if let Err(error) = went_online {
        pump.stop().await?;
        return Err(error);
    }
    if let Some(connection) = first_connection {
        pump.tasks.spawn_finite("archiver", uploads::run(context.clone(), connection));
    }
    tracing::info!(
        node_id = %context.node.id(), %addr, cluster = %context.cluster,
        "pump is online"
    );
    Ok(pump)
}

fn metrics_error(error: prometheus::Error) -> Error {
    Error::Config(format!("cannot create the metrics: {error}"))
}

impl Pump {
    /// The address on which the pump listens.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// The node's name.
    pub fn node_id(&self) -> &NodeId {
        self.context.node.id()
    }

    /// The id of the pump's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.context.cluster
    }

    /// Serves until `shutdown` completes or an operator pauses or closes the pump, and then stops
    /// it.
    ///
    /// If a write fails because the disk is full, the pump restarts once space is available.
    ///
    /// # Errors
    /// When the store cannot be closed cleanly, or the pump cannot restart.
    pub async fn run_until(self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        let stop = &CancellationToken::new();
        stop_on(shutdown, stop, self.run(stop)).await
    }

    async fn run(mut self, shutdown: &CancellationToken) -> Result<(), Error> {
        while self.supervise(shutdown).await == AfterServing::Restart {
            tracing::warn!("the disk has room again; the pump restarts to accept writes");
            let config = self.config.clone();
            // Ignore the error: it repeats the failed write, which the store has already logged.
            let _ = self.stop().await;
            self = match start_unless_shutdown(config, shutdown).await {
                Err(Error::Interrupted) => return Ok(()),
                started => started?,
            };
        }
        self.stop().await
    }

    /// Serves until the pump must stop, which a failed task also causes.
    async fn supervise(&mut self, shutdown: &CancellationToken) -> AfterServing {
        tokio::select! {
            after = Self::serve(&self.context, shutdown) => after,
            task = self.tasks.wait_for_failure() => {
                tracing::error!(task, "a task has crashed; the pump stops as paused");
                self.context.node.set_state(NodeState::Pausing);
                AfterServing::Stop
            }
        }
    }

    async fn serve(context: &SharedContext, shutdown: &CancellationToken) -> AfterServing {
        let mut state_changes = context.node.state_changes();
        tokio::select! {
            () = shutdown.cancelled() => {
                tracing::info!("got a signal to stop");
                // The request fails if an operator has already paused or closed the pump.
                let _ = context.node.request(Action::Pause);
            }
            () = context.disk.has_room_again.cancelled() => {
                if context.node.request(Action::Pause).is_ok() {
                    return AfterServing::Restart;
                }
            }
            _ = state_changes.wait_for(|state| {
                matches!(state, NodeState::Pausing | NodeState::Closing)
            }) => {}
        }
        if context.node.state() == NodeState::Closing {
            tokio::select! {
                result = drain::wait_until_drained(context) => match result {
                    DrainResult::Complete => {}
                    DrainResult::Forced(waiting) => {
                        tracing::error!(?waiting, "an operator took the pump offline before every \
                            drainer had read all binlogs; the drainers in `waiting` lose the rest, \
                            and unresolved transactions are lost");
                    }
                    DrainResult::TimedOut(waiting) => {
                        tracing::warn!(?waiting, "drain-timeout is over before every drainer has \
                            read all binlogs; the pump stops as paused, and keeps them");
                        context.node.set_state(NodeState::Pausing);
                    }
                },
                () = shutdown.cancelled() => {
                    tracing::warn!("a signal stopped the pump before every drainer had read all \
                                    binlogs; the pump stops as paused, and keeps them");
                    context.node.set_state(NodeState::Pausing);
                }
            }
        }
        AfterServing::Stop
    }

    /// Stops the pump in this order: publish the new state, end the streams, finish in-flight
    /// requests, stop the background tasks, publish the final state, close the store.
    async fn stop(mut self) -> Result<(), Error> {
        let context = self.context;
        // TiDB switches to another pump as soon as it sees the new state, so publish it while this
        // pump is still serving.
        if context.registration_ts().raw() > 0 {
            let publishing = registrar::publish(&context, context.store.watermark().ts());
            if !matches!(tokio::time::timeout(PUBLISH_TIMEOUT, publishing).await, Ok(Ok(_))) {
                tracing::warn!(
                    "cannot write to the registry that this pump is stopping; TiDB may still send \
                     binlogs to it"
                );
            }
        }
        context.stop.cancel();
        if !self.tasks.join(serve::THREAD_TASK, OPEN_REQUESTS_TIMEOUT).await {
            tracing::warn!("some requests were still open after {OPEN_REQUESTS_TIMEOUT:?}");
        }
        self.tasks.join_all(BACKGROUND_TASKS_TIMEOUT).await;
        let registered = context.registration_ts().raw() > 0;
        if registered {
            // If the oracle does not answer, use the watermark: the pump ran at least until then.
            let watermark = || context.store.watermark().ts();
            let stop_time = context.time.now_while_stopping().await.unwrap_or_else(watermark);
            context.node.finish(context.store.watermark(), stop_time).await;
        }
        context.time.stop_oracle();
        if let Some(socket) = &context.settings.socket {
            // If this fails, the next start replaces the socket.
            let _ = std::fs::remove_file(socket);
        }
        let store = context.store.clone();
        match tokio::task::spawn_blocking(move || store.close()).await {
            Ok(result) => result.map_err(Error::store("close the store"))?,
            Err(panic) => {
                return Err(Error::system("close the store")(std::io::Error::other(panic)));
            }
        }
        if context.node.state() == NodeState::Offline {
            self.data_dir.unblock_original()?;
        }
        tracing::info!(state = ?context.node.state(), "pump has stopped");
        self.tasks.finish().await
    }
}
