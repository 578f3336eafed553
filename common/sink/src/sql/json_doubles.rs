//! Finds the doubles in a JSON text that MySQL 8.0 and 8.4 may parse inexactly.
//!
//! Their JSON parser accumulates the digits in a double, and then scales it by a power of ten. The
//! result is exact only if both factors are exactly representable: up to 2^53 and 10^22,
//! respectively. A SQL literal is always parsed exactly.

use std::fmt::Write as _;

use serde_json::Value as Json;

const MAX_EXACT_DIGITS: usize = 15;
/// The doubles whose text needs no large power of ten, and has room for a `.0`.
const EXACT_RANGE: std::ops::Range<f64> = 1e-7..1e14;

/// A part of a JSON value, written as SQL.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ExactPart {
    pub(super) path: String,
    pub(super) sql: String,
}

/// The parts of `text` that have such doubles. There are none if it is no JSON.
pub(super) fn exact_parts(text: &str) -> Vec<ExactPart> {
    let mut parts = Vec::new();
    // Most texts need no parsing.
    let mut numbers = text.split(|c: char| !matches!(c, '0'..='9' | '+' | '-' | '.' | 'e' | 'E'));
    if numbers.any(|number| number.parse().is_ok_and(may_change))
        && let Ok(json) = serde_json::from_str(text)
    {
        collect(&json, &mut String::from("$"), &mut parts);
    }
    parts
}

fn may_change(double: f64) -> bool {
    let digits = || {
        let text = format!("{double:e}");
        text.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count()
    };
    double != 0.0 && (!EXACT_RANGE.contains(&double.abs()) || digits() > MAX_EXACT_DIGITS)
}

fn double_of(json: &Json) -> Option<f64> {
    json.as_f64().filter(|_| json.is_f64())
}

fn collect(json: &Json, path: &mut String, parts: &mut Vec<ExactPart>) {
    let length = path.len();
    match json {
        Json::Array(items) => match items.iter().map(double_of).collect::<Option<Vec<f64>>>() {
            // For a vector, a path for each element would take the server seven times as long.
            Some(doubles) if doubles.iter().copied().any(may_change) => {
                let list = Vec::from_iter(doubles.iter().map(|double| format!("{double:e}")));
                let sql = format!("JSON_ARRAY({})", list.join(","));
                parts.push(ExactPart { path: path.clone(), sql });
            }
            Some(_) => {}
            None => {
                for (index, item) in items.iter().enumerate() {
                    let _ = write!(path, "[{index}]");
                    collect(item, path, parts);
                    path.truncate(length);
                }
            }
        },
        Json::Object(fields) => {
            for (key, item) in fields {
                let _ = write!(path, ".{}", Json::from(key.as_str()));
                collect(item, path, parts);
                path.truncate(length);
            }
        }
        _ => {
            if let Some(double) = double_of(json).filter(|double| may_change(*double)) {
                parts.push(ExactPart { path: path.clone(), sql: format!("{double:e}") });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_large_and_small_doubles_need_sql() {
        let parts = |text| {
            Vec::from_iter(exact_parts(text).iter().map(|p| format!("{} {}", p.path, p.sql)))
        };
        let plain = r#"[0.0, 1.0, -19.99, 0.123456789012345, 9007199254740993, "1e99", [], [1.5]]"#;
        assert_eq!(parts(plain), [""; 0]);
        assert_eq!(parts("123456789.12345679"), ["$ 1.2345678912345679e8"]);
        assert_eq!(
            parts(r#"{"a\"": [1, -3e-30], "v": [0.5, 1e+30]}"#),
            [r#"$."a\""[1] -3e-30"#, r#"$."v" JSON_ARRAY(5e-1,1e30)"#]
        );
    }
}
