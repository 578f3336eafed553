//! Recordings of the change feed of a real TiKV. `testdata/README.md` describes them.
//!
//! A [`Player`] plays one to any number of clients.
//! [`FakeCluster::for_change_feed`](crate::FakeCluster::for_change_feed) serves it over gRPC.

mod player;

use std::collections::HashMap;
use std::time::Duration;

use binlog_proto::cdcpb::event::{Entries, Event as Body, LogType, Row, row::OpType};
use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest, Event};
use binlog_types::CommitTs;
use bytes::{Buf as _, Bytes};
use prost::Message as _;

pub use self::player::{Delivery, Player};
use crate::fixtures::{load, testdata_dir};

/// A message between the recorded client and a store.
#[derive(Debug)]
pub struct Frame {
    /// The time since 1970.
    pub time: Duration,
    store: u64,
    message: Message,
}

#[derive(Debug)]
enum Message {
    Request(ChangeDataRequest),
    Event(ChangeDataEvent),
    StreamEnded,
}

impl Frame {
    /// The changes that the store sends in this message.
    pub fn rows(&self) -> impl Iterator<Item = &Row> {
        let events = match &self.message {
            Message::Event(message) => message.events.as_slice(),
            _ => &[],
        };
        let entries = events.iter().filter_map(|event| match &event.event {
            Some(Body::Entries(entries)) => Some(entries.entries.iter()),
            _ => None,
        });
        entries.flatten()
    }

    /// Cuts the values of a table's rows short, so that nobody can decode them.
    pub(crate) fn damage_rows(&mut self, table_id: i64) {
        let Message::Event(message) = &mut self.message else { return };
        let prefix = [b"t".as_slice(), &(table_id ^ i64::MIN).to_be_bytes(), b"_r"].concat();
        for event in &mut message.events {
            let Some(Body::Entries(entries)) = &mut event.event else { continue };
            for row in entries.entries.iter_mut().filter(|row| row.key.starts_with(&prefix)) {
                row.value.truncate(3);
            }
        }
    }

    /// The resolved timestamp in this message; 0 if there is none.
    pub(crate) fn resolved_ts(&self) -> u64 {
        match &self.message {
            Message::Event(ChangeDataEvent { resolved_ts: Some(resolved), .. }) => resolved.ts,
            _ => 0,
        }
    }
}

/// Reads the recording `file` of a capture: `feed` or `late`.
///
/// # Errors
/// When it is missing or damaged.
pub fn read(name: &str, file: &str) -> anyhow::Result<Vec<Frame>> {
    let mut bytes =
        load(&testdata_dir().join("change-feed").join(name).join(format!("{file}.bin.zst")))?;
    let mut frames = Vec::new();
    while bytes.has_remaining() {
        let time = Duration::from_nanos(bytes.get_u64_le());
        let store = u64::from(bytes.get_u8());
        let kind = bytes.get_u8();
        let length = bytes.get_u32_le();
        let body = bytes.split_to(length as usize);
        let message = match kind {
            0 => Message::Request(ChangeDataRequest::decode(body)?),
            1 => Message::Event(ChangeDataEvent::decode(body)?),
            3 => Message::StreamEnded,
            _ => continue,
        };
        frames.push(Frame { time, store, message });
    }
    Ok(frames)
}

/// A recording of regions without changes. Each of the sorted keys begins a further region.
pub(crate) fn idle_regions(splits: &[Vec<u8>]) -> Vec<Frame> {
    let count = splits.len() as u64 + 1;
    let boundary = |number: u64| match number % count {
        0 => Bytes::new(),
        _ => crate::fake_cluster::keys::encode(&splits[number as usize - 1]).into(),
    };
    let messages = (1..=count).flat_map(|region_id| {
        let start_key = boundary(region_id - 1);
        let end_key = boundary(region_id);
        let request = ChangeDataRequest {
            region_id,
            request_id: 1,
            start_key,
            end_key,
            ..Default::default()
        };
        [
            Message::Request(request),
            Message::Event(message_of_rows(region_id, 1, vec![initialized()])),
        ]
    });
    messages.map(|message| Frame { time: Duration::ZERO, store: 1, message }).collect()
}

/// The commit_ts after which the recorded client began.
pub fn first_checkpoint(frames: &[Frame]) -> CommitTs {
    let checkpoint = frames.iter().find_map(|frame| match &frame.message {
        Message::Request(request) => Some(request.checkpoint_ts),
        _ => None,
    });
    CommitTs::new(checkpoint.unwrap_or_default())
}

/// The messages that have the values of all changes, by start_ts and key. Includes changes that
/// were rolled back.
pub fn changes_with_values(frames: &[Frame]) -> HashMap<(u64, Bytes), Row> {
    let has_values = |row: &&Row| {
        matches!(row.r#type(), LogType::Prewrite | LogType::Committed)
            && (row.op_type() == OpType::Delete || !row.value.is_empty())
    };
    let rows = frames.iter().flat_map(Frame::rows).filter(has_values);
    rows.map(|row| ((row.start_ts, row.key.clone()), row.clone())).collect()
}

/// The row that ends a scan.
fn initialized() -> Row {
    Row { r#type: LogType::Initialized as i32, ..Row::default() }
}

pub(crate) fn message_of_rows(
    region_id: u64,
    request_id: u64,
    entries: Vec<Row>,
) -> ChangeDataEvent {
    message(region_id, request_id, Body::Entries(Entries { entries }))
}

fn message(region_id: u64, request_id: u64, body: Body) -> ChangeDataEvent {
    ChangeDataEvent {
        events: vec![Event { region_id, request_id, event: Some(body) }],
        resolved_ts: None,
    }
}
