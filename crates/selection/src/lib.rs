//! Decides which events the destination gets, and under which names.
//!
//! This crate is internal: its items may change in any release.
//!
//! `event_filter` judges each event, and asks `event_rules` for the rules of its table. `routes`
//! renames the tables.

mod config;
mod event_filter;
mod event_rules;
mod routes;

pub use config::{FilterRule, MigrateRule, Route, SourceName};
pub use event_filter::EventFilterSettings;
pub use event_rules::EventRules;
pub use routes::{RouteError, Routes};
