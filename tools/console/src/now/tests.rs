//! The page for made-up states. `tools/tests/it/doctor.rs` asks the console of a real cluster.

use std::sync::Arc;

use binlog_cluster::{NodeState, NodeStatus};
use binlog_types::{NodeId, Ts};

use super::cluster_now;
use super::samples::Sample;
use crate::health::{Answer, Node, Pump, Server, State};

fn state(seconds: u64, transactions: u64) -> Arc<State> {
    let now = Ts::compose(1_800_000_000_000 + seconds * 1000, 0);
    let entry = NodeStatus::new(NodeId::new("<b>").unwrap(), "host:1", NodeState::Online);
    let answer = Answer::Given(Pump { transactions: Some(transactions), ..Pump::default() });
    let server = Server { host: entry.host.clone(), clock: None, certificate_expiry: None, answer };
    Arc::new(State { now, pumps: vec![Node { entry, server }], ..State::default() })
}

#[test]
fn a_rate_needs_a_recent_state_of_the_same_process() {
    let page = |previous| cluster_now(&Sample { state: state(100, 500), previous }).into_string();
    assert!(page(Some(state(98, 100))).contains("200 transactions/s"));
    for previous in [None, Some(state(98, 900)), Some(state(0, 100)), Some(state(100, 100))] {
        assert!(page(previous).contains("not measured yet"));
    }
}

#[test]
fn names_are_escaped_and_nothing_can_have_the_focus() {
    let page = cluster_now(&Sample { state: state(0, 0), previous: None }).into_string();
    assert!(page.contains("pump &lt;b&gt;") && !page.contains("<b>"), "{page}");
    assert!(
        ["<a ", "<button", "<input", "<summary"].iter().all(|element| !page.contains(element)),
        "{page}"
    );
}
