//! Registry entries of pumps and drainers. The JSON format matches the Go implementation's, because
//! TiDB and users' scripts read it.

use std::fmt;
use std::str::FromStr;

use binlog_types::NodeId;
use serde::{Deserialize, Serialize};

/// The kind of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NodeKind {
    /// Receives binlogs from TiDB.
    Pump,
    /// Replicates binlogs to another database.
    Drainer,
}

impl NodeKind {
    /// The name of its folder in the registry: `pumps` or `drainers`.
    pub const fn folder(self) -> &'static str {
        match self {
            NodeKind::Pump => "pumps",
            NodeKind::Drainer => "drainers",
        }
    }
}

impl fmt::Display for NodeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NodeKind::Pump => "pump",
            NodeKind::Drainer => "drainer",
        })
    }
}

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node is running.
    Online,
    /// The node is stopping temporarily.
    Pausing,
    /// The node has stopped temporarily.
    Paused,
    /// The node is leaving the cluster.
    Closing,
    /// The node has left the cluster.
    Offline,
}

impl NodeState {
    /// The state as it is written in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            NodeState::Online => "online",
            NodeState::Pausing => "pausing",
            NodeState::Paused => "paused",
            NodeState::Closing => "closing",
            NodeState::Offline => "offline",
        }
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An operator's request to a running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Stop temporarily. Pumps keep the binlogs that a paused drainer still needs.
    Pause,
    /// Leave the cluster. A pump waits until every drainer has read its binlogs.
    Close,
}

impl Action {
    /// Parses the last part of the URL: `pause` or `close`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "pause" => Some(Action::Pause),
            "close" => Some(Action::Close),
            _ => None,
        }
    }
}

/// A string that is not a valid [`NodeState`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("state {0} is illegal")]
pub struct UnknownState(String);

impl FromStr for NodeState {
    type Err = UnknownState;

    fn from_str(text: &str) -> Result<Self, UnknownState> {
        Ok(match text {
            "online" => NodeState::Online,
            "pausing" => NodeState::Pausing,
            "paused" => NodeState::Paused,
            "closing" => NodeState::Closing,
            "offline" => NodeState::Offline,
            other => return Err(UnknownState(other.to_owned())),
        })
    }
}

/// A node's registry entry. The keys and their order match the Go implementation's. Unknown keys
/// are ignored.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// The node's name.
    pub node_id: NodeId,
    /// `host:port` without a scheme.
    pub host: String,
    /// The node's state.
    pub state: NodeState,
    /// Always false, because the Go implementation never sets it.
    #[serde(default)]
    pub is_alive: bool,
    /// Always 0, as in the Go implementation.
    #[serde(default)]
    pub score: i64,
    /// Null if the Go implementation wrote the entry. Our nodes store their owner ID here, see
    /// [`NodeStatus::owner`].
    #[serde(default)]
    pub label: Option<serde_json::Value>,
    /// A pump's highest commit_ts, or a drainer's checkpoint.
    #[serde(default, rename = "maxCommitTS")]
    pub max_commit_ts: i64,
    /// Roughly the time at which the entry was written.
    #[serde(default, rename = "updateTS")]
    pub update_ts: i64,
}

impl NodeStatus {
    /// Creates an entry with `max_commit_ts` and `update_ts` set to 0.
    pub fn new(node_id: NodeId, host: impl Into<String>, state: NodeState) -> Self {
        NodeStatus {
            node_id,
            host: host.into(),
            state,
            is_alive: false,
            score: 0,
            label: None,
            max_commit_ts: 0,
            update_ts: 0,
        }
    }

    /// The entry without the timestamps, which every heartbeat changes.
    #[must_use]
    pub fn without_timestamps(&self) -> Self {
        NodeStatus { max_commit_ts: 0, update_ts: 0, ..self.clone() }
    }

    /// Adds a label. Set the owner first, because that replaces all labels.
    #[must_use]
    pub fn with_label(mut self, name: &str, value: &str) -> Self {
        self.label.get_or_insert_default()["labels"][name] = value.into();
        self
    }

    /// The value of a label.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.label.as_ref()?.get("labels")?.get(name)?.as_str()
    }

    /// Stores the owner id (the `owner` of [`LeaseHolder`](crate::LeaseHolder)) in `label`.
    #[must_use]
    pub fn owned_by(self, owner: &str) -> Self {
        NodeStatus { label: Some(serde_json::json!({ "labels": { "owner": owner } })), ..self }
    }

    /// The owner ID, which identifies a pump's store or a drainer's directory. `None` if the Go
    /// implementation wrote the entry.
    pub fn owner(&self) -> Option<&str> {
        self.label.as_ref()?.pointer("/labels/owner")?.as_str()
    }

    /// Marks the entry as belonging to a pump that captures from TiKV. Call this after
    /// [`NodeStatus::owned_by`].
    #[must_use]
    pub fn capturing(mut self) -> Self {
        self.label.get_or_insert_default()["labels"]["source"] = "tikv".into();
        self
    }

    /// Adds the tables to which a pump limits its capture.
    #[must_use]
    pub fn with_captured_tables(mut self, tables: Option<&str>) -> Self {
        if let Some(tables) = tables {
            self.label.get_or_insert_default()["labels"]["tables"] = tables.into();
        }
        self
    }

    /// The tables to which this pump limits its capture. Returns `None` if the pump has all tables.
    pub fn captured_tables(&self) -> Option<&str> {
        self.label.as_ref()?.pointer("/labels/tables")?.as_str()
    }

    /// Marks the entry as belonging to a pump that shares its cluster with pumps that capture other
    /// tables. Such a pump serves only readers that can join the parts of a transaction.
    #[must_use]
    pub fn sharing(mut self) -> Self {
        self.label.get_or_insert_default()["labels"]["shared"] = "true".into();
        self
    }

    /// Whether the entry has the label set by [`NodeStatus::sharing`].
    pub fn is_sharing(&self) -> bool {
        self.label.as_ref().is_some_and(|label| label.pointer("/labels/shared").is_some())
    }

    /// Whether this pump captures from TiKV. Such a pump has all transactions of its tables.
    pub fn captures(&self) -> bool {
        self.label
            .as_ref()
            .and_then(|label| label.pointer("/labels/source"))
            .is_some_and(|source| source == "tikv")
    }
}

/// The name of a capturing pump's service safe point in PD.
pub fn capture_service(pump: &NodeId) -> String {
    format!("tidb-binlog-capture-{pump}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry of a Go pump, byte for byte.
    const REAL: &str = r#"{"nodeId":"pump0","host":"127.0.0.1:18250","state":"online","isAlive":false,"score":0,"label":null,"maxCommitTS":470641433616318465,"updateTS":470641433747128323}"#;

    #[test]
    fn the_json_is_the_originals() {
        let status: NodeStatus = serde_json::from_str(REAL).unwrap();
        assert_eq!(status.max_commit_ts, 470_641_433_616_318_465);
        assert_eq!(serde_json::to_string(&status).unwrap(), REAL);
    }

    #[test]
    fn other_versions_may_add_and_leave_out_keys() {
        let json =
            r#"{"nodeId":"a","host":"h:1","state":"paused","label":{"labels":{"k":"v"}},"new":1}"#;
        let status: NodeStatus = serde_json::from_str(json).unwrap();
        assert_eq!(status.state, NodeState::Paused);
        assert!(
            serde_json::to_string(&status).unwrap().contains(r#""label":{"labels":{"k":"v"}}"#)
        );
        assert_eq!(status.owner(), None);
        let ours = serde_json::to_string(&status.owned_by("x")).unwrap();
        assert!(ours.contains(r#""label":{"labels":{"owner":"x"}}"#), "{ours}");
        assert_eq!(serde_json::from_str::<NodeStatus>(&ours).unwrap().owner(), Some("x"));
        let unknown_state = r#"{"nodeId":"a","host":"h:1","state":"asleep"}"#;
        let error = serde_json::from_str::<NodeStatus>(unknown_state).unwrap_err();
        assert!(error.to_string().contains("unknown variant `asleep`"), "{error}");
    }

    #[test]
    fn node_states_are_written_as_words() {
        for state in [
            NodeState::Online,
            NodeState::Pausing,
            NodeState::Paused,
            NodeState::Closing,
            NodeState::Offline,
        ] {
            assert_eq!(state.as_str().parse(), Ok(state));
            assert_eq!(serde_json::to_string(&state).unwrap(), format!("\"{state}\""));
        }
        assert_eq!(
            "nonsense".parse::<NodeState>().unwrap_err().to_string(),
            "state nonsense is illegal"
        );
    }
}
