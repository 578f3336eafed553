//! Derives findings from a [`State`]. The checks do no I/O, and read no clock.
//!
//! `cluster` checks the cluster as a whole. `tidb`, `pump` and `drainer` each check one node. All
//! four use `server` for connections, clocks and certificates. `tables` checks which pumps capture
//! each table.

mod cluster;
mod drainer;
mod pump;
mod saving;
mod server;
mod tables;
#[cfg(test)]
mod tests;
mod tidb;

pub use self::server::silent_for;
use crate::health::finding::{Finding, Findings};
use crate::health::restore::Restore;
use crate::health::state::State;

/// Runs all checks.
pub(crate) fn run(state: &State, restore: &Restore) -> Vec<Finding> {
    let mut all = Vec::new();
    cluster::check(state, restore, &mut all);
    tables::check(state, &mut Findings { all: &mut all, subject: "cluster".to_owned() });
    for node in &state.tidb {
        let subject = format!("TiDB {}", node.entry.address());
        tidb::check(state, node, &mut Findings { all: &mut all, subject });
    }
    for node in &state.pumps {
        let subject = format!("pump {}", node.entry.node_id);
        pump::check(state, node, &mut Findings { all: &mut all, subject });
    }
    for node in &state.drainers {
        let subject = format!("drainer {}", node.entry.node_id);
        drainer::check(state, node, &mut Findings { all: &mut all, subject });
    }
    all
}
