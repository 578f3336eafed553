//! Hashes row keys for the filters. Keys that are equal after [`fold_text`] get the same hash.

use binlog_catalog::equal_keys::fold_text;
use binlog_types::TableId;

/// Hashes the key of a row: the values of its columns as text, in the order of the key.
pub(crate) fn hash_key<'a>(table: TableId, values: impl IntoIterator<Item = &'a [u8]>) -> u64 {
    let mut hash = mix(table.0 as u64);
    for value in values {
        let folded = fold_text(value);
        for chunk in folded.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            hash = mix(hash ^ u64::from_le_bytes(word));
        }
        hash = mix(hash ^ folded.len() as u64);
    }
    hash
}

/// Spreads a number over all 64 bits (the finalizer of SplitMix64). Index files store the results,
/// so this function must not change.
pub(crate) fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ number >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ number >> 31
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_texts_get_equal_hashes() {
        let hash = |text: &str| hash_key(TableId(7), [text.as_bytes()]);
        for (a, b) in
            [("abc", "ABC  "), ("Ärger", "ärger"), ("ΑΣ", "ας"), ("\u{212a}g", "kg"), ("", "   ")]
        {
            assert_eq!(hash(a), hash(b), "{a} {b}");
        }
        assert_ne!(hash("abc"), hash("abd"));
        assert_ne!(hash("abc"), hash_key(TableId(8), [&b"abc"[..]]));
        assert_ne!(
            hash_key(TableId(7), [&b"a"[..], b"bc"]),
            hash_key(TableId(7), [&b"ab"[..], b"c"])
        );
    }
}
