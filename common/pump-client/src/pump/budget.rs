//! Limits the memory and the disk space for records in flight.
//!
//! Every pump has its own budget. With a shared budget, a fast pump could fill all of it with
//! records that are waiting for a slow pump. The slow pump could then send nothing, and the stream
//! would deadlock.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A number of bytes that can be reserved.
#[derive(Debug)]
pub struct ByteBudget {
    state: Mutex<State>,
    bytes_released: Notify,
}

#[derive(Debug)]
struct State {
    limit: usize,
    used: usize,
}

/// Bytes reserved in a [`ByteBudget`]. Dropping this releases them.
#[derive(Debug, Default)]
pub(crate) struct Permit {
    budget: Option<Arc<ByteBudget>>,
    bytes: usize,
    /// What the same record takes of other budgets: disk space, and the memory of other pumps.
    attached: Vec<Permit>,
}

impl ByteBudget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(ByteBudget {
            state: Mutex::new(State { limit, used: 0 }),
            bytes_released: Notify::new(),
        })
    }

    /// Changes the limit. Bytes that are already reserved stay reserved, even above the new limit.
    pub(crate) fn set_limit(&self, limit: usize) {
        self.state.lock().limit = limit;
        self.bytes_released.notify_one();
    }

    fn release(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.used = state.used.saturating_sub(bytes);
        drop(state);
        self.bytes_released.notify_one();
    }

    pub(crate) fn limit(&self) -> usize {
        self.state.lock().limit
    }

    /// Adds `bytes` to `permit` if the limit allows it. If nothing else is reserved, any number is
    /// allowed, so that a record larger than the limit can pass.
    pub(crate) fn try_reserve(self: &Arc<Self>, permit: &mut Permit, bytes: usize) -> bool {
        let mut state = self.state.lock();
        let nothing_else_reserved = state.used == permit.bytes;
        if !nothing_else_reserved && state.used.saturating_add(bytes) > state.limit {
            return false;
        }
        state.used = state.used.saturating_add(bytes);
        permit.bytes = permit.bytes.saturating_add(bytes);
        permit.budget.get_or_insert_with(|| Arc::clone(self));
        true
    }

    /// Waits until the limit allows `bytes`, and adds them to `permit`. Only one task may wait on a
    /// budget.
    pub(crate) async fn reserve(self: &Arc<Self>, permit: &mut Permit, bytes: usize) {
        while !self.try_reserve(permit, bytes) {
            self.bytes_released.notified().await;
        }
    }
}

impl Permit {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Attaches another permit of the same record, so that both are released together.
    pub(crate) fn attach(&mut self, other: Permit) {
        self.attached.push(other);
    }

    /// Raises the permit to `bytes`, even above the limit, because they are already written.
    pub(crate) fn raise_to(&mut self, bytes: usize) {
        if let Some(budget) = &self.budget {
            let additional = bytes.saturating_sub(self.bytes);
            let mut state = budget.state.lock();
            state.used = state.used.saturating_add(additional);
            self.bytes += additional;
        }
    }

    /// Releases everything except `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        if let Some(budget) = &self.budget {
            let released = self.bytes.saturating_sub(bytes);
            self.bytes -= released;
            budget.release(released);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(budget) = &self.budget {
            budget.release(self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_oversized_record_passes_alone() {
        let budget = ByteBudget::new(100);
        let mut small = Permit::default();
        let mut large = Permit::default();
        assert!(budget.try_reserve(&mut small, 60));
        assert!(budget.try_reserve(&mut large, 40));
        assert!(!budget.try_reserve(&mut large, 400), "somebody else is in flight");
        drop(small);
        budget.reserve(&mut large, 400).await;
        assert_eq!(large.bytes(), 440);
        let mut next = Permit::default();
        assert!(!budget.try_reserve(&mut next, 1));
        drop(large);
        assert!(budget.try_reserve(&mut next, 1));
    }

    #[test]
    fn disk_space_is_given_back_with_the_memory() {
        let memory = ByteBudget::new(100);
        let disk = ByteBudget::new(1000);
        let mut permit = Permit::default();
        let mut aside = Permit::default();
        assert!(memory.try_reserve(&mut permit, 90) && disk.try_reserve(&mut aside, 10));
        aside.raise_to(1500);
        permit.shrink_to(5);
        permit.attach(aside);
        let mut next = Permit::default();
        assert!(memory.try_reserve(&mut next, 95) && !disk.try_reserve(&mut Permit::default(), 1));
        drop(permit);
        assert!(disk.try_reserve(&mut Permit::default(), 1000));
    }

    #[tokio::test]
    async fn a_waiter_wakes_when_bytes_come_back() {
        let budget = ByteBudget::new(10);
        let mut first = Permit::default();
        assert!(budget.try_reserve(&mut first, 10));
        let waiting = tokio::spawn({
            let budget = Arc::clone(&budget);
            async move {
                let mut second = Permit::default();
                budget.reserve(&mut second, 10).await;
            }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        drop(first);
        waiting.await.unwrap();
    }
}
