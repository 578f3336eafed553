//! Starts the pump's background tasks. If one of them fails, the pump stops.

use binlog_cli::Supervisor;
use binlog_cluster::{EmbeddedCluster, NameLease, PdClient};
use binlog_types::Ts;

use crate::context::SharedContext;
use crate::error::Error;
use crate::membership::{imports, known_pumps, registrar};
use crate::reporting::{accidents, report, status_log};
use crate::retention::{disk_monitor, gc, hold, saving};
use crate::serving::grpc::schema::keep_outline_current;
use crate::settings::checked::MetricsPush;
use crate::writing::{capture, indexer, resolver, schema_follower, timestamps};

/// Registers the pump as online, and starts the tasks that it needs before and after that.
pub(super) async fn go_online(
    context: &SharedContext,
    tasks: &mut Supervisor<Error>,
    lease: NameLease,
    now: Ts,
    pd: Option<PdClient>,
    embedded: Option<EmbeddedCluster>,
) -> Result<(), Error> {
    tasks.spawn("name lease", registrar::hold_name(context.clone(), lease));
    tasks.spawn("report", report::run(context.clone()));
    // Start this before `register`, which may wait until every drainer is notified. Meanwhile, the
    // drainers that already know this pump wait for its watermark to advance.
    tasks.spawn("timestamps", timestamps::run(context.clone()));
    if let (Some(settings), Some(pd)) = (context.settings.capture, pd.clone()) {
        let context = context.clone();
        tasks.spawn_blocking("capture", move || capture::run(context, pd, settings));
    }
    registrar::register(context, now).await?;

    tasks.spawn_finite("notify drainers", registrar::notify_online(context.clone()));
    if let Some(cluster) = embedded {
        tasks.spawn("oracle takeover", timestamps::take_over_oracle(context.clone(), cluster));
    }
    tasks.spawn("registry copy", context.registry_copy.clone().keep_saved(context.stop.clone()));
    tasks.spawn("status log", status_log::run(context.clone()));
    tasks.spawn("heartbeat", registrar::heartbeat(context.clone(), now));
    tasks.spawn_finite("imports", imports::run(context.clone(), now));
    tasks.spawn("disk monitor", disk_monitor::run(context.clone()));
    tasks.spawn("gc", gc::run(context.clone()));
    if context.settings.builds_index {
        // These two and the saver restart themselves after a panic, and log if they cannot run.
        tasks.spawn_finite("indexer", indexer::run(context.clone()));
        tasks.spawn_finite("watcher", accidents::run(context.clone()));
    }
    tasks.spawn_finite("saver", saving::run(context.clone()));
    tasks.spawn("schema outline", keep_outline_current(context.clone()));
    tasks.spawn("hold", hold::run(context.clone()));
    tasks.spawn("known pumps", known_pumps::run(context.clone()));
    if let Some(push) = context.settings.metrics_push.clone() {
        tasks.spawn("metrics push", push_metrics(context.clone(), push));
    }
    if context.settings.capture.is_none()
        && let Some(pd) = pd
    {
        tasks.spawn("resolver", resolver::run(context.clone()));
        tasks.spawn("safe point", resolver::service_safe_point::run(context.clone(), pd.clone()));
        // A cluster can have tens of thousands of schema versions. Reading them must not block the
        // thread that accepts connections.
        let context = context.clone();
        tasks.spawn_blocking("schema follower", move || schema_follower::run(context, pd));
    }
    Ok(())
}

async fn push_metrics(context: SharedContext, MetricsPush { address, interval }: MetricsPush) {
    let reported = context.clone();
    let gather = move || report::metrics_text(&reported).unwrap_or_else(|e| format!("# {e}\n"));
    let push = binlog_cli::push_metrics(&address, context.node.id().as_str(), interval, gather);
    context.stop.run_until_cancelled(push).await;
}
