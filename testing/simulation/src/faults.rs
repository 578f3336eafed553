//! How often each fault happens in a schedule.
//!
//! Each schedule turns some faults off. Some bugs show only if nothing else goes wrong.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;

/// The situation in which a pump records a gap because other pumps have not answered for ten
/// minutes.
pub(crate) const GIVES_UP: &str = "a pump gives up asking other pumps";

/// Numbers are probabilities: for each message, or for each step of a program.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    pub(crate) lost_message: f64,
    pub(crate) slow_message: f64,
    pub(crate) max_delay: Duration,
    pub(crate) pump_crash: f64,
    pub(crate) drainer_crash: f64,
    pub(crate) tidb_death: f64,
    /// TiDB does not learn whether its commit has succeeded, and reports a rollback.
    pub(crate) unknown_commit: f64,
    /// A client commits before a pump has acknowledged its prewrite. TiDB never does this.
    pub(crate) faulty_client: f64,
    /// TiKV forgets a request for a subscription, without an error.
    pub(crate) forgotten_request: f64,
    /// Whether a pump may be down for longer than TiKV keeps old versions.
    pub(crate) has_long_outages: bool,
}

impl Faults {
    pub(crate) fn random(rng: &mut SmallRng) -> Self {
        let max_delay = Duration::from_millis(*[20, 500, 20_000].choose(rng).unwrap());
        let has_long_outages = rng.random_bool(0.2);
        let mut one_of = |probabilities: &[f64]| *probabilities.choose(rng).unwrap();
        Faults {
            lost_message: one_of(&[0.0, 0.01, 0.1]),
            slow_message: one_of(&[0.0, 0.03, 0.2]),
            max_delay,
            pump_crash: one_of(&[0.0, 0.005, 0.03]),
            drainer_crash: one_of(&[0.0, 0.01, 0.05]),
            tidb_death: one_of(&[0.0, 0.0, 0.01, 0.05]),
            unknown_commit: one_of(&[0.0, 0.03, 0.3]),
            faulty_client: one_of(&[0.0, 0.0, 0.0, 0.0, 0.05]),
            forgotten_request: one_of(&[0.0, 0.0, 0.01]),
            has_long_outages,
        }
    }

    /// Whether anything may get lost. Otherwise a gap is a bug.
    pub(crate) fn may_cause_gaps(&self) -> bool {
        self.has_long_outages || self.faulty_client > 0.0
    }
}
