//! Parses the definition of a column in the text of a DDL.

use crate::cursor::Cursor;
use crate::ddl::literals::string_value;
use crate::sql::{Token, TokenKind};
use crate::{Column, ColumnType, Table, flag, tp};

/// What a parsed definition is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// To compute row values. The result contains only attributes that do not depend on the session
    /// or TiDB version that ran the statement.
    Rows,
    /// To create the table in a server. The result has every attribute, and its strings are read as
    /// that server would read them.
    Creation,
}

/// A parsed column, and the table-level attributes that its definition implies.
#[derive(Debug, Default)]
pub(crate) struct ColumnDefinition {
    /// The column, still without an ID and an offset. A default is marked as an expression if its
    /// exact value cannot be derived from the text.
    pub(crate) column: Column,
    pub(crate) is_primary: bool,
    pub(crate) is_unique: bool,
    pub(crate) is_first: bool,
    pub(crate) after: Option<String>,
}

/// Parses all remaining tokens as a column of `table`. `sql` is the statement that the tokens point
/// into.
pub(crate) fn parse_column(
    cursor: &mut Cursor<'_>,
    sql: &str,
    table: &Table,
    purpose: Purpose,
) -> Result<ColumnDefinition, String> {
    let name = cursor.take_column().ok_or_else(|| cursor.unexpected_token_error())?;
    let ty = parse_type(cursor, table, purpose)?;
    let column = Column { name, ty, public: true, ..Column::default() };
    let mut definition = ColumnDefinition { column, ..ColumnDefinition::default() };
    while !cursor.is_at_end() {
        parse_option(cursor, sql, &mut definition, purpose)
            .ok_or_else(|| cursor.unexpected_token_error())?;
    }
    let ty = &mut definition.column.ty;
    if purpose == Purpose::Rows {
        ty.flag &= !(flag::ZEROFILL | flag::ON_UPDATE_NOW);
        // The real collation does not matter: rows in binlog files have the exact bytes of keys.
        if ty.charset != "binary" {
            set_collation(ty, "utf8mb4_bin");
        }
    }
    Ok(definition)
}

fn parse_type(
    cursor: &mut Cursor<'_>,
    table: &Table,
    purpose: Purpose,
) -> Result<ColumnType, String> {
    let name = cursor.take_name().ok_or_else(|| cursor.unexpected_token_error())?.to_lowercase();
    cursor.take("precision");
    let arguments = cursor.take_brackets().unwrap_or_default();
    let mut numbers = arguments.iter().filter_map(|word| word.text.parse::<i64>().ok());
    let length = numbers.next();
    let scale = numbers.next();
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
        "vector" => (tp::VECTOR_FLOAT32, -1, 0),
        _ => return Err(format!("the type {name} is not known")),
    };
    let mut ty = ColumnType { tp, flen: length.unwrap_or(flen), decimal, ..ColumnType::default() };
    if matches!(tp, tp::ENUM | tp::SET) {
        let members = arguments.iter().filter(|word| !word.is_symbol(','));
        let member = |word| Some(string_for(purpose, word)?.trim_end_matches(' ').to_owned());
        ty.elems = members
            .map(member)
            .collect::<Option<_>>()
            .ok_or("a member's name is not a plain text")?;
    }
    let is_text = ty.is_string() && !name.ends_with("blob") && !name.ends_with("binary");
    let has_charset = is_text || matches!(tp, tp::ENUM | tp::SET);
    set_collation(&mut ty, if has_charset { &table.collate } else { "binary" });
    Ok(ty)
}

/// Sets the collation, and the character set that it belongs to.
fn set_collation(ty: &mut ColumnType, collation: &str) {
    ty.collate = collation.to_ascii_lowercase();
    ty.charset = charset_of(&ty.collate);
}

pub(crate) fn charset_of(collation: &str) -> String {
    collation.split('_').next().unwrap_or_default().to_owned()
}

/// TiDB's default collation for a character set:
/// <https://docs.pingcap.com/tidb/stable/character-set-and-collation>.
pub(crate) fn default_collation(charset: &str) -> String {
    match charset.to_ascii_lowercase().as_str() {
        "binary" => "binary".to_owned(),
        chinese @ ("gbk" | "gb18030") => format!("{chinese}_chinese_ci"),
        other => format!("{other}_bin"),
    }
}

/// Takes the value of an option: a name or a string, after an optional `=`.
pub(crate) fn take_option_value(cursor: &mut Cursor<'_>) -> Option<String> {
    cursor.take("=");
    let value = cursor.take_token()?;
    value.name().or_else(|| string_for(Purpose::Creation, value))
}

/// Parses one column option into `definition`. Returns `None` if the option is unknown.
fn parse_option(
    cursor: &mut Cursor<'_>,
    sql: &str,
    definition: &mut ColumnDefinition,
    purpose: Purpose,
) -> Option<()> {
    let column = &mut definition.column;
    if let Some(charset) = cursor.take_charset() {
        set_collation(&mut column.ty, &default_collation(&charset));
    } else if cursor.take("collate") {
        let collation = take_option_value(cursor)?;
        if purpose == Purpose::Creation && column.ty.charset != "binary" {
            set_collation(&mut column.ty, &collation);
        }
    } else if cursor.take("comment") {
        column.comment = take_option_value(cursor)?;
    } else if cursor.take("unsigned") {
        column.ty.flag |= flag::UNSIGNED;
    } else if cursor.take("zerofill") {
        column.ty.flag |= flag::UNSIGNED | flag::ZEROFILL;
    } else if cursor.take("on update") {
        column.ty.flag |= flag::ON_UPDATE_NOW;
        cursor.skip(1);
        cursor.take_brackets();
    } else if cursor.take("not") {
        if cursor.take("null") {
            column.ty.flag |= flag::NOT_NULL;
        }
    } else if cursor.take("auto_increment") {
        column.ty.flag |= flag::AUTO_INCREMENT;
    } else if cursor.take("default") {
        parse_default(cursor, sql, column, purpose)?;
    } else if cursor.take("as") {
        source_text(cursor.take_brackets()?, sql)?.clone_into(&mut column.generated_expr);
    } else if cursor.take("stored") {
        column.generated_stored = true;
    } else if cursor.take("unique") {
        cursor.take("key");
        definition.is_unique = true;
    } else if cursor.take_any(&["primary", "key"]) {
        definition.is_primary = true;
    } else if cursor.take("first") {
        definition.is_first = true;
    } else if cursor.take("after") {
        definition.after = Some(cursor.take_column()?);
    } else if cursor.take("references") {
        cursor.take_until(|word| word.is_word("first") || word.is_word("after"));
    } else if cursor.take_any(&["constraint", "column_format", "storage"]) {
        cursor.skip(1);
        cursor.take_brackets();
    } else if cursor.take_any(&OPTIONS_WITHOUT_EFFECT) {
        cursor.take_brackets();
    } else {
        return None;
    }
    Some(())
}

/// Column options that do not affect row values.
const OPTIONS_WITHOUT_EFFECT: [&str; 12] = [
    "null",
    "signed",
    "binary",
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
pub(crate) fn parse_default(
    cursor: &mut Cursor<'_>,
    sql: &str,
    column: &mut Column,
    purpose: Purpose,
) -> Option<()> {
    column.default = None;
    column.default_is_expr = false;
    if cursor.take("null") {
        return Some(());
    }
    let start = cursor.position();
    if cursor.take_brackets().is_none() {
        // A literal such as `-1.5e-3` or `_utf8'a'` consists of several adjacent tokens.
        let mut last = cursor.take_token()?;
        while cursor.peek().is_some_and(|next| next.start == last.end() && !next.is_symbol('(')) {
            last = cursor.take_token()?;
        }
        cursor.take_brackets();
    }
    let mut words = cursor.since(start)?;
    if purpose == Purpose::Creation {
        words = Cursor::new(words).take_brackets().unwrap_or(words);
    }
    let text = source_text(words, sql)?;
    let literal = match words {
        [word] if purpose == Purpose::Creation && word.kind == TokenKind::Text => {
            Some(string_value(word).into_bytes())
        }
        _ => literal_value(words, text, &column.ty),
    };
    column.default_is_expr = literal.is_none() && column.time_default(text.as_bytes()).is_none();
    column.default = Some(literal.unwrap_or_else(|| text.into()));
    Some(())
}

/// The value of a literal, in the format of [`Column::default`]. `None` unless TiDB is certain to
/// store the same value.
fn literal_value(words: &[Token<'_>], text: &str, ty: &ColumnType) -> Option<Vec<u8>> {
    let number = match text.to_ascii_lowercase().as_str() {
        "true" => Some("1"),
        "false" => Some("0"),
        _ => Some(text)
            .filter(|text| text.bytes().all(|b| b.is_ascii_digit() || b"+-.".contains(&b))),
    };
    let is_numeric = ty.is_integer() || matches!(ty.tp, tp::FLOAT | tp::DOUBLE | tp::NEW_DECIMAL);
    // A TIMESTAMP literal is in the session's time zone, which binlog files do not record.
    if ty.tp == tp::TIMESTAMP {
        return None;
    }
    let value = match (words, number) {
        ([prefix, digits], _) if ty.tp == tp::BIT && prefix.is_word("b") => {
            return Some(
                u64::from_str_radix(&string_contents(digits)?, 2).ok()?.to_be_bytes().into(),
            );
        }
        (_, Some(number)) if ty.tp == tp::BIT => {
            return Some(number.parse::<u64>().ok()?.to_be_bytes().into());
        }
        (_, Some(number))
            if is_numeric || ty.is_string() || ty.tp == tp::YEAR && number.len() == 4 =>
        {
            number.to_owned()
        }
        ([prefix, word], _) if prefix.text.starts_with('_') => string_contents(word)?,
        ([word], _) => string_contents(word)?,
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

fn string_for(purpose: Purpose, word: &Token<'_>) -> Option<String> {
    match purpose {
        Purpose::Rows => string_contents(word),
        Purpose::Creation => (word.kind == TokenKind::Text).then(|| string_value(word)),
    }
}

/// The contents of a string. `None` if it has a backslash: versions of TiDB differ in whether they
/// escape it.
fn string_contents(word: &Token<'_>) -> Option<String> {
    if word.kind != TokenKind::Text || word.text.contains('\\') {
        return None;
    }
    let quote = word.text.get(..1)?;
    Some(word.text.strip_prefix(quote)?.strip_suffix(quote)?.replace(&quote.repeat(2), quote))
}

fn source_text<'a>(words: &[Token<'_>], sql: &'a str) -> Option<&'a str> {
    sql.get(words.first()?.start..words.last()?.end())
}
