//! The binary protocol's encoding of values, used for the parameters and rows of prepared
//! statements:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_binary_resultset.html>.

use binlog_formats::mysql_binlog::event::put_counted;
use binlog_mysql_query::SqlError;
use binlog_mysql_query::charset::Charset;
use binlog_mysql_query::result::{Type, flag, tp};
use binlog_mysql_query::tree::Literal;
use bytes::{Buf as _, BufMut as _};

use super::wire::{Fields, malformed};

const OLD_DECIMAL: u8 = 0;

fn integer_width(code: u8) -> Option<usize> {
    match code {
        tp::TINY => Some(1),
        tp::SHORT | tp::YEAR => Some(2),
        tp::LONG | tp::INT24 => Some(4),
        tp::LONGLONG => Some(8),
        _ => None,
    }
}

/// Appends a value, given as the text protocol has it. Returns `None` if it does not fit its type.
pub(super) fn put_value(out: &mut Vec<u8>, ty: Type, value: &[u8]) -> Option<()> {
    let text = || str::from_utf8(value).ok();
    if let Some(width) = integer_width(ty.code) {
        let number: i128 = text()?.parse().ok()?;
        let count = 1_i128 << (8 * width);
        let range = if ty.has(flag::UNSIGNED) { 0..count } else { -count / 2..count / 2 };
        return range.contains(&number).then(|| out.put_slice(&number.to_le_bytes()[..width]));
    }
    match ty.code {
        tp::NULL => return None,
        tp::FLOAT => out.put_f32_le(text()?.parse().ok()?),
        tp::DOUBLE => out.put_f64_le(text()?.parse().ok()?),
        tp::DATE | tp::DATETIME | tp::TIMESTAMP => put_date(out, text()?)?,
        tp::DURATION => put_time(out, text()?)?,
        _ => put_counted(out, value),
    }
    Some(())
}

/// Splits the microseconds off a time.
fn split_fraction(text: &str) -> Option<(&str, u32)> {
    let (whole, digits) = text.split_once('.').unwrap_or((text, "0"));
    let scale = 10_u32.pow(6_usize.checked_sub(digits.len())? as u32);
    Some((whole, digits.parse::<u32>().ok()? * scale))
}

/// Appends `fields` with the first of `lengths` that leaves out only zeros.
fn put_shortest(out: &mut Vec<u8>, fields: &[u8], lengths: &[usize]) {
    let len = lengths.iter().find(|len| fields[**len..].iter().all(|byte| *byte == 0));
    put_counted(out, len.map_or(fields, |len| &fields[..*len]));
}

fn put_date(out: &mut Vec<u8>, text: &str) -> Option<()> {
    let (whole, micros) = split_fraction(text)?;
    let (year, rest) = whole.split_once('-')?;
    let mut fields = [0; 11];
    fields[..2].copy_from_slice(&year.parse::<u16>().ok()?.to_le_bytes());
    for (field, part) in fields[2..7].iter_mut().zip(rest.splitn(5, ['-', ' ', ':'])) {
        *field = part.parse().ok()?;
    }
    fields[7..].copy_from_slice(&micros.to_le_bytes());
    put_shortest(out, &fields, &[0, 4, 7]);
    Some(())
}

fn put_time(out: &mut Vec<u8>, text: &str) -> Option<()> {
    let (whole, micros) = split_fraction(text.strip_prefix('-').unwrap_or(text))?;
    let mut parts = whole.splitn(3, ':');
    let hours: u32 = parts.next()?.parse().ok()?;
    let mut fields = [0; 12];
    let mut rest = &mut fields[..];
    rest.put_u8(text.starts_with('-').into());
    rest.put_u32_le(hours / 24);
    rest.put_u8((hours % 24) as u8);
    rest.put_u8(parts.next()?.parse().ok()?);
    rest.put_u8(parts.next()?.parse().ok()?);
    rest.put_u32_le(micros);
    put_shortest(out, &fields, &[0, 8]);
    Some(())
}

pub(super) fn wrong_arguments() -> SqlError {
    SqlError::new(1210, "Incorrect arguments to mysqld_stmt_execute")
}

/// The type that a client gives a parameter.
#[derive(Clone, Copy, Debug)]
pub(super) struct ParameterType {
    code: u8,
    is_unsigned: bool,
}

impl ParameterType {
    pub(super) fn take(fields: &mut Fields<'_>) -> Result<Self, SqlError> {
        Ok(ParameterType { code: fields.u8()?, is_unsigned: fields.u8()? & 0x80 != 0 })
    }

    pub(super) fn take_value(
        self,
        fields: &mut Fields<'_>,
        charset: Charset,
    ) -> Result<Literal, SqlError> {
        if let Some(width) = integer_width(self.code) {
            let mut bytes = fields.bytes(width)?;
            return Ok(Literal::Integer(if self.is_unsigned {
                bytes.get_uint_le(width).into()
            } else {
                bytes.get_int_le(width).into()
            }));
        }
        let float = |number: f64| {
            number.is_finite().then_some(Literal::Float(number)).ok_or_else(wrong_arguments)
        };
        match self.code {
            tp::NULL => Ok(Literal::Null),
            tp::FLOAT => float(fields.bytes(4)?.get_f32_le().into()),
            tp::DOUBLE => float(fields.bytes(8)?.get_f64_le()),
            OLD_DECIMAL | tp::NEW_DECIMAL => {
                decimal(fields.length_encoded_string()?).ok_or_else(wrong_arguments)
            }
            tp::DATE | tp::DATETIME | tp::TIMESTAMP | tp::DURATION => {
                self.temporal(fields.length_encoded_string()?).map(Literal::Text)
            }
            _ => self.string(fields.length_encoded_string()?, charset),
        }
    }

    /// Go's drivers send `[]byte` with a type for text. So what is no text stays bytes.
    pub(super) fn string(self, bytes: &[u8], charset: Charset) -> Result<Literal, SqlError> {
        let is_blob = (tp::TINY_BLOB..=tp::BLOB).contains(&self.code);
        match charset.decode(bytes) {
            Some(text) if !is_blob => Ok(Literal::Text(text.into_owned())),
            _ if is_blob || charset.has_mapping() => Ok(Literal::Bytes(bytes.to_vec())),
            _ => Err(charset.invalid_string()),
        }
    }

    fn temporal(self, given: &[u8]) -> Result<String, SqlError> {
        // A client leaves out the last fields if they are zero. A DATETIME may end with the offset
        // of its time zone, in minutes.
        let mut padded = [0; 13];
        padded.get_mut(..given.len()).ok_or_else(malformed)?.copy_from_slice(given);
        let mut fields = Fields(&padded);
        let mut text = if self.code == tp::DURATION {
            let sign = if fields.u8()? == 0 { "" } else { "-" };
            format!("{sign}{:02}", u64::from(fields.u32()?) * 24 + u64::from(fields.u8()?))
        } else {
            let date = format!("{:04}-{:02}-{:02}", fields.u16()?, fields.u8()?, fields.u8()?);
            if self.code == tp::DATE {
                return Ok(date);
            }
            format!("{date} {:02}", fields.u8()?)
        };
        text += &format!(":{:02}:{:02}", fields.u8()?, fields.u8()?);
        match fields.u32()? {
            0 => {}
            micros @ ..1_000_000 => text += &format!(".{micros:06}"),
            _ => return Err(wrong_arguments()),
        }
        if given.len() == padded.len() {
            let offset = fields.u16()?.cast_signed();
            let sign = if offset < 0 { '-' } else { '+' };
            let minutes = offset.unsigned_abs();
            text += &format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60);
        }
        Ok(text)
    }
}

fn decimal(bytes: &[u8]) -> Option<Literal> {
    let text = str::from_utf8(bytes).ok()?;
    let digits = text.strip_prefix('-').unwrap_or(text).replacen('.', "", 1);
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| Literal::Decimal(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameter(code: u8, bytes: &[u8]) -> Result<Literal, SqlError> {
        ParameterType { code, is_unsigned: false }.take_value(&mut Fields(bytes), Charset::UTF8MB4)
    }

    #[test]
    fn times_have_their_shortest_form_and_come_back() {
        for (code, text, len) in [
            (tp::DATE, "0000-00-00", 0),
            (tp::DATETIME, "2026-01-02 00:00:00", 4),
            (tp::DATETIME, "2026-01-02 03:04:05", 7),
            (tp::TIMESTAMP, "2026-01-02 00:00:00.000008", 11),
            (tp::DURATION, "00:00:00", 0),
            (tp::DURATION, "838:59:59", 8),
            (tp::DURATION, "-00:00:00.250000", 12),
        ] {
            let mut bytes = Vec::new();
            put_value(&mut bytes, Type::new(code, 0), text.as_bytes()).unwrap();
            assert_eq!(bytes[0], len, "{text}");
            assert_eq!(parameter(code, &bytes), Ok(Literal::Text(text.to_owned())));
        }
    }

    #[test]
    fn a_value_that_does_not_fit_its_type_is_refused() {
        for (code, text) in [(tp::TINY, "128"), (tp::LONG, "1.5"), (tp::DATE, "7"), (tp::NULL, "")]
        {
            assert_eq!(put_value(&mut Vec::new(), Type::new(code, 0), text.as_bytes()), None);
        }
        assert_eq!(parameter(tp::NEW_DECIMAL, b"\x061 OR 1"), Err(wrong_arguments()));
        assert_eq!(parameter(tp::DOUBLE, &f64::NAN.to_le_bytes()), Err(wrong_arguments()));
    }
}
