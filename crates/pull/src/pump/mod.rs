//! Receives the records of one pump, over the network or from another source, such as its store
//! directory.

pub(crate) mod assembler;
pub(crate) mod budget;
pub(crate) mod client;
pub(crate) mod connect;
pub(crate) mod feed;
pub(crate) mod inbox;
pub(crate) mod member;
pub(crate) mod original_pump;
pub(crate) mod pull_task;
pub(crate) mod receiver;
pub(crate) mod schema_calls;
pub(crate) mod spool;
