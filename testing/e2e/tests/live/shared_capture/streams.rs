//! Reads the records of chosen pumps, and compares them byte by byte.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use binlog_proto::binlog::PrewriteValue;
use binlog_pump_client::{Member, MergedStream, RecordBatch, StreamOptions, StreamStatus};
use binlog_testkit::wait_until;
use binlog_types::{CommitTs, NodeId, Range, RecordId, SchemaVersion};
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::runtime::Runtime;

use crate::node::Node;
use crate::site::PATIENCE;

pub(super) type Stream = BTreeMap<RecordId, Contents>;

/// A record without its identity.
#[derive(PartialEq)]
pub(super) struct Contents {
    schema_version: SchemaVersion,
    extra: Bytes,
    pub(super) payload: Bytes,
    /// The ids of the tables that have rows in the payload.
    pub(super) tables: Vec<i64>,
}

/// Reads in the background.
pub(super) struct Follower {
    received: Arc<Mutex<Received>>,
    status: StreamStatus,
    _runtime: Runtime,
}

#[derive(Default)]
struct Received {
    records: Stream,
    through: CommitTs,
    error: Option<anyhow::Error>,
}

impl Received {
    fn add(&mut self, batch: &RecordBatch) -> Result<()> {
        for record in &batch.records {
            let id = record.id();
            let last = self.records.keys().next_back();
            let is_next = id.commit_ts > self.through && last < Some(&id);
            ensure!(is_next, "the stream has the record at {id} twice, or out of order");
            let rows = PrewriteValue::decode(record.body()?.prewrite_value.unwrap_or_default())?;
            let contents = Contents {
                schema_version: record.schema_version,
                extra: record.extra.clone(),
                payload: record.payload.clone(),
                tables: rows.mutations.iter().map(|table| table.table_id).collect(),
            };
            self.records.insert(id, contents);
        }
        self.through = batch.complete_through;
        Ok(())
    }
}

impl Follower {
    /// Reads all tables.
    pub(super) fn start(pumps: &[Node], after: CommitTs) -> Result<Self> {
        Self::with_options(pumps, StreamOptions { after, ..StreamOptions::default() })
    }

    fn with_options(pumps: &[Node], options: StreamOptions) -> Result<Self> {
        let member = |pump: &Node| {
            let host = format!("127.0.0.1:{}", pump.port());
            Ok(Member { id: NodeId::new(&pump.id())?, host, is_replica: true })
        };
        let members = pumps.iter().map(member).collect::<Result<_>>()?;
        let runtime = Runtime::new()?;
        let mut stream = runtime.block_on(async { MergedStream::new(options, members) });
        let status = stream.status();
        let received = Arc::<Mutex<Received>>::default();
        let shared = Arc::clone(&received);
        runtime.spawn(async move {
            while shared.lock().error.is_none() {
                let batch = stream.next().await.map_err(anyhow::Error::from);
                let mut received = shared.lock();
                received.error = batch.and_then(|batch| received.add(&batch)).err();
            }
        });
        Ok(Follower { received, status, _runtime: runtime })
    }

    pub(super) fn wait_for(&self, position: CommitTs) -> Result<()> {
        let has_ended = wait_until(PATIENCE, || {
            let received = self.received.lock();
            received.through >= position || received.error.is_some()
        });
        ensure!(has_ended, "the stream does not reach {position}: {:?}", self.status.members());
        self.received.lock().error.take().map_or(Ok(()), Err)
    }

    pub(super) fn finish(self, through: CommitTs) -> Result<Stream> {
        self.wait_for(through)?;
        let mut records = std::mem::take(&mut self.received.lock().records);
        records.retain(|id, _| id.commit_ts <= through);
        Ok(records)
    }
}

/// Reads all tables.
pub(super) fn read(pumps: &[Node], range: Range) -> Result<Stream> {
    Follower::start(pumps, range.after)?.finish(range.through)
}

/// Reads whatever one pump has.
pub(super) fn read_part(pump: &Node, range: Range) -> Result<Stream> {
    let options =
        StreamOptions { after: range.after, needed_tables: None, ..StreamOptions::default() };
    Follower::with_options(std::slice::from_ref(pump), options)?.finish(range.through)
}

pub(super) fn expect_equal(found: &Stream, expected: &Stream) -> Result<()> {
    let ids = found.keys().chain(expected.keys());
    let Some(id) = ids.filter(|id| found.get(id) != expected.get(id)).min() else { return Ok(()) };
    let describe = |stream: &Stream| match stream.get(id) {
        Some(Contents { payload, tables, schema_version, .. }) => format!(
            "{} bytes of the tables {tables:?} in version {schema_version}, which begin with {:?}",
            payload.len(),
            payload.slice(..payload.len().min(300))
        ),
        None => "no record".to_owned(),
    };
    bail!("at {id}, it has {}\nOne pump has {}", describe(found), describe(expected))
}
