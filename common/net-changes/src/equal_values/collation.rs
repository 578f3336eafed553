//! Determines which strings are equal under TiDB's collations.
//!
//! TiDB strips trailing spaces if the collation pads, and then weighs each character independently:
//! <https://github.com/pingcap/tidb/tree/ad01574a71b3/util/collate>. The weights cannot be derived
//! from any Unicode rule, so they come from lookup tables, which `collations/generate.py`
//! describes.
//!
//! The tables contain MySQL's weights. Only TiDB treats `[` and `\` as equal in `gbk_chinese_ci`.
//! Here they are distinct, which errs on the safe side: the database rejects the second row.

use std::collections::HashMap;
use std::sync::LazyLock;

use binlog_catalog::codec::encode_bytes_key;

/// The one weight of all characters above U+FFFF, in collations that predate such characters.
const SUPPLEMENTARY: u32 = 0x1_0000;
/// Bytes that are not UTF-8 get weights from here on, above the weights in the lists.
const FIRST_INVALID_BYTE: u32 = 0x20_0000;

/// A way to compare strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are named after MySQL's collations")]
pub enum Collation {
    Bytes,
    /// Ignores only trailing spaces.
    PaddedBytes,
    General,
    Unicode400,
    Unicode900,
    Gbk,
    Gb18030,
}

impl Collation {
    /// An unknown collation compares bytes, so that different keys never merge.
    pub fn named(name: &str) -> Self {
        match name.split_once('_') {
            Some((_, "bin")) => Collation::PaddedBytes,
            Some(("utf8" | "utf8mb3" | "utf8mb4", "general_ci")) => Collation::General,
            Some(("utf8" | "utf8mb3" | "utf8mb4", "unicode_ci")) => Collation::Unicode400,
            Some(("utf8mb4", "0900_ai_ci")) => Collation::Unicode900,
            Some(("gbk", "chinese_ci")) => Collation::Gbk,
            Some(("gb18030", "chinese_ci")) => Collation::Gb18030,
            _ => Collation::Bytes,
        }
    }

    pub(super) fn ignores_trailing_spaces(self) -> bool {
        !matches!(self, Collation::Bytes | Collation::Unicode900)
    }

    /// Whether [`Collation::put`] may ignore something of this text.
    pub(super) fn folds(self, text: &[u8]) -> bool {
        match self {
            Collation::Bytes => false,
            Collation::PaddedBytes => text.ends_with(b" "),
            _ => true,
        }
    }

    /// Appends bytes that are equal if and only if the texts are.
    pub(super) fn put(self, out: &mut Vec<u8>, text: &[u8]) {
        let text = if self.ignores_trailing_spaces() { without_padding(text, b' ') } else { text };
        if self.list().is_none() {
            return encode_bytes_key(out, text);
        }
        // Each weight takes three bytes, and three zeros end the text.
        let mut put_weight = |weight: u32| out.extend_from_slice(&(weight + 1).to_be_bytes()[1..]);
        for chunk in text.utf8_chunks() {
            for character in chunk.valid().chars() {
                self.weigh(character, &mut put_weight);
            }
            for byte in chunk.invalid() {
                put_weight(FIRST_INVALID_BYTE + u32::from(*byte));
            }
        }
        out.extend_from_slice(&[0; 3]);
    }

    /// Calls `put` with each code point that `character` folds to, such as `A` for `ä`.
    pub fn weigh(self, character: char, mut put: impl FnMut(u32)) {
        let code = self.code_of(character);
        match self.list().and_then(|list| list.0.get(&code)) {
            Some(equals) => equals.iter().copied().for_each(put),
            None => put(code),
        }
    }

    fn code_of(self, character: char) -> u32 {
        match (self, u32::from(character)) {
            (Collation::General, SUPPLEMENTARY..) => char::REPLACEMENT_CHARACTER.into(),
            (Collation::Unicode400, SUPPLEMENTARY..) => SUPPLEMENTARY,
            (_, code) => code,
        }
    }

    fn list(self) -> Option<&'static EqualCharacters> {
        macro_rules! list {
            ($file:literal) => {{
                static LIST: LazyLock<EqualCharacters> =
                    LazyLock::new(|| EqualCharacters::parse(include_str!($file)));
                Some(&*LIST)
            }};
        }
        match self {
            Collation::Bytes | Collation::PaddedBytes => None,
            Collation::General => list!("collations/utf8mb4_general_ci.txt"),
            Collation::Unicode400 => list!("collations/utf8mb4_unicode_ci.txt"),
            Collation::Unicode900 => list!("collations/utf8mb4_0900_ai_ci.txt"),
            Collation::Gbk => list!("collations/gbk_chinese_ci.txt"),
            Collation::Gb18030 => list!("collations/gb18030_chinese_ci.txt"),
        }
    }
}

pub(super) fn without_padding(bytes: &[u8], padding: u8) -> &[u8] {
    let len = bytes.iter().rposition(|byte| *byte != padding).map_or(0, |last| last + 1);
    &bytes[..len]
}

/// The code points that a collation takes for others, each with these others.
struct EqualCharacters(HashMap<u32, Vec<u32>>);

impl EqualCharacters {
    fn parse(list: &str) -> Self {
        let number = |hex: &str| u32::from_str_radix(hex, 16).expect("the lists are generated");
        let mut characters = HashMap::new();
        for line in list.lines() {
            let (codes, equals) = line.split_once(' ').unwrap_or((line, ""));
            let (first, last) = codes.split_once('-').unwrap_or((codes, codes));
            let mut equals: Vec<u32> = equals.split_whitespace().map(number).collect();
            for code in number(first)..=number(last) {
                characters.insert(code, equals.clone());
                if let Some(rising) = equals.last_mut() {
                    *rising += 1;
                }
            }
        }
        EqualCharacters(characters)
    }
}
