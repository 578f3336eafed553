//! The kinds of system variables: which values they take, and how clients see them.

use super::sql_mode;
use crate::charset::{Charset, Collation};
use crate::context::time_zone;
use crate::error::{SqlError, SqlResult};
use crate::result::{NOT_FIXED_DECIMALS, Type, Value, collation, flag};

/// SHOW VARIABLES declares values of this length.
const MAX_TEXT_BYTES: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// ON or OFF, which a SELECT shows as 1 or 0.
    Switch,
    Number {
        min: u64,
        max: u64,
    },
    /// A number with a fraction.
    Seconds,
    /// One of the words between the bars.
    Choice(&'static str),
    Text,
    Charset,
    Collation,
    Modes,
    Zone,
}

impl Kind {
    /// Reads a kind as `system.txt` spells it.
    pub(super) fn parse(word: &'static str) -> Option<Self> {
        Some(match word {
            "switch" => Kind::Switch,
            "seconds" => Kind::Seconds,
            "text" => Kind::Text,
            "charset" => Kind::Charset,
            "collation" => Kind::Collation,
            "modes" => Kind::Modes,
            "zone" => Kind::Zone,
            _ if word.contains('|') => Kind::Choice(word),
            _ => {
                let (min, max) = word.split_once("..")?;
                let max = if max.is_empty() { u64::MAX } else { max.parse().ok()? };
                Kind::Number { min: min.parse().ok()?, max }
            }
        })
    }

    /// The type of `SELECT @@name`.
    pub(super) fn result_type(self) -> Type {
        match self {
            Kind::Switch => Type { length: 1, ..Type::BIGINT },
            Kind::Number { .. } => Type::BIGINT.with(flag::UNSIGNED),
            Kind::Seconds => Type::DOUBLE.with_decimals(6),
            _ => Type::varchar(21_845, collation::UTF8MB3_GENERAL_CI)
                .with_decimals(NOT_FIXED_DECIMALS),
        }
    }

    /// A value as SHOW VARIABLES prints it.
    pub(super) fn shown(self, value: &Value) -> String {
        match (self, value) {
            (Kind::Switch, Value::Int(0)) => "OFF".to_owned(),
            (Kind::Switch, _) => "ON".to_owned(),
            _ => value.text().unwrap_or_default().into_owned(),
        }
    }

    /// Returns what the variable `name` holds after a client has assigned `value`.
    pub(super) fn accept(self, name: &str, value: &Value) -> SqlResult<Value> {
        let text = value.text().unwrap_or("NULL".into());
        let number = match *value {
            Value::Int(number) => Some(i128::from(number)),
            Value::UInt(number) => Some(i128::from(number)),
            _ => None,
        };
        let has_fraction = matches!(value, Value::Decimal(_) | Value::Double(_));

        let by_id = number.and_then(|id| Collation::by_id(id.try_into().ok()?));
        Ok(match self {
            Kind::Number { min, max } => {
                let number = number.ok_or_else(|| wrong_type(name))?;
                u64::try_from(number).unwrap_or(0).clamp(min, max).into()
            }
            Kind::Seconds if has_fraction || number.is_some() => {
                let seconds: f64 = text.parse().map_err(|_| wrong_type(name))?;
                Value::Decimal(format!("{:.6}", seconds.max(0.0)))
            }
            Kind::Seconds => return Err(wrong_type(name)),
            Kind::Text | Kind::Zone if number.is_some() => return Err(wrong_type(name)),
            _ if has_fraction => return Err(wrong_type(name)),
            _ if value.is_null() && name == "character_set_results" => Value::Null,
            _ if value.is_null() || text.len() > MAX_TEXT_BYTES => {
                return Err(wrong_value(name, &text));
            }
            Kind::Switch => (choose(name, "OFF|ON", number, &text)? == "ON").into(),
            Kind::Choice(words) => choose(name, words, number, &text)?.into(),
            Kind::Text => Value::from(&*text),
            Kind::Charset => {
                by_id.map_or_else(|| charset_named(&text), |found| Ok(found.charset))?.name().into()
            }
            Kind::Collation => by_id.map_or_else(|| collation_named(&text), Ok)?.name.into(),
            Kind::Modes => {
                let bits = number.map_or(sql_mode::parse(&text), |bits| bits.try_into().ok());
                sql_mode::print(bits.ok_or_else(|| wrong_value(name, &text))?)?.into()
            }
            Kind::Zone => zone_name(&text)?.into(),
        })
    }
}

/// Finds one of `words`, which `|` separates, by its number or else by its text.
fn choose(
    name: &str,
    words: &'static str,
    number: Option<i128>,
    text: &str,
) -> SqlResult<&'static str> {
    let mut words = words.split('|');
    let found = match number {
        Some(index) => usize::try_from(index).ok().and_then(|index| words.nth(index)),
        None => words.find(|word| word.eq_ignore_ascii_case(text)),
    };
    found.ok_or_else(|| wrong_value(name, text))
}

fn wrong_type(name: &str) -> SqlError {
    SqlError::new(1232, format!("Incorrect argument type to variable '{name}'"))
}

pub(super) fn wrong_value(name: &str, value: &str) -> SqlError {
    SqlError::new(1231, format!("Variable '{name}' can't be set to the value of '{value:.200}'"))
}

pub(super) fn charset_named(name: &str) -> SqlResult<Charset> {
    let unknown = || SqlError::new(1115, format!("Unknown character set: '{name:.64}'"));
    Charset::named(name).ok_or_else(unknown)
}

pub(super) fn collation_named(name: &str) -> SqlResult<Collation> {
    let unknown = || SqlError::new(1273, format!("Unknown collation: '{name:.64}'"));
    Collation::named(name).ok_or_else(unknown)
}

/// Checks the name of a time zone, and returns its usual spelling.
fn zone_name(text: &str) -> SqlResult<String> {
    let zone = time_zone(text)?;
    Ok(if text.starts_with(['+', '-']) {
        jiff::Timestamp::UNIX_EPOCH.to_zoned(zone).strftime("%:z").to_string()
    } else if text.eq_ignore_ascii_case("SYSTEM") {
        "SYSTEM".to_owned()
    } else {
        zone.iana_name().unwrap_or(text).to_owned()
    })
}
