//! Sets a service safe point at PD, so that TiKV's GC does not delete outcomes that this pump still
//! needs.

use std::time::Duration;

use binlog_cluster::PdClient;
use binlog_types::Ts;

use crate::context::SharedContext;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const TTL: Duration = Duration::from_secs(300);
const RENEW_INTERVAL: Duration = Duration::from_secs(60);
/// The age at which a prewrite needs the safe point. Younger prewrites are resolved long before
/// TiKV's GC could reach them.
const MIN_PREWRITE_AGE: Duration = Duration::from_secs(10);
/// How many unresolved prewrites each check looks at. The oldest ones come first.
const MAX_UNRESOLVED: usize = 1000;

/// Keeps the service safe point below the oldest unresolved prewrite, until the pump stops. After
/// the pump stops, the safe point expires within five minutes.
pub(crate) async fn run(context: SharedContext, pd: PdClient) {
    let service = format!("tidb-binlog-{}", context.node.id());
    // When the safe point was last set. None: PD has none.
    let mut set_at: Option<Duration> = None;
    loop {
        tokio::select! {
            () = context.stop.cancelled() => return,
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
        let unresolved = context.store.unresolved(MAX_UNRESOLVED);
        let now = context.clock.monotonic();
        // TiKV cannot be asked about a prewrite without a key.
        let candidates = unresolved
            .iter()
            .filter(|prewrite| prewrite.age >= MIN_PREWRITE_AGE && prewrite.has_key);
        let oldest = candidates.map(|prewrite| prewrite.start_ts).min();
        let (ttl, safe_point) = match (oldest, set_at) {
            (None, None) => continue,
            (Some(_), Some(set_at)) if now.saturating_sub(set_at) < RENEW_INTERVAL => continue,
            (Some(oldest), _) => (TTL, oldest.ts().prev()),
            (None, Some(_)) => (Duration::ZERO, Ts::ZERO),
        };
        let updated = tokio::select! {
            () = context.stop.cancelled() => return,
            updated = pd.update_service_safe_point(&service, ttl, safe_point) => updated,
        };
        match updated {
            Ok(granted) => {
                if !ttl.is_zero() && granted > safe_point {
                    // The resolver asks for each outcome, and records a gap if it is lost.
                    tracing::warn!(wanted = %safe_point, %granted, "TiKV may already have deleted \
                        the outcome of unresolved transactions; those become gaps");
                }
                set_at = oldest.map(|_| now);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot set the service safe point at PD; TiKV may delete \
                    outcomes that this pump still needs")
            }
        }
    }
}
