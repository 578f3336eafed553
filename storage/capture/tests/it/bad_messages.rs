//! Messages that a store should not send, and a directory for temporary files that does not work.

use std::time::Duration;

use binlog_capture::{Action, ChangeFeed, Error, FeedMessage, MemoryLimit, Region, everything};
use binlog_proto::cdcpb::event::{Entries, Event as Body, LogType, Row, row::OpType};
use binlog_proto::cdcpb::{ChangeDataEvent, Event, ResolvedTs};
use binlog_proto::metapb;
use binlog_types::CommitTs;
use prost::Message as _;

use crate::support::{limit, take};

const NOW: Duration = Duration::ZERO;

/// Subscribes region 5 of store 1, which has all keys. Its request id is 1.
fn subscribed(limit: MemoryLimit) -> ChangeFeed {
    let mut client = ChangeFeed::new(everything(), CommitTs::new(10), limit);
    assert!(matches!(client.next_action(NOW), Some(Action::FindRegions(_))));
    let region = metapb::Region { id: 5, ..metapb::Region::default() };
    let leader = metapb::Peer { id: 6, store_id: 1 };
    client.regions_found(vec![Region::new(&region, Some(leader)).unwrap()], NOW);
    let action = client.next_action(NOW);
    assert!(matches!(action, Some(Action::Subscribe(request)) if request.request_id == 1));
    client
}

fn row(kind: i32, operation: i32, value: &[u8]) -> Row {
    let value = value.to_vec().into();
    Row {
        start_ts: 12,
        commit_ts: 20,
        r#type: kind,
        op_type: operation,
        key: "mDB:1".into(),
        value,
        ..Row::default()
    }
}

fn committed(value: &[u8]) -> Row {
    row(LogType::Committed as i32, OpType::Put as i32, value)
}

fn message(region_id: u64, request_id: u64, entries: Vec<Row>) -> ChangeDataEvent {
    let event = Event { region_id, request_id, event: Some(Body::Entries(Entries { entries })) };
    ChangeDataEvent { events: vec![event], resolved_ts: None }
}

#[test]
fn changes_of_an_unknown_kind_are_not_skipped() {
    for (kind, operation) in [(6, OpType::Put as i32), (-1, 0), (LogType::Prewrite as i32, 3)] {
        let result = subscribed(limit(1000)).receive(
            1,
            message(5, 1, vec![row(kind, operation, b"1")]),
            NOW,
        );
        let expected = (5, kind, operation);
        assert!(
            matches!(result, Err(Error::UnknownChange { region, kind, operation })
                if (region, kind, operation) == expected),
            "{result:?}"
        );
    }
}

#[test]
fn messages_of_other_subscriptions_are_ignored() {
    let mut client = subscribed(limit(1000));
    let resolved = |regions, request_id| {
        let resolved_ts = Some(ResolvedTs { regions, ts: 30, request_id });
        ChangeDataEvent { events: Vec::new(), resolved_ts }
    };
    let end = || row(LogType::Initialized as i32, 0, b"");
    let others = [
        ChangeDataEvent::default(),
        ChangeDataEvent {
            events: vec![Event { region_id: 5, request_id: 1, event: None }],
            resolved_ts: None,
        },
        message(5, 1, Vec::new()),
        message(5, 0, vec![committed(b"1"), end()]),
        message(5, 2, vec![committed(b"1"), end()]),
        message(7, 1, vec![committed(b"1"), end()]),
        resolved(vec![5], 1),
        resolved(vec![7], 1),
    ];
    for message in others {
        client.receive(1, message, NOW).unwrap();
    }
    assert_eq!(client.resolved(), CommitTs::new(10), "the scan has not ended");
    client.receive(1, message(5, 1, vec![end(), end()]), NOW).unwrap();
    client.receive(1, resolved(vec![5], 2), NOW).unwrap();
    assert_eq!(client.resolved(), CommitTs::new(10));
    client.receive(1, resolved(vec![7, 5, 5], 1), NOW).unwrap();
    assert_eq!(client.resolved(), CommitTs::new(30));
    assert!(take(&mut client, CommitTs::MAX).is_empty());
}

#[test]
fn changes_that_cannot_be_written_to_a_file_are_an_error() {
    let directory = std::env::temp_dir().join("does not exist");
    let mut client = subscribed(MemoryLimit { max_bytes: 1000, directory: directory.clone() });
    let result = client.receive(1, message(5, 1, vec![committed(&[1; 2000])]), NOW);
    assert!(
        matches!(&result, Err(Error::TemporaryFile { directory: named, .. })
                if *named == directory),
        "{result:?}"
    );
}

#[test]
fn a_damaged_row_ends_the_subscription() {
    let mut encoded = message(5, 1, vec![committed(b"value")]).encode_to_vec();
    let value = encoded.windows(5).position(|bytes| bytes == b"value").unwrap();
    // The value now ends after its row.
    encoded[value - 1] += 1;
    let mut client = subscribed(limit(1000));
    client.receive(1, FeedMessage::decode(&encoded[..]).unwrap(), NOW).unwrap();
    let action = client.next_action(NOW);
    assert!(matches!(action, Some(Action::Unsubscribe { region: 5, .. })), "{action:?}");
}

#[test]
fn committed_changes_get_the_memory_that_prewrites_leave() {
    let directory = tempfile::tempdir().unwrap().path().join("missing");
    let mut client = subscribed(MemoryLimit { max_bytes: 10_000, directory });
    client.receive(1, message(5, 1, vec![committed(&[1; 8000])]), NOW).unwrap();
    let prewrite = row(LogType::Prewrite as i32, OpType::Put as i32, &[1; 3000]);
    let result = client.receive(1, message(5, 1, vec![prewrite]), NOW);
    assert!(matches!(result, Err(Error::TemporaryFile { .. })), "{result:?}");
}

#[test]
fn small_transactions_do_not_outgrow_the_limit() {
    let directory = tempfile::tempdir().unwrap().path().join("missing");
    let mut client = subscribed(MemoryLimit { max_bytes: 10_000, directory });
    let rows = (20..120).map(|commit_ts| Row { commit_ts, ..committed(b"1") }).collect();
    let result = client.receive(1, message(5, 1, rows), NOW);
    assert!(matches!(result, Err(Error::TemporaryFile { .. })), "{result:?}");
}
