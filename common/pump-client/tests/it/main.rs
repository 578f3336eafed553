//! Streams against pumps that speak real gRPC from memory.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod advance;
mod events;
mod large;
mod original;
mod replicas;
mod sharing;
mod stream;
mod tikv;

use binlog_pump_client::Member;
use binlog_testkit::FakePump;
use binlog_types::NodeId;

fn member(pump: &FakePump) -> Member {
    Member {
        id: NodeId::new(pump.name()).unwrap(),
        host: pump.host(),
        is_replica: pump.state.lock().captured_after.is_some(),
    }
}
