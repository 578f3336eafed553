//! `reparo rescue`: finds the incidents of a cluster, and takes them back. `docs/design/rescue.md`
//! has the reasons.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. `cluster` connects, holds TiKV's GC, and finds the source of the changes.
//! 2. `list` searches for incidents and groups, and `samples` reads some of their values.
//! 3. `proposal` has `binlog_groups` label the groups around the chosen ones. `request` makes a
//!    plan of each, and `group_text` shows its groups. `plans` keeps all plans in the database.
//! 4. `reading` gives plans and binlogs to `binlog_targets`, which computes each row's target.
//! 5. `preview` shows what would change, and `write` changes it. `definitions` adds indexes and
//!    constraints, and `ttl` stops a wrong TTL.
//! 6. `verdict` says what still differs.

mod cluster;
mod definitions;
mod group_text;
mod list;
mod plans;
mod preview;
mod proposal;
mod reading;
mod request;
mod samples;
mod settings;
mod source_errors;
mod ttl;
mod verdict;
mod write;

pub use cluster::{Cluster, is_wrong_password};
pub use group_text::{action_of, group_lines, time_of};
pub use list::Listing;
pub use preview::{Preview, preview};
pub use proposal::{Proposal, Question};
pub use request::Request;
pub use settings::{DEFAULT_BATCH_ROWS, GroupAnswers, RescueSettings};
pub use verdict::Verdict;
pub use write::run;
