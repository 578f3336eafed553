//! An exact, arbitrary-precision number.

use std::cmp::Ordering;

use num_bigint::{BigInt, Sign};

/// The most digits of a number in a calculation, and its highest power of ten.
pub(super) const MAX_DIGITS: usize = 400;

/// It is never reduced: a condition has too few operations for its size to matter.
#[derive(Clone, Debug)]
pub(super) struct Fraction {
    numerator: BigInt,
    /// Always positive.
    denominator: BigInt,
}

impl Fraction {
    fn whole(number: impl Into<BigInt>) -> Self {
        Fraction { numerator: number.into(), denominator: BigInt::from(1) }
    }

    /// Parses a decimal number, perhaps with an exponent. Returns `None` for any other text, and
    /// beyond [`MAX_DIGITS`].
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i32 = exponent.parse().ok()?;
        let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
        let (whole, decimals) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = [whole, decimals].concat();
        let is_too_large = digits.len().max(exponent.unsigned_abs() as usize) > MAX_DIGITS;
        if is_too_large || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let magnitude: BigInt = digits.parse().ok()?;
        let number = if mantissa.starts_with('-') { -magnitude } else { magnitude };
        Some(Self::whole(number).shifted(exponent - decimals.len() as i32))
    }

    /// Multiplies by ten to the power of `places`.
    fn shifted(mut self, places: i32) -> Self {
        let factor = BigInt::from(10).pow(places.unsigned_abs());
        if places < 0 {
            self.denominator *= factor;
        } else {
            self.numerator *= factor;
        }
        self
    }

    pub(super) fn is_zero(&self) -> bool {
        self.numerator.sign() == Sign::NoSign
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        self.minus(other).numerator.sign().cmp(&Sign::NoSign)
    }

    pub(super) fn plus(&self, other: &Self) -> Self {
        Fraction {
            numerator: &self.numerator * &other.denominator + &other.numerator * &self.denominator,
            denominator: &self.denominator * &other.denominator,
        }
    }

    pub(super) fn minus(&self, other: &Self) -> Self {
        Fraction {
            numerator: &self.numerator * &other.denominator - &other.numerator * &self.denominator,
            denominator: &self.denominator * &other.denominator,
        }
    }

    pub(super) fn times(&self, other: &Self) -> Self {
        Fraction {
            numerator: &self.numerator * &other.numerator,
            denominator: &self.denominator * &other.denominator,
        }
    }

    /// Returns `None` for a division by zero.
    pub(super) fn divided_by(&self, other: &Self) -> Option<Self> {
        let numerator = &self.numerator * &other.denominator;
        let denominator = &self.denominator * &other.numerator;
        match denominator.sign() {
            Sign::NoSign => None,
            Sign::Plus => Some(Fraction { numerator, denominator }),
            Sign::Minus => Some(Fraction { numerator: -numerator, denominator: -denominator }),
        }
    }

    /// Rounds towards zero.
    pub(super) fn truncated(&self) -> Self {
        Self::whole(&self.numerator / &self.denominator)
    }

    /// Rounds to `decimals` digits after the point, and a half away from zero.
    pub(super) fn rounded(self, decimals: i32) -> Self {
        let sign = if self.numerator.sign() == Sign::Minus { -1 } else { 1 };
        let half = Fraction { numerator: BigInt::from(sign), denominator: BigInt::from(2) };
        self.shifted(decimals).plus(&half).truncated().shifted(-decimals)
    }

    /// The nearest double, or an infinite one.
    pub(super) fn to_double(&self) -> Option<f64> {
        // A decimal digit has more than three bits, so at least 40 significant digits remain.
        let places = i32::try_from(self.denominator.bits() / 3 + 41).ok()?;
        let digits = self.clone().shifted(places).truncated().numerator;
        format!("{digits}e-{places}").parse().ok()
    }
}
