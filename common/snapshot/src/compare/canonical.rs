//! Normalizes values, so that equal values have the same bytes in all databases, while different
//! values remain distinct.

use std::borrow::Cow;

use binlog_catalog::codec::ScalarType;
use binlog_catalog::{Column, tp};
use binlog_sql_client::DbKind;
use binlog_sql_client::literal::{decode_text, is_latin1};
use serde_json::Value as Json;

use crate::ranges::RawRow;

/// How much of the types inside a JSON value a comparison sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JsonTypes {
    /// `2` equals `2.0`, because the replica stores only text, or computes the value itself.
    Ignored,
    /// Doubles differ from integers.
    Numbers,
    /// Dates and times also differ from strings. Bytes never do, because MySQL cannot store all of
    /// TiDB's kinds.
    NumbersAndTimes,
}

/// Returns the bytes by which a value of either side is compared. `None` is NULL.
pub(crate) fn comparable<'a>(
    row: &'a RawRow,
    index: usize,
    column: &Column,
    replica: DbKind,
    json_types: JsonTypes,
) -> Option<Cow<'a, [u8]>> {
    let text = stored_text(row, index, column, replica)?;
    if json_types == JsonTypes::Ignored {
        return Some(match text {
            Cow::Borrowed(text) => canonical(text, column),
            Cow::Owned(text) => canonical(&text, column).into_owned().into(),
        });
    }
    let typed = row.typed_json(index);
    let text =
        typed.and_then(|json| json.typed_text().ok()).map_or(text, |t| t.into_bytes().into());
    let Ok(mut json) = serde_json::from_slice::<Json>(&text) else { return Some(text) };
    json.sort_all_objects();
    let mut form = json.to_string();
    if let Some(typed) = typed.filter(|_| json_types == JsonTypes::NumbersAndTimes) {
        let is_time = |ty| matches!(ty, ScalarType::Date | ScalarType::DateTime | ScalarType::Time);
        form.extend(typed.scalars(is_time).into_iter().map(|scalar| scalar.path));
    }
    Some(form.into_bytes().into())
}

/// Returns a value of either side as the replica stores it. SQLite stores the names of the members
/// of an ENUM or SET, and a server their numbers.
pub(super) fn stored_text<'a>(
    row: &'a RawRow,
    index: usize,
    column: &Column,
    replica: DbKind,
) -> Option<Cow<'a, [u8]>> {
    if replica == DbKind::Sqlite
        && has_members(column)
        && matches!(row, RawRow::Server(..))
        && let Ok(value) = row.value(index, column)
    {
        return value.to_text(column).map(Cow::Owned);
    }
    row.text(index, column)
}

pub(super) fn has_members(column: &Column) -> bool {
    matches!(column.ty.tp, tp::ENUM | tp::SET)
}

/// Returns the normal form of a value of `column`, which is the source's column. Returns `text`
/// unchanged if it is not valid for the column's type.
fn canonical<'a>(text: &'a [u8], column: &Column) -> Cow<'a, [u8]> {
    let double = || std::str::from_utf8(text).ok()?.parse::<f64>().ok();
    // Adding zero turns -0 into 0.
    let rewritten = match column.ty.tp {
        tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG | tp::YEAR => {
            return without_leading(b'0', text).into();
        }
        tp::BIT => return without_leading(0, text).into(),
        tp::NEW_DECIMAL => return without_leading(b'0', without_trailing_zeros(text)).into(),
        tp::DATETIME | tp::TIMESTAMP | tp::DURATION => return without_trailing_zeros(text).into(),
        tp::FLOAT => double().map(|number| format!("{:e}", number as f32 + 0.0)),
        tp::DOUBLE => double().map(|number| format!("{:e}", number + 0.0)),
        tp::JSON => serde_json::from_slice(text).ok().map(|mut json| {
            normalise(&mut json);
            json.to_string()
        }),
        _ if is_latin1(column) && std::str::from_utf8(text).is_err() => {
            Some(decode_text(text, column))
        }
        _ => None,
    };
    rewritten.map_or(text.into(), |text| text.into_bytes().into())
}

/// Strips leading `zero` bytes. Keeps the last byte, and the digit before a decimal point.
fn without_leading(zero: u8, mut text: &[u8]) -> &[u8] {
    while let [first, rest @ ..] = text
        && *first == zero
        && rest.first().is_some_and(|next| zero == 0 || *next != b'.')
    {
        text = rest;
    }
    text
}

fn without_trailing_zeros(mut text: &[u8]) -> &[u8] {
    if text.contains(&b'.') {
        while let Some(rest) = text.strip_suffix(b"0") {
            text = rest;
        }
    }
    text.strip_suffix(b".").unwrap_or(text)
}

/// Sorts the keys of objects, and turns whole doubles into integers. Servers order keys
/// differently, and some print the double `1.0` as `1`.
fn normalise(json: &mut Json) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(normalise),
        Json::Object(fields) => {
            fields.sort_keys();
            fields.values_mut().for_each(normalise);
        }
        Json::Number(number) if number.is_f64() => {
            let whole = number.as_f64().filter(|double| double.fract() == 0.0);
            // Above 2^53, TiDB prints a double's shortest digits followed by zeros, and not its
            // exact value. So does `to_string`.
            let digits = whole.and_then(|double| double.to_string().parse().ok());
            if let Some(integer) = digits.and_then(serde_json::Number::from_i128) {
                *number = integer;
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_equal_whatever_their_form_and_only_then() {
        for (tp, value, same, other) in [
            (tp::LONG, "10", "00010", "1"),
            (tp::YEAR, "0", "0000", "2000"),
            (tp::BIT, ".", "\0\0.", ".\0"),
            (tp::NEW_DECIMAL, "100", "0100.00", "1.00"),
            (tp::NEW_DECIMAL, "0.5", "000.50", "0.05"),
            (
                tp::DATETIME,
                "2026-01-01 10:00:00",
                "2026-01-01 10:00:00.000",
                "2026-01-01 10:00:00.000001",
            ),
            (tp::FLOAT, "0.1", "0.10000000149011612", "0.10000001"),
            (tp::DOUBLE, "1e20", "100000000000000000000", "1.0000000000000002e20"),
            (tp::DOUBLE, "0", "-0", "5e-324"),
            (
                tp::JSON,
                r#"{"bb": 1, "c": [1e15]}"#,
                r#"{"c":[1000000000000000],"bb":1.0}"#,
                r#"{"bb": "1", "c": [1e15]}"#,
            ),
            (tp::JSON, "9007199254740993", " 9007199254740993", "9007199254740992"),
            (tp::JSON, "86593400423993740", "8.659340042399374e16", "8.659340042399376e16"),
            (tp::VARCHAR, "a", "a", "A"),
            (tp::VARCHAR, "01", "01", "01 "),
        ] {
            let mut column = Column::default();
            column.ty.tp = tp;
            let [a, b, c] = [value, same, other].map(|text| canonical(text.as_bytes(), &column));
            assert!(a == b && a != c, "{value}: {a:?} {b:?} {c:?}");
        }
    }
}
