//! Arithmetic in conditions, which is exact unless an operand is a FLOAT or a DOUBLE.

use binlog_catalog::{ColumnType, tp};

use super::compare::Operand;
use super::expression::Arithmetic;
use super::fraction::Fraction;

/// Whether a condition can calculate with a column of this type.
pub(super) fn is_numeric(ty: &ColumnType) -> bool {
    ty.is_integer()
        || matches!(ty.tp, tp::NEW_DECIMAL | tp::FLOAT | tp::DOUBLE | tp::YEAR | tp::BIT)
}

/// The result is NULL if an operand is NULL, for a division by zero, and if a double overflows.
pub(super) fn calculate(
    operator: Arithmetic,
    left: &Operand<'_>,
    right: &Operand<'_>,
) -> Operand<'static> {
    let has_double = matches!(left, Operand::Double(_)) || matches!(right, Operand::Double(_));
    let result = if has_double {
        with_doubles(operator, left, right)
    } else {
        exactly(operator, left, right)
    };
    result.unwrap_or(Operand::Null)
}

fn exactly(
    operator: Arithmetic,
    left: &Operand<'_>,
    right: &Operand<'_>,
) -> Option<Operand<'static>> {
    let left = left.fraction()?;
    let right = right.fraction()?;
    let whole_quotient = || left.divided_by(&right).as_ref().map(Fraction::truncated);
    Some(Operand::Fraction(match operator {
        Arithmetic::Add => left.plus(&right),
        Arithmetic::Subtract => left.minus(&right),
        Arithmetic::Multiply => left.times(&right),
        Arithmetic::Divide => left.divided_by(&right)?,
        Arithmetic::DivideWhole => whole_quotient()?,
        Arithmetic::Remainder => left.minus(&whole_quotient()?.times(&right)),
    }))
}

fn with_doubles(
    operator: Arithmetic,
    left: &Operand<'_>,
    right: &Operand<'_>,
) -> Option<Operand<'static>> {
    let result = match operator {
        Arithmetic::Add => left.double()? + right.double()?,
        Arithmetic::Subtract => left.double()? - right.double()?,
        Arithmetic::Multiply => left.double()? * right.double()?,
        Arithmetic::Divide => left.double()? / right.double()?,
        Arithmetic::Remainder => left.double()? % right.double()?,
        // MySQL converts the operands of DIV to DECIMAL.
        Arithmetic::DivideWhole => return exactly(operator, left, right),
    };
    result.is_finite().then_some(Operand::Double(result))
}

/// As in MySQL, a half goes away from zero, but in a double it goes to the even digit.
pub(super) fn round(operand: &Operand<'_>, decimals: i32) -> Operand<'static> {
    let &Operand::Double(number) = operand else {
        let rounded = operand.fraction().map(|number| number.rounded(decimals));
        return rounded.map_or(Operand::Null, Operand::Fraction);
    };
    let factor = 10_f64.powi(decimals.abs());
    let rounded = if decimals < 0 {
        (number / factor).round_ties_even() * factor
    } else {
        (number * factor).round_ties_even() / factor
    };
    Operand::Double(if rounded.is_finite() { rounded } else { number })
}
