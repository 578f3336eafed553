//! Hashes row keys for the filters. Keys that a database may treat as equal get the same hash.

use std::borrow::Cow;

use binlog_types::TableId;

/// Normalizes a text as a case-insensitive collation would: converts it to lower case, and strips trailing
/// spaces. Texts that [`RowKey`](crate::RowKey) treats as equal have the same normalized form.
pub fn fold_text(text: &[u8]) -> Cow<'_, [u8]> {
    if text.is_ascii() {
        let trimmed = without_trailing_spaces(text);
        return match trimmed.iter().any(u8::is_ascii_uppercase) {
            true => Cow::Owned(trimmed.to_ascii_lowercase()),
            false => Cow::Borrowed(trimmed),
        };
    }
    let lower = String::from_utf8_lossy(text).to_lowercase();
    Cow::Owned(lower.trim_end_matches(' ').as_bytes().to_vec())
}

fn without_trailing_spaces(text: &[u8]) -> &[u8] {
    let length = text.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1);
    &text[..length]
}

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

/// Spreads a number over all 64 bits (the finalizer of SplitMix64). Index files store the results, so this
/// function must not change.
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
        for (a, b) in [("abc", "ABC  "), ("Ärger", "ärger"), ("ΑΣ", "ας"), ("\u{212a}g", "kg"), ("", "   ")]
        {
            assert_eq!(hash(a), hash(b), "{a} {b}");
        }
        assert_ne!(hash("abc"), hash("abd"));
        assert_ne!(hash("abc"), hash_key(TableId(8), [&b"abc"[..]]));
        assert_ne!(hash_key(TableId(7), [&b"a"[..], b"bc"]), hash_key(TableId(7), [&b"ab"[..], b"c"]));
    }

    /// A reader that follows a row to another key sends the folded text.
    #[test]
    fn folding_twice_changes_nothing() {
        for c in '\0'..=char::MAX {
            let text = format!("a{c}b {c} ");
            let once = fold_text(text.as_bytes()).into_owned();
            assert_eq!(fold_text(&once), once, "{c:?}");
        }
    }
}
