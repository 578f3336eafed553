//! Converts between events and *secondary binlogs*: the messages that the original, the Go version,
//! writes to its relay log and to Kafka. Opens no files.
//!
//! A message has the rows of a transaction, with the names, types and keys of their tables, or the
//! text of a DDL. The messages of our relay log also have *details*, in fields that the original
//! ignores. The details let a message be decoded to exactly the event that it came from.
//!
//! The encoder and the decoder convert definitions in `table.rs`, and values in `value.rs`. The
//! packer writes protobuf bytes directly, in `rows.rs`. `field.rs` decides for both writers how the
//! original represents a value.
//!
//! - [`message`] defines the messages.
//! - [`Packer`] makes the messages for Kafka, which have no details.
//! - [`Encoder`] makes a message of an event, [`Decoder`] an event of a message.
//! - [`read_message`] reads the messages of a large record one by one.
//! - [`Chunks`] decodes a large message of Kafka in parts.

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
