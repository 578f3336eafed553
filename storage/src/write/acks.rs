//! Delivers the results of writes to their callers.
//!
//! Every write gets exactly one result, even if the writer thread panics: each type in this file
//! delivers an error for its writes if it is dropped too early.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crate::metrics::Counters;
use crate::{Error, Write, WriteCallback, WriteResult};

type TokenResults = Vec<(u64, WriteResult)>;

/// Why the store refuses writes after the writer thread has panicked.
pub(crate) const WRITER_PANICKED: &str = "the writer thread panicked";

/// Delivers a "writer panicked" error for each token. Ignores a panic in the callback.
fn deliver_panic(callback: &Arc<dyn WriteCallback>, tokens: impl Iterator<Item = u64>) {
    let results: TokenResults = tokens
        .map(|token| (token, Err(Error::Poisoned { reason: WRITER_PANICKED.into() })))
        .collect();
    let _ = catch_unwind(AssertUnwindSafe(|| callback.completed(results)));
}

/// A write that still needs its result: the callback and the token of its caller.
pub(crate) struct PendingAck(Option<(Arc<dyn WriteCallback>, u64)>);

impl PendingAck {
    fn new(callback: &Arc<dyn WriteCallback>, token: u64) -> Self {
        PendingAck(Some((Arc::clone(callback), token)))
    }
}

impl Drop for PendingAck {
    fn drop(&mut self) {
        if let Some((callback, token)) = self.0.take() {
            deliver_panic(&callback, std::iter::once(token));
        }
    }
}

/// Writes of one caller that the writer thread has not handled yet.
pub(crate) struct WriteGroup {
    callback: Arc<dyn WriteCallback>,
    writes: VecDeque<(u64, Write)>,
}

impl WriteGroup {
    pub(crate) fn new(callback: Arc<dyn WriteCallback>, writes: Vec<(u64, Write)>) -> Self {
        WriteGroup { callback, writes: writes.into() }
    }

    /// Wraps a single write in a group, so that it can be deferred.
    pub(crate) fn of_one(mut ack: PendingAck, write: Write) -> Option<Self> {
        ack.0
            .take()
            .map(|(callback, token)| WriteGroup { callback, writes: [(token, write)].into() })
    }

    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    /// The writes that the writer has not taken yet.
    pub(crate) fn writes(&self) -> impl Iterator<Item = &Write> {
        self.writes.iter().map(|(_, write)| write)
    }

    /// Delivers `error` for all writes, in one call.
    pub(crate) fn refuse(mut self, error: &Error) {
        let results = self.writes.drain(..).map(|(token, _)| (token, Err(error.clone()))).collect();
        self.callback.completed(results);
    }
}

impl Iterator for WriteGroup {
    type Item = (PendingAck, Write);

    fn next(&mut self) -> Option<Self::Item> {
        self.writes
            .pop_front()
            .map(|(token, write)| (PendingAck::new(&self.callback, token), write))
    }
}

impl Drop for WriteGroup {
    fn drop(&mut self) {
        if !self.writes.is_empty() {
            deliver_panic(&self.callback, self.writes.drain(..).map(|(token, _)| token));
        }
    }
}

/// The results of one batch, by caller.
#[derive(Default)]
pub(crate) struct Results {
    by_callback: Vec<(Arc<dyn WriteCallback>, TokenResults)>,
    /// Whether the batch is synced or has failed. No write may be acknowledged until this is set.
    is_finished: bool,
}

impl Results {
    pub(crate) fn push(&mut self, mut ack: PendingAck, result: WriteResult) {
        if let Some((callback, token)) = ack.0.take() {
            self.results_of(callback).push((token, result));
        }
    }

    fn results_of(&mut self, callback: Arc<dyn WriteCallback>) -> &mut TokenResults {
        let is_same = |(other, _): &(Arc<dyn WriteCallback>, _)| Arc::ptr_eq(other, &callback);
        let index = self.by_callback.iter().rposition(is_same).unwrap_or_else(|| {
            self.by_callback.push((callback, Vec::new()));
            self.by_callback.len() - 1
        });
        &mut self.by_callback[index].1
    }

    /// Replaces every success by `error`.
    pub(crate) fn replace_successes(&mut self, error: &Error) {
        for (_, result) in self.by_callback.iter_mut().flat_map(|(_, results)| results) {
            if result.is_ok() {
                *result = Err(error.clone());
            }
        }
    }

    /// Delivers the results, in one call for each caller.
    pub(crate) fn deliver(mut self, counters: &Counters) {
        self.is_finished = true;
        for (callback, results) in &mut self.by_callback {
            let results = std::mem::take(results);
            counters.writes.add(results.len());
            counters
                .refused_writes
                .add(results.iter().filter(|(_, result)| result.is_err()).count());
            callback.completed(results);
        }
    }
}

impl Drop for Results {
    fn drop(&mut self) {
        if !self.is_finished {
            self.replace_successes(&Error::Poisoned { reason: WRITER_PANICKED.into() });
        }
        for (callback, results) in &mut self.by_callback {
            if !results.is_empty() {
                let results = std::mem::take(results);
                let _ = catch_unwind(AssertUnwindSafe(|| callback.completed(results)));
            }
        }
    }
}
