//! The pump as a node of its cluster: how it joins, keeps its entry in the registry, and leaves.
//!
//! At startup, `cluster_access` connects to PD or the embedded cluster, and `oracle` provides
//! timestamps. `registrar` registers the pump, notifies drainers through `node_channel`, and sends
//! heartbeats. `registry_copy` and `known_pumps` save facts about the other nodes in the store.
//! `selections` compares the tables of the pumps that capture. `imports` notes physical imports in
//! the registry.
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
