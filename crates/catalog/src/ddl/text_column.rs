//! Parses the definition of a column in the text of a DDL.

use super::parser::Parser;
use crate::sql::{Token, TokenKind};
use crate::{Column, ColumnType, flag, tp};

/// A column, and what its definition says about the table.
#[derive(Debug, Default)]
pub(crate) struct ColumnDefinition {
    /// It has no id and no offset yet. A default whose value the text does not tell counts as an expression.
    pub(crate) column: Column,
    pub(crate) is_primary: bool,
    pub(crate) is_unique: bool,
    pub(crate) is_first: bool,
    pub(crate) after: Option<String>,
}

/// Parses the rest of the words. They come from the statement `sql`. `charset` is the table's.
pub(crate) fn parse_column(
    parser: &mut Parser<'_>,
    sql: &str,
    charset: &str,
) -> Result<ColumnDefinition, String> {
    let name = parser.take_name().ok_or_else(|| parser.unknown())?;
    let column = Column { name, ty: parse_type(parser, charset)?, public: true, ..Column::default() };
    let mut definition = ColumnDefinition { column, ..ColumnDefinition::default() };
    while !parser.rest().is_empty() {
        parse_option(parser, sql, &mut definition).ok_or_else(|| parser.unknown())?;
    }
    Ok(definition)
}

fn parse_type(parser: &mut Parser<'_>, charset: &str) -> Result<ColumnType, String> {
    let name = parser.take_name().ok_or_else(|| parser.unknown())?.to_lowercase();
    parser.take_word("precision");
    let arguments = parser.take_brackets().unwrap_or_default();
    let mut numbers = arguments.iter().filter_map(|word| word.text.parse::<i64>().ok());
    let (length, scale) = (numbers.next(), numbers.next());
    let (tp, flen, decimal) = match name.as_str() {
        "tinyint" | "bool" | "boolean" => (tp::TINY, -1, 0),
        "smallint" => (tp::SHORT, -1, 0),
        "mediumint" => (tp::INT24, -1, 0),
        "int" | "integer" => (tp::LONG, -1, 0),
        "bigint" => (tp::LONGLONG, -1, 0),
        "float" if scale.is_some() || length.is_none_or(|bits| bits <= 24) => {
            (tp::FLOAT, -1, scale.unwrap_or(-1))
        }
        "float" | "double" | "real" => (tp::DOUBLE, -1, scale.unwrap_or(-1)),
        "decimal" | "numeric" | "dec" => (tp::NEW_DECIMAL, 10, scale.unwrap_or(0)),
        "bit" => (tp::BIT, 1, 0),
        "year" => (tp::YEAR, 4, 0),
        "date" => (tp::DATE, -1, 0),
        "time" => (tp::DURATION, -1, length.unwrap_or(0)),
        "datetime" => (tp::DATETIME, -1, length.unwrap_or(0)),
        "timestamp" => (tp::TIMESTAMP, -1, length.unwrap_or(0)),
        "char" | "binary" => (tp::STRING, 1, 0),
        "varchar" | "varbinary" => (tp::VARCHAR, -1, 0),
        "tinytext" | "tinyblob" => (tp::TINY_BLOB, -1, 0),
        "text" | "blob" => (tp::BLOB, -1, 0),
        "mediumtext" | "mediumblob" => (tp::MEDIUM_BLOB, -1, 0),
        "longtext" | "longblob" => (tp::LONG_BLOB, -1, 0),
        "enum" => (tp::ENUM, -1, 0),
        "set" => (tp::SET, -1, 0),
        "json" => (tp::JSON, -1, 0),
        _ => return Err(format!("the type {name} is not known")),
    };
    let mut ty = ColumnType { tp, flen: length.unwrap_or(flen), decimal, ..ColumnType::default() };
    if matches!(tp, tp::ENUM | tp::SET) {
        let members = arguments.iter().filter(|word| !word.is_symbol(','));
        let member = |word| Some(string(word)?.trim_end_matches(' ').to_owned());
        ty.elems = members.map(member).collect::<Option<_>>().ok_or("a member's name is not a plain text")?;
    }
    let is_text = ty.is_string() && !name.ends_with("blob") && !name.ends_with("binary");
    set_charset(&mut ty, if is_text || matches!(tp, tp::ENUM | tp::SET) { charset } else { "binary" });
    Ok(ty)
}

/// Rows in the files have the exact bytes of their keys, so the real collation does not matter.
fn set_charset(ty: &mut ColumnType, charset: &str) {
    let (charset, collate) = if charset.eq_ignore_ascii_case("binary") {
        ("binary", "binary")
    } else {
        ("utf8mb4", "utf8mb4_bin")
    };
    (ty.charset, ty.collate) = (charset.to_owned(), collate.to_owned());
}

/// `None`: the option is not known.
fn parse_option(parser: &mut Parser<'_>, sql: &str, definition: &mut ColumnDefinition) -> Option<()> {
    let column = &mut definition.column;
    if let Some(charset) = parser.take_charset() {
        set_charset(&mut column.ty, &charset);
    } else if parser.take_any(&["unsigned", "zerofill"]) {
        column.ty.flag |= flag::UNSIGNED;
    } else if parser.take_word("not") {
        column.ty.flag |= if parser.take_word("null") { flag::NOT_NULL } else { 0 };
    } else if parser.take_word("auto_increment") {
        column.ty.flag |= flag::AUTO_INCREMENT;
    } else if parser.take_word("default") {
        parse_default(parser, sql, column)?;
    } else if parser.take_word("as") {
        source_text(parser.take_brackets()?, sql)?.clone_into(&mut column.generated_expr);
    } else if parser.take_word("stored") {
        column.generated_stored = true;
    } else if parser.take_word("unique") {
        parser.take_word("key");
        definition.is_unique = true;
    } else if parser.take_any(&["primary", "key"]) {
        definition.is_primary = true;
    } else if parser.take_word("first") {
        definition.is_first = true;
    } else if parser.take_word("after") {
        definition.after = Some(parser.take_name()?);
    } else if parser.take_word("references") {
        parser.at += parser.rest().iter().take_while(|w| !w.is_word("first") && !w.is_word("after")).count();
    } else if parser.take_any(&["comment", "collate", "constraint", "column_format", "storage", "update"]) {
        parser.at += 1;
        parser.take_brackets();
    } else if parser.take_any(&OPTIONS_WITHOUT_EFFECT) {
        parser.take_brackets();
    } else {
        return None;
    }
    Some(())
}

/// These change no value of a row.
const OPTIONS_WITHOUT_EFFECT: [&str; 13] = [
    "null",
    "signed",
    "binary",
    "on",
    "generated",
    "always",
    "virtual",
    "clustered",
    "nonclustered",
    "global",
    "auto_random",
    "check",
    "enforced",
];

/// Parses what follows DEFAULT.
pub(crate) fn parse_default(parser: &mut Parser<'_>, sql: &str, column: &mut Column) -> Option<()> {
    (column.default, column.default_is_expr) = (None, false);
    if parser.take_word("null") {
        return Some(());
    }
    let start = parser.at;
    if parser.take_brackets().is_none() {
        // A literal such as `-1.5e-3` or `_utf8'a'` has several tokens, without blanks between them.
        let rest = parser.rest();
        let is_joined = |pair: &&[Token<'_>]| pair[0].end() == pair[1].start && !pair[1].is_symbol('(');
        parser.at += 1 + rest.windows(2).take_while(is_joined).count();
        parser.take_brackets();
    }
    let words = parser.words.get(start..parser.at)?;
    let text = source_text(words, sql)?;
    let literal = literal(words, text, &column.ty);
    column.default_is_expr = literal.is_none() && column.time_default(text.as_bytes()).is_none();
    column.default = Some(literal.unwrap_or_else(|| text.into()));
    Some(())
}

/// The value of a literal, as [`Column::default`] has it. `None` unless it is certain that TiDB stores the same value.
fn literal(words: &[Token<'_>], text: &str, ty: &ColumnType) -> Option<Vec<u8>> {
    let number = match text.to_ascii_lowercase().as_str() {
        "true" => Some("1"),
        "false" => Some("0"),
        _ => Some(text).filter(|text| text.bytes().all(|b| b.is_ascii_digit() || b"+-.".contains(&b))),
    };
    let is_numeric = ty.is_integer() || matches!(ty.tp, tp::FLOAT | tp::DOUBLE | tp::NEW_DECIMAL);
    let value = match (words, number) {
        // The literal is in the time zone of a session, which the files do not tell.
        _ if ty.tp == tp::TIMESTAMP => return None,
        ([prefix, digits], _) if ty.tp == tp::BIT && prefix.is_word("b") => {
            return Some(u64::from_str_radix(&string(digits)?, 2).ok()?.to_be_bytes().into());
        }
        (_, Some(number)) if ty.tp == tp::BIT => {
            return Some(number.parse::<u64>().ok()?.to_be_bytes().into());
        }
        (_, Some(number)) if is_numeric || ty.is_string() || ty.tp == tp::YEAR && number.len() == 4 => {
            number.to_owned()
        }
        ([prefix, word], _) if prefix.text.starts_with('_') => string(word)?,
        ([word], _) => string(word)?,
        _ => return None,
    };
    let is_rounded = matches!(ty.tp, tp::FLOAT | tp::DOUBLE | tp::DATETIME | tp::DURATION)
        && value
            .split_once('.')
            .is_some_and(|(_, fraction)| (0..fraction.len() as i64).contains(&ty.decimal));
    let is_trimmed = ty.tp == tp::STRING && value.ends_with(' ');
    let has_time = ty.tp == tp::DATE && value.contains(' ');
    (!is_rounded && !is_trimmed && !has_time).then(|| value.into())
}

/// The contents of a string. `None` if it has a backslash: versions of TiDB differ in whether they escape it.
fn string(word: &Token<'_>) -> Option<String> {
    let quote = word.text.get(..1).filter(|_| word.kind == TokenKind::Text && !word.text.contains('\\'))?;
    Some(word.text.strip_prefix(quote)?.strip_suffix(quote)?.replace(&quote.repeat(2), quote))
}

fn source_text<'a>(words: &[Token<'_>], sql: &'a str) -> Option<&'a str> {
    sql.get(words.first()?.start..words.last()?.end())
}
