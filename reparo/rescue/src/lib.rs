//! `reparo rescue`: finds the incidents in a cluster, and reverts them while the application keeps
//! writing.
//!
//! A rescue stores a *plan* that labels the incident's changes as mistakes, computes the *target*
//! of each row by replaying its history without them, and writes the difference. Because the
//! targets follow from the plans and the binlogs, rescues compose in any order, and an interrupted
//! rescue is resumed by rerunning it. The design is documented in `docs/design/rescue.md`.
//!
//! This crate is internal: its items may change in any release.
//!
//! 1. `cluster` connects, holds back TiKV's GC, and selects the source of the changes.
//! 2. `list` searches for incidents and groups, and `samples` reads some of their values.
//! 3. `proposal` uses `binlog_txn_correlation` to label the groups around the selected incidents.
//!    `request` builds a plan for each incident, and `group_text` formats its groups. `plans`
//!    stores all plans in the database.
//! 4. `reading` feeds the plans and binlogs to `binlog_row_history`, which computes each row's
//!    target.
//! 5. `preview` shows what would change, and `write` applies it. `definitions` restores indexes and
//!    constraints, and `ttl` stops a wrong TTL.
//! 6. `verdict` reports what still differs.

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
