//! Cluster membership: how the pump joins its cluster, maintains its registry entry, and leaves.
//!
//! At startup, `cluster_access` connects to PD or the embedded cluster, and `oracle` provides
//! timestamps. `registrar` registers the pump, notifies drainers through `node_channel`, and sends
//! heartbeats. `registry_copy` and `known_pumps` persist information about the other nodes in the
//! store. `selections` compares the table selections of capturing pumps. `imports` records physical
//! imports in the registry.
//!
//! Before the pump goes offline, `drain` waits for the drainers, and reports its progress in
//! `drain_status`.

pub(crate) mod cluster_access;
pub(crate) mod drain;
pub(crate) mod drain_status;
pub(crate) mod imports;
pub(crate) mod known_pumps;
mod node_channel;
pub(crate) mod oracle;
pub(crate) mod registrar;
pub(crate) mod registry_copy;
pub(crate) mod selections;
