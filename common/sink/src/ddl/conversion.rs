//! Converts the values of a column to a new type as TiDB does.
//!
//! Other servers convert some values differently. For example, TiDB converts `'1.5'` to the integer
//! 2, but MariaDB converts it to 1. The sink therefore takes the column through intermediate types
//! whose conversions agree on all servers. Where no such types exist, an UPDATE converts the
//! values.

use binlog_catalog::{ColumnType, tp};
use binlog_sql_client::DbKind;

use super::dialect::Dialect;
use super::numbering::Numbering;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ConversionStep {
    /// Change the column to this type.
    Type(String),
    /// Update the rows that meet the condition. `{}` stands for the column. The UPDATE is
    /// idempotent.
    Rows { value: String, condition: &'static str },
}

/// The steps before and after the column gets its new type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Conversion {
    pub(super) before: Vec<ConversionStep>,
    pub(super) after: Vec<ConversionStep>,
}

/// Writes a floating-point number without an exponent, as TiDB does.
const WITHOUT_EXPONENT: &str = "CONCAT(IF({} LIKE '-%', '-', ''), IF({} LIKE '%e-%', CONCAT('0.', \
    REPEAT('0', -{exponent} - 1), {digits}), IF(LENGTH({digits}) > {exponent} + 1, \
    INSERT({digits}, {exponent} + 2, 0, '.'), RPAD({digits}, {exponent} + 1, '0'))))";
/// The digits before the exponent.
const FLOAT_DIGITS: &str = "REPLACE(REPLACE(SUBSTRING_INDEX({}, 'e', 1), '.', ''), '-', '')";
const FLOAT_EXPONENT: &str = "CAST(SUBSTRING_INDEX({}, 'e', -1) AS SIGNED)";
const HAS_EXPONENT: &str = "{} LIKE '%e%'";
/// Converts a JSON value to an integer as TiDB does: rounds strings as decimals, and numbers as
/// doubles.
const JSON_AS_INTEGER: &str = "CASE WHEN {} IN ('true', 'false') THEN IF({} = 'true', '1', '0') \
     WHEN {} LIKE '\"%' THEN CAST(CAST(JSON_UNQUOTE({}) AS DECIMAL(65,0)) AS CHAR) \
     ELSE CAST(CAST(ROUND({} + 0e0) AS DECIMAL(65,0)) AS CHAR) END";
const IS_NOT_INTEGER: &str = "{} NOT REGEXP '^-?[0-9]+$'";
/// Converts a JSON string or boolean to a number.
const JSON_AS_NUMBER: &str =
    "CASE {} WHEN 'true' THEN '1' WHEN 'false' THEN '0' ELSE JSON_UNQUOTE({}) END";
const IS_NOT_NUMBER: &str = "{} IN ('true', 'false') OR {} LIKE '\"%'";
/// Converts a text to a JSON string.
const TEXT_AS_JSON: &str = "JSON_QUOTE({})";
const IS_NOT_JSON_STRING: &str = "{} NOT LIKE '\"%'";

/// Returns the steps that make the destination convert values from `old` to `new` the way TiDB
/// does.
pub(super) fn conversion(dialect: &Dialect, old: &ColumnType, new: &ColumnType) -> Conversion {
    let server = dialect.kind;
    // In MySQL's binlog, each step takes a GTID. So an older numbering lacks the newer steps.
    let has_more_steps = dialect.numbering >= Numbering::MORE_CONVERSIONS;
    let ty = |text: &str| ConversionStep::Type(text.to_owned());
    let rows = |value: &str, condition| ConversionStep::Rows { value: value.to_owned(), condition };
    let is_integer = new.is_integer() || new.tp == tp::BIT;
    let is_time =
        matches!(old.tp, tp::DATE | tp::NEW_DATE | tp::DATETIME | tp::TIMESTAMP | tp::DURATION);
    let has_date = is_time && old.tp != tp::DURATION;
    let before = match new.tp {
        // TiDB rounds strings, while MariaDB truncates them. All servers round decimals.
        _ if is_integer && old.is_string() => vec![ty("DECIMAL(65,0)")],
        _ if is_integer && old.tp == tp::JSON => {
            vec![ty("LONGTEXT"), rows(JSON_AS_INTEGER, IS_NOT_INTEGER), ty("DECIMAL(65,0)")]
        }
        tp::NEW_DECIMAL | tp::FLOAT | tp::DOUBLE if old.tp == tp::JSON => {
            vec![ty("LONGTEXT"), rows(JSON_AS_NUMBER, IS_NOT_NUMBER)]
        }
        _ if is_integer && is_time && old.fsp() > 0 => vec![ty(time_type_name(old.tp))],
        // MySQL rounds fractional seconds, which can carry over into the next day. TiDB keeps the
        // day.
        tp::DATE | tp::NEW_DATE if server == DbKind::MySql && has_date && old.fsp() > 0 => {
            vec![ty("VARCHAR(10)")]
        }
        // TiDB reads the text as a DATETIME, and rounds its fraction.
        tp::DATE | tp::NEW_DATE if old.is_text() => vec![ty("DATETIME")],
        tp::YEAR if has_date => vec![ty("VARCHAR(4)")],
        tp::JSON if is_time => {
            let micros = (old.tp != tp::DATE && old.tp != tp::NEW_DATE)
                .then(|| ConversionStep::Type(format!("{}(6)", time_type_name(old.tp))));
            micros
                .into_iter()
                .chain([ty("VARCHAR(64)"), rows(TEXT_AS_JSON, IS_NOT_JSON_STRING)])
                .collect()
        }
        tp::JSON if matches!(old.tp, tp::ENUM | tp::SET) => {
            vec![ty("LONGTEXT"), rows(TEXT_AS_JSON, IS_NOT_JSON_STRING)]
        }
        tp::JSON if old.tp == tp::YEAR => vec![ty("INT")],
        // TiDB writes the year 0000 as 0.
        _ if has_more_steps && new.is_string() && old.tp == tp::YEAR => vec![ty("INT")],
        tp::JSON if matches!(old.tp, tp::FLOAT | tp::NEW_DECIMAL) => vec![ty("DOUBLE")],
        // Servers other than TiDB print only six significant digits of a FLOAT.
        _ if new.is_text() && old.tp == tp::FLOAT => {
            vec![ty("DOUBLE"), rows(&shortest_double(), IS_ROUNDABLE)]
        }
        _ => Vec::new(),
    };
    let is_float = matches!(old.tp, tp::FLOAT | tp::DOUBLE);
    let plain =
        WITHOUT_EXPONENT.replace("{digits}", FLOAT_DIGITS).replace("{exponent}", FLOAT_EXPONENT);
    let loses_digits = is_float && new.tp == old.tp && (0..old.decimal).contains(&new.decimal);
    let after = if new.is_text() && is_float {
        vec![rows(&plain, HAS_EXPONENT)]
    } else if loses_digits && dialect.numbering >= Numbering::EXACT_COLUMNS {
        // MySQL rounds a value only when it is written.
        vec![rows("{} + 0E0", "{} IS NOT NULL")]
    } else {
        Vec::new()
    };
    Conversion { before, after }
}

fn time_type_name(tp: u8) -> &'static str {
    match tp {
        tp::DURATION => "TIME",
        tp::TIMESTAMP => "TIMESTAMP",
        _ => "DATETIME",
    }
}

/// Excludes values near the limits of FLOAT, because rounding could push them out of range.
const IS_ROUNDABLE: &str = "ABS({}) BETWEEN 1e-37 AND 3.4e38";

/// Returns SQL that rounds a widened FLOAT to the fewest digits (6 to 9) that convert back to the
/// same FLOAT.
fn shortest_double() -> String {
    let rounded = |digits: u32| format!("ROUND({{}}, {} - FLOOR(LOG10(ABS({{}}))))", digits - 1);
    let cases = (6..9).map(|digits| {
        let rounded = rounded(digits);
        format!("WHEN CAST({rounded} AS FLOAT) = CAST({{}} AS FLOAT) THEN {rounded}")
    });
    format!("CASE {} ELSE {} END", cases.collect::<Vec<_>>().join(" "), rounded(9))
}

#[cfg(test)]
mod tests {
    use binlog_catalog::ColumnType;

    use super::*;

    #[test]
    fn the_first_numbering_gets_no_later_step() {
        let year = ColumnType { tp: tp::YEAR, ..ColumnType::int() };
        let steps = |numbering| {
            let mut dialect = Dialect::new(DbKind::MySql, Default::default());
            dialect.numbering = numbering;
            conversion(&dialect, &year, &ColumnType::varchar(9)).before
        };
        assert_eq!(steps(Numbering::FIRST), []);
        assert_eq!(steps(Numbering::NEWEST), [ConversionStep::Type("INT".to_owned())]);
    }

    #[test]
    fn most_conversions_need_no_steps() {
        let mariadb = Dialect::new(DbKind::MariaDb, Default::default());
        let int = ColumnType::int();
        let text = ColumnType::varchar(9);
        let double = ColumnType::double();
        for (old, new) in
            [(&int, &text), (&int, &double), (&double, &int), (&text, &double), (&text, &text)]
        {
            assert_eq!(conversion(&mariadb, old, new), Conversion::default(), "{old:?} {new:?}");
        }
        assert_eq!(
            conversion(&mariadb, &text, &int).before,
            [ConversionStep::Type("DECIMAL(65,0)".to_owned())]
        );
    }
}
