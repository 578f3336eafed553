//! Reads the text that defines a column.

use binlog_catalog::sql::{Token, TokenKind};
use binlog_catalog::{Column, ColumnType, flag, tp};

use super::in_brackets;
use crate::column::column_of_type;
use crate::statement::Parser;

/// Where an ALTER TABLE puts a column.
pub(super) enum Place {
    Default,
    First,
    After(String),
}

pub(super) struct ColumnText {
    pub(super) column: Column,
    pub(super) place: Place,
    pub(super) is_primary: bool,
    pub(super) is_unique: bool,
}

impl ColumnText {
    pub(super) fn parse(words: &[Token<'_>]) -> Result<Self, String> {
        let mut parser = Parser { words, at: 0 };
        let (Some(name), Some(type_name)) = (parser.take_name(), parser.take_name()) else {
            return Err("a column lacks its name or type".to_owned());
        };
        let type_name = type_name.to_ascii_lowercase();
        let mut column = column_of_type(0, &name, standard_name(&type_name))?;
        set_arguments(&mut column.ty, take_bracket(&mut parser));
        let mut text = ColumnText { column, place: Place::Default, is_primary: false, is_unique: false };
        while let Some(word) = parser.rest().first() {
            if word.is_symbol('(') {
                take_bracket(&mut parser);
                continue;
            }
            parser.at += 1;
            let column = &mut text.column;
            match word.text.to_ascii_lowercase().as_str() {
                "unsigned" | "zerofill" => column.ty.flag |= flag::UNSIGNED,
                "not" if parser.take_word("null") => column.ty.flag |= flag::NOT_NULL,
                // Only the rows that exist get the default. All later rows have their values.
                "default" => column.origin_default = take_default(&mut parser, &column.ty),
                "as" => column.generated_expr = joined(take_bracket(&mut parser)),
                "stored" => column.generated_stored = true,
                "primary" => text.is_primary = true,
                "unique" => text.is_unique = true,
                "first" => text.place = Place::First,
                "after" => text.place = Place::After(parser.take_name().unwrap_or_default()),
                _ => {}
            }
        }
        Ok(text)
    }
}

/// TiDB writes the standard names into its binlogs. Only its old versions keep what the user has written.
fn standard_name(name: &str) -> &str {
    match name {
        "integer" => "int",
        "bool" | "boolean" => "tinyint",
        "numeric" | "dec" => "decimal",
        "real" => "double",
        other => other,
    }
}

fn take_bracket<'a>(parser: &mut Parser<'a>) -> &'a [Token<'a>] {
    let inner = in_brackets(parser.rest());
    if parser.take_mark('(') {
        parser.at += inner.len() + 1;
    }
    inner
}

/// The text of the tokens, with a space where the statement has one.
fn joined(words: &[Token<'_>]) -> String {
    let (mut text, mut end) = (String::new(), None);
    for word in words {
        text.extend(end.is_some_and(|end| end < word.start).then_some(' '));
        text.push_str(word.text);
        end = Some(word.end());
    }
    text
}

fn set_arguments(ty: &mut ColumnType, words: &[Token<'_>]) {
    ty.elems = words.iter().filter(|word| word.kind == TokenKind::Text).map(unquoted).collect();
    let mut numbers = words.iter().filter_map(|word| word.text.parse::<i64>().ok());
    (ty.flen, ty.decimal) = match (ty.tp, numbers.next(), numbers.next()) {
        (tp::DATETIME | tp::TIMESTAMP | tp::DURATION, digits, _) => (-1, digits.unwrap_or(0)),
        (tp::NEW_DECIMAL, precision, scale) => (precision.unwrap_or(10), scale.unwrap_or(0)),
        (tp::BIT | tp::STRING, length, _) => (length.unwrap_or(1), -1),
        (_, length, scale) => (length.unwrap_or(-1), scale.unwrap_or(-1)),
    };
}

fn unquoted(word: &Token<'_>) -> String {
    crate::conventions::unquoted_text(word.text)
}

/// Reads the value after DEFAULT, in the form of [`Column::origin_default`]. `None` for NULL.
fn take_default(parser: &mut Parser<'_>, ty: &ColumnType) -> Option<Vec<u8>> {
    let rest = parser.rest();
    // `b'1'` and `_UTF8MB4'a'` are two tokens, `-1.5` are four. There is no space between them.
    let touching =
        rest.windows(2).take_while(|pair| matches!(pair, [a, b] if a.end() == b.start && !b.is_symbol('(')));
    let words =
        rest.get(..=touching.count()).filter(|words| !words.iter().any(|word| word.is_symbol('(')))?;
    parser.at += words.len();
    let text = joined(words);
    let bytes = match words {
        [prefix, digits] if prefix.is_word("b") => from_digits(&unquoted(digits), 1),
        [prefix, digits] if prefix.is_word("x") => from_digits(&unquoted(digits), 4),
        [.., last] if last.kind == TokenKind::Text => Some(unquoted(last).into_bytes()),
        _ => text.strip_prefix("0x").and_then(|digits| from_digits(digits, 4)),
    };
    let is_quoted = matches!(words, [.., last] if last.kind == TokenKind::Text) && words.len() != 2
        || words.first().is_some_and(|word| word.text.starts_with('_'));
    let number = match (bytes, text.to_ascii_uppercase().as_str()) {
        (Some(bytes), _) if is_quoted || ty.is_string() || ty.tp == tp::BIT => return Some(bytes),
        (Some(bytes), _) => {
            bytes.iter().fold(0u64, |number, byte| number << 8 | u64::from(*byte)).to_string()
        }
        (None, "NULL") => return None,
        (None, "NOW" | "LOCALTIME" | "LOCALTIMESTAMP") => "CURRENT_TIMESTAMP".to_owned(),
        (None, "TRUE") => "1".to_owned(),
        (None, "FALSE") => "0".to_owned(),
        (None, _) => text,
    };
    match number.parse::<u64>() {
        Ok(number) if ty.tp == tp::BIT => Some(number.to_be_bytes().to_vec()),
        _ => Some(number.into_bytes()),
    }
}

/// Converts binary or hexadecimal digits, with `bits` bits each, to big-endian bytes.
fn from_digits(digits: &str, bits: usize) -> Option<Vec<u8>> {
    let byte = |chunk| u8::from_str_radix(std::str::from_utf8(chunk).ok()?, 1 << bits).ok();
    digits.as_bytes().rchunks(8 / bits).rev().map(byte).collect()
}
