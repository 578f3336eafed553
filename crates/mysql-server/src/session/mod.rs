//! Answers the statements of one client.
//!
//! `statements` dispatches them, `queries` answers SELECT and EXPLAIN, and `shows` answers SHOW.
//! `state` gathers what they need: a moment from `holdings`, which obeys `transaction` and
//! `ddl_wait`, and the sizes from `estimates`. With that, `evaluation` computes an answer in the
//! drainer, or `relay` gets it from TiDB.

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
