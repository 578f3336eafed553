//! Exact decimals of up to 38 digits. MySQL supports 65, but here more than 38 is an error.

use std::fmt;

use crate::error::{SqlError, SqlResult};

const MAX_DIGITS: u32 = 38;

/// The number `units / 10^scale`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Decimal {
    pub(crate) units: i128,
    pub(crate) scale: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rounding {
    /// A half goes away from zero.
    Nearest,
    TowardZero,
    Floor,
    Ceiling,
}

fn fitting(units: Option<i128>) -> SqlResult<i128> {
    const BOUND: u128 = 10u128.pow(MAX_DIGITS);
    let units = units.filter(|units| units.unsigned_abs() < BOUND);
    units.ok_or_else(|| SqlError::unsupported(format!("numbers of more than {MAX_DIGITS} digits")))
}

fn shifted(units: i128, digits: u32) -> SqlResult<i128> {
    fitting(10i128.checked_pow(digits).and_then(|factor| units.checked_mul(factor)))
}

impl Decimal {
    pub(crate) fn whole(units: i128) -> Self {
        Decimal { units, scale: 0 }
    }

    /// Parses digits with an optional sign and point.
    pub(crate) fn parse(text: &str) -> SqlResult<Self> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        // Leading zeros take no room in `units`, but each product would add them up.
        let is_short = fraction.len() <= 2 * MAX_DIGITS as usize;
        let units = fitting([whole, fraction].concat().parse().ok().filter(|_| is_short))?;
        Ok(Decimal { units, scale: fraction.len() as u32 })
    }

    /// Rounds or pads to `digits` after the point. A negative number rounds before the point.
    pub(crate) fn round(self, digits: i32, rounding: Rounding) -> SqlResult<Self> {
        let scale = digits.max(0).unsigned_abs();
        let distance = digits.abs_diff(self.scale as i32);
        if digits >= self.scale as i32 {
            return Ok(Decimal { units: shifted(self.units, distance)?, scale });
        }
        let divisor = shifted(1, distance)?;
        let rest = self.units % divisor;
        let goes_outward = match rounding {
            Rounding::Nearest => rest.abs() >= divisor / 2,
            Rounding::TowardZero => false,
            Rounding::Floor => rest < 0,
            Rounding::Ceiling => rest > 0,
        };
        let units = self.units / divisor + if goes_outward { rest.signum() } else { 0 };
        Ok(Decimal { units: shifted(units, digits.min(0).unsigned_abs())?, scale })
    }

    pub(crate) fn with_scale(self, scale: u8) -> SqlResult<Self> {
        self.round(scale.into(), Rounding::Nearest)
    }

    pub(crate) fn negated(self) -> Self {
        Decimal { units: -self.units, ..self }
    }

    /// Applies `operation` to the units of both numbers at their common scale.
    fn aligned(self, other: Self, operation: fn(i128, i128) -> Option<i128>) -> SqlResult<Self> {
        let scale = self.scale.max(other.scale);
        let units = |number: Self| shifted(number.units, scale - number.scale);
        Ok(Decimal { units: fitting(operation(units(self)?, units(other)?))?, scale })
    }

    pub(crate) fn plus(self, other: Self) -> SqlResult<Self> {
        self.aligned(other, i128::checked_add)
    }

    pub(crate) fn remainder(self, other: Self) -> SqlResult<Self> {
        self.aligned(other, i128::checked_rem)
    }

    pub(crate) fn whole_quotient(self, other: Self) -> SqlResult<Self> {
        Ok(Self::whole(self.aligned(other, i128::checked_div)?.units))
    }

    pub(crate) fn times(self, other: Self) -> SqlResult<Self> {
        let units = fitting(self.units.checked_mul(other.units))?;
        Ok(Decimal { units, scale: self.scale + other.scale })
    }

    /// Divides. MySQL computes nine digits at a time, and keeps more than the `shown` ones for
    /// further arithmetic: `1/3*3` is 1.0000. `added` is `div_precision_increment`.
    pub(crate) fn quotient(self, other: Self, added: u8, shown: u8) -> SqlResult<Self> {
        let of_operands = self.scale.next_multiple_of(9) + other.scale.next_multiple_of(9);
        let wanted =
            (self.scale + other.scale + u32::from(added)).next_multiple_of(9).max(of_operands);
        let digits = self.units.unsigned_abs().checked_ilog10().unwrap_or(0) + 1;
        let room =
            (MAX_DIGITS + self.scale).saturating_sub(digits + other.scale).min(MAX_DIGITS - 1);
        // Hidden digits give way if the number gets too long, except the one that rounds.
        let scale = wanted.min(room.max(u32::from(shown) + 1)).max(self.scale);
        let dividend = shifted(self.units, scale + other.scale - self.scale)?;
        Ok(Decimal { units: fitting(dividend.checked_div(other.units))?, scale })
    }

    /// Returns bytes that sort as the numbers do, whatever their scales are.
    pub(crate) fn key(self) -> SqlResult<Vec<u8>> {
        let one = shifted(1, self.scale)?;
        let fraction = shifted(self.units % one, MAX_DIGITS - self.scale)?;
        Ok([self.units / one, fraction].map(|part| (part ^ i128::MIN).to_be_bytes()).concat())
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = self.scale as usize;
        let digits = self.units.unsigned_abs().to_string();
        let digits = "0".repeat((scale + 1).saturating_sub(digits.len())) + &digits;
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.units < 0 { "-" } else { "" };
        let point = if scale > 0 { "." } else { "" };
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}
