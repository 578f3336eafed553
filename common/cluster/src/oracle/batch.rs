//! Batches the timestamp requests of concurrent callers into one request.

use std::fmt;
use std::future::Future;
use std::sync::Arc;

use binlog_types::Ts;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::Error;

/// How many timestamps one request may fetch. The oracle has 2^18 for each millisecond.
pub(crate) const MAX_BLOCK_SIZE: u32 = 10_000;

/// Consecutive timestamps, each `step` above the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimestampBlock {
    pub(crate) last: Ts,
    pub(crate) count: u32,
    pub(crate) step: u64,
}

impl TimestampBlock {
    /// The timestamp at this index.
    pub(crate) fn nth(&self, index: u32) -> Ts {
        let from_end = u64::from(self.count.saturating_sub(1).saturating_sub(index));
        Ts::new(self.last.raw().saturating_sub(from_end.saturating_mul(self.step)))
    }

    /// `count` timestamps, starting at the index `start`.
    fn sub_block(&self, start: u32, count: u32) -> TimestampBlock {
        TimestampBlock { last: self.nth(start + count - 1), count, step: self.step }
    }
}

/// Fetches blocks of timestamps. Retries failed requests until a timeout.
pub(crate) trait TimestampSource: Send + 'static {
    /// Fetches `count` timestamps. They must be allocated after this call begins, never prefetched.
    fn fetch(&mut self, count: u32) -> impl Future<Output = Result<TimestampBlock, Error>> + Send;
}

struct TimestampRequest {
    count: u32,
    reply: oneshot::Sender<Result<TimestampBlock, Error>>,
}

/// Batches the calls that arrive while a request to the oracle is in flight. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Batcher {
    start_worker: Arc<dyn Fn(mpsc::UnboundedReceiver<TimestampRequest>) + Send + Sync>,
    queue: Arc<Mutex<Option<mpsc::UnboundedSender<TimestampRequest>>>>,
}

impl fmt::Debug for Batcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Batcher")
    }
}

impl Batcher {
    /// Creates a batcher. The first call starts a task on the caller's runtime. If that runtime
    /// ends, the next call starts another task. The task ends when the last clone is dropped.
    pub(crate) fn new<S: TimestampSource>(
        new_source: impl Fn() -> S + Send + Sync + 'static,
    ) -> Self {
        let start_worker = move |queue| {
            tokio::spawn(serve_requests(new_source(), queue));
        };
        Batcher { start_worker: Arc::new(start_worker), queue: Arc::default() }
    }

    /// Fetches `count` timestamps, at most [`MAX_BLOCK_SIZE`].
    pub(crate) async fn fetch(&self, count: u32) -> Result<TimestampBlock, Error> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(TimestampRequest { count: count.clamp(1, MAX_BLOCK_SIZE), reply });
        answer.await.map_err(|_| Error::ClientStopped("timestamp client"))?
    }

    fn enqueue(&self, request: TimestampRequest) {
        let mut queue = self.queue.lock();
        let request = match queue.as_ref() {
            Some(sender) => match sender.send(request) {
                Ok(()) => return,
                Err(mpsc::error::SendError(unsent)) => unsent,
            },
            None => request,
        };
        let (sender, receiver) = mpsc::unbounded_channel();
        // Cannot fail, because the receiver exists.
        let _ = sender.send(request);
        (self.start_worker)(receiver);
        *queue = Some(sender);
    }
}

async fn serve_requests<S: TimestampSource>(
    mut source: S,
    mut queue: mpsc::UnboundedReceiver<TimestampRequest>,
) {
    // The request that starts the next batch, for example because the last batch was full.
    let mut next_request: Option<TimestampRequest> = None;
    loop {
        if next_request.is_none() {
            next_request = queue.recv().await;
        }
        let Some(first) = next_request.take() else { return };
        let mut count = first.count;
        let mut batch = vec![first];
        while let Ok(request) = queue.try_recv() {
            if request.reply.is_closed() {
                continue;
            }
            if count + request.count > MAX_BLOCK_SIZE {
                next_request = Some(request);
                break;
            }
            count += request.count;
            batch.push(request);
        }
        let answer = source.fetch(count).await;
        let mut handed_out = 0;
        for request in batch {
            let sub_block = answer
                .as_ref()
                .map(|block| block.sub_block(handed_out, request.count))
                .map_err(Clone::clone);
            handed_out += request.count;
            // The caller may have given up.
            let _ = request.reply.send(sub_block);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Duration;

    use super::*;

    struct Counter {
        next: u64,
        requests: Arc<AtomicU32>,
    }

    impl TimestampSource for Counter {
        async fn fetch(&mut self, count: u32) -> Result<TimestampBlock, Error> {
            tokio::time::sleep(Duration::from_millis(1)).await;
            self.requests.fetch_add(1, Ordering::Relaxed);
            self.next += u64::from(count) * 4;
            Ok(TimestampBlock { last: Ts::new(self.next), count, step: 4 })
        }
    }

    #[tokio::test]
    async fn callers_share_requests_and_nothing_is_handed_out_twice() {
        let requests = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&requests);
        let batcher = Batcher::new(move || Counter { next: 0, requests: Arc::clone(&counted) });
        let calls = (0..1000u32).map(|n| {
            let batcher = batcher.clone();
            tokio::spawn(async move {
                let block = batcher.fetch(1 + n % 3).await.unwrap();
                (0..block.count).map(|n| block.nth(n)).collect::<Vec<_>>()
            })
        });
        let mut seen = BTreeSet::new();
        for call in calls.collect::<Vec<_>>() {
            for ts in call.await.unwrap() {
                assert!(seen.insert(ts), "{ts} came twice");
            }
        }
        assert_eq!(seen.len(), 1999);
        assert!(requests.load(Ordering::Relaxed) < 20, "{requests:?}");
    }

    #[test]
    fn the_worker_outlives_its_first_runtime() {
        let batcher = Batcher::new(|| Counter { next: 0, requests: Arc::default() });
        for _ in 0..2 {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            assert_eq!(runtime.block_on(batcher.fetch(1)).unwrap().last, Ts::new(4));
        }
    }
}
