//! Renders values as SQL literals.
//!
//! Servers parse the MySQL literals correctly only with these session settings: `SET NAMES
//! utf8mb4`, time zone UTC, and neither of the SQL modes `NO_BACKSLASH_ESCAPES` and `ANSI_QUOTES`.

use std::fmt::Write;

use binlog_catalog::{Column, Value};

/// Appends `value` as a MySQL literal. ENUM and SET values are written as numbers.
pub fn push_literal(out: &mut String, value: &Value, column: &Column) {
    match value {
        Value::Null => out.push_str("NULL"),
        Value::Int(v) | Value::Year(v) => push_display(out, v),
        Value::UInt(v) | Value::Enum(v) | Value::Set(v) | Value::Bit(v) => push_display(out, v),
        // Widen to f64 first. The server would parse the shorter f32 text as a different double.
        Value::Float(v) => push_double(out, f64::from(*v)),
        Value::Double(v) => push_double(out, *v),
        Value::Decimal(text)
            if text.bytes().all(|b| b.is_ascii_digit() || b == b'-' || b == b'.') =>
        {
            out.push_str(text)
        }
        Value::Decimal(text) => push_text(out, text),
        Value::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) => push_text(out, text),
            // Not UTF-8. The server stores the bytes of a hexadecimal literal without conversion.
            Err(_) => push_hex(out, bytes),
        },
        Value::Bytes(bytes) => push_hex(out, bytes),
        Value::Time { .. } | Value::Duration { .. } | Value::Json(_) => {
            push_text(out, &String::from_utf8_lossy(&value.to_text(column).unwrap_or_default()));
        }
    }
}

/// Decodes a string that is not UTF-8. In a latin1 column, the bytes are latin1, because TiDB
/// stores the text of latin1 clients unchanged. In other columns, U+FFFD replaces the invalid
/// bytes.
pub fn decode_text(bytes: &[u8], column: &Column) -> String {
    if !is_latin1(column) {
        return String::from_utf8_lossy(bytes).into_owned();
    }
    let character = |byte: &u8| match byte {
        0x80..=0x9f => WINDOWS_1252.get(usize::from(byte - 0x80)).copied().unwrap_or_default(),
        byte => char::from(*byte),
    };
    bytes.iter().map(character).collect()
}

/// Whether the column's character set is latin1. All bytes are valid text there.
pub fn is_latin1(column: &Column) -> bool {
    column.ty.charset.eq_ignore_ascii_case("latin1")
}

/// Returns `text` with `?` for each character that the column's character set does not have. MySQL
/// and MariaDB store it like this, while TiDB stores all characters. `None`: the character set has
/// all of them.
pub fn lossy_text(text: &str, column: &Column) -> Option<String> {
    let can_store: fn(char) -> bool = match column.ty.charset.to_ascii_lowercase().as_str() {
        "utf8" | "utf8mb3" => |c| c.len_utf8() < 4,
        "latin1" => |c| u32::from(c) < 0x100 || WINDOWS_1252.contains(&c),
        "ascii" => |c| c.is_ascii(),
        _ => return None,
    };
    let lossy = text.chars().any(|c| !can_store(c));
    lossy.then(|| text.chars().map(|c| if can_store(c) { c } else { '?' }).collect())
}

/// The characters 0x80 to 0x9f of latin1, as MySQL defines it.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// Appends `text` as a MySQL literal on one line.
pub fn push_text(out: &mut String, text: &str) {
    out.reserve(text.len() + 2);
    out.push('\'');
    let mut copied = 0;
    for (position, byte) in text.bytes().enumerate() {
        let escaped = match byte {
            b'\'' => "\\'",
            b'\\' => "\\\\",
            0 => "\\0",
            b'\n' => "\\n",
            b'\r' => "\\r",
            0x1a => "\\Z",
            _ => continue,
        };
        // `position` points to an ASCII byte, so both cuts are at character boundaries.
        out.push_str(text.get(copied..position).unwrap_or_default());
        out.push_str(escaped);
        copied = position + 1;
    }
    out.push_str(text.get(copied..).unwrap_or_default());
    out.push('\'');
}

/// Returns `text` as a MySQL literal, for sessions with the settings of a
/// [`Session`](crate::Session).
pub fn text(text: &str) -> String {
    let mut out = String::new();
    push_text(&mut out, text);
    out
}

/// Returns `text` as a SQLite literal. SQLite only escapes quotes, by doubling them.
pub fn sqlite_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Appends bytes as a hexadecimal MySQL literal.
pub fn push_hex(out: &mut String, bytes: &[u8]) {
    if bytes.is_empty() {
        out.push_str("''");
        return;
    }
    out.push_str("0x");
    push_hex_digits(out, bytes);
}

/// Returns bytes as a hexadecimal MySQL literal.
pub fn hex(bytes: &[u8]) -> String {
    let mut out = String::new();
    push_hex(&mut out, bytes);
    out
}

/// Appends two hexadecimal digits for each byte.
pub fn push_hex_digits(out: &mut String, bytes: &[u8]) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    out.reserve(bytes.len() * 2);
    for byte in bytes {
        for nibble in [byte >> 4, byte & 15] {
            out.push(char::from(*DIGITS.get(usize::from(nibble)).unwrap_or(&b'0')));
        }
    }
}

fn push_double(out: &mut String, value: f64) {
    // The shortest text for this double. Its exponent tells servers that it is not a decimal.
    let _ = write!(out, "{value:e}");
}

fn push_display(out: &mut String, value: &impl std::fmt::Display) {
    let _ = write!(out, "{value}");
}

/// Replaces backslashes with slashes, because only some servers treat backslashes as escapes.
pub fn without_backslashes(text: &str) -> String {
    text.replace('\\', "/")
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ColumnType;
    use bytes::Bytes;

    use super::*;

    fn shown(value: Value) -> String {
        let mut out = String::new();
        push_literal(&mut out, &value, &Column::default());
        out
    }

    #[test]
    fn text_is_escaped_on_one_line() {
        assert_eq!(shown(Value::Text(Bytes::from("a'b\\c\n\0é\u{1a}\r"))), r"'a\'b\\c\n\0é\Z\r'");
        assert_eq!(shown(Value::Text(Bytes::from_static(b"\xff\x00"))), "0xFF00");
        assert_eq!(shown(Value::Bytes(Bytes::new())), "''");
    }

    #[test]
    fn invalid_text_is_read_by_its_character_set() {
        let column = |charset: &str| {
            let ty = ColumnType { charset: charset.into(), ..ColumnType::varchar(20) };
            Column { ty, ..Column::default() }
        };
        assert_eq!(decode_text(b"caf\xe9 \x80", &column("latin1")), "café €");
        assert_eq!(decode_text(b"caf\xe9", &column("utf8mb4")), "caf\u{fffd}");
    }

    #[test]
    fn characters_that_a_character_set_lacks_are_lost() {
        let lost = |text: &str, charset: &str| {
            let ty = ColumnType { charset: charset.into(), ..ColumnType::varchar(20) };
            lossy_text(text, &Column { ty, ..Column::default() })
        };
        assert_eq!(lost("a😀中", "utf8").as_deref(), Some("a?中"));
        assert_eq!(lost("é€中", "latin1").as_deref(), Some("é€?"));
        assert_eq!(lost("é", "ascii").as_deref(), Some("?"));
        assert_eq!(
            (lost("é€", "latin1"), lost("中", "utf8"), lost("😀", "utf8mb4")),
            (None, None, None)
        );
    }

    #[test]
    fn numbers_are_exact_and_not_quoted() {
        assert_eq!(shown(Value::Int(i64::MIN)), "-9223372036854775808");
        assert_eq!(shown(Value::UInt(u64::MAX)), "18446744073709551615");
        assert_eq!(shown(Value::Decimal("-0.50".into())), "-0.50");
        assert_eq!(shown(Value::Double(0.1)), "1e-1");
        assert_eq!(shown(Value::Float(0.1)).parse::<f64>().unwrap() as f32, 0.1f32);
        assert_eq!(shown(Value::Enum(3)), "3");
        assert_eq!(shown(Value::Null), "NULL");
    }
}
