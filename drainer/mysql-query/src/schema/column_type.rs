//! How MySQL 8.0 reports the type of a column, in `information_schema` and in results.

use binlog_catalog::{Column, ColumnType, flag as declared, tp};

use crate::charset::{Charset, Collation};
use crate::result::{NOT_FIXED_DECIMALS, Type, collation, flag};

fn is_float(ty: &ColumnType) -> bool {
    matches!(ty.tp, tp::FLOAT | tp::DOUBLE)
}

fn is_number(ty: &ColumnType) -> bool {
    ty.is_integer() || is_float(ty) || ty.tp == tp::NEW_DECIMAL
}

fn is_blob(ty: &ColumnType) -> bool {
    matches!(ty.tp, tp::TINY_BLOB | tp::BLOB | tp::MEDIUM_BLOB | tp::LONG_BLOB)
}

fn has_members(ty: &ColumnType) -> bool {
    matches!(ty.tp, tp::ENUM | tp::SET)
}

pub(super) fn is_zerofill(ty: &ColumnType) -> bool {
    is_number(ty) && ty.flag & declared::ZEROFILL != 0
}

fn declared_length(ty: &ColumnType) -> Option<u32> {
    u32::try_from(ty.flen).ok().filter(|length| *length > 0)
}

/// `None` unless the values are text.
pub(super) fn text_collation(ty: &ColumnType) -> Option<Collation> {
    if !ty.is_string() && !has_members(ty) || ty.charset == "binary" {
        return None;
    }
    let of_charset = || Charset::named(&ty.charset).unwrap_or(Charset::UTF8MB4).default_collation();
    Some(Collation::named(&ty.collate).unwrap_or_else(of_charset))
}

/// CHARACTER_MAXIMUM_LENGTH.
pub(super) fn max_characters(ty: &ColumnType) -> Option<u32> {
    let members = ty.elems.iter().map(|member| member.chars().count() as u32);
    Some(match ty.tp {
        tp::VARCHAR | tp::STRING => declared_length(ty).unwrap_or(0),
        tp::TINY_BLOB => 0xff,
        tp::BLOB => 0xffff,
        tp::MEDIUM_BLOB => 0xff_ffff,
        tp::LONG_BLOB => u32::MAX,
        tp::ENUM => members.max().unwrap_or(0),
        tp::SET => members.reduce(|list, member| list + 1 + member).unwrap_or(0),
        _ => return None,
    })
}

/// CHARACTER_OCTET_LENGTH.
pub(super) fn max_bytes(ty: &ColumnType) -> Option<u32> {
    let collation = text_collation(ty).filter(|_| !is_blob(ty));
    Some(max_characters(ty)?.saturating_mul(collation.map_or(1, |own| own.charset.max_bytes())))
}

/// NUMERIC_PRECISION.
pub(super) fn precision(ty: &ColumnType) -> Option<u32> {
    Some(match ty.tp {
        tp::TINY => 3,
        tp::SHORT => 5,
        tp::INT24 => 7,
        tp::LONG => 10,
        tp::LONGLONG => 19 + u32::from(ty.is_unsigned()),
        tp::FLOAT | tp::DOUBLE if scale(ty).is_some() => declared_length(ty)?,
        tp::FLOAT => 12,
        tp::DOUBLE => 22,
        tp::NEW_DECIMAL => declared_length(ty).unwrap_or(10),
        tp::BIT => declared_length(ty).unwrap_or(1),
        _ => return None,
    })
}

/// NUMERIC_SCALE.
pub(super) fn scale(ty: &ColumnType) -> Option<u8> {
    let declared = declared_length(ty).and(u8::try_from(ty.decimal).ok());
    if is_float(ty) { declared } else { is_number(ty).then(|| declared.unwrap_or(0)) }
}

/// DATETIME_PRECISION.
pub(super) fn fraction_digits(ty: &ColumnType) -> Option<u8> {
    matches!(ty.tp, tp::DURATION | tp::DATETIME | tp::TIMESTAMP).then(|| ty.fsp())
}

/// The characters that a printed value may need.
pub(super) fn display_width(ty: &ColumnType) -> u32 {
    let sign = u32::from(!ty.is_unsigned());
    let digits = precision(ty).unwrap_or(0);
    let fraction = if ty.fsp() == 0 { 0 } else { 1 + u32::from(ty.fsp()) };
    match ty.tp {
        tp::INT24 => declared_length(ty).unwrap_or(sign + 8),
        _ if ty.is_integer() => declared_length(ty).unwrap_or(sign + digits),
        tp::NEW_DECIMAL => sign + digits + u32::from(ty.decimal > 0),
        tp::FLOAT | tp::DOUBLE | tp::BIT => digits,
        tp::YEAR => 4,
        tp::DATE => 10,
        tp::DURATION => 10 + fraction,
        tp::DATETIME | tp::TIMESTAMP => 19 + fraction,
        _ => max_characters(ty).unwrap_or(u32::MAX),
    }
}

/// COLUMN_TYPE.
pub(super) fn type_text(ty: &ColumnType) -> String {
    let is_boolean = ty.tp == tp::TINY && ty.flen == 1 && !ty.is_unsigned();
    let width = || display_width(ty).to_string();
    let arguments = match ty.tp {
        _ if ty.is_integer() => (is_boolean || is_zerofill(ty)).then(width),
        _ if is_number(ty) => {
            precision(ty).zip(scale(ty)).map(|(precision, scale)| format!("{precision},{scale}"))
        }
        tp::VARCHAR | tp::STRING | tp::BIT => Some(width()),
        tp::ENUM | tp::SET => {
            Some(Vec::from_iter(ty.elems.iter().map(|member| quoted(member))).join(","))
        }
        _ => fraction_digits(ty).filter(|digits| *digits > 0).map(|digits| digits.to_string()),
    };
    let arguments = arguments.map(|text| format!("({text})")).unwrap_or_default();
    let unsigned = if is_number(ty) && ty.is_unsigned() { " unsigned" } else { "" };
    let zerofill = if is_zerofill(ty) { " zerofill" } else { "" };
    format!("{}{arguments}{unsigned}{zerofill}", ty.name())
}

/// Quotes a text as MySQL does in definitions. Clients that split the members of an ENUM expect a
/// doubled quote.
pub(super) fn quoted(text: &str) -> String {
    let escapes = [('\\', r"\\"), ('\'', "''"), ('\0', r"\0"), ('\n', r"\n"), ('\r', r"\r")];
    let escaped = escapes.iter().fold(text.to_owned(), |text, (from, to)| text.replace(*from, to));
    format!("'{escaped}'")
}

/// The type of the column in a result, without the flags of its indexes.
pub(super) fn result_type(column: &Column) -> Type {
    let ty = &column.ty;
    let text_collation = text_collation(ty);
    let code = match ty.tp {
        tp::VARCHAR => tp::VAR_STRING,
        _ if has_members(ty) => tp::STRING,
        _ if is_blob(ty) => tp::BLOB,
        code => code,
    };
    let is_year = code == tp::YEAR;
    let is_numeric = is_number(ty) || is_year || code == tp::BIT;
    let compares_bytes = text_collation.map_or(!is_numeric, |own| own.name.ends_with("_bin"));
    let is_automatic = ty.flag & declared::AUTO_INCREMENT != 0;
    let starts_now =
        column.default.as_ref().is_some_and(|text| column.time_default(text).is_some());
    let flags = [
        (flag::NOT_NULL, ty.is_not_null()),
        (flag::BLOB, matches!(code, tp::BLOB | tp::JSON)),
        (flag::UNSIGNED, if is_number(ty) { ty.is_unsigned() } else { is_numeric }),
        (flag::ZEROFILL, is_zerofill(ty) || is_year),
        (flag::BINARY, compares_bytes),
        (flag::ENUM, ty.tp == tp::ENUM),
        (flag::SET, ty.tp == tp::SET),
        (flag::AUTO_INCREMENT, is_automatic),
        (flag::NO_DEFAULT, ty.is_not_null() && column.default.is_none() && !is_automatic),
        (flag::TIMESTAMP, code == tp::TIMESTAMP && (starts_now || column.updates_itself())),
        (flag::ON_UPDATE_NOW, code == tp::TIMESTAMP && column.updates_itself()),
    ];
    let no_decimals = if is_float(ty) { NOT_FIXED_DECIMALS } else { 0 };
    Type {
        code,
        collation: text_collation.map_or(collation::BINARY, |own| own.id),
        length: display_width(ty),
        decimals: scale(ty).or(fraction_digits(ty)).unwrap_or(no_decimals),
        flags: flags.iter().filter_map(|(bit, is_set)| is_set.then_some(bit)).sum(),
    }
}
