//! Recognizes column type changes that may round or truncate values. The incident search and reparo
//! treat such an ALTER as a DDL that has removed data.

use binlog_catalog::column_pairs::new_column_ids;
use binlog_catalog::{Column, ColumnType, Ddl, Table, tp};

/// The columns of `before` that `ddl` has narrowed.
pub fn narrowed_columns(before: &Table, after: &Table, ddl: &Ddl) -> Vec<Column> {
    let new_ids = new_column_ids(before, after, Some(ddl));
    let is_narrowed = |old: &&Column| {
        let id = *new_ids.get(&old.id).unwrap_or(&old.id);
        let new = after.columns.iter().find(|new| new.id == id);
        old.is_writable() && new.is_some_and(|new| narrows(&old.ty, &new.ty))
    };
    before.columns.iter().filter(is_narrowed).cloned().collect()
}

/// Whether `new` cannot store some value of `old`. Strict SQL mode rejects only some of these
/// changes, and a binlog does not record the SQL mode.
pub fn narrows(old: &ColumnType, new: &ColumnType) -> bool {
    if let (Some(old), Some(new)) = (Numbers::of(old), Numbers::of(new)) {
        return !new.include(&old);
    }
    match (old.tp, new.tp) {
        (tp::DATE, tp::DATETIME) => false,
        (tp::DATETIME | tp::TIMESTAMP, tp::DATETIME)
        | (tp::TIMESTAMP, tp::TIMESTAMP)
        | (tp::DURATION, tp::DURATION) => new.fsp() < old.fsp(),
        (tp::ENUM, tp::ENUM) | (tp::SET, tp::SET) => {
            old.elems.iter().any(|member| !new.elems.contains(member))
        }
        (tp::BIT, tp::BIT) => new.flen < old.flen,
        _ if new.is_string() => !Texts::of(new).include(&Texts::of(old)),
        _ => old.tp != new.tp,
    }
}

/// The values of a numeric type.
struct Numbers {
    /// The bounds of the integer part. They derive from powers of 2 or 10, so floating-point
    /// rounding cannot confuse them.
    min: f64,
    max: f64,
    /// The digits after the point.
    scale: i64,
    /// The bits of the mantissa. `None`: the type is exact.
    mantissa: Option<i32>,
}

impl Numbers {
    const ANY_SCALE: i64 = i64::MAX;

    fn of(ty: &ColumnType) -> Option<Self> {
        let integer = |bits: i32| {
            let end = 2f64.powi(bits - i32::from(!ty.is_unsigned()));
            Numbers { min: -end, max: end - 1.0, scale: 0, mantissa: None }
        };
        let by_digits = |mantissa| {
            let scale = ty.decimal.max(0);
            let max = 10f64.powi(ty.flen.saturating_sub(scale) as i32) - 1.0;
            Numbers { min: -max, max, scale, mantissa }
        };
        let float = |bits, max: f64| match ty.decimal {
            0.. => by_digits(Some(bits)),
            _ => Numbers { min: -max, max, scale: Self::ANY_SCALE, mantissa: Some(bits) },
        };
        let signed = match ty.tp {
            tp::TINY => integer(8),
            tp::SHORT => integer(16),
            tp::INT24 => integer(24),
            tp::LONG => integer(32),
            tp::LONGLONG => integer(64),
            tp::NEW_DECIMAL => by_digits(None),
            tp::FLOAT => float(24, f32::MAX.into()),
            tp::DOUBLE => float(53, f64::MAX),
            _ => return None,
        };
        // DECIMAL(2, 2) has negative values, although their whole part is 0.
        let min = if ty.is_unsigned() { 0.0 } else { signed.min.min(-1.0) };
        Some(Numbers { min, ..signed })
    }

    fn include(&self, other: &Numbers) -> bool {
        let is_as_precise = match (self.mantissa, other.mantissa) {
            (Some(own), Some(other)) => own >= other,
            (Some(bits), None) => other.scale == 0 && other.max <= 2f64.powi(bits),
            (None, other) => other.is_none(),
        };
        is_as_precise && self.min <= other.min && self.max >= other.max && self.scale >= other.scale
    }

    fn longest_text(&self) -> i64 {
        /// The smallest DOUBLE, written without an exponent, is a little shorter.
        const OF_A_FLOAT: i64 = 350;
        if self.scale == Self::ANY_SCALE {
            return OF_A_FLOAT;
        }
        let digits = ((self.max + 1.0).log10().ceil() as i64).max(1);
        i64::from(self.min < 0.0) + digits + i64::from(self.scale > 0) + self.scale
    }
}

/// The values of a string type, or the values of another type as strings.
struct Texts {
    characters: i64,
    bytes: i64,
    alphabet: Alphabet,
    /// Whether trailing spaces are preserved. CHAR removes them.
    has_trailing_spaces: bool,
    /// BINARY pads all values to this length.
    only_length: Option<i64>,
}

/// Each alphabet is a superset of the preceding ones.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Alphabet {
    Ascii,
    Regional,
    BasicPlane,
    Unicode,
    Bytes,
}

impl Texts {
    fn of(ty: &ColumnType) -> Self {
        let (alphabet, width) = match ty.charset.to_ascii_lowercase().as_str() {
            _ if ty.tp == tp::JSON => (Alphabet::Unicode, 4),
            _ if !ty.is_string() && ty.elems.iter().all(|name| name.is_ascii()) => {
                (Alphabet::Ascii, 1)
            }
            "ascii" => (Alphabet::Ascii, 1),
            "latin1" => (Alphabet::Regional, 1),
            "gbk" => (Alphabet::Regional, 2),
            "utf8" | "utf8mb3" => (Alphabet::BasicPlane, 3),
            "binary" => (Alphabet::Bytes, 1),
            _ => (Alphabet::Unicode, 4),
        };
        let fraction = i64::from(ty.fsp()) + i64::from(ty.fsp() > 0);
        let members = ty.elems.iter().map(|name| name.chars().count() as i64);
        // The limit of a TEXT counts bytes.
        let (characters, width) = match ty.tp {
            tp::TINY_BLOB => (0xff, 1),
            tp::BLOB => (0xffff, 1),
            tp::MEDIUM_BLOB => (0xff_ffff, 1),
            tp::LONG_BLOB | tp::JSON => (0xffff_ffff, 1),
            tp::DATE | tp::DURATION => (10 + fraction, 1),
            tp::DATETIME | tp::TIMESTAMP => (19 + fraction, 1),
            tp::ENUM => (members.max().unwrap_or(0), width),
            tp::SET => (members.map(|length| length + 1).sum::<i64>() - 1, width),
            _ => (Numbers::of(ty).map_or(ty.flen, |numbers| numbers.longest_text()), width),
        };
        Texts {
            characters,
            bytes: characters.saturating_mul(width),
            alphabet,
            has_trailing_spaces: ty.is_bytes() || ty.is_text() && ty.tp != tp::STRING,
            only_length: (ty.is_bytes() && ty.tp == tp::STRING).then_some(ty.flen),
        }
    }

    fn include(&self, other: &Texts) -> bool {
        self.characters >= other.characters
            && self.bytes >= other.bytes
            && self.alphabet >= other.alphabet
            && (self.has_trailing_spaces || !other.has_trailing_spaces)
            && self.only_length.is_none_or(|length| other.only_length == Some(length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_way_to_the_smaller_type_narrows() {
        let of = |tp, decimal| ColumnType { tp, decimal, ..ColumnType::int() };
        let unsigned = |ty| ColumnType { flag: binlog_catalog::flag::UNSIGNED, ..ty };
        let string = |tp, length| ColumnType { tp, ..ColumnType::varchar(length) };
        for (one, other) in [
            (ColumnType::int(), unsigned(ColumnType::int())),
            (ColumnType::int(), of(tp::FLOAT, -1)),
            (ColumnType { flen: 2, ..ColumnType::int() }, ColumnType::varchar(10)),
            (ColumnType::varchar(100), string(tp::TINY_BLOB, 255)),
        ] {
            assert!(narrows(&one, &other) && narrows(&other, &one), "{one:?} {other:?}");
        }
        for (wide, narrow) in [
            (ColumnType::decimal(10, 0), ColumnType::int()),
            (ColumnType::decimal(10, 0), unsigned(ColumnType::int())),
            (ColumnType::decimal(19, 0), ColumnType::bigint()),
            (ColumnType::decimal(7, 0), of(tp::INT24, 0)),
            (ColumnType::int(), ColumnType::decimal(9, 0)),
            (ColumnType::decimal(2, 2), unsigned(ColumnType::decimal(2, 2))),
            (of(tp::DOUBLE, -1), ColumnType::int()),
            (of(tp::DOUBLE, -1), unsigned(of(tp::DOUBLE, -1))),
            (of(tp::DOUBLE, 2), ColumnType { flen: 5, ..of(tp::DOUBLE, 2) }),
            (of(tp::DATETIME, 0), of(tp::TIMESTAMP, 0)),
            (ColumnType::varchar(11), ColumnType::int()),
            (ColumnType::varchar(9), string(tp::STRING, 9)),
            (ColumnType::blob(), ColumnType::text()),
            (ColumnType::decimal(12, 2), ColumnType::int()),
            (ColumnType::bigint(), ColumnType::int()),
            (ColumnType::text(), ColumnType::varchar(90)),
            (ColumnType::varchar(9), ColumnType::varchar(5)),
            (of(tp::DATETIME, 0), of(tp::DATE, 0)),
            (of(tp::DATETIME, 6), of(tp::DATETIME, 0)),
            (of(tp::DOUBLE, -1), of(tp::FLOAT, -1)),
        ] {
            assert!(narrows(&wide, &narrow), "{wide:?}");
            assert!(!narrows(&narrow, &wide) && !narrows(&wide, &wide), "{wide:?}");
        }
    }
}
