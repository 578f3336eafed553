//! Converts MySQL's binary decimals from and to text.
//!
//! Each group of nine digits takes four bytes. Groups are counted from the decimal point, and an
//! incomplete group takes fewer bytes. To make the bytes sort like the numbers, the first bit is
//! flipped, and a negative number has all its bits inverted.

use bytes::Bytes;

use super::CodecError;

const GROUP_DIGITS: usize = 9;
/// Bytes for 0 to 9 digits.
const GROUP_BYTES: [usize; GROUP_DIGITS + 1] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];
const MAX_PRECISION: u8 = 81;

/// Number of bytes of a decimal.
#[inline]
pub(crate) fn binary_size(precision: u8, scale: u8) -> Result<usize, CodecError> {
    if precision == 0 || precision > MAX_PRECISION || scale > precision {
        return Err(CodecError::invalid(format!("invalid decimal type ({precision},{scale})")));
    }
    let part = |digits: u8| {
        let digits = usize::from(digits);
        digits / GROUP_DIGITS * 4 + GROUP_BYTES[digits % GROUP_DIGITS]
    };
    Ok(part(precision - scale) + part(scale))
}

/// Converts a binary decimal to text, without leading zeros and with exactly `scale` digits after
/// the point.
///
/// # Errors
/// When `digits` has the wrong length, or a group has a value with too many digits.
pub fn decode_decimal(precision: u8, scale: u8, digits: &[u8]) -> Result<Box<str>, CodecError> {
    let size = binary_size(precision, scale)?;
    if digits.len() != size {
        return Err(CodecError::invalid(format!(
            "a decimal({precision},{scale}) has {size} bytes, not {}",
            digits.len()
        )));
    }
    let (negative, mask) = match digits.first() {
        Some(first) if first & 0x80 == 0 => (true, 0xff),
        _ => (false, 0),
    };
    // The text is built on the stack: room for a sign and a zero, whole digits, point, fraction.
    let mut text = [b'0'; MAX_PRECISION as usize + 3];
    let whole = usize::from(precision - scale);
    let scale = usize::from(scale);
    let point = 2 + whole;
    let mut bytes = digits.iter();
    let mut flip = 0x80;
    let mut nonzero = false;
    let mut fill = |group: &mut [u8]| {
        let width = group.len();
        let value = bytes.by_ref().take(GROUP_BYTES[width]).fold(0u32, |value, byte| {
            value << 8 | u32::from(byte ^ mask ^ std::mem::take(&mut flip))
        });
        nonzero |= value != 0;
        let mut higher = value;
        for digit in group.iter_mut().rev() {
            *digit = b'0' + (higher % 10) as u8;
            higher /= 10;
        }
        if higher > 0 { Err((width, value)) } else { Ok(()) }
    };
    let too_large = |(width, value)| {
        CodecError::invalid(format!("a decimal's group of {width} digits holds {value}"))
    };
    text[2..point].rchunks_mut(GROUP_DIGITS).rev().try_for_each(&mut fill).map_err(too_large)?;
    text[point + 1..][..scale]
        .chunks_mut(GROUP_DIGITS)
        .try_for_each(&mut fill)
        .map_err(too_large)?;
    text[point] = b'.';
    let mut start = text[..point].iter().position(|digit| *digit != b'0').unwrap_or(point - 1);
    // Print negative zero as 0.
    if negative && nonzero {
        start -= 1;
        text[start] = b'-';
    }
    let end = if scale > 0 { point + 1 + scale } else { point };
    Ok(std::str::from_utf8(&text[start..end]).unwrap_or_default().into())
}

/// Converts text to a binary decimal. Missing digits after the point become zeros.
///
/// # Errors
/// When the text is not a plain decimal, or has too many digits for the type.
pub fn encode_decimal(text: &str, precision: u8, scale: u8) -> Result<Bytes, CodecError> {
    let size = binary_size(precision, scale)?;
    let bad = |why: &str| {
        CodecError::invalid(format!("{text:?} is no decimal({precision},{scale}): {why}"))
    };
    let (negative, unsigned) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if whole.is_empty() && fraction.is_empty()
        || !whole.bytes().chain(fraction.bytes()).all(|b| b.is_ascii_digit())
    {
        return Err(bad("it has other characters than digits and a point"));
    }
    let whole = whole.trim_start_matches('0');
    let whole_len = usize::from(precision - scale);
    let scale = usize::from(scale);
    if whole.len() > whole_len {
        return Err(bad("too many digits before the point"));
    }
    if fraction.trim_end_matches('0').len() > scale {
        return Err(bad("too many digits after the point"));
    }
    let fraction = fraction.get(..scale.min(fraction.len())).unwrap_or("");
    let whole = format!("{whole:0>whole_len$}");
    let fraction = format!("{fraction:0<scale$}");
    let mut out = Vec::with_capacity(size);
    let mut group = |digits: &str| {
        let value: u32 = digits.bytes().fold(0, |v, b| v * 10 + u32::from(b - b'0'));
        let bytes = value.to_be_bytes();
        out.extend_from_slice(&bytes[4 - GROUP_BYTES[digits.len()]..]);
    };
    let (head, groups) = whole.split_at(whole_len % GROUP_DIGITS);
    group(head);
    (0..groups.len()).step_by(GROUP_DIGITS).for_each(|i| group(&groups[i..i + GROUP_DIGITS]));
    let (groups, tail) = fraction.split_at(scale / GROUP_DIGITS * GROUP_DIGITS);
    (0..groups.len()).step_by(GROUP_DIGITS).for_each(|i| group(&groups[i..i + GROUP_DIGITS]));
    group(tail);
    if negative {
        out.iter_mut().for_each(|b| *b = !*b);
    }
    if let Some(first) = out.first_mut() {
        *first ^= 0x80;
    }
    Ok(out.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn known_bytes() {
        // From MySQL's manual: 1234567890.1234 as decimal(14,4).
        let bytes = [0x81, 0x0D, 0xFB, 0x38, 0xD2, 0x04, 0xD2];
        assert_eq!(&*decode_decimal(14, 4, &bytes).unwrap(), "1234567890.1234");
        assert_eq!(encode_decimal("1234567890.1234", 14, 4).unwrap(), bytes[..]);
        let negative: Vec<u8> = bytes.iter().map(|b| !b).collect();
        assert_eq!(&*decode_decimal(14, 4, &negative).unwrap(), "-1234567890.1234");
        assert_eq!(encode_decimal("-1234567890.1234", 14, 4).unwrap(), negative[..]);
    }

    #[test]
    fn the_smallest_and_largest_decimals_survive_and_others_are_refused() {
        for (text, precision, scale) in [
            ("0", 1, 0),
            ("0.5", 1, 1),
            ("-0.000000000000000000000000000001", 65, 30),
            ("99999999999999999999999999999999999.999999999999999999999999999999", 65, 30),
        ] {
            let bytes = encode_decimal(text, precision, scale).unwrap();
            assert_eq!(&*decode_decimal(precision, scale, &bytes).unwrap(), text);
        }
        for (bad, precision, scale, reason) in [
            ("", 5, 2, "other characters"),
            ("1e5", 9, 2, "other characters"),
            ("1234", 5, 2, "too many digits before"),
            ("0.123", 5, 2, "too many digits after"),
            (".", 5, 2, "other characters"),
            ("1", 0, 0, "invalid decimal type"),
            ("1", 2, 3, "invalid decimal type"),
        ] {
            let error = encode_decimal(bad, precision, scale).unwrap_err().to_string();
            assert!(error.contains(reason), "{bad:?}: {error}");
        }
        let error = decode_decimal(9, 0, &[0xff; 4]).unwrap_err().to_string();
        assert!(error.contains("group of 9 digits holds"), "{error}");
        let error = decode_decimal(9, 0, &[0x80; 3]).unwrap_err().to_string();
        assert!(error.contains("has 4 bytes, not 3"), "{error}");
    }

    proptest! {
        #[test]
        fn texts_come_back(
            scale in 0u8..=30,
            extra in 1u8..=35,
            digits in "[0-9]{65}",
            negative: bool
        ) {
            let precision = scale + extra;
            let whole = digits[..usize::from(extra)].trim_start_matches('0');
            let whole = if whole.is_empty() { "0" } else { whole };
            let fraction = &digits[35..35 + usize::from(scale)];
            let mut text =
                if scale == 0 { whole.to_owned() } else { format!("{whole}.{fraction}") };
            if negative && text.bytes().any(|b| (b'1'..=b'9').contains(&b)) {
                text.insert(0, '-');
            }
            let bytes = encode_decimal(&text, precision, scale).unwrap();
            prop_assert_eq!(&*decode_decimal(precision, scale, &bytes).unwrap(), text.as_str());
        }

        #[test]
        fn no_bytes_make_it_panic(precision: u8, scale: u8, bytes: Vec<u8>) {
            let _ = decode_decimal(precision, scale, &bytes);
        }
    }
}
