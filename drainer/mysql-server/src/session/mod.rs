//! Executes the statements of one client.
//!
//! `statements` dispatches them, `queries` handles SELECT and EXPLAIN, and `shows` handles SHOW.
//! `state` gathers their inputs: a snapshot timestamp from `holdings`, subject to `transaction` and
//! `ddl_wait`, and table sizes from `estimates`. Then either `evaluation` computes the result in
//! the drainer, or `relay` fetches it from TiDB.

mod conditions;
mod ddl_wait;
mod estimates;
mod evaluation;
mod holdings;
mod queries;
mod relay;
mod shows;
mod state;
mod statements;
mod status;
mod transaction;

pub(super) use self::state::Session;
