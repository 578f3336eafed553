//! `reparo rescue`: finds the incidents of a cluster, and takes one of them back as a whole.
//! `docs/design/rescue.md` has the reasons.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. `cluster` connects, holds TiKV's GC, and finds the source of the changes.
//! 2. `listing` searches for incidents, and `matching` for the transactions of `-where`.
//! 3. `plan` orders the steps for one of them, and `narrowing` applies `-table` and `-where`.
//!    `past` reads the earlier rescues of the incident.
//! 4. `steps` runs the undos of rows and of DDLs. `left_rows` saves what they leave, with the help
//!    of `counters`. `definitions` brings indexes and constraints back. `ttl` stops a
//!    wrong TTL, and finds its deletes.
//! 5. `orphans` checks the foreign keys, and `verdict` says what still differs.
//!
//! The playground has no TiDB. There, `embedded` takes the place of the last two steps.

mod claims;
mod cluster;
mod counters;
mod deadline;
mod definitions;
mod earlier_drops;
mod embedded;
mod left_rows;
mod likely_keys;
mod listing;
mod matching;
mod narrowing;
mod orphans;
mod past;
mod plan;
mod preview;
mod same_values;
mod settings;
mod steps;
mod ttl;
mod verdict;

pub use cluster::{Cluster, is_wrong_password};
pub use listing::Listing;
pub use plan::Plan;
pub use preview::preview;
pub use settings::{DEFAULT_BATCH_ROWS, RescueSettings};
pub use steps::run;
pub use verdict::Verdict;
