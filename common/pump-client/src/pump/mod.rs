//! Receives the records of one pump, over the network or from another source, such as its store
//! directory.
//!
//! Each `member` of a stream has a `pull_task`, which connects with `client` and retries after a
//! failure. `receiver` reads the `feed` of messages, joins their fragments with `assembler`, and
//! puts the records into the `inbox`, from which the stream takes them. `budget` limits the bytes
//! in flight, and `spool` spills large payloads to files. `go_pump` reads from Go pumps.
//! `schema_calls` adds the schema history requests to the client. `advance` asks a pump that is
//! holding back the stream to advance its watermark.

pub(crate) mod advance;
pub(crate) mod assembler;
pub(crate) mod budget;
pub(crate) mod client;
pub(crate) mod connect;
pub(crate) mod feed;
pub(crate) mod go_pump;
pub(crate) mod inbox;
pub(crate) mod member;
pub(crate) mod pull_task;
pub(crate) mod receiver;
mod saved_calls;
pub(crate) mod schema_calls;
pub(crate) mod spool;
