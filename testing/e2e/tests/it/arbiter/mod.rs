//! Runs the arbiter with a real broker.

mod captures;
mod chaos;
pub(crate) mod setup;
mod stops;
