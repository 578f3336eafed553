//! Describes how the drainer's answer differs from MySQL's, with one line for each difference.

use std::collections::HashMap;

use super::intended::Intended;
use crate::raw_client::{Answer, Column, ResultSet};

const BINARY_COLLATION: u16 = 63;
const NOT_NULL: u16 = 1;
const UNSIGNED: u16 = 32;
/// The database of `schema.sql`.
const DATABASE: &str = "shop";

pub(super) fn differences(
    sql: &str,
    expected: &[Answer],
    found: &[Answer],
    intended: &Intended,
) -> Vec<String> {
    let is_intended = intended.of(sql);
    let mut lines = Vec::new();
    if expected.len() != found.len() {
        lines.push(format!("answers: {} for {}", found.len(), expected.len()));
    }
    for (expected, found) in expected.iter().zip(found) {
        match (expected, found) {
            (Ok(expected), Ok(found)) if names(expected) != names(found) => {
                lines.push(format!("names: {:?} for {:?}", names(found), names(expected)));
            }
            (Ok(expected), Ok(found)) => {
                lines.extend(expected.columns.iter().zip(&found.columns).filter_map(of_types));
                let expected = row_texts(expected, &is_intended);
                let found = row_texts(found, &is_intended);
                lines.extend(of_rows(&expected, &found, has_order(sql)));
            }
            _ if outcome(expected) == outcome(found) => {}
            (_, Err(refusal)) | (Err(refusal), _) => {
                let why = &refusal.message;
                lines.push(format!("outcome: {} for {}: {why}", outcome(found), outcome(expected)));
            }
        }
    }
    lines.retain(|line| !is_intended(line));
    lines
}

fn outcome(answer: &Answer) -> String {
    match answer {
        Ok(_) => "success".to_owned(),
        Err(refusal) => format!("{}/{}", refusal.code, refusal.state),
    }
}

fn names(result: &ResultSet) -> Vec<&str> {
    result.columns.iter().map(|column| column.name.as_str()).collect()
}

fn has_order(sql: &str) -> bool {
    let sql = sql.to_uppercase();
    sql.contains("ORDER BY") || !sql.contains("SELECT")
}

/// What a driver makes of the values. The codes are MySQL's `enum_field_types`.
fn type_name(column: &Column) -> String {
    match column.type_code {
        1..=3 | 8 | 9 => "integer".to_owned(),
        249..=254 if column.collation == BINARY_COLLATION => "bytes".to_owned(),
        249..=254 => "text".to_owned(),
        code => format!("code {code}"),
    }
}

fn of_types((expected, found): (&Column, &Column)) -> Option<String> {
    let compare = |what: &str, describe: fn(&Column) -> String| {
        let name = &expected.name;
        let expected = describe(expected);
        let found = describe(found);
        (expected != found).then(|| format!("{what} of {name}: {found} for {expected}"))
    };
    if expected.database == DATABASE {
        return compare("definition", |column| {
            let Column { type_code, length, decimals, collation, .. } = column;
            let flags = column.flags & (NOT_NULL | UNSIGNED);
            format!("code {type_code} ({length},{decimals}) collation {collation} flags {flags}")
        });
    }
    compare("type", type_name).or_else(|| {
        compare("size", |column| {
            let sign = if column.flags & UNSIGNED == 0 { "" } else { " unsigned" };
            format!("code {}{sign}", column.type_code)
        })
    })
}

/// Writes each row as a line, with `*` for the values that may differ.
fn row_texts(result: &ResultSet, is_intended: impl Fn(&str) -> bool) -> Vec<String> {
    let may_differ = |column: &Column| is_intended(&format!("values of {}", column.name));
    let masks = Vec::from_iter(result.columns.iter().map(may_differ));
    let text = |(value, is_masked): (&Option<Vec<u8>>, &bool)| match value {
        _ if *is_masked => "*".to_owned(),
        Some(bytes) => bytes.escape_ascii().to_string(),
        None => r"\N".to_owned(),
    };
    let line = |row: &Vec<_>| Vec::from_iter(row.iter().zip(&masks).map(text)).join("\t");
    result.rows.iter().map(line).collect()
}

fn of_rows(expected: &[String], found: &[String], has_order: bool) -> Vec<String> {
    let (expected_common, missing) = split_common(expected, found);
    let (found_common, extra) = split_common(found, expected);
    let mut lines = Vec::from_iter(missing.iter().map(|row| format!("missing row: {row}")));
    lines.extend(extra.iter().map(|row| format!("extra row: {row}")));
    let misplaced = found_common.iter().zip(&expected_common).find(|(a, b)| a != b);
    if has_order && let Some((found, expected)) = misplaced {
        lines.push(format!("order: {found} for {expected}"));
    }
    lines
}

/// Splits `rows` into those that have a partner in `others`, and the rest.
fn split_common<'a>(rows: &'a [String], others: &[String]) -> (Vec<&'a String>, Vec<&'a String>) {
    let mut partners = HashMap::<&str, i64>::new();
    for row in others {
        *partners.entry(row).or_default() += 1;
    }
    rows.iter().partition(|row| {
        let left = partners.entry(row).or_default();
        *left -= 1;
        *left >= 0
    })
}
