//! Converts between events and *secondary binlogs*, the messages that the Go implementation writes
//! to its relay log and to Kafka. This module does no file I/O.
//!
//! A message holds either the rows of a transaction, with the names, types and keys of their
//! tables, or the text of a DDL. Messages in our relay log also carry *details*: extension fields
//! that the Go implementation ignores, and that allow a message to be decoded to exactly the event
//! it came from.
//!
//! The encoder and the decoder convert definitions in `table.rs`, and values in `value.rs`. The
//! packer writes protobuf bytes directly, in `rows.rs`. `field.rs` defines, for both writers, how
//! the Go implementation represents a value.
//!
//! - [`message`] defines the messages.
//! - [`Packer`] builds the Kafka messages, which have no details.
//! - [`Encoder`] converts an event to a message, and [`Decoder`] converts it back.
//! - [`read_message`] reads the messages of a large record one by one.
//! - [`Chunks`] decodes a large Kafka message in parts.

mod chunks;
mod decode;
mod encode;
mod field;
pub mod message;
mod packer;
mod rows;
mod stream;
mod table;
mod value;

pub use chunks::Chunks;
pub use decode::{Decoded, Decoder};
pub use encode::Encoder;
pub use packer::{Packed, Packer};
pub use stream::read_message;
