//! The fuzz target for the entries of the registry. They are the same in etcd and in a directory.

#[path = "../../../../fuzz/drive.rs"]
mod drive;

use binlog_cluster::{Hold, NodeState, NodeStatus};
use binlog_types::{ActionEntry, CommitTs, NodeId, Ts};

fn entry(data: &[u8]) {
    if let Ok(node) = serde_json::from_slice::<NodeStatus>(data) {
        let _ = (node.owner(), node.captures(), Ts::new(node.update_ts as u64).to_string());
        let _ = node.owned_by("us").capturing();
    }
    if let Ok(hold) = serde_json::from_slice::<Hold>(data) {
        let _ = (hold.is_active(Ts::new(5)), hold.end_ts.to_string());
    }
    if let Ok(action) = serde_json::from_slice::<ActionEntry>(data) {
        let _ = serde_json::to_vec(&action.shortened());
    }
}

#[test]
fn no_entry_makes_a_reader_panic() {
    let now = Ts::new(470_641_326_871_281_705);
    let node = NodeStatus::new(NodeId::new("p").unwrap(), "h:1", NodeState::Online)
        .owned_by("o")
        .capturing();
    let command = "binlogctl hold".to_owned();
    let action =
        ActionEntry { time: now, after: Some(CommitTs::new(7)), command, ..ActionEntry::default() };
    let seeds = [
        serde_json::to_vec(&node),
        serde_json::to_vec(&Hold::new("ann", now)),
        serde_json::to_vec(&action),
    ];
    drive::drive(&[("registry_entry", entry)], &seeds.map(Result::unwrap));
}
