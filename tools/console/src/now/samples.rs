//! Caches the last two states of the cluster. Rates are computed from their difference.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::health::{Doctor, Node, State};

/// How long a state is cached, so that more browser tabs do not cause more requests to the nodes.
const MAX_AGE: Duration = Duration::from_millis(1500);
/// Two states that are further apart give no rate: their average says little about the present.
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// A state, and the one before it.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) state: Arc<State>,
    pub(super) previous: Option<Arc<State>>,
}

impl Sample {
    /// How much a counter of a node has risen in a second. `nodes` selects the pumps or the
    /// drainers. None: there is no earlier value, or the node has restarted.
    pub(super) fn rate<T>(
        &self,
        nodes: fn(&State) -> &[Node<T>],
        node: &Node<T>,
        counter: fn(&T) -> Option<u64>,
    ) -> Option<f64> {
        let previous = self.previous.as_ref()?;
        let earlier =
            nodes(previous).iter().find(|earlier| earlier.entry.node_id == node.entry.node_id)?;
        let value = |node: &Node<T>| counter(node.server.answer.given()?);
        let rise = value(node)?.checked_sub(value(earlier)?)?;
        let interval = self.state.age(previous.now);
        (!interval.is_zero() && interval <= MAX_INTERVAL)
            .then(|| rise as f64 / interval.as_secs_f64())
    }
}

/// The newest sample, and when it was complete.
#[derive(Debug, Default)]
pub(super) struct Samples(Mutex<Option<(Sample, Instant)>>);

impl Samples {
    /// Returns the cached sample, or queries the cluster if that sample has expired.
    pub(super) async fn get_or_refresh(&self, doctor: &Doctor) -> Sample {
        let mut newest = self.0.lock().await;
        if let Some((sample, _)) = newest.as_ref().filter(|(_, time)| time.elapsed() < MAX_AGE) {
            return sample.clone();
        }
        let tables = newest.as_ref().map(|(sample, _)| sample.state.tables.clone());
        let state = Arc::new(doctor.ask_again(tables.unwrap_or_default()).await);
        let sample = Sample { state, previous: newest.take().map(|(sample, _)| sample.state) };
        *newest = Some((sample.clone(), Instant::now()));
        sample
    }
}
