//! Compares and searches strings by a collation.

use std::borrow::Cow;

use binlog_net_changes::equal_values::Collation as Weights;

use crate::budget::Budget;
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value};

/// Unicode's collations sort these before the digits, in this order.
const UNICODE_PUNCTUATION: &[u8] = b"\t\n\x0b\x0c\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$";

/// The rules of a collation. Characters that equal none of ASCII sort by their code points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TextRules {
    name: &'static str,
    folding: Folding,
    ignores_trailing_spaces: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Folding {
    Bytes,
    None,
    LowerCase,
    Listed(Weights),
    /// We have no weights for this collation, and know only that it ignores letter case.
    AsciiOnly,
}

impl TextRules {
    pub(crate) fn for_type(ty: Type) -> Self {
        let name = ty.collation_name();
        let folding = match Weights::named(name) {
            _ if !ty.is_text() => Folding::Bytes,
            _ if !name.ends_with("_ci") => Folding::None,
            _ if name.ends_with("_tolower_ci") => Folding::LowerCase,
            Weights::Bytes => Folding::AsciiOnly,
            weights => Folding::Listed(weights),
        };
        TextRules { name, folding, ignores_trailing_spaces: ty.is_text() && !name.contains("0900") }
    }

    pub(crate) fn ignores_case(self) -> bool {
        !matches!(self.folding, Folding::Bytes | Folding::None)
    }

    /// Beside a binary string, a text of the type `ty` counts as its bytes in that character set.
    pub(crate) fn operand(self, value: Value, ty: Type) -> SqlResult<Value> {
        match value {
            Value::Text(_) if self.folding == Folding::Bytes => value.encoded(ty).map(Value::Bytes),
            _ => Ok(value),
        }
    }

    /// Returns the characters of a value. In a binary string, each byte is one, so that the same
    /// code serves both kinds of string.
    pub(crate) fn characters(self, value: &Value) -> Cow<'_, str> {
        match self.folding {
            Folding::Bytes => {
                value.bytes().unwrap_or_default().iter().copied().map(char::from).collect()
            }
            _ => value.text().unwrap_or_default(),
        }
    }

    /// The reverse of [`TextRules::characters`].
    pub(crate) fn value(self, characters: String) -> Value {
        match self.folding {
            Folding::Bytes => Value::Bytes(characters.chars().map(|byte| byte as u8).collect()),
            _ => Value::Text(characters),
        }
    }

    fn weigh(self, character: char, mut put: impl FnMut(u32)) -> SqlResult<()> {
        match self.folding {
            Folding::Bytes | Folding::None => put(character.into()),
            Folding::LowerCase => put(character.to_lowercase().next().unwrap_or(character).into()),
            Folding::Listed(weights @ (Weights::Unicode400 | Weights::Unicode900)) => {
                weights.weigh(character, |code| {
                    let rank = UNICODE_PUNCTUATION.iter().position(|mark| u32::from(*mark) == code);
                    put(rank.map_or(code, |rank| rank as u32));
                });
            }
            _ if character.is_ascii() => put(character.to_ascii_uppercase().into()),
            Folding::Listed(weights) => weights.weigh(character, put),
            Folding::AsciiOnly => {
                let what = format!("comparing '{character}' by {}", self.name);
                return Err(SqlError::unsupported(what));
            }
        }
        Ok(())
    }

    /// Returns bytes that sort as the strings do.
    pub(crate) fn key(self, value: &Value) -> SqlResult<Vec<u8>> {
        let text = self.characters(value);
        let text = if self.ignores_trailing_spaces { text.trim_end_matches(' ') } else { &text };
        if !self.ignores_case() {
            return Ok(text.into());
        }
        let mut key = Vec::with_capacity(text.len());
        for character in text.chars() {
            self.weigh(character, |weight| match weight {
                ..0x80 => key.push(weight as u8),
                _ => key.extend(&(weight | 0x80_0000).to_be_bytes()[1..]),
            })?;
        }
        Ok(key)
    }

    /// A number that is equal for equal characters. It has room for five weights.
    fn identity(self, character: char) -> SqlResult<u128> {
        let mut identity = 0;
        self.weigh(character, |weight| identity = identity << 24 | u128::from(weight + 1))?;
        Ok(identity)
    }

    /// Returns a number for each character, for a search.
    pub(crate) fn identities(self, value: &Value) -> SqlResult<Vec<u128>> {
        self.characters(value).chars().map(|character| self.identity(character)).collect()
    }
}

/// A pattern of LIKE.
pub(crate) struct Pattern {
    rules: TextRules,
    parts: Vec<Part>,
}

#[derive(PartialEq)]
enum Part {
    AnyText,
    AnyCharacter,
    Character(u128),
}

impl Pattern {
    pub(crate) fn new(pattern: &Value, escape: Option<char>, rules: TextRules) -> SqlResult<Self> {
        let pattern = rules.characters(pattern);
        let mut characters = pattern.chars();
        let mut parts = Vec::new();
        while let Some(character) = characters.next() {
            parts.push(match character {
                '%' => Part::AnyText,
                _ if Some(character) == escape => {
                    Part::Character(rules.identity(characters.next().unwrap_or(character))?)
                }
                '_' => Part::AnyCharacter,
                _ => Part::Character(rules.identity(character)?),
            });
        }
        Ok(Pattern { rules, parts })
    }

    pub(crate) fn matches(&self, value: &Value, budget: &Budget) -> SqlResult<bool> {
        let text = self.rules.identities(value)?;
        let (mut text, mut parts) = (&text[..], &self.parts[..]);
        // After a mismatch, the last `%` takes one more character. Earlier ones never need to.
        let mut retry = None;
        loop {
            budget.work(1)?;
            (text, parts) = match (text, parts) {
                (_, [Part::AnyText, later @ ..]) => *retry.insert((text, later)),
                ([], _) => return Ok(parts.is_empty()),
                ([first, rest @ ..], [part, later @ ..])
                    if *part == Part::AnyCharacter || *part == Part::Character(*first) =>
                {
                    (rest, later)
                }
                _ => match retry {
                    Some(([_, rest @ ..], later)) => *retry.insert((rest, later)),
                    _ => return Ok(false),
                },
            };
        }
    }
}
