//! Reads gRPC requests within the memory budget.
//!
//! Every message starts with its length. A message of 16 KiB or more needs a permit, which is
//! requested only after the first 16 KiB have arrived, so a client cannot reserve memory just by
//! sending a length prefix. While a request waits for its permit, HTTP/2 flow control applies
//! backpressure to the client. Smaller messages need no permit.

use std::fmt::Display;
use std::hint::black_box;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::future::poll_fn;
use hyper::body::{Body, Frame};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tonic::Status;

use crate::serving::budget::{Budget, Client, RequestPermit};

/// The maximum size of a request after decompression. Only drainers compress requests, and theirs
/// are tiny.
pub(crate) const MAX_DECOMPRESSED: usize = 16 << 20;
/// The highest compression ratio that Deflate can reach.
const MAX_DEFLATE_RATIO: u64 = 1032;
/// The size of a message's prefix: a flag and the length, big-endian.
const PREFIX_BYTES: usize = 5;
/// The values of the flag.
const PLAIN: u8 = 0;
const COMPRESSED: u8 = 1;
/// Messages of at least this size need a permit.
const MIN_PERMIT_BYTES: usize = 16 << 10;
/// Messages of at least this size are rejected if their buffer cannot be allocated.
const MIN_REFUSED_BYTES: usize = 1 << 20;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A request is refused after more than this many consecutive checks without new data, if others
/// wait for memory.
const MAX_CHECKS_WITHOUT_DATA: u32 = 2;
/// A request that is still incomplete after more than this many checks is refused, if others wait
/// for memory. TiDB gives up after 15 s.
const MAX_CHECKS: u32 = 10;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The body of a request that consists of one message.
pub(crate) struct RequestBody<B> {
    first_bytes: Option<Bytes>,
    body: B,
    /// How many bytes of the message are still to come. Anything after them is ignored.
    remaining: usize,
    arrival: Option<ArrivalCheck>,
}

impl<B: Body<Data = Bytes, Error: Into<Error>> + Unpin> RequestBody<B> {
    /// Reads the start of a message. If the message needs a permit, waits for it.
    pub(crate) async fn open(
        mut body: B,
        budget: &Budget,
        client: &Client,
    ) -> Result<(Self, Option<RequestPermit>), Error> {
        let mut first_bytes = next_data(&mut body).await?.unwrap_or_default();
        if !has_enough_for_permit(&first_bytes) {
            let mut joined = BytesMut::from(first_bytes);
            while !has_enough_for_permit(&joined)
                && let Some(data) = next_data(&mut body).await?
            {
                joined.extend_from_slice(&data);
            }
            first_bytes = joined.freeze();
        }
        let Some(Prefix { flag, length }) = decode_prefix(&first_bytes) else {
            // The request ends within the prefix. The gRPC service returns an error for it.
            let body =
                RequestBody { first_bytes: Some(first_bytes), body, remaining: 0, arrival: None };
            return Ok((body, None));
        };
        let size = length as u64;
        let decompressed = if flag == COMPRESSED {
            (size * MAX_DEFLATE_RATIO).min(MAX_DECOMPRESSED as u64)
        } else {
            0
        };
        let needed_bytes = size + decompressed;
        let permit = if needed_bytes < MIN_PERMIT_BYTES as u64 {
            None
        } else {
            let permit = budget.reserve(client, needed_bytes).await;
            Some(permit.ok_or_else(|| Status::unavailable("the pump is shutting down"))?)
        };
        // The gRPC service allocates the announced length. If that failed, the process would abort.
        // So check here whether the allocation is possible.
        if length >= MIN_REFUSED_BYTES
            && black_box(Vec::<u8>::new()).try_reserve_exact(length).is_err()
        {
            let text = format!("there is no memory for a request of {length} bytes");
            return Err(Status::resource_exhausted(text).into());
        }
        first_bytes.truncate(PREFIX_BYTES + length);
        let remaining = PREFIX_BYTES + length - first_bytes.len();
        let arrival = permit.clone().map(|permit| ArrivalCheck::new(permit, CHECK_INTERVAL));
        Ok((RequestBody { first_bytes: Some(first_bytes), body, remaining, arrival }, permit))
    }

    /// Reads an uncompressed message of at most `limit` bytes into a buffer of its size.
    pub(crate) async fn into_plain_message(mut self, limit: usize) -> Result<Bytes, Status> {
        let ends_early = || Status::internal("the request ends before its message is complete");
        let first_bytes = self.first_bytes.take().unwrap_or_default();
        let Prefix { flag, length } = decode_prefix(&first_bytes).ok_or_else(ends_early)?;
        if flag != PLAIN {
            let text = format!("the message has the compression flag {flag}, but no grpc-encoding");
            return Err(Status::internal(text));
        }
        if length > limit {
            return Err(Status::resource_exhausted(oversize_text(length, limit)));
        }
        let mut message = Vec::with_capacity(length);
        message.extend_from_slice(&first_bytes[PREFIX_BYTES..]);
        // The connection can reuse its buffer once no frame refers to it.
        drop(first_bytes);
        while let Some(data) = next_data(&mut self).await.map_err(Status::from_error)? {
            message.extend_from_slice(&data);
        }
        if message.len() < length { Err(ends_early()) } else { Ok(message.into()) }
    }
}

/// grpc-go's error message for an oversize message. TiDB matches on this text.
pub(crate) fn oversize_text(size: impl Display, limit: impl Display) -> String {
    format!("grpc: received message larger than max ({size} vs. {limit})")
}

async fn next_data<B>(body: &mut B) -> Result<Option<Bytes>, Error>
where
    B: Body<Data = Bytes, Error: Into<Error>> + Unpin,
{
    let frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await;
    // Frames without data are trailers, which come at the end.
    Ok(frame.transpose().map_err(Into::into)?.and_then(|frame| frame.into_data().ok()))
}

/// The prefix of a gRPC message.
struct Prefix {
    flag: u8,
    length: usize,
}

/// Parses the prefix. Returns `None` if it has not arrived completely.
fn decode_prefix(first_bytes: &[u8]) -> Option<Prefix> {
    let [flag, a, b, c, d] = *first_bytes.first_chunk::<PREFIX_BYTES>()?;
    Some(Prefix { flag, length: u32::from_be_bytes([a, b, c, d]) as usize })
}

/// Whether enough has arrived to ask for a permit: the first 16 KiB, or the whole message if it is
/// smaller.
fn has_enough_for_permit(first_bytes: &[u8]) -> bool {
    decode_prefix(first_bytes).is_some_and(|Prefix { length, .. }| {
        first_bytes.len() >= (PREFIX_BYTES + length).min(MIN_PERMIT_BYTES)
    })
}

impl<B: Body<Data = Bytes, Error: Into<Error>> + Unpin> Body for RequestBody<B> {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        let this = &mut *self;
        if let Some(first_bytes) = this.first_bytes.take() {
            return Poll::Ready(Some(Ok(Frame::data(first_bytes))));
        }
        let frame = Pin::new(&mut this.body).poll_frame(cx);
        if let Some(arrival) = &mut this.arrival
            && arrival.is_too_slow(cx, frame.is_ready())
        {
            let text =
                "the request arrived too slowly while others waited for memory; send it again";
            return Poll::Ready(Some(Err(Status::unknown(text).into())));
        }
        let remaining = &mut this.remaining;
        let truncate_to_message = |mut data: Bytes| {
            data.truncate(*remaining);
            *remaining -= data.len();
            data
        };
        frame.map(|frame| {
            frame.map(|frame| Ok(frame.map_err(Into::into)?.map_data(truncate_to_message)))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.first_bytes.is_none() && self.body.is_end_stream()
    }
}

/// Checks every second how fast a large message arrives.
struct ArrivalCheck {
    permit: RequestPermit,
    timer: Interval,
    checks: u32,
    checks_without_data: u32,
}

impl ArrivalCheck {
    fn new(permit: RequestPermit, interval: Duration) -> Self {
        let mut timer = interval_at(Instant::now() + interval, interval);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ArrivalCheck { permit, timer, checks: 0, checks_without_data: 0 }
    }

    /// Runs the checks that are due. Returns whether the request is too slow while others wait for
    /// memory. `has_data`: data has just arrived.
    fn is_too_slow(&mut self, cx: &mut Context<'_>, has_data: bool) -> bool {
        if has_data {
            self.checks_without_data = 0;
            // Only a request that has to wait for data can be too slow. Most never wait, and so
            // never register a timer.
            return false;
        }
        while self.timer.poll_tick(cx).is_ready() {
            self.checks += 1;
            self.checks_without_data += 1;
            if (self.checks_without_data > MAX_CHECKS_WITHOUT_DATA || self.checks > MAX_CHECKS)
                && self.permit.is_contended()
            {
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use http_body_util::StreamBody;
    use tokio::time::timeout;
    use tonic::Code;

    use super::*;

    const SHORT: Duration = Duration::from_millis(5);

    /// Whether the request is given up soon. `has_data`: some data arrives before each wait.
    async fn is_refused(arrival: &mut ArrivalCheck, has_data: bool) -> bool {
        let slow = poll_fn(|cx| {
            let is_too_slow = arrival.is_too_slow(cx, has_data) || arrival.is_too_slow(cx, false);
            if is_too_slow { Poll::Ready(()) } else { Poll::Pending }
        });
        timeout(SHORT * (MAX_CHECKS + 10), slow).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_request_is_refused_only_while_others_wait() {
        let budget = Budget::new(100);
        let client = Client::default();
        let permit = budget.reserve(&client, 1000).await.unwrap();
        let mut arrival = ArrivalCheck::new(permit, SHORT);
        assert!(!is_refused(&mut arrival, false).await, "nobody waits");
        let mut other = std::pin::pin!(budget.reserve(&client, 1000));
        assert!((&mut other).now_or_never().is_none());
        assert!(is_refused(&mut arrival, true).await);
        drop(arrival);
        assert!(other.await.is_some());
    }

    /// Reads a request that arrives in frames of `frame_bytes`.
    async fn read_plain(request: &[u8], frame_bytes: usize, limit: usize) -> Result<Bytes, Status> {
        let frames =
            request.chunks(frame_bytes).map(|data| Frame::data(Bytes::copy_from_slice(data)));
        let body = StreamBody::new(futures::stream::iter(frames.map(Ok::<_, Error>)));
        let opened = RequestBody::open(body, &Budget::new(1 << 20), &Client::default()).await;
        opened.unwrap().0.into_plain_message(limit).await
    }

    #[tokio::test]
    async fn a_plain_message_gets_a_buffer_of_its_size() {
        for length in [0, 3, 16_379, 16_380, 50_000_u32] {
            let sent: Vec<u8> = (0..length).map(|n| (n % 251) as u8).collect();
            let request = [&[PLAIN][..], &length.to_be_bytes(), &sent, b"ignored"].concat();
            for frame_bytes in [3, 16 << 10] {
                let message = read_plain(&request, frame_bytes, sent.len()).await.unwrap();
                assert_eq!(message, sent);
                assert_eq!(Vec::from(message).capacity(), sent.len());
            }
        }
    }

    #[tokio::test]
    async fn a_plain_message_that_is_cut_flagged_or_too_long_is_refused() {
        for (request, code, text) in [
            ("", Code::Internal, "ends before"),
            ("\0\0", Code::Internal, "ends before"),
            ("\0\0\0\0\x03ab", Code::Internal, "ends before"),
            ("\x01\0\0\0\x03abc", Code::Internal, "flag 1"),
            ("\x02\0\0\0\x03abc", Code::Internal, "flag 2"),
            ("\0\0\0\0\x04abcd", Code::ResourceExhausted, "larger than max (4 vs. 3)"),
        ] {
            let status = read_plain(request.as_bytes(), 2, 3).await.unwrap_err();
            assert!(status.code() == code && status.message().contains(text), "{status}");
        }
    }

    #[tokio::test]
    async fn split_starts_are_joined_and_trailing_bytes_ignored() {
        let open = |pieces: &[&[u8]]| {
            let pieces: Vec<_> = pieces
                .iter()
                .map(|piece| Ok::<_, axum::Error>(Bytes::copy_from_slice(piece)))
                .collect();
            let body = axum::body::Body::from_stream(futures::stream::iter(pieces));
            async move {
                let opened =
                    RequestBody::open(body, &Budget::new(1 << 20), &Client::default()).await;
                let (body, permit) = opened.unwrap();
                let data =
                    axum::body::to_bytes(axum::body::Body::new(body), usize::MAX).await.unwrap();
                (data, permit.is_some())
            }
        };
        assert_eq!(
            open(&[&[0, 0], &[0, 0, 3], b"ab", b"cde"]).await,
            (Bytes::from("\0\0\0\0\x03abc"), false)
        );
        assert_eq!(open(&[&[0, 0]]).await, (Bytes::from("\0\0"), false));
        assert_eq!(open(&[]).await, (Bytes::new(), false));
        let large = vec![7; 5 * MIN_PERMIT_BYTES];
        let length = u32::try_from(4 * MIN_PERMIT_BYTES).unwrap().to_be_bytes();
        let (data, permit) =
            open(&[&[0], &length, &large[..MIN_PERMIT_BYTES], &large[MIN_PERMIT_BYTES..]]).await;
        assert_eq!(data[PREFIX_BYTES..], large[..4 * MIN_PERMIT_BYTES]);
        assert!(permit);
    }
}
