//! Normalizes strings for key comparison.
//!
//! [`fold_text`] ignores case and trailing spaces, which is how `-key` and the index compare keys.
//! A collation may ignore more: under most, `é` equals `e`. Code that must never miss an equal key
//! therefore uses [`fold_for_collation`].

use std::borrow::Cow;

/// Collations that, for ASCII strings, ignore only letter case, trailing spaces and control
/// characters.
const CASE_ONLY_COLLATIONS: [&str; 10] = [
    "utf8mb4_general_ci",
    "utf8_general_ci",
    "utf8mb3_general_ci",
    "utf8mb4_unicode_ci",
    "utf8_unicode_ci",
    "utf8mb3_unicode_ci",
    "utf8mb4_0900_ai_ci",
    "utf8mb4_unicode_520_ci",
    "gbk_chinese_ci",
    "gb18030_chinese_ci",
];

/// Converts a string to lowercase, and strips trailing spaces. Index files store hashes of the
/// result, so this function must not change.
pub fn fold_text(text: &[u8]) -> Cow<'_, [u8]> {
    if text.is_ascii() {
        let trimmed = without_trailing_spaces(text);
        if trimmed.iter().any(u8::is_ascii_uppercase) {
            return Cow::Owned(trimmed.to_ascii_lowercase());
        }
        return Cow::Borrowed(trimmed);
    }
    let lower = String::from_utf8_lossy(text).to_lowercase();
    Cow::Owned(lower.trim_end_matches(' ').as_bytes().to_vec())
}

fn without_trailing_spaces(text: &[u8]) -> &[u8] {
    let length = text.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1);
    &text[..length]
}

/// Normalizes `text`, so that all strings that are equal under `collation` yield the same bytes.
/// Returns `None` if only the database can decide equality.
///
/// Case is folded even for a binary collation, because the downstream may use a different
/// collation.
pub fn fold_for_collation<'a>(text: &'a str, collation: &str) -> Option<Cow<'a, [u8]>> {
    let collation = fold_text(collation.as_bytes());
    let is_binary = collation.ends_with(b"_bin") || *collation == *b"binary";
    let ignores_only_case =
        || CASE_ONLY_COLLATIONS.iter().any(|name| *name.as_bytes() == *collation);
    if !is_binary && (!text.is_ascii() || !ignores_only_case()) {
        return None;
    }
    if !text.contains(|c: char| c.is_ascii_control()) {
        return Some(fold_text(text.as_bytes()));
    }
    let without_controls = text.replace(|c: char| c.is_ascii_control(), "");
    Some(Cow::Owned(fold_text(without_controls.as_bytes()).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that follows a row to another key sends the folded text.
    #[test]
    fn folding_twice_changes_nothing() {
        for c in '\0'..=char::MAX {
            let text = format!("a{c}b {c} ");
            let once = fold_text(text.as_bytes()).into_owned();
            assert_eq!(fold_text(&once), once, "{c:?}");
        }
    }

    #[test]
    fn a_text_is_folded_only_if_its_collation_ignores_nothing_else() {
        assert_eq!(
            fold_for_collation("A\u{1}b \t", "UTF8MB4_GENERAL_CI").as_deref(),
            Some(&b"ab"[..])
        );
        assert_eq!(fold_for_collation("É", "utf8mb4_bin").as_deref(), Some("é".as_bytes()));
        assert_eq!(fold_for_collation("é", "utf8mb4_general_ci"), None);
        assert_eq!(fold_for_collation("ch", "utf8mb4_czech_ci"), None);
    }
}
