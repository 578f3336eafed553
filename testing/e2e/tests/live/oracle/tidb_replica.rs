//! The oracle's TiDB destination.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use binlog_testkit::BalancerFault::{Delay, Move, Silence};
use binlog_testkit::{LoneTidb, SqlClient, wait_until};

use crate::two_servers::TwoServers;

/// The `read-timeout` of a drainer behind the balancer.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) enum TidbReplica {
    Lone(LoneTidb),
    Balanced(TwoServers),
}

impl TidbReplica {
    pub(super) fn client(&self) -> SqlClient {
        match self {
            TidbReplica::Lone(tidb) => tidb.client,
            TidbReplica::Balanced(servers) => servers.balancer.client,
        }
    }

    pub(super) fn read_timeout(&self) -> Duration {
        match self {
            TidbReplica::Lone(_) => Duration::from_secs(60),
            TidbReplica::Balanced(_) => READ_TIMEOUT,
        }
    }

    /// Runs `work`, while a balancer lets its faults happen to the drainer's writes in turn.
    pub(super) fn with_faults<T>(&self, work: impl FnOnce() -> T) -> T {
        let TidbReplica::Balanced(TwoServers { balancer, .. }) = self else { return work() };
        let is_done = AtomicBool::new(false);
        std::thread::scope(|threads| {
            threads.spawn(|| {
                for fault in [Move, Delay(3 * READ_TIMEOUT), Move, Silence].into_iter().cycle() {
                    balancer.plan(fault, " INTO `");
                    if wait_until(READ_TIMEOUT, || is_done.load(Ordering::SeqCst)) {
                        break;
                    }
                }
            });
            let result = work();
            is_done.store(true, Ordering::SeqCst);
            assert!(balancer.faults() > 0, "the balancer had no fault");
            result
        })
    }
}
