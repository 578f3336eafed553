//! Cluster health checks, for `binlogctl doctor` and the console. Collecting the state is separate
//! from evaluating it, so the checks themselves do no I/O.
//!
//! - [`Doctor`] queries PD, TiDB, the pumps and the drainers. It modifies nothing, and never fails
//!   as a whole.
//! - [`State`] holds their responses, and a [`Failure`] for each missing one.
//! - [`Report`] holds the [`Finding`]s, and whether a [`Restore`] is currently possible. It is a
//!   pure function of the state.
//! - [`HttpClient`] sends a request to a node.

mod ask;
mod certificate;
mod checks;
mod failure;
mod finding;
mod http;
mod metrics;
mod report;
mod restore;
mod selections;
mod state;
mod words;

pub use ask::{DEFAULT_TIMEOUT, Doctor};
pub use checks::silent_for;
pub use failure::{Cause, Failure};
pub use finding::{Finding, Severity};
pub use http::{HttpClient, Reply};
pub use report::Report;
pub use restore::{Restore, Verdict};
pub use state::Restorable;
pub use state::{
    Answer, ClockOffset, ClusterTime, Disk, Drainer, DrainerStatus, ExistingTables, Node, Pump,
    Server, State, Tidb, TidbNode,
};
pub(crate) use words::first_few;
pub use words::{counted, duration_text, time_text};
