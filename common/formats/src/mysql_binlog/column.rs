//! How a row event stores the values of a column:
//! <https://dev.mysql.com/doc/dev/mysql-server/latest/classmysql_1_1binlog_1_1event_1_1Table__map__event.html>.

use std::borrow::Cow;

use binlog_catalog::codec::{Duration, PackedTime, encode_decimal};
use binlog_catalog::{ColumnType, Value, tp};
use bytes::BufMut as _;
use encoding_rs::{Encoding, GB18030, GBK, UTF_8, WINDOWS_1252};

/// The collations that MySQL and TiDB share, as (name, id, maximum bytes per character). For each
/// character set, the default collation comes first.
pub const COLLATIONS: [(&str, usize, usize); 15] = [
    ("binary", 63, 1),
    ("utf8mb4_0900_ai_ci", 255, 4),
    ("utf8mb4_bin", 46, 4),
    ("utf8mb4_general_ci", 45, 4),
    ("utf8mb4_unicode_ci", 224, 4),
    ("utf8mb4_0900_bin", 309, 4),
    ("utf8mb3_general_ci", 33, 3),
    ("utf8mb3_bin", 83, 3),
    ("utf8mb3_unicode_ci", 192, 3),
    ("latin1_bin", 47, 1),
    ("ascii_bin", 65, 1),
    ("gbk_chinese_ci", 28, 2),
    ("gbk_bin", 87, 2),
    ("gb18030_chinese_ci", 248, 4),
    ("gb18030_bin", 249, 4),
];
// MySQL's type codes for the temporal types with fractional seconds.
const TIMESTAMP2: u8 = 17;
const DATETIME2: u8 = 18;
const TIME2: u8 = 19;

/// How the binlog describes one column and encodes its values.
#[derive(Debug)]
pub(super) struct ColumnFormat {
    /// The type code in the table map.
    pub(super) code: u8,
    /// The type's parameters in the table map, such as length, precision or scale.
    pub(super) metadata: Vec<u8>,
    pub(super) collation: usize,
    /// A size in bytes. For a number, it is the size of the value. For a string, it is the size of
    /// the length prefix. For a time, it is the size of the fractional seconds.
    width: usize,
    /// The longest string that the column can hold.
    max_bytes: usize,
    /// The character set, or `None` for a binary column.
    encoding: Option<&'static Encoding>,
}

/// A string in the character set of a column.
pub(super) struct EncodedText<'a> {
    pub(super) bytes: Cow<'a, [u8]>,
    /// Whether invalid UTF-8, or characters that the character set lacks, were replaced.
    is_lossy: bool,
}

impl ColumnFormat {
    pub(super) fn of(ty: &ColumnType) -> Self {
        let charset_default = || {
            COLLATIONS.into_iter().find(|(name, ..)| name.split('_').next() == Some(&ty.charset))
        };
        let (name, collation, bytes_per_char) = COLLATIONS
            .into_iter()
            .find(|(name, ..)| *name == ty.collate)
            .or_else(charset_default)
            .unwrap_or(COLLATIONS[0]);
        let encoding = match name.split('_').next() {
            Some("binary") => None,
            Some("gbk") => Some(GBK),
            Some("gb18030") => Some(GB18030),
            Some("latin1") => Some(WINDOWS_1252),
            _ => Some(UTF_8),
        };
        let length = usize::try_from(ty.flen).unwrap_or(0);
        let byte_length = length.saturating_mul(bytes_per_char);
        let bits = length.clamp(1, 64);
        let [low, high, ..] = byte_length.to_le_bytes();
        let length_width = 1 + usize::from(byte_length > 255);
        // Each of these helpers returns (code, metadata, width).
        let plain = |width| (ty.tp, Vec::new(), width);
        let sized = |code, width: u8| (code, vec![width], width.into());
        let time = |code| (code, vec![ty.fsp()], ty.fsp().div_ceil(2).into());
        let enum_or_set = |width: usize| (tp::STRING, vec![ty.tp, width as u8], width);
        let (code, metadata, width) = match ty.tp {
            tp::TINY | tp::YEAR => plain(1),
            tp::SHORT => plain(2),
            tp::INT24 => plain(3),
            tp::LONG => plain(4),
            tp::LONGLONG => plain(8),
            tp::FLOAT | tp::JSON => sized(ty.tp, 4),
            tp::DOUBLE => sized(ty.tp, 8),
            tp::NEW_DECIMAL => {
                let precision = if length == 0 { 10 } else { length as u8 };
                let scale = ty.decimal.max(0) as u8;
                (ty.tp, vec![precision, scale], 0)
            }
            tp::BIT => (ty.tp, vec![bits as u8 % 8, bits as u8 / 8], bits.div_ceil(8)),
            tp::DATE | tp::NEW_DATE => (tp::DATE, Vec::new(), 0),
            tp::TIMESTAMP => time(TIMESTAMP2),
            tp::DATETIME => time(DATETIME2),
            tp::DURATION => time(TIME2),
            tp::ENUM => enum_or_set(1 + usize::from(ty.elems.len() > 255)),
            tp::SET => {
                enum_or_set(if ty.elems.len() > 32 { 8 } else { ty.elems.len().div_ceil(8) })
            }
            tp::VARCHAR | tp::VAR_STRING => (tp::VARCHAR, vec![low, high], length_width),
            // A CHAR can have more than 255 bytes. MySQL XORs the two high bits of the length into
            // the type byte.
            tp::STRING => (ty.tp, vec![ty.tp ^ (high & 3) << 4, low], length_width),
            tp::TINY_BLOB => sized(tp::BLOB, 1),
            tp::BLOB => sized(tp::BLOB, 2),
            tp::MEDIUM_BLOB => sized(tp::BLOB, 3),
            _ => sized(tp::BLOB, 4),
        };
        let max_bytes =
            if matches!(code, tp::BLOB | tp::JSON) { (1 << (8 * width)) - 1 } else { byte_length };
        ColumnFormat { code, metadata, collation, width, max_bytes, encoding }
    }

    /// Converts TiDB's UTF-8 to the column's character set.
    pub(super) fn encode_text<'a>(&self, text: &'a [u8]) -> EncodedText<'a> {
        let Some(encoding) = self.encoding else {
            return EncodedText { bytes: text.into(), is_lossy: false };
        };
        if let Ok(text) = std::str::from_utf8(text) {
            let (bytes, _, is_lossy) = encoding.encode(text);
            return EncodedText { bytes, is_lossy };
        }
        let repaired = String::from_utf8_lossy(text);
        let (bytes, ..) = encoding.encode(&repaired);
        EncodedText { bytes: Cow::Owned(bytes.into_owned()), is_lossy: true }
    }

    /// Appends `bytes` with a length prefix. Returns `None` if they are too long for the column.
    fn put_bytes(&self, out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
        out.put_uint_le(bytes.len() as u64, self.width);
        if bytes.len() > self.max_bytes {
            return None;
        }
        out.extend_from_slice(bytes);
        Some(())
    }

    /// Appends a value that is not NULL. Returns `None` if the column cannot hold the value. A
    /// character outside the column's character set fails too, unless `replace_unstorable_chars` is
    /// set.
    pub(super) fn put(
        &self,
        out: &mut Vec<u8>,
        value: &Value,
        replace_unstorable_chars: bool,
    ) -> Option<()> {
        // Each byte of fractional seconds holds two decimal digits.
        let micros_per_unit = || 100_i64.pow(3 - self.width as u32);
        match (self.code, value) {
            (tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG, Value::Int(number)) => {
                out.put_int_le(*number, self.width)
            }
            (tp::TINY | tp::SHORT | tp::INT24 | tp::LONG | tp::LONGLONG, Value::UInt(number))
            | (tp::STRING, Value::Enum(number) | Value::Set(number)) => {
                out.put_uint_le(*number, self.width)
            }
            (tp::BIT, Value::Bit(bits)) => out.put_uint(*bits, self.width),
            (tp::YEAR, Value::Year(year)) => {
                out.push(u8::try_from(if *year == 0 { 0 } else { year - 1900 }).ok()?)
            }
            (tp::FLOAT, Value::Float(number)) => out.put_f32_le(*number),
            (tp::DOUBLE, Value::Double(number)) => out.put_f64_le(*number),
            (tp::NEW_DECIMAL, Value::Decimal(text)) => {
                out.put(encode_decimal(text, self.metadata[0], self.metadata[1]).ok()?)
            }
            (tp::VARCHAR | tp::STRING | tp::BLOB, Value::Text(bytes) | Value::Bytes(bytes)) => {
                let text = self.encode_text(bytes);
                self.put_bytes(out, &text.bytes)?;
                if text.is_lossy && !replace_unstorable_chars {
                    return None;
                }
            }
            (tp::JSON, Value::Json(json)) => self.put_bytes(out, &json.to_mysql().ok()?)?,
            (tp::DATE | DATETIME2 | TIMESTAMP2, Value::Time { packed, .. }) => {
                let time = PackedTime::unpack(*packed).ok()?;
                match self.code {
                    // TiDB's packed time without its microseconds, plus MySQL's sign bit.
                    DATETIME2 => out.put_uint((1 << 39) + (packed >> 24), 5),
                    TIMESTAMP2 if *packed == 0 => out.put_i32(0),
                    TIMESTAMP2 => out.put_i32(time.seconds()?.try_into().ok()?),
                    _ => out.put_uint_le(
                        u64::from(time.year) << 9
                            | u64::from(time.month) << 5
                            | u64::from(time.day),
                        3,
                    ),
                }
                out.put_int(i64::from(time.micros) / micros_per_unit(), self.width);
            }
            // A TIME is one signed fixed-point number. MySQL adds a bias of 2^23 to the whole part,
            // so that the big-endian bytes sort like the values.
            (TIME2, Value::Duration { nanos, .. }) => {
                let packed = Duration { nanos: *nanos }.pack();
                let whole_part = packed / (1 << 24);
                let fraction = packed % (1 << 24) / micros_per_unit();
                out.put_int(
                    ((whole_part + (1 << 23)) << (8 * self.width)) + fraction,
                    3 + self.width,
                );
            }
            _ => return None,
        }
        Some(())
    }
}
