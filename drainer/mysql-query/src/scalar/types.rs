//! The types of computed values.

use crate::charset::{Charset, Collation};
use crate::result::{NOT_FIXED_DECIMALS, Type, flag, tp};

pub(crate) const MAX_PRECISION: u32 = 65;
pub(crate) const MAX_SCALE: u8 = 30;
/// The length of a string for which MySQL knows no bound.
pub(crate) const UNBOUNDED: u32 = 1 << 24;
/// From the narrowest to the widest.
const INTEGERS: [u8; 6] = [tp::TINY, tp::YEAR, tp::SHORT, tp::INT24, tp::LONG, tp::LONGLONG];

/// Types whose values follow the same rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Null,
    Integer,
    Decimal,
    Double,
    String,
    /// With or without a time.
    Date,
    Time,
    /// Only TiDB computes with these.
    Other,
}

impl Class {
    pub(crate) fn is_exact(self) -> bool {
        matches!(self, Class::Integer | Class::Decimal)
    }

    pub(crate) fn is_number(self) -> bool {
        self.is_exact() || self == Class::Double
    }
}

impl Type {
    /// The type of an expression that only TiDB can evaluate. No client gets it.
    pub(crate) const UNKNOWN: Type = Type::new(0, 0);
    pub(crate) const BOOLEAN: Type = Type::integer(1);
    pub(crate) const UNSIGNED: Type = Type::BIGINT.with(flag::UNSIGNED);

    pub(crate) const fn integer(length: u32) -> Self {
        Type { length, ..Type::BIGINT }
    }

    pub(crate) fn decimal(whole_digits: u32, scale: u8) -> Self {
        let scale = scale.min(MAX_SCALE);
        let precision = whole_digits.saturating_add(scale.into()).min(MAX_PRECISION);
        let length = precision + 1 + u32::from(scale > 0);
        Type::new(tp::NEW_DECIMAL, length).with(flag::BINARY).with_decimals(scale)
    }

    pub(crate) fn temporal(code: u8, decimals: u8) -> Self {
        let decimals = if code == tp::DATE { 0 } else { decimals.min(6) };
        let whole = if matches!(code, tp::DATE | tp::DURATION) { 10 } else { 19 };
        let length = whole + u32::from(decimals) + u32::from(decimals > 0);
        Type::new(code, length).with(flag::BINARY).with_decimals(decimals)
    }

    pub(crate) fn string(length: u32, collation: u16) -> Self {
        let ty = Type::varchar(length.min(UNBOUNDED), collation).with_decimals(NOT_FIXED_DECIMALS);
        let code = match ty.max_bytes() {
            ..=0xffff => tp::VAR_STRING,
            0x1_0000..UNBOUNDED => tp::MEDIUM_BLOB,
            _ => tp::LONG_BLOB,
        };
        Type { code, ..ty }.with_if(flag::BINARY, !ty.is_text() || ty.has_bin_collation())
    }

    /// Sets or removes flags.
    pub(crate) fn with_if(self, flags: u16, is_set: bool) -> Self {
        if is_set { self.with(flags) } else { self.without(flags) }
    }

    pub(crate) fn is_known(self) -> bool {
        self.code != Type::UNKNOWN.code
    }

    pub(crate) fn is_blob(self) -> bool {
        matches!(self.code, tp::TINY_BLOB..=tp::BLOB)
    }

    /// Whether this is the type of `x'41'`, which is a number where one is needed.
    pub(crate) fn is_hex_literal(self) -> bool {
        self.code == tp::VAR_STRING && self.has(flag::UNSIGNED)
    }

    pub(crate) fn class(self) -> Class {
        match self.code {
            tp::NULL => Class::Null,
            tp::VARCHAR | tp::ENUM..=tp::STRING => Class::String,
            tp::NEW_DECIMAL => Class::Decimal,
            tp::FLOAT | tp::DOUBLE => Class::Double,
            tp::DATE | tp::DATETIME | tp::TIMESTAMP => Class::Date,
            tp::DURATION => Class::Time,
            code if INTEGERS.contains(&code) => Class::Integer,
            _ => Class::Other,
        }
    }

    pub(crate) fn collation_name(self) -> &'static str {
        Collation::by_id(self.collation).map_or("binary", |collation| collation.name)
    }

    pub(crate) fn has_bin_collation(self) -> bool {
        self.collation_name().ends_with("_bin")
    }

    /// The id of the `_bin` collation of the same character set.
    pub(crate) fn bin_collation(self) -> Option<u16> {
        Some(Collation::named(&format!("{}_bin", self.charset().name()))?.id)
    }

    pub(crate) fn charset(self) -> Charset {
        Collation::by_id(self.collation).map_or(Charset::BINARY, |collation| collation.charset)
    }

    /// Whether this is a text in another encoding than UTF-8.
    pub(crate) fn is_recoded(self) -> bool {
        self.is_text() && !self.charset().keeps_utf8()
    }

    pub(crate) fn max_bytes(self) -> u32 {
        self.length.saturating_mul(self.charset().max_bytes())
    }

    /// The digits before the point of an exact number.
    pub(crate) fn whole_digits(self) -> u32 {
        let marks = u32::from(!self.has(flag::UNSIGNED)) + u32::from(self.decimals > 0);
        self.length.saturating_sub(marks + u32::from(self.decimals)).clamp(1, MAX_PRECISION)
    }

    /// The type that a value has in arithmetic.
    pub(crate) fn numeric(self) -> Self {
        let digits = match self.class() {
            Class::Integer | Class::Decimal => return self,
            Class::Date if self.code == tp::DATE => 8,
            Class::Date => 14,
            Class::Time => 7,
            _ if self.is_hex_literal() => {
                return Type::integer((self.length * 5).div_ceil(2).min(20)).with(flag::UNSIGNED);
            }
            _ => return Type::DOUBLE,
        };
        match self.decimals {
            0 => Type::integer(digits + 1),
            decimals => Type::decimal(digits, decimals),
        }
    }

    /// The type of a function that returns one of a column's values, or NULL.
    pub(crate) fn computed(self) -> Self {
        let ty = self.without(!(flag::UNSIGNED | flag::BINARY));
        match self.class() {
            Class::String => ty.without(flag::UNSIGNED).with_decimals(NOT_FIXED_DECIMALS),
            Class::Other => ty,
            // TINYINT(1) loses its width, and with it the meaning "boolean".
            _ if ty.code == tp::TINY => {
                Type { length: 4 - u32::from(ty.has(flag::UNSIGNED)), ..ty }.with(flag::BINARY)
            }
            _ => ty.with(flag::BINARY),
        }
    }

    /// The type of the column in which MySQL keeps such values in a temporary table.
    pub(crate) fn stored(self) -> Self {
        let keys = flag::PRIMARY_KEY | flag::UNIQUE_KEY | flag::MULTIPLE_KEY | flag::PART_KEY;
        let ty = self.without(keys | flag::AUTO_INCREMENT);
        match self.class() {
            Class::Null => Type { code: tp::STRING, ..ty },
            _ if ty.is_blob() => Type { code: tp::BLOB, decimals: 0, ..ty }.with(flag::BLOB),
            Class::String => ty.with_decimals(0).without(flag::UNSIGNED),
            class if class.is_number() => ty.without(flag::BINARY),
            _ => ty,
        }
    }

    /// The type that holds the values of all `types`. `None` if only a string does.
    pub(crate) fn common(types: &[Type]) -> Option<Self> {
        let types = || types.iter().filter(|ty| ty.code != tp::NULL);
        let Some(first) = types().next() else { return Some(Type::NULL) };
        let all = |test: fn(Class) -> bool| types().all(|ty| test(ty.class()));
        let decimals = types().map(|ty| ty.decimals).max()?;
        if all(|class| class == Class::Date) || all(|class| class == Class::Time) {
            let is_one = types().all(|ty| ty.code == first.code);
            return Some(Type::temporal(if is_one { first.code } else { tp::DATETIME }, decimals));
        }
        if !all(Class::is_exact) {
            return all(Class::is_number).then_some(Type::DOUBLE);
        }
        let is_unsigned = types().all(|ty| ty.has(flag::UNSIGNED));
        // Beside a signed type, an unsigned one needs the next wider.
        let width = |ty: &Type| {
            let own = INTEGERS.iter().position(|code| *code == ty.code).unwrap_or(INTEGERS.len());
            let needs_sign = !is_unsigned && ty.has(flag::UNSIGNED);
            let has_room = ty.code == tp::LONGLONG && ty.length < 19;
            if needs_sign && !has_room { (own + 1).max(2) } else { own }
        };
        let length = types().map(|ty| ty.length).max()?;
        Some(match INTEGERS.get(types().map(width).max()?) {
            Some(&code) => {
                Type { code, length, ..Type::BIGINT }.with_if(flag::UNSIGNED, is_unsigned)
            }
            None => Type::decimal(types().map(|ty| ty.whole_digits()).max()?, decimals),
        })
    }
}
