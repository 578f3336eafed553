//! The fuzz target for the messages of the relay log and of Kafka.

use binlog_formats::messages::{Chunks, Decoder, Encoder, read_message};
use bytes::Bytes;
use prost::Message as _;

use crate::messages::{replay, shanghai, types_messages};

/// Reads the bytes as a record of the relay log, and as a message of Kafka.
fn message(data: &[u8]) {
    let mut decoder = Decoder::new(shanghai());
    let mut rest = data;
    while let Ok(Some(message)) = read_message(&mut rest) {
        let _ = decoder.event(message);
    }
    if let Ok(mut chunks) = Chunks::new(Bytes::copy_from_slice(data)) {
        while chunks.decode_next(&mut decoder, 200).is_ok() && chunks.has_more() {}
    }
}

#[test]
fn no_message_makes_a_decoder_panic() {
    let mut encoder = Encoder::new(shanghai());
    let events = replay::events("types");
    let ours = events
        .iter()
        .filter_map(|event| encoder.message(event))
        .map(|message| message.encode_to_vec());
    let theirs = types_messages().into_iter().map(Vec::from);
    let seeds: Vec<_> = ours.chain(theirs).filter(|seed| seed.len() < 4000).collect();
    crate::drive::drive(&[("secondary_binlog", message)], &seeds);
}
