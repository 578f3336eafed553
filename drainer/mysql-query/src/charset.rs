//! MySQL's character sets and collations, and the conversion between them and UTF-8.
//!
//! Every name in MySQL 8.0 is recognized, so that a replica with any `character_set_server` can
//! connect. For a character set whose mapping we do not have, only ASCII can be converted.

mod names;

use std::borrow::Cow;

use encoding_rs::Encoding;

use self::names::{CHARSETS, COLLATIONS};
use crate::error::{SqlError, SqlResult};

/// A character set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset(&'static str);

/// How the bytes of a character set relate to UTF-8.
#[derive(Clone, Copy)]
enum Mapping {
    /// They are the same. This includes utf8mb3, so that its clients lose no emoji, and `binary`.
    Same,
    Table(&'static Encoding),
    OnlyAscii,
    /// Even ASCII has other bytes.
    Wide,
}

#[allow(missing_docs, reason = "the names say it")]
impl Charset {
    pub const ASCII: Self = Charset("ascii");
    pub const BINARY: Self = Charset("binary");
    pub const GB18030: Self = Charset("gb18030");
    pub const GBK: Self = Charset("gbk");
    pub const LATIN1: Self = Charset("latin1");
    pub const UTF8MB3: Self = Charset("utf8mb3");
    pub const UTF8MB4: Self = Charset("utf8mb4");
}

impl Charset {
    /// All character sets, by name.
    pub fn all() -> impl Iterator<Item = Self> {
        CHARSETS.iter().map(|(name, ..)| Charset(name))
    }

    /// Finds a character set by name, ignoring case. `utf8` is utf8mb3.
    pub fn named(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case("utf8") {
            return Some(Self::UTF8MB3);
        }
        Self::all().find(|charset| charset.0.eq_ignore_ascii_case(name))
    }

    /// Its name, in lower case.
    pub fn name(self) -> &'static str {
        self.0
    }

    fn index(self) -> usize {
        CHARSETS.partition_point(|(name, ..)| *name < self.0)
    }

    /// Its description in SHOW CHARACTER SET.
    pub fn description(self) -> &'static str {
        let (_, description, ..) = CHARSETS[self.index()];
        description
    }

    /// The maximum number of bytes per character.
    pub fn max_bytes(self) -> u32 {
        let (.., max_bytes) = CHARSETS[self.index()];
        max_bytes
    }

    /// The collation that applies if none is named.
    pub fn default_collation(self) -> Collation {
        let (_, _, id, _) = CHARSETS[self.index()];
        Collation::by_id(id).unwrap_or(Collation::DEFAULT)
    }

    /// Whether a client can use it for statements and results.
    pub fn is_for_clients(self) -> bool {
        !matches!(self.mapping(), Mapping::Wide)
    }

    /// Whether text is encoded with the same bytes as in UTF-8.
    pub fn keeps_utf8(self) -> bool {
        matches!(self.mapping(), Mapping::Same)
    }

    fn mapping(self) -> Mapping {
        match self.0 {
            "utf8mb4" | "utf8mb3" | "binary" => Mapping::Same,
            "latin1" => Mapping::Table(encoding_rs::WINDOWS_1252),
            "latin2" => Mapping::Table(encoding_rs::ISO_8859_2),
            "cp1250" => Mapping::Table(encoding_rs::WINDOWS_1250),
            "cp1251" => Mapping::Table(encoding_rs::WINDOWS_1251),
            "koi8r" => Mapping::Table(encoding_rs::KOI8_R),
            "euckr" => Mapping::Table(encoding_rs::EUC_KR),
            "gbk" => Mapping::Table(encoding_rs::GBK),
            "gb18030" => Mapping::Table(encoding_rs::GB18030),
            "ucs2" | "utf16" | "utf16le" | "utf32" => Mapping::Wide,
            _ => Mapping::OnlyAscii,
        }
    }

    /// Converts text to this character set. Returns `None` if a character cannot be represented.
    pub fn encode(self, text: &str) -> Option<Cow<'_, [u8]>> {
        match self.mapping() {
            Mapping::Same => Some(text.as_bytes().into()),
            // We use the same encoding tables as browsers. MySQL's GBK lacks the euro sign, and its
            // GB18030 is the edition of 2005.
            Mapping::Table(_) if self == Self::GBK && text.contains('€') => None,
            Mapping::Table(_) if self == Self::GB18030 && text.contains(has_moved_in_gb18030) => {
                None
            }
            Mapping::Table(encoding) => {
                let (bytes, _, has_replaced) = encoding.encode(text);
                (!has_replaced).then_some(bytes)
            }
            Mapping::OnlyAscii => text.is_ascii().then(|| text.as_bytes().into()),
            Mapping::Wide => None,
        }
    }

    /// Converts text as MySQL converts a result: a character that cannot be represented becomes
    /// `?`.
    pub fn encode_lossy(self, text: &str) -> Cow<'_, [u8]> {
        self.encode(text).unwrap_or_else(|| {
            let mut bytes = Vec::with_capacity(text.len());
            for character in text.split_inclusive(|_| true) {
                bytes.extend_from_slice(self.encode(character).as_deref().unwrap_or(b"?"));
            }
            bytes.into()
        })
    }

    /// Converts bytes of this character set to text. Returns `None` if they are invalid.
    pub fn decode(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        let text = match self.mapping() {
            Mapping::Table(encoding) => {
                encoding.decode_without_bom_handling_and_without_replacement(bytes)?
            }
            _ => str::from_utf8(bytes).ok()?.into(),
        };
        // A decoder takes more than its character set has. The decoder of GBK takes all of GB18030.
        (self.encode(&text)? == bytes).then_some(text)
    }

    /// Converts a name that a client has sent.
    pub fn decode_name(self, bytes: &[u8]) -> SqlResult<String> {
        self.decode(bytes).map(Cow::into_owned).ok_or_else(|| self.invalid_string())
    }

    /// The error for bytes that do not convert.
    pub fn invalid_string(self) -> SqlError {
        let advice = if self.has_mapping() { "" } else { ": beyond ASCII, use utf8mb4" };
        SqlError::new(1300, format!("Invalid {} character string{advice}", self.0))
    }

    /// Whether we have its full mapping. If so, bytes that fail to convert are not valid text.
    pub fn has_mapping(self) -> bool {
        self == Self::ASCII || matches!(self.mapping(), Mapping::Same | Mapping::Table(_))
    }
}

fn has_moved_in_gb18030(character: char) -> bool {
    matches!(character, '\u{9fb4}'..='\u{9fbb}' | '\u{fe10}'..='\u{fe19}')
}

/// A collation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Collation {
    /// Its number in the protocol.
    pub id: u16,
    /// Its name, in lower case.
    pub name: &'static str,
    /// Its character set.
    pub charset: Charset,
}

impl Collation {
    /// The default of MySQL 8.0.
    pub const DEFAULT: Self =
        Collation { id: 255, name: "utf8mb4_0900_ai_ci", charset: Charset::UTF8MB4 };

    fn from_entry(&(id, name): &(u16, &'static str)) -> Self {
        let charset = name.split_once('_').map_or(name, |(charset, _)| charset);
        Collation { id, name, charset: Charset(charset) }
    }

    /// All collations, by id.
    pub fn all() -> impl Iterator<Item = Self> {
        COLLATIONS.iter().map(Self::from_entry)
    }

    /// Finds a collation by name, ignoring case. `utf8_` is `utf8mb3_`.
    pub fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase().replace("utf8_", "utf8mb3_");
        COLLATIONS.iter().find(|(_, known)| *known == name).map(Self::from_entry)
    }

    /// Finds a collation by its number.
    pub fn by_id(id: u16) -> Option<Self> {
        let index = COLLATIONS.binary_search_by_key(&id, |(id, _)| *id).ok()?;
        Some(Self::from_entry(&COLLATIONS[index]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn character_sets_and_collations_refer_to_each_other() {
        for charset in Charset::all() {
            assert_eq!(charset.default_collation().charset, charset);
        }
        for collation in Collation::all() {
            assert_eq!(Charset::named(collation.charset.name()), Some(collation.charset));
            assert_eq!(Collation::by_id(collation.id), Some(collation));
        }
        assert_eq!(Collation::named("UTF8_bin").unwrap().id, 83);
    }

    #[test]
    fn text_converts_exactly_or_not_at_all() {
        assert_eq!(*Charset::GBK.encode("中").unwrap(), *b"\xd6\xd0");
        assert_eq!(Charset::LATIN1.decode(b"\x80\xe9").unwrap(), "€é");
        assert_eq!(Charset::LATIN1.encode("é中"), None);
        assert_eq!(*Charset::LATIN1.encode_lossy("é中"), *b"\xe9?");
        for invalid in [&b"\xd6"[..], b"\x80", b"\x81\x30\x81\x30"] {
            assert_eq!(Charset::GBK.decode(invalid), None);
        }
        assert_eq!(Charset::GB18030.encode("\u{fe10}"), None);
        assert_eq!(Charset::ASCII.decode("é".as_bytes()), None);
    }
}
