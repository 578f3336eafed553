//! Bounds the memory used by requests that are not yet stored. If the disk stalls, clients see
//! backpressure and memory does not grow.
//!
//! A large request reserves memory for its whole length before it is read. It may take up to half
//! of the free budget, which leaves room for others. One request at a time may exceed that limit,
//! so that even the largest requests are accepted. Among waiting clients, the one with the fewest
//! reserved and requested bytes is served first.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The memory budget for requests of the whole process. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    total_bytes: u64,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    reserved: u64,
    /// The bytes of the one request that takes more than half of the free memory. They do not count
    /// against the budget.
    oversize: u64,
    waiting: VecDeque<Waiter>,
}

impl State {
    fn counter_mut(&mut self, is_oversize: bool) -> &mut u64 {
        if is_oversize { &mut self.oversize } else { &mut self.reserved }
    }
}

#[derive(Debug)]
struct Waiter {
    demand: Demand,
    reply: oneshot::Sender<RequestPermit>,
}

/// The total bytes that the requests of one connection have reserved or are waiting for.
#[derive(Clone, Debug, Default)]
pub(crate) struct Client(Arc<AtomicU64>);

/// The bytes of one request, counted in its [`Client`].
#[derive(Debug)]
struct Demand {
    client: Client,
    bytes: u64,
}

impl Demand {
    fn new(client: &Client, bytes: u64) -> Self {
        client.0.fetch_add(bytes, Ordering::Relaxed);
        Demand { client: client.clone(), bytes }
    }
}

impl Drop for Demand {
    fn drop(&mut self) {
        self.client.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A reservation of memory for one request. It is released when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct RequestPermit(Arc<Reservation>);

#[derive(Debug)]
struct Reservation {
    budget: Budget,
    demand: Demand,
    is_oversize: bool,
}

impl Budget {
    pub(crate) fn new(total_bytes: u64) -> Self {
        Budget { total_bytes, state: Arc::default() }
    }

    pub(crate) fn reserved_bytes(&self) -> u64 {
        let state = self.state.lock();
        state.reserved + state.oversize
    }

    /// Waits until `bytes` can be reserved for `client`. Returns `None` if the pump is stopping.
    pub(crate) async fn reserve(&self, client: &Client, bytes: u64) -> Option<RequestPermit> {
        let (reply, permit) = oneshot::channel();
        self.state.lock().waiting.push_back(Waiter { demand: Demand::new(client, bytes), reply });
        self.grant_waiting();
        permit.await.ok()
    }

    /// Gives permits to waiting requests, as long as there is memory.
    fn grant_waiting(&self) {
        while let Some((reply, permit)) = self.grant_next() {
            // If the request was canceled, `send` drops the permit. Dropping locks `state`, so do
            // not hold the lock here.
            let _ = reply.send(permit);
        }
    }

    /// Reserves memory for the next request that fits.
    fn grant_next(&self) -> Option<(oneshot::Sender<RequestPermit>, RequestPermit)> {
        let state = &mut *self.state.lock();
        state.waiting.retain(|waiter| !waiter.reply.is_closed());
        let half_of_free = (self.total_bytes - state.reserved) / 2;
        let fits = |waiter: &Waiter| waiter.demand.bytes <= half_of_free || state.oversize == 0;
        let (index, _) = (state.waiting.iter().enumerate())
            .filter(|(_, waiter)| fits(waiter))
            .min_by_key(|(_, waiter)| waiter.demand.client.0.load(Ordering::Relaxed))?;
        let Waiter { demand, reply } = state.waiting.remove(index)?;
        let is_oversize = demand.bytes > half_of_free;
        *state.counter_mut(is_oversize) += demand.bytes;
        Some((
            reply,
            RequestPermit(Arc::new(Reservation { budget: self.clone(), demand, is_oversize })),
        ))
    }
}

impl RequestPermit {
    /// Whether another request waits for memory.
    pub(crate) fn is_contended(&self) -> bool {
        self.0.budget.state.lock().waiting.iter().any(|waiter| !waiter.reply.is_closed())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        *self.budget.state.lock().counter_mut(self.is_oversize) -= self.demand.bytes;
        self.budget.grant_waiting();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    /// Returns the permit if it is granted at once.
    fn take(budget: &Budget, client: &Client, bytes: u64) -> Option<RequestPermit> {
        budget.reserve(client, bytes).now_or_never().map(Option::unwrap)
    }

    #[test]
    fn a_request_takes_half_of_what_is_free_and_one_may_take_more() {
        let budget = Budget::new(100);
        let client = Client::default();
        let half = take(&budget, &client, 50).unwrap();
        let quarter = take(&budget, &client, 25).unwrap();
        assert_eq!(budget.reserved_bytes(), 75);
        let huge = take(&budget, &client, 4000).unwrap();
        assert_eq!(budget.reserved_bytes(), 4075);
        assert!(take(&budget, &client, 13).is_none());
        let small = take(&budget, &client, 12).unwrap();
        assert!(!half.is_contended(), "who does not wait any more does not count");
        for permit in [half, quarter, huge, small] {
            drop(permit.clone());
            assert!(budget.reserved_bytes() > 0);
            drop(permit);
        }
        assert_eq!(budget.reserved_bytes(), 0);
    }

    #[test]
    fn the_client_that_asks_for_least_goes_first() {
        let budget = Budget::new(100);
        let [greedy, modest] = [(); 2].map(|()| Client::default());
        let held = [200, 50].map(|bytes| take(&budget, &greedy, bytes).unwrap());
        let mut waiting: Vec<_> =
            [&greedy, &greedy, &modest].map(|client| Box::pin(budget.reserve(client, 40))).into();
        for waiter in &mut waiting {
            assert!(waiter.now_or_never().is_none());
        }
        assert!(held[1].is_contended());
        let [huge, half] = held;
        drop(huge);
        let modest = waiting.pop().unwrap().now_or_never().flatten().expect("the first in line");
        assert!(waiting.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        // A request that gives up does not block the next ones.
        drop(waiting.remove(0));
        drop((half, modest));
        assert!(waiting.remove(0).now_or_never().is_some());
        drop(waiting);
        assert_eq!(budget.reserved_bytes(), 0);
    }
}
