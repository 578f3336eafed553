//! Compares values with literals and with other values, as SQL does.

use std::borrow::Cow;
use std::cmp::Ordering;

use binlog_catalog::{Column, Value};

use super::fraction::Fraction;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Literal {
    Null,
    /// A decimal number, perhaps with an exponent.
    Number(String),
    Text(String),
    Bytes(Vec<u8>),
}

/// One side of a comparison.
#[derive(Debug)]
pub(super) enum Operand<'a> {
    Null,
    Literal(&'a Literal),
    /// An exact number as text.
    Number(Cow<'a, str>),
    /// The exact result of a calculation.
    Fraction(Fraction),
    Double(f64),
    Text {
        bytes: Cow<'a, [u8]>,
        ignores_case: bool,
    },
    /// A date and time as `YYYY-MM-DD hh:mm:ss.ffffff`.
    Time(String),
    /// In nanoseconds.
    Duration(i64),
}

impl<'a> Operand<'a> {
    pub(super) fn from_value(value: &'a Value, column: &Column) -> Self {
        let ignores_case = column.ty.collate.ends_with("_ci");
        match value {
            Value::Null => Operand::Null,
            Value::Int(v) | Value::Year(v) => Operand::Number(v.to_string().into()),
            Value::UInt(v) | Value::Bit(v) => Operand::Number(v.to_string().into()),
            Value::Float(v) => Operand::Double(f64::from(*v)),
            Value::Double(v) => Operand::Double(*v),
            Value::Decimal(text) => Operand::Number(Cow::Borrowed(text)),
            Value::Text(bytes) => Operand::Text { bytes: Cow::Borrowed(bytes), ignores_case },
            Value::Bytes(bytes) => {
                Operand::Text { bytes: Cow::Borrowed(bytes), ignores_case: false }
            }
            Value::Time { .. } => match value.to_text(column).and_then(|text| parse_time(&text)) {
                Some(time) => Operand::Time(time),
                None => Operand::Null,
            },
            Value::Duration { nanos, .. } => Operand::Duration(*nanos),
            Value::Enum(_) | Value::Set(_) | Value::Json(_) => Operand::Text {
                bytes: Cow::Owned(value.to_text(column).unwrap_or_default()),
                ignores_case: ignores_case && !matches!(value, Value::Json(_)),
            },
        }
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self, Operand::Null | Operand::Literal(Literal::Null))
    }

    /// Whether the operand is a number other than zero. Returns `None` for NULL.
    pub(super) fn is_non_zero(&self) -> Option<bool> {
        if self.is_null() {
            return None;
        }
        match self {
            Operand::Double(number) => Some(*number != 0.0),
            Operand::Fraction(number) => Some(!number.is_zero()),
            other => match other.number() {
                Some(number) => Some(parse_decimal(&number)?.digits.is_some()),
                None => Some(false),
            },
        }
    }

    /// Returns the operand as an exact number in text form.
    fn number(&self) -> Option<Cow<'_, str>> {
        match self {
            Operand::Number(text) => Some(Cow::Borrowed(text)),
            Operand::Literal(Literal::Number(text)) => Some(Cow::Borrowed(text)),
            // As in MySQL, '5' converts to the number 5. A non-numeric string cannot be compared
            // with a number.
            Operand::Literal(Literal::Text(text)) => Some(Cow::Borrowed(text.trim())),
            Operand::Text { bytes, .. } => {
                std::str::from_utf8(bytes).ok().map(|t| Cow::Borrowed(t.trim()))
            }
            _ => None,
        }
    }

    /// A double counts as the shortest decimal number that stands for it.
    pub(super) fn fraction(&self) -> Option<Fraction> {
        match self {
            Operand::Fraction(number) => Some(number.clone()),
            Operand::Double(number) => Fraction::parse(&format!("{number:e}")),
            other => Fraction::parse(&other.number()?),
        }
    }

    pub(super) fn double(&self) -> Option<f64> {
        match self {
            Operand::Fraction(number) => number.to_double(),
            Operand::Double(number) => Some(*number),
            other => other.number()?.parse().ok(),
        }
    }

    fn text(&self) -> Option<Cow<'_, [u8]>> {
        Some(match self {
            Operand::Text { bytes, .. } => Cow::Borrowed(bytes),
            Operand::Literal(Literal::Text(text) | Literal::Number(text)) => {
                Cow::Borrowed(text.as_bytes())
            }
            Operand::Literal(Literal::Bytes(bytes)) => Cow::Borrowed(bytes),
            Operand::Number(text) => Cow::Borrowed(text.as_bytes()),
            Operand::Double(number) => Cow::Owned(number.to_string().into_bytes()),
            Operand::Time(text) => Cow::Borrowed(text.as_bytes()),
            _ => return None,
        })
    }

    fn ignores_case(&self) -> bool {
        matches!(self, Operand::Text { ignores_case: true, .. })
    }

    fn time(&self) -> Option<String> {
        match self {
            Operand::Time(time) => Some(time.clone()),
            Operand::Literal(Literal::Text(text)) => parse_time(text.as_bytes()),
            Operand::Text { bytes, .. } => parse_time(bytes),
            _ => None,
        }
    }

    fn duration(&self) -> Option<i64> {
        match self {
            Operand::Duration(nanos) => Some(*nanos),
            Operand::Literal(Literal::Text(text)) => parse_duration(text),
            Operand::Text { bytes, .. } => parse_duration(std::str::from_utf8(bytes).ok()?),
            _ => None,
        }
    }
}

/// Compares two operands. Returns `None` if one of them is NULL, or if they cannot be compared.
pub(super) fn compare(left: &Operand<'_>, right: &Operand<'_>) -> Option<Ordering> {
    use Operand as O;
    if left.is_null() || right.is_null() {
        return None;
    }
    match (left, right) {
        (O::Double(_), _) | (_, O::Double(_)) => left.double()?.partial_cmp(&right.double()?),
        (O::Fraction(_), _) | (_, O::Fraction(_)) => {
            Some(left.fraction()?.compare(&right.fraction()?))
        }
        (O::Number(_) | O::Literal(Literal::Number(_)), _)
        | (_, O::Number(_) | O::Literal(Literal::Number(_)))
            if !matches!(
                (left, right),
                (O::Time(_) | O::Duration(_), _) | (_, O::Time(_) | O::Duration(_))
            ) =>
        {
            Some(parse_decimal(&left.number()?)?.cmp(&parse_decimal(&right.number()?)?))
        }
        (O::Time(_), _) | (_, O::Time(_)) => Some(left.time()?.cmp(&right.time()?)),
        (O::Duration(_), _) | (_, O::Duration(_)) => Some(left.duration()?.cmp(&right.duration()?)),
        _ => {
            let left_text = left.text()?;
            let right_text = right.text()?;
            if left.ignores_case() || right.ignores_case() {
                Some(lowercase(&left_text).cmp(&lowercase(&right_text)))
            } else {
                Some(left_text.cmp(&right_text))
            }
        }
    }
}

fn lowercase(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).to_lowercase()
}

/// Evaluates LIKE. `%` matches any sequence of characters, `_` matches one character, and `\`
/// escapes the next character.
pub(super) fn like(operand: &Operand<'_>, pattern: &str) -> Option<bool> {
    if operand.is_null() {
        return None;
    }
    let comparable_chars = |text: &str| -> Vec<char> {
        if operand.ignores_case() {
            text.to_lowercase().chars().collect()
        } else {
            text.chars().collect()
        }
    };
    let text = operand.text()?;
    let text = comparable_chars(&String::from_utf8_lossy(&text));
    let pattern = comparable_chars(pattern);
    // On a mismatch, backtrack only to the last `%`, and let it consume one more character. This
    // bounds the time by O(text length * pattern length).
    let mut text_index = 0;
    let mut pattern_index = 0;
    // `last_percent` holds the pattern index after the last `%`, and the text index where its match
    // ends.
    let mut last_percent: Option<(usize, usize)> = None;
    while text_index < text.len() {
        let is_escaped =
            pattern.get(pattern_index) == Some(&'\\') && pattern_index + 1 < pattern.len();
        let expected = pattern.get(pattern_index + usize::from(is_escaped));
        let matches_any = !is_escaped && expected == Some(&'_');
        if !is_escaped && expected == Some(&'%') {
            pattern_index += 1;
            last_percent = Some((pattern_index, text_index));
        } else if matches_any || expected.is_some() && expected == text.get(text_index) {
            pattern_index += if is_escaped { 2 } else { 1 };
            text_index += 1;
        } else if let Some((after_percent, matched_end)) = last_percent {
            last_percent = Some((after_percent, matched_end + 1));
            pattern_index = after_percent;
            text_index = matched_end + 1;
        } else {
            return Some(false);
        }
    }
    Some(pattern.iter().skip(pattern_index).all(|c| *c == '%'))
}

/// A decimal number in a form that can be compared exactly.
#[derive(Debug, PartialEq, Eq)]
struct Decimal {
    is_negative: bool,
    /// The decimal exponent of the first significant digit, and the digits without leading or
    /// trailing zeros. `None`: the number is zero.
    digits: Option<(i64, Vec<u8>)>,
}

impl Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let sign = |d: &Decimal| match (&d.digits, d.is_negative) {
            (None, _) => 0,
            (_, true) => -1,
            (_, false) => 1,
        };
        let by_sign = sign(self).cmp(&sign(other));
        if by_sign != Ordering::Equal {
            return by_sign;
        }
        let magnitude = self.digits.cmp(&other.digits);
        if self.is_negative { magnitude.reverse() } else { magnitude }
    }
}

fn parse_decimal(text: &str) -> Option<Decimal> {
    let (is_negative, rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = match rest.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (rest, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: Vec<u8> = whole.bytes().chain(fraction.bytes()).collect();
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let Some(first) = digits.iter().position(|d| *d != b'0') else {
        return Some(Decimal { is_negative, digits: None });
    };
    let last = digits.iter().rposition(|d| *d != b'0').unwrap_or(first);
    let power = whole.len() as i64 - 1 - first as i64 + i64::from(exponent);
    Some(Decimal { is_negative, digits: Some((power, digits.get(first..=last)?.to_vec())) })
}

/// Parses a date with an optional time. Returns a normalized string that sorts chronologically.
fn parse_time(text: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(text).ok()?.trim().replace('T', " ");
    let (date, clock) = text.split_once(' ').unwrap_or((&text, "00:00:00"));
    let (seconds, fraction) = clock.split_once('.').unwrap_or((clock, ""));
    let numbers = |text: &str, separator: char| {
        text.split(separator).map(|n| n.parse::<u32>().ok()).collect::<Option<Vec<_>>>()
    };
    let date = numbers(date, '-')?;
    let mut clock = numbers(seconds, ':')?;
    clock.resize(3, 0);
    let is_fraction = fraction.len() <= 6 && fraction.bytes().all(|b| b.is_ascii_digit());
    match (date.as_slice(), clock.as_slice(), is_fraction) {
        ([y, m, d], [hour, minute, second], true) => {
            Some(format!("{y:04}-{m:02}-{d:02} {hour:02}:{minute:02}:{second:02}.{fraction:0<6}"))
        }
        _ => None,
    }
}

/// Parses `[-]hh:mm[:ss[.ffffff]]`. Returns nanoseconds.
fn parse_duration(text: &str) -> Option<i64> {
    let text = text.trim();
    let (is_negative, rest) = text.strip_prefix('-').map_or((false, text), |rest| (true, rest));
    let (clock, fraction) = rest.split_once('.').unwrap_or((rest, ""));
    let mut seconds: i64 = 0;
    let mut unit_seconds = 3600;
    for part in clock.split(':') {
        if unit_seconds == 0 {
            return None;
        }
        seconds =
            seconds.checked_add(i64::from(part.parse::<u32>().ok()?).checked_mul(unit_seconds)?)?;
        unit_seconds /= 60;
    }
    if fraction.len() > 9 || !fraction.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let nanos: i64 = format!("{fraction:0<9}").parse().ok()?;
    let total = seconds.checked_mul(1_000_000_000)?.checked_add(nanos)?;
    Some(if is_negative { -total } else { total })
}
