//! What the pump tells about itself: metrics, its page, and a line in the log.

pub(crate) mod accidents;
pub(crate) mod metrics;
pub(crate) mod report;
pub(crate) mod status_log;
