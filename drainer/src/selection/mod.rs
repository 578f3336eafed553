//! Decides which events the destination gets, and under which names.
//!
//! `event_filter` judges each event, and asks `event_rules` for the rules of its table. `routes`
//! renames the tables.

pub(crate) mod config;
pub(crate) mod event_filter;
pub(crate) mod event_rules;
pub(crate) mod routes;
