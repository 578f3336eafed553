//! Reads from a pump of the Go implementation (an *original* pump), whose `binlog.Pump/PullBinlogs`
//! call sends each transaction in one message.
//!
//! A Go pump does not report up to which position it has sent everything, so the last received
//! commit_ts serves as the position. While nothing commits, the pump sends a fake binlog (one
//! without a transaction) every few seconds, which advances the position. The pump does not report
//! purged binlogs either.

use std::sync::Arc;

use binlog_catalog::PayloadReader as _;
use binlog_proto::binlog::pump_client::PumpClient as OriginalClient;
use binlog_proto::binlog::{Binlog, Pos, PullBinlogReq};
use binlog_proto::store::Selection;
use binlog_proto::{PrewriteBody, prewrite_body};
use binlog_types::{ClusterId, CommitTs, SchemaVersion, StartTs};
use bytes::Bytes;
use prost::Message as _;
use tokio::sync::Semaphore;
use tonic::codec::CompressionEncoding;
use tonic::{Code, Status};

use crate::pump::budget::Permit;
use crate::pump::receiver::Receiver;
use crate::pump::spool::LARGE_PAYLOAD_BYTES;
use crate::reader_state::ReaderState;
use crate::record::{BudgetedRecord, RECORD_OVERHEAD};
use crate::{ConnectOptions, Error, PumpClient, Record};

/// Settings for reading from a running pump.
#[derive(Clone, Debug)]
pub(crate) struct PumpOptions {
    pub(crate) connect: ConnectOptions,
    pub(crate) reader_state: Arc<dyn ReaderState>,
    pub(crate) cluster: ClusterId,
    /// What the reader looks for. Go pumps send everything.
    pub(crate) selection: Option<Selection>,
    /// The tables that the pump must have captured. `None` turns the check off.
    pub(crate) needed_tables: Option<binlog_catalog::FilterLists>,
    /// Taken by the task that receives a large message from a Go pump, so that only one such
    /// message is in memory.
    pub(crate) large_message_slot: Arc<Semaphore>,
}

/// The budget that is reserved for a large transaction before it is received.
struct LargePermits {
    memory: Permit,
    disk: Permit,
}

/// Why [`receive`] returned.
enum ReceiveEnd {
    /// The end of the range was received, or the one large transaction.
    Done,
    /// The next message is larger than the limit. It was not read.
    TooLarge,
}

/// Reads over one connection, until the end of the range or an error.
pub(crate) async fn pull(receiver: &Receiver, options: &PumpOptions) -> Result<(), Error> {
    let pump = receiver.pump_id();
    let host = &receiver.inbox.member.host;
    let client =
        PumpClient::connect_original(pump, host, options.cluster, &options.connect).await?;
    tracing::info!(after = %receiver.inbox.position(), "reading from an original pump, which does \
        not report purged binlogs: make sure that it still has all binlogs after this position");
    // Without a spool directory, large transactions stay in memory until they are applied, which
    // may depend on other pumps. Waiting for `large_message_slot` could then be a deadlock, so take
    // messages of any size.
    let max_message_bytes =
        if receiver.spool_dir.is_some() { LARGE_PAYLOAD_BYTES } else { usize::MAX };
    loop {
        match receive(receiver, options, &client, max_message_bytes, None).await? {
            ReceiveEnd::Done => return Ok(()),
            ReceiveEnd::TooLarge => {
                // Reserve the budget before taking the semaphore, to avoid a deadlock: the merge
                // frees the budget, but it may be waiting for a pump that needs the semaphore.
                let mut permit = Permit::default();
                let mut disk_permit = Permit::default();
                receiver.reserve_memory(&mut permit, RECORD_OVERHEAD).await;
                receiver.reserve_disk(&mut disk_permit, LARGE_PAYLOAD_BYTES).await;
                receiver.inbox.set_connected(
                    "waiting until a large transaction of another pump is in its temporary file",
                );
                let _slot = options.large_message_slot.acquire().await;
                tracing::warn!(after = %receiver.inbox.position(), "the next transaction is large, \
                    and an original pump sends it in one message: all of it must fit into memory \
                    before it is written to a temporary file");
                let permits = LargePermits { memory: permit, disk: disk_permit };
                receive(receiver, options, &client, usize::MAX, Some(permits)).await?;
                if receiver.is_done() {
                    return Ok(());
                }
            }
        }
    }
}

/// Receives messages of at most `max_message_bytes`. With `permits` for memory and disk, it
/// receives one transaction only, and spools it.
async fn receive(
    receiver: &Receiver,
    options: &PumpOptions,
    client: &PumpClient,
    max_message_bytes: usize,
    mut permits: Option<LargePermits>,
) -> Result<ReceiveEnd, Error> {
    let mut original_client =
        OriginalClient::new(client.channel.clone()).max_decoding_message_size(max_message_bytes);
    if options.connect.gzip {
        // A Go server compresses its answers only if the request is compressed.
        original_client = original_client
            .send_compressed(CompressionEncoding::Gzip)
            .accept_compressed(CompressionEncoding::Gzip);
    }
    let position = Pos { suffix: 0, offset: receiver.inbox.position().as_i64() };
    let request = PullBinlogReq { cluster_id: options.cluster.0, start_from: Some(position) };
    let status_error = |status| {
        Error::from_status(receiver.pump_id(), &client.host, receiver.inbox.position(), status)
    };
    let mut stream =
        original_client.pull_binlogs(request).await.map_err(status_error)?.into_inner();
    receiver.inbox.set_connected("connected (PullBinlogs), waiting for its next binlog");
    loop {
        let response = match stream.message().await {
            Ok(Some(response)) => response,
            Ok(None) => {
                let pump = receiver.pump_id().clone();
                let host = client.host.clone();
                return Err(Error::ClosedTooEarly { pump, host });
            }
            Err(status) if max_message_bytes < usize::MAX && is_too_large(&status) => {
                return Ok(ReceiveEnd::TooLarge);
            }
            Err(status) => return Err(status_error(status)),
        };
        let entity = response.entity.unwrap_or_default();
        let (mut record, body) = decode_message(entity.payload, receiver.inbox.position())
            .map_err(|why| receiver.invalid_response(why))?;
        let commit_ts = record.commit_ts;
        let is_needed =
            receiver.through.is_none_or(|through| commit_ts <= through) && !record.is_fake();
        match (permits.take(), &receiver.spool_dir) {
            (Some(LargePermits { mut memory, mut disk }), Some(directory)) if is_needed => {
                let appended = directory.append(None, encode_buffers(body)).await;
                let spool_file = appended.map_err(Error::spool_failed)?;
                disk.raise_to(spool_file.len() as usize);
                memory.attach(disk);
                receiver.add_record(BudgetedRecord {
                    spool_file: Some(Arc::new(spool_file)),
                    ..BudgetedRecord::new(record, memory)
                });
                receiver.inbox.advance(commit_ts);
                return Ok(ReceiveEnd::Done);
            }
            _ if is_needed => {
                record.payload = body.encode_to_vec().into();
                let mut permit = Permit::default();
                receiver.reserve_memory(&mut permit, record.memory_bytes()).await;
                receiver.add_record(BudgetedRecord::new(record, permit));
            }
            _ => {}
        }
        // A Go pump has only one transaction for each commit_ts, so this commit_ts is complete.
        receiver.inbox.advance(commit_ts);
        if receiver.is_done() {
            return Ok(ReceiveEnd::Done);
        }
    }
}

/// Whether our gRPC client refused a message because of its size, as sent or as decompressed.
fn is_too_large(status: &Status) -> bool {
    let message_contains = |text| status.message().contains(text);
    match status.code() {
        Code::OutOfRange => message_contains("message length too large"),
        Code::ResourceExhausted => message_contains("exceeded while decompressing"),
        _ => false,
    }
}

/// Encodes a body without copying its rows.
fn encode_buffers(mut body: PrewriteBody) -> Vec<Bytes> {
    let mut buffers = Vec::new();
    if let Some(value) = body.prewrite_value.take() {
        // The tag of the field `prewrite_value`.
        let mut field_header = vec![0x2a];
        prost::encoding::encode_varint(value.len() as u64, &mut field_header);
        buffers.extend([field_header.into(), value]);
    }
    buffers.push(body.encode_to_vec().into());
    buffers
}

/// Decodes a message into a record without its payload, and the body that becomes the payload.
fn decode_message(payload: Bytes, previous: CommitTs) -> Result<(Record, PrewriteBody), String> {
    let binlog = Binlog::decode(payload).map_err(|e| format!("cannot decode a binlog: {e}"))?;
    let (start_ts, commit_ts) =
        match (u64::try_from(binlog.start_ts), u64::try_from(binlog.commit_ts)) {
            (Ok(start), Ok(commit)) if start <= commit => {
                (StartTs::new(start), CommitTs::new(commit))
            }
            _ => {
                return Err(format!(
                    "invalid start_ts {} or commit_ts {}",
                    binlog.start_ts, binlog.commit_ts
                ));
            }
        };
    if commit_ts <= previous {
        return Err(format!("the record at commit_ts {commit_ts} is out of order"));
    }
    let body = prewrite_body(&binlog);
    let schema_version =
        SchemaVersion(body.schema_version().map_err(|e| format!("start_ts {start_ts}: {e}"))?);
    let extra = binlog.prewrite_key.unwrap_or_default();
    Ok((Record { start_ts, commit_ts, schema_version, extra, payload: Bytes::new() }, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload(start_ts: i64, commit_ts: i64) -> Bytes {
        let binlog = Binlog {
            tp: 1,
            start_ts,
            commit_ts,
            prewrite_key: Some(Bytes::from_static(b"k")),
            prewrite_value: Some(Bytes::from_static(&[0x08, 42])),
            ..Binlog::default()
        };
        binlog.encode_to_vec().into()
    }

    #[test]
    fn an_original_message_becomes_a_record() {
        let (mut record, body) = decode_message(payload(6, 8), CommitTs::new(7)).unwrap();
        let whole = body.encode_to_vec();
        assert_eq!(encode_buffers(body).concat(), whole);
        record.payload = whole.into();
        assert_eq!(
            (record.start_ts.raw(), record.commit_ts.raw(), record.schema_version.0),
            (6, 8, 42)
        );
        assert_eq!(record.extra, Bytes::from_static(b"k"));
        assert_eq!(record.body().unwrap().prewrite_value.unwrap(), Bytes::from_static(&[0x08, 42]));
    }

    #[test]
    fn invalid_messages_are_refused() {
        for (message, reason) in [
            (payload(6, 7), "is out of order"),
            (payload(9, 8), "invalid start_ts 9 or commit_ts 8"),
            (payload(-1, 8), "invalid start_ts -1"),
            (Bytes::from_static(&[0xff]), "cannot decode a binlog"),
        ] {
            let error = decode_message(message, CommitTs::new(7)).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
