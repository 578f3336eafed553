//! Parses JSON without rounding its floats.

use serde_json::{Number, Value};

/// Floats are passed through `serde_json` as strings with this prefix, because it would round their
/// last digit.
const FLOAT_PREFIX: &str = "\u{0}float ";

/// Parses JSON. The error says why `text` is not JSON.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut marked = String::with_capacity(text.len() + 16);
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let len = match first {
            '"' => string_len(rest),
            '-' | '0'..='9' => {
                let is_part =
                    |c: char| c.is_ascii_digit() || matches!(c, '.' | '-' | '+' | 'e' | 'E');
                rest.find(|c| !is_part(c)).unwrap_or(rest.len())
            }
            other => other.len_utf8(),
        };
        let (token, tail) = rest.split_at_checked(len).unwrap_or((rest, ""));
        if first != '"' && token.contains(['.', 'e', 'E']) && token.parse::<f64>().is_ok() {
            marked.push_str(&Value::from(format!("{FLOAT_PREFIX}{token}")).to_string());
        } else {
            marked.push_str(token);
        }
        rest = tail;
    }
    let mut json = serde_json::from_str(&marked).map_err(|e| e.to_string())?;
    restore_floats(&mut json);
    Ok(json)
}

/// The length of the string at the start of `text`, with its quotes.
fn string_len(text: &str) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        if escaped {
            escaped = false;
            continue;
        }
        match c {
            '\\' => escaped = true,
            '"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}

fn restore_floats(json: &mut Value) {
    match json {
        Value::String(text) => {
            let number = text.strip_prefix(FLOAT_PREFIX).and_then(|token| token.parse().ok());
            if let Some(number) = number.and_then(Number::from_f64) {
                *json = Value::Number(number);
            }
        }
        Value::Array(list) => list.iter_mut().for_each(restore_floats),
        Value::Object(map) => map.values_mut().for_each(restore_floats),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_are_not_rounded() {
        for text in [
            "123456789.12345679",
            "1e-7",
            "-0.5",
            "3.0023997515803305e15",
            "1.7976931348623157e308",
        ] {
            let expected: f64 = text.parse().unwrap();
            assert_eq!(
                parse(text).unwrap().as_f64().unwrap().to_bits(),
                expected.to_bits(),
                "{text}"
            );
        }
        let json = parse(
            r#"{"1.5": [1, 123456789.12345679, "2.5e3 \" 7.5"], "b": {"c": -18446744073709551615}}"#,
        );
        let json = json.unwrap();
        assert_eq!(json["1.5"][1].as_f64(), Some(123_456_789.123_456_79));
        assert_eq!((&json["1.5"][0], &json["1.5"][2]), (&1.into(), &"2.5e3 \" 7.5".into()));
        for (bad, reason) in [
            ("", "EOF while parsing a value"),
            ("{", "EOF while parsing an object"),
            ("1.2.3", "trailing characters"),
            ("\"", "EOF while parsing a string"),
            ("nul", "EOF while parsing a value"),
        ] {
            let error = parse(bad).unwrap_err();
            assert!(error.contains(reason), "{bad}: {error}");
        }
    }
}
