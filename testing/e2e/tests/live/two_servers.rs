//! A balancer before two TiDB servers of one cluster.

use std::time::Duration;

use binlog_testkit::{Balancer, Process, TidbCluster};

pub(crate) struct TwoServers {
    pub(crate) balancer: Balancer,
    second: Process,
}

impl TwoServers {
    pub(crate) fn of(cluster: &TidbCluster) -> anyhow::Result<Self> {
        let (second, client) = cluster.start_second_tidb()?;
        Ok(TwoServers { balancer: Balancer::before(&[cluster.client(), client])?, second })
    }
}

impl Drop for TwoServers {
    fn drop(&mut self) {
        let _ = self.second.stop(Duration::from_secs(30));
    }
}
