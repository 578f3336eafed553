//! Fetches timestamps from PD over a stream.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use binlog_proto::pdpb::{TsoRequest, TsoResponse};
use binlog_types::Ts;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use tracing::debug;

use super::leader_client::{CALL_TIMEOUT, LeaderClient, attempts, call_error, no_answer};
use crate::Error;
use crate::oracle::batch::{TimestampBlock, TimestampSource};

const CALL_NAME: &str = "Tso";
const LOGICAL_BITS: u32 = 18;

/// Fetches timestamps over a stream to PD's leader. Opens a new stream after every failure.
pub(super) struct PdSource {
    client: Arc<LeaderClient>,
    stream: Option<TsoStream>,
}

struct TsoStream {
    url: String,
    requests: mpsc::Sender<TsoRequest>,
    answers: Streaming<TsoResponse>,
}

impl fmt::Debug for PdSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PdSource").field("open", &self.stream.is_some()).finish()
    }
}

impl PdSource {
    pub(super) fn new(client: Arc<LeaderClient>) -> Self {
        PdSource { client, stream: None }
    }

    /// Sends one request. Drops the stream if that fails.
    async fn fetch_once(&mut self, count: u32) -> Result<TimestampBlock, Error> {
        let request = TsoRequest {
            header: Some(self.client.header()),
            count,
            // PD's Go client sends this name. PD treats an empty name in the same way.
            dc_location: "global".to_owned(),
        };
        let mut stream = match self.stream.take() {
            Some(stream) => {
                // Ignore a send error: a broken stream also fails when we read the response.
                let _ = stream.requests.send(request).await;
                stream
            }
            None => self.open(request).await?,
        };
        let answer = timeout(CALL_TIMEOUT, stream.answers.message()).await;
        let answer = match answer.unwrap_or_else(|_| Err(no_answer())) {
            Ok(Some(answer)) => answer,
            Ok(None) => {
                let status = Status::unavailable("PD closed the stream");
                return Err(self.note_failure(&stream.url, status).await);
            }
            Err(status) => return Err(self.note_failure(&stream.url, status).await),
        };
        if let Some(error) =
            self.client.header_error(CALL_NAME, &stream.url, answer.header.as_ref())
        {
            self.client.note_failure(&stream.url).await;
            return Err(error);
        }
        let endpoint = stream.url.clone();
        let block = parse_block(&answer, count);
        let block = block.map_err(|why| Error::InvalidAnswer { call: CALL_NAME, endpoint, why })?;
        self.stream = Some(stream);
        Ok(block)
    }

    /// Opens a stream. The first request has to be sent with the call, because PD sends no headers
    /// before its first answer.
    async fn open(&self, request: TsoRequest) -> Result<TsoStream, Error> {
        let mut leader = self.client.leader().await?;
        let (requests, receiver) = mpsc::channel(1);
        // Cannot fail, because the channel has room for one request.
        let _ = requests.send(request).await;
        let call = timeout(CALL_TIMEOUT, leader.grpc.tso(ReceiverStream::new(receiver))).await;
        match call.unwrap_or_else(|_| Err(no_answer())) {
            Ok(answers) => {
                Ok(TsoStream { url: leader.url, requests, answers: answers.into_inner() })
            }
            Err(status) => Err(self.note_failure(&leader.url, status).await),
        }
    }

    async fn note_failure(&self, url: &str, status: Status) -> Error {
        self.client.note_failure(url).await;
        call_error(CALL_NAME, url, Duration::ZERO, status)
    }
}

impl TimestampSource for PdSource {
    async fn fetch(&mut self, count: u32) -> Result<TimestampBlock, Error> {
        let mut attempts = attempts();
        loop {
            let mut error = match self.fetch_once(count).await {
                Ok(block) => return Ok(block),
                Err(error) => error,
            };
            if !error.is_retryable() || !attempts.wait(Duration::ZERO).await {
                if let Error::CallFailed { waited, .. } = &mut error {
                    *waited = attempts.elapsed();
                }
                return Err(error);
            }
            debug!(%error, "asking PD for timestamps again");
        }
    }
}

/// Validates PD's response, which holds the last timestamp of the block. With local TSO allocators,
/// the lowest `suffix_bits` of each timestamp identify the allocator.
fn parse_block(answer: &TsoResponse, count: u32) -> Result<TimestampBlock, String> {
    if answer.count != count {
        return Err(format!("{} timestamps instead of {count}", answer.count));
    }
    let timestamp = answer.timestamp.as_ref().ok_or("no timestamp")?;
    let (physical, logical) =
        match (u64::try_from(timestamp.physical), u64::try_from(timestamp.logical)) {
            (Ok(physical), Ok(logical)) if physical < 1 << (63 - LOGICAL_BITS) => {
                (physical, logical)
            }
            _ => {
                return Err(format!(
                    "invalid timestamp: {}, {}",
                    timestamp.physical, timestamp.logical
                ));
            }
        };
    if timestamp.suffix_bits >= LOGICAL_BITS {
        return Err(format!("{} bits of suffix", timestamp.suffix_bits));
    }
    let step = 1u64 << timestamp.suffix_bits;
    if logical >= 1 << LOGICAL_BITS || logical < step * (u64::from(count) - 1) {
        return Err(format!("logical part {logical} after {count} timestamps"));
    }
    Ok(TimestampBlock { last: Ts::compose(physical, logical), count, step })
}

#[cfg(test)]
mod tests {
    use binlog_proto::pdpb::Timestamp;

    use super::*;

    fn answer(count: u32, physical: i64, logical: i64, suffix_bits: u32) -> TsoResponse {
        TsoResponse {
            header: None,
            count,
            timestamp: Some(Timestamp { physical, logical, suffix_bits }),
        }
    }

    #[test]
    fn pd_returns_the_last_timestamp_of_a_block() {
        let block = parse_block(&answer(3, 1_700_000_000_000, 100, 0), 3).unwrap();
        assert_eq!([0, 1, 2].map(|n| block.nth(n).logical()), [98, 99, 100]);
        let suffixed = parse_block(&answer(3, 1_700_000_000_000, 0b1110, 2), 3).unwrap();
        assert_eq!([0, 1, 2].map(|n| suffixed.nth(n).logical()), [0b0110, 0b1010, 0b1110]);
    }

    #[test]
    fn malformed_tso_answers_are_refused() {
        for (bad, reason) in [
            (answer(2, 1, 5, 0), "2 timestamps instead of 3"),
            (answer(3, -1, 5, 0), "invalid timestamp"),
            (answer(3, 1, -5, 0), "invalid timestamp"),
            (answer(3, 1, 1, 0), "logical part 1 after"),
            (answer(3, 1, 1 << 18, 0), "logical part 262144 after"),
            (answer(3, i64::MAX, 5, 0), "invalid timestamp"),
            (answer(3, 1, 5, 40), "40 bits of suffix"),
            (TsoResponse { header: None, count: 3, timestamp: None }, "no timestamp"),
        ] {
            let error = parse_block(&bad, 3).unwrap_err();
            assert!(error.contains(reason), "{bad:?}: {error}");
        }
    }
}
