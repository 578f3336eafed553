//! Event filtering and table routing: decides which events are replicated, and under which
//! downstream names.
//!
//! This crate is internal: its items may change in any release.
//!
//! `event_filter` evaluates each event, consulting `event_rules` for the rules of its table.
//! `routes` then renames the databases and tables, so filters always match upstream names.

mod config;
mod event_filter;
mod event_rules;
mod routes;

pub use config::{FilterRule, MigrateRule, Route, SourceName};
pub use event_filter::EventFilterSettings;
pub use event_rules::EventRules;
pub use routes::{RouteError, Routes};
