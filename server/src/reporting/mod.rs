//! Reports the pump's state to operators.
//!
//! `metrics` defines the Prometheus metrics, which the other modules update. `accidents` adds a
//! series for each recent accident, and `task_metrics` for each background task. `report` collects
//! the state for the pump's page and for alerts, and `status_log` logs a summary periodically.

pub(crate) mod accidents;
pub(crate) mod metrics;
pub(crate) mod report;
pub(crate) mod status_log;
pub(crate) mod task_metrics;
