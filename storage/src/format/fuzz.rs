//! The fuzz target for the keys and values of the store.

#[path = "../../../fuzz/drive.rs"]
pub(crate) mod drive;

use binlog_types::{CommitTs, Range, SchemaVersion, StartTs};

use super::{bundle, checked, checksum, keys, marker, meta, packed, record};

/// Decodes the bytes as each kind of key and value: first unchanged, and then with a valid
/// checksum, so that the decoders get past their checks.
fn value(data: &[u8]) {
    decode(data);
    let number = |at: usize| {
        data.get(at..)
            .and_then(|rest| rest.first_chunk())
            .map_or(0, |n| u32::from_be_bytes(*n) as usize)
    };
    // Each pair is the offset of a checksum, and the end of the bytes that it covers. The pairs are
    // for most values, for a bundle, and for a record.
    for (at, end) in [(4, data.len()), (4, 12 + number(8)), (8, 32 + number(28))] {
        if (at + 4..=data.len()).contains(&end) {
            let mut sealed = data.to_vec();
            sealed[at..at + 4]
                .copy_from_slice(&checksum(&data[..at], &data[at + 4..end]).to_be_bytes());
            decode(&sealed);
        }
    }
}

fn decode(data: &[u8]) {
    let _ = (
        keys::PendingKey::decode(data),
        keys::BundleKey::decode(data),
        keys::decode_commit_key(data),
    );
    let _ = (keys::LogKey::decode(data), keys::SchemaKey::decode(data));
    let _ = (record::split(data), packed::unpack_pending(data).map(|value| record::decode(&value)));
    let _ = marker::decode(data).map(|marker| marker.lost_range());
    if let Ok(body) = checked::decode(data) {
        let _ = (meta::Stamp::decode(body), meta::decode_ranges(body), meta::decode_number(body));
    }
    if let Ok(body) = bundle::decode_directory(data).and_then(|contents| contents.unpack()) {
        for (_, prewrite) in &body.prewrites {
            let _ = record::decode(prewrite);
        }
    }
}

#[test]
fn no_stored_bytes_make_a_decoder_panic() {
    let rows = b"rows ".repeat(20);
    let header = record::Header {
        ddl: false,
        fake: false,
        last: true,
        schema_version: SchemaVersion(7),
        sequence: 0,
        payload_checksum: record::payload_checksum(&rows),
    };
    let mut prewrite = Vec::new();
    let mut lost = Vec::new();
    record::encode(&header, b"key", &rows, &mut prewrite);
    let range = Range { after: CommitTs::new(5), through: CommitTs::new(9) };
    marker::encode_lost(range, &mut lost);
    let mut bundle = bundle::BundleBuilder::default();
    bundle.add_prewrite(StartTs::new(300), &prewrite, &[]);
    bundle.add_commit(StartTs::new(200), CommitTs::new(400), b"extra");
    let seeds = [
        bundle.finish().to_vec(),
        packed::pack(&prewrite),
        record::encode_compressed(&header, b"key", &rows),
        checked::encode(&meta::encode_ranges(&[range])),
        checked::encode(&[0; 44]),
        prewrite,
        lost,
    ];
    drive::drive(&[("store_value", value)], &seeds);
}
