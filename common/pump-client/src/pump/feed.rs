//! Where the records of one pump come from: the running pump, or another source that sends the same
//! messages.

use binlog_catalog::CapturedTables;
use binlog_proto::store::ScanResponse;
use binlog_types::{Gap, NodeId};
use tokio::sync::mpsc;

use crate::{Error, ScanStream};

/// Sends the same messages as a pump: fragments of records in order, and the position up to which
/// they are complete. The last message has `end` set and is complete through the end of the range.
/// If binlogs are missing, the feed sends [`Error::Gap`] or [`Error::Purged`].
pub type Feed = mpsc::Receiver<Result<ScanResponse, Error>>;

/// A member of a stream that is not a running pump.
#[derive(Debug)]
pub struct FeedMember {
    /// The name of the pump whose records the feed sends.
    pub id: NodeId,
    /// The records.
    pub feed: Feed,
    /// If that pump is in capture mode, the ranges in which the feed is missing records. The feed
    /// passes over them without an error.
    pub replica_gaps: Option<Vec<Gap>>,
    /// The tables that a replica has.
    pub captured: CapturedTables,
}

/// Where the records of one pump come from.
pub(crate) enum RecordFeed {
    /// A running pump.
    Pump(Box<ScanStream>),
    /// Another source, for example the store directory of a stopped pump.
    Other(Feed),
}

impl RecordFeed {
    /// The next batch. None: the feed has stopped.
    pub(crate) async fn next(&mut self) -> Result<Option<ScanResponse>, Error> {
        match self {
            RecordFeed::Pump(stream) => stream.next().await,
            RecordFeed::Other(feed) => feed.recv().await.transpose(),
        }
    }
}
