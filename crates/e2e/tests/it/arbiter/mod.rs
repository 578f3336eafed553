//! Runs the arbiter with a real broker.

mod captures;
mod chaos;
mod setup;
mod stops;
