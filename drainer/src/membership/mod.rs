//! The drainer as a node of the cluster.
//!
//! `registrar` writes the drainer's entry in the registry, and `pump_discovery` reads the entries
//! of the pumps. `action_log` records which binlogs an operator has let the drainer omit.

pub(crate) mod action_log;
pub(crate) mod pump_discovery;
pub(crate) mod registrar;
