//! Writes values as SQL literals that are valid UTF-8.
//!
//! The server reads the literals under `SET NAMES utf8mb4`, so any value that is not valid UTF-8
//! becomes a hexadecimal literal.

/// Appends `value` as a string literal, or as a hexadecimal literal if it is not valid UTF-8.
pub(crate) fn push_value(out: &mut String, value: &[u8]) {
    match std::str::from_utf8(value) {
        Ok(text) => {
            out.push('\'');
            for c in text.chars() {
                match c {
                    '\'' => out.push_str("\\'"),
                    '\\' => out.push_str("\\\\"),
                    '\0' => out.push_str("\\0"),
                    c => out.push(c),
                }
            }
            out.push('\'');
        }
        Err(_) => push_hex(out, value),
    }
}

fn push_hex(out: &mut String, value: &[u8]) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    out.push_str("X'");
    for byte in value {
        for nibble in [byte >> 4, byte & 15] {
            out.push(char::from(DIGITS.get(usize::from(nibble)).copied().unwrap_or_default()));
        }
    }
    out.push('\'');
}

/// Converts `sql` to a `String`, rewriting non-UTF-8 string literals as hexadecimal literals.
/// Returns `None` if invalid UTF-8 occurs outside a literal.
pub(crate) fn to_text(sql: Vec<u8>) -> Option<String> {
    let sql = match String::from_utf8(sql) {
        Ok(text) => return Some(text),
        Err(error) => error.into_bytes(),
    };
    let mut out = String::with_capacity(sql.len() * 2);
    let mut rest = sql.as_slice();
    while let Some(start) = rest.iter().position(|byte| matches!(byte, b'\'' | b'"')) {
        let (before, literal) = rest.split_at(start);
        out.push_str(std::str::from_utf8(before).ok()?);
        let (value, length) = unquote(literal)?;
        let (literal, after) = literal.split_at(length);
        match std::str::from_utf8(literal) {
            Ok(text) => out.push_str(text),
            Err(_) => push_hex(&mut out, &value),
        }
        rest = after;
    }
    out.push_str(std::str::from_utf8(rest).ok()?);
    Some(out)
}

/// Returns the value and the length of the literal at the start of `sql`. None: the literal is
/// unterminated.
fn unquote(sql: &[u8]) -> Option<(Vec<u8>, usize)> {
    let quote = *sql.first()?;
    let mut value = Vec::new();
    let mut at = 1;
    loop {
        let byte = *sql.get(at)?;
        at += 1;
        if byte == quote {
            if sql.get(at) != Some(&quote) {
                return Some((value, at));
            }
            at += 1;
            value.push(quote);
        } else if byte == b'\\' {
            let escaped = *sql.get(at)?;
            at += 1;
            match escaped {
                // As in MySQL, `\%` and `\_` keep their backslash. They are escapes only in LIKE
                // patterns.
                b'%' | b'_' => value.extend([b'\\', escaped]),
                escaped => value.push(unescape(escaped)),
            }
        } else {
            value.push(byte);
        }
    }
}

/// Returns the byte that the escape sequence `\` + `escaped` represents.
pub(crate) fn unescape(escaped: u8) -> u8 {
    match escaped {
        b'0' => 0,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 8,
        b'Z' => 0x1a,
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_that_are_no_text_become_hexadecimal() {
        let text = |sql: &[u8]| to_text(sql.to_vec());
        assert_eq!(text("(1,'ü\\'')".as_bytes()).as_deref(), Some("(1,'ü\\'')"));
        assert_eq!(
            text(b"('a''b',\"\xff\\0\\\"\\%\",'\\\\')").as_deref(),
            Some("('a''b',X'FF00225C25','\\\\')")
        );
        assert_eq!((text(b"(\xff)"), text(b"('\xff")), (None, None));
    }

    #[test]
    fn values_are_quoted() {
        let mut out = String::new();
        push_value(&mut out, "a'\\\0ü".as_bytes());
        push_value(&mut out, b"\x80");
        assert_eq!(out, "'a\\'\\\\\\0ü'X'80'");
    }
}
