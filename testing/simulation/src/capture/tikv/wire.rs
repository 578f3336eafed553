//! The messages of the change feed as TiKV 8.5 encodes them:
//! <https://github.com/pingcap/kvproto/blob/release-8.5/proto/cdcpb.proto>. Unlike the generated
//! types, they have a row's `generation`.

use binlog_capture::FeedMessage;
use binlog_proto::cdcpb::event::{LogType, row::OpType};
use binlog_proto::cdcpb::{Error, ResolvedTs};
use prost::Message as _;

#[derive(Clone, prost::Message)]
pub(crate) struct Row {
    #[prost(uint64, tag = "1")]
    pub(crate) start_ts: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) commit_ts: u64,
    #[prost(enumeration = "LogType", tag = "3")]
    pub(super) r#type: i32,
    #[prost(enumeration = "OpType", tag = "4")]
    pub(super) op_type: i32,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "6")]
    pub(super) value: Vec<u8>,
    #[prost(bytes = "vec", tag = "7")]
    pub(super) old_value: Vec<u8>,
    #[prost(uint64, tag = "10")]
    pub(super) generation: u64,
}

#[derive(Clone, prost::Message)]
pub(super) struct Entries {
    #[prost(message, repeated, tag = "1")]
    pub(super) entries: Vec<Row>,
}

#[derive(Clone, prost::Oneof)]
pub(super) enum Body {
    #[prost(message, tag = "3")]
    Entries(Entries),
    #[prost(message, boxed, tag = "5")]
    Error(Box<Error>),
}

#[derive(Clone, prost::Message)]
pub(super) struct Event {
    #[prost(uint64, tag = "1")]
    pub(super) region_id: u64,
    #[prost(uint64, tag = "7")]
    pub(super) request_id: u64,
    #[prost(oneof = "Body", tags = "3, 5")]
    pub(super) event: Option<Body>,
}

#[derive(Clone, prost::Message)]
pub(super) struct ChangeDataEvent {
    #[prost(message, repeated, tag = "1")]
    pub(super) events: Vec<Event>,
    #[prost(message, optional, tag = "2")]
    pub(super) resolved_ts: Option<ResolvedTs>,
}

impl ChangeDataEvent {
    /// The message as a pump receives it.
    pub(super) fn transmit(self) -> FeedMessage {
        FeedMessage::decode(self.encode_to_vec().as_slice()).unwrap()
    }
}
