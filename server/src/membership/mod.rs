//! The pump as a node of its cluster: how it joins, keeps its entry in the registry, and leaves.

pub(crate) mod cluster_access;
pub(crate) mod drain;
pub(crate) mod drain_status;
pub(crate) mod known_pumps;
mod node_channel;
pub(crate) mod oracle;
pub(crate) mod registrar;
pub(crate) mod registry_copy;
