//! Lag and panic metrics for the pump's background tasks: the accident watcher, the indexer, and
//! the saver of the data that DDLs remove.

use std::collections::BTreeMap;
use std::sync::Arc;

use binlog_types::CommitTs;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGaugeVec, Opts, Registry};

use crate::background_thread::{BackgroundThread, Priority};

/// Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct TaskMetrics {
    lags: IntGaugeVec,
    panics: IntCounterVec,
    positions: Arc<Mutex<BTreeMap<&'static str, CommitTs>>>,
}

impl TaskMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let lags = Opts::new(
            "binlog_pump_task_lag_seconds",
            "How far a background task is behind the watermark. The indexer stays 120 s behind.",
        );
        let panics = Opts::new(
            "binlog_pump_task_panics_total",
            "How often a background task has started again after a panic.",
        );
        let lags = IntGaugeVec::new(lags, &["task"])?;
        let panics = IntCounterVec::new(panics, &["task"])?;
        registry.register(Box::new(lags.clone()))?;
        registry.register(Box::new(panics.clone()))?;
        Ok(TaskMetrics { lags, panics, positions: Arc::default() })
    }

    /// Adds a task. Its lag counts from `start` until it reports a position.
    pub(crate) fn add(
        &self,
        name: &'static str,
        priority: Priority,
        start: CommitTs,
    ) -> BackgroundThread {
        self.set_position(name, start);
        BackgroundThread { name, priority, panics: self.panics.with_label_values(&[name]) }
    }

    /// Ignores position 0, where a reader of a new store starts, because it is not a real time.
    pub(crate) fn set_position(&self, task: &'static str, position: CommitTs) {
        if position > CommitTs::ZERO {
            self.positions.lock().insert(task, position);
        }
    }

    /// Call this on every scrape, so that the lag keeps growing if a task hangs.
    pub(super) fn update_lags(&self, watermark: CommitTs) {
        for (task, position) in self.positions.lock().iter() {
            let millis = watermark.ts().physical().saturating_sub(position.ts().physical());
            self.lags.with_label_values(&[task]).set((millis / 1000).cast_signed());
        }
    }
}
