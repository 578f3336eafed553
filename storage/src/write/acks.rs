//! Delivers the results of writes to their callers.
//!
//! Every write gets exactly one result, even if the writer thread panics: each type in this file
//! delivers an error for its writes if it is dropped too early.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crate::metrics::Counters;
use crate::write::fragments::{self, PackedPrewrite};
use crate::{Error, Tuning, Write, WriteCallback, WriteResult};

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

/// A write on its way to a batch.
pub(crate) struct PendingWrite {
    pub(super) ack: PendingAck,
    pub(super) write: Write,
    /// The fragments of a prewrite, once they are compressed.
    pub(super) packed: Option<PackedPrewrite>,
}

/// Writes of one caller that the writer thread has not handled yet.
pub(crate) struct WriteGroup {
    callback: Arc<dyn WriteCallback>,
    writes: VecDeque<(u64, Write, Option<PackedPrewrite>)>,
}

impl WriteGroup {
    /// Compresses the medium-sized prewrites, on the calling thread.
    pub(crate) fn new(
        callback: Arc<dyn WriteCallback>,
        writes: Vec<(u64, Write)>,
        tuning: &Tuning,
    ) -> Self {
        let pack = |(token, write)| {
            let packed = fragments::pack_if_medium(&write, tuning);
            (token, write, packed)
        };
        WriteGroup { callback, writes: writes.into_iter().map(pack).collect() }
    }

    pub(crate) fn len(&self) -> usize {
        self.writes.len()
    }

    /// Delivers `error` for all writes, in one call.
    pub(crate) fn refuse(mut self, error: &Error) {
        let results = self.writes.drain(..).map(|(token, ..)| (token, Err(error.clone())));
        self.callback.completed(results.collect());
    }
}

impl Iterator for WriteGroup {
    type Item = PendingWrite;

    fn next(&mut self) -> Option<Self::Item> {
        let (token, write, packed) = self.writes.pop_front()?;
        Some(PendingWrite { ack: PendingAck::new(&self.callback, token), write, packed })
    }
}

impl Drop for WriteGroup {
    fn drop(&mut self) {
        if !self.writes.is_empty() {
            deliver_panic(&self.callback, self.writes.drain(..).map(|(token, ..)| token));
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
