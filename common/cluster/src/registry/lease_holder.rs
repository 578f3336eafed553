//! The process that holds the name of a node.

use binlog_types::NodeId;
use serde::{Deserialize, Serialize};

use crate::Error;

/// The folder of the leases, next to `pumps` and `drainers`.
pub(super) const LEASE_FOLDER: &str = "alive";

/// The node that holds a name lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LeaseHolder {
    /// The node's name.
    pub node_id: NodeId,
    /// The node's advertised address, as `host:port`.
    pub host: String,
    /// The id of a resource that only one process can own at a time, such as the UUID of a pump's
    /// store.
    pub owner: String,
    /// A number that increases with each start of the same owner.
    pub incarnation: u64,
}

impl LeaseHolder {
    /// Whether this holder may take over the lease of `other`: `other` is the same process, or an
    /// earlier incarnation of the same owner.
    pub(super) fn may_replace(&self, other: &LeaseHolder) -> bool {
        self == other || (self.owner == other.owner && self.incarnation > other.incarnation)
    }

    pub(super) fn name_in_use(other: &LeaseHolder) -> Error {
        Error::NameInUse { node: other.node_id.clone(), host: other.host.clone() }
    }
}
