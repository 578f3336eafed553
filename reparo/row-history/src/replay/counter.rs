//! Counter arithmetic for `reparo rescue -counters`: applies the delta of a legitimate (*kept*)
//! change to the value that the column would have without the mistakes (its *target*).

use binlog_catalog::{ColumnType, Value, tp};
use binlog_row_changes::fit::integer_of;
use binlog_types::CommitTs;
use num_bigint::{BigInt, Sign};

/// Whether a number is the Unix time of its commit, within a minute, in any unit from seconds to
/// nanoseconds.
pub(super) fn is_time_of(value: Option<&Value>, commit_ts: CommitTs) -> bool {
    let now = i128::from(commit_ts.ts().physical());
    let is_now = |number: i128| {
        let millis = [number * 1000, number, number / 1000, number / 1_000_000];
        millis.iter().any(|time| (time - now).abs() <= 60_000)
    };
    value.and_then(integer_of).is_some_and(is_now)
}

/// Whether the type is BOOL, which is `TINYINT(1)`.
pub(super) fn is_flag(ty: &ColumnType) -> bool {
    ty.tp == tp::TINY && ty.flen == 1
}

/// Returns `target + new - old`, or `None` if these are not exact numbers. An integer that exceeds
/// 64 bits, or is negative in an unsigned column, becomes a decimal, because a later change may
/// bring it back into range.
pub(super) fn add_difference(
    ty: &ColumnType,
    [target, old, new]: [&Option<Value>; 3],
) -> Option<Value> {
    let scale = if ty.tp == tp::NEW_DECIMAL { ty.decimal.max(0) as usize } else { 0 };
    let number = |value: &Option<Value>| scaled(value.as_ref()?, scale);
    let sum = number(target)? + number(new)? - number(old)?;
    let integer = match ty.is_unsigned() {
        _ if !ty.is_integer() => None,
        true => u64::try_from(&sum).ok().map(Value::UInt),
        false => i64::try_from(&sum).ok().map(Value::Int),
    };
    Some(integer.unwrap_or_else(|| Value::Decimal(text_of(&sum, scale).into())))
}

/// The value times ten to the power of `scale`.
fn scaled(value: &Value, scale: usize) -> Option<BigInt> {
    let Value::Decimal(text) = value else { return integer_of(value).map(BigInt::from) };
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    format!("{whole}{decimals:0<scale$.scale$}").parse().ok()
}

fn text_of(number: &BigInt, scale: usize) -> String {
    let sign = if number.sign() == Sign::Minus { "-" } else { "" };
    let digits = format!("{:0>1$}", number.magnitude().to_string(), scale + 1);
    let (whole, decimals) = digits.split_at(digits.len() - scale);
    format!("{sign}{whole}{}{decimals}", if scale == 0 { "" } else { "." })
}

#[cfg(test)]
mod tests {
    use binlog_types::Ts;

    use super::*;

    #[test]
    fn a_sum_is_exact_and_may_leave_its_type_for_a_while() {
        let decimal = |text: &str| Some(Value::Decimal(text.into()));
        let money =
            ColumnType { tp: tp::NEW_DECIMAL, flen: 65, decimal: 2, ..ColumnType::bigint() };
        let large = "9".repeat(60);
        let values = ["0.05", &format!("{large}.10"), &format!("{large}.00")].map(decimal);
        assert_eq!(add_difference(&money, values.each_ref()), decimal("-0.05"));

        let int = |number| Some(Value::Int(number));
        let ty = ColumnType { flag: 0, ..ColumnType::bigint() };
        let beyond = add_difference(&ty, [&int(i64::MAX), &int(0), &int(1)]);
        assert_eq!(beyond, decimal("9223372036854775808"));
        assert_eq!(add_difference(&ty, [&beyond, &int(1), &int(0)]), int(i64::MAX));
        assert_eq!(add_difference(&ty, [&int(1), &Some(Value::Null), &int(0)]), None);
    }

    #[test]
    fn only_the_present_time_is_no_counter() {
        let now = Ts::compose(1_800_000_000_000, 0).into();
        let found = [1_799_999_940, 1_800_000_000_500, 1_800_000_000_500_000, 1_799_999_939, 7]
            .map(|number| is_time_of(Some(&Value::Int(number)), now));
        assert_eq!(found, [true, true, true, false, false]);
    }
}
