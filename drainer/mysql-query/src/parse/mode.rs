//! The session settings that affect parsing.

use crate::charset::Charset;

/// How to parse a client's text. The flags are named after their `sql_mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mode {
    /// `"a"` is a name, not a string.
    pub ansi_quotes: bool,
    /// A backslash is an ordinary character.
    pub no_backslash_escapes: bool,
    /// `||` concatenates strings.
    pub pipes_as_concat: bool,
    /// NOT binds as tightly as `!`.
    pub high_not_precedence: bool,
    /// `character_set_client`.
    pub charset: Charset,
}

impl Mode {
    /// `sql_mode` is the value of that variable.
    pub fn new(sql_mode: &str, charset: Charset) -> Self {
        let has = |name: &str| sql_mode.split(',').any(|mode| mode.eq_ignore_ascii_case(name));
        Mode {
            ansi_quotes: has("ANSI_QUOTES") || has("ANSI"),
            no_backslash_escapes: has("NO_BACKSLASH_ESCAPES"),
            pipes_as_concat: has("PIPES_AS_CONCAT") || has("ANSI"),
            high_not_precedence: has("HIGH_NOT_PRECEDENCE"),
            charset,
        }
    }

    pub(super) fn decode(self, bytes: &[u8]) -> Option<String> {
        self.charset.decode(bytes).map(Into::into)
    }

    pub(super) fn decode_lossy(self, bytes: &[u8]) -> String {
        self.decode(bytes).unwrap_or_else(|| String::from_utf8_lossy(bytes).into())
    }

    /// Returns how many bytes the lexer must take together. In GBK, Big5 and Shift JIS, the second
    /// byte of a character can look like a backslash or a backtick.
    pub(super) fn step(self, bytes: &[u8]) -> usize {
        let is_pair = matches!(bytes, [0x80..=0xff, _, ..])
            && !self.charset.keeps_utf8()
            && self.decode(&bytes[..2]).is_some_and(|text| text.chars().count() == 1);
        if is_pair { 2 } else { 1 }
    }
}

impl Default for Mode {
    fn default() -> Self {
        Mode::new("", Charset::UTF8MB4)
    }
}
