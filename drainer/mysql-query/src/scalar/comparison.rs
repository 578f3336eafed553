//! Converts values to sort keys, on which all comparisons, joins, grouping and sorting operate.

use super::decimal::Decimal;
use super::temporal;
use super::text::TextRules;
use super::types::Class;
use crate::error::{SqlError, SqlResult};
use crate::result::{Type, Value, flag};

/// Bytes that sort as their values do. NULL is `None`, and so comes first.
pub(crate) type Key = Option<Vec<u8>>;

/// The members of `TABLE_TYPE`, of `COLUMN_KEY`, and of the rules of foreign keys, each in their
/// order. These are the ENUMs in the rows of `information_schema`.
const ENUM_MEMBERS: &str =
    "BASE TABLE,VIEW,SYSTEM VIEW,,PRI,UNI,MUL,NO ACTION,RESTRICT,CASCADE,SET NULL,SET DEFAULT";

/// As what two values are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Exact,
    Double,
    Text(TextRules),
    Date,
    Time,
    /// An ENUM in ORDER BY.
    Member,
}

impl Comparison {
    /// How the values of one type compare.
    pub(crate) fn within(ty: Type) -> Self {
        Self::between(&[ty]).unwrap_or_else(|| Comparison::Text(TextRules::for_type(ty)))
    }

    pub(crate) fn for_order(ty: Type) -> Self {
        if ty.has(flag::ENUM) { Comparison::Member } else { Self::within(ty) }
    }

    /// `None` if the types are strings, so that a collation must be chosen.
    pub(crate) fn between(types: &[Type]) -> Option<Self> {
        let any = |test: fn(Class) -> bool| types.iter().any(|ty| test(ty.class()));
        if any(Class::is_number) {
            let is_exact = types.iter().all(|ty| ty.numeric().class().is_exact());
            Some(if is_exact { Comparison::Exact } else { Comparison::Double })
        } else if any(|class| class == Class::Date) {
            Some(Comparison::Date)
        } else {
            any(|class| class == Class::Time).then_some(Comparison::Time)
        }
    }

    /// Returns the key of a value of the type `ty`.
    pub(crate) fn key(self, value: Value, ty: Type) -> SqlResult<Key> {
        let of_micros = |micros: Option<i64>, kind: &str| match micros {
            Some(micros) => Decimal::whole(micros.into()).key(),
            None => {
                let text = value.text().unwrap_or_default();
                Err(SqlError::new(1525, format!("Incorrect {kind} value: '{text:.128}'")))
            }
        };
        Ok(Some(match self {
            _ if value.is_null() => return Ok(None),
            Comparison::Text(rules) => rules.key(&rules.operand(value, ty)?)?,
            Comparison::Date if ty.class() == Class::Time => {
                return Err(SqlError::unsupported("comparing a TIME with a date"));
            }
            Comparison::Date => {
                of_micros(temporal::date_time(&value).map(temporal::to_micros), "DATETIME")?
            }
            Comparison::Time => of_micros(temporal::time(&value), "TIME")?,
            Comparison::Exact => value.into_number(ty).to_decimal()?.key()?,
            Comparison::Double => {
                // The addition turns -0 into 0.
                let number = value.into_number(ty).to_double() + 0.0;
                let flipped = if number < 0.0 { u64::MAX } else { 1 << 63 };
                (number.to_bits() ^ flipped).to_be_bytes().into()
            }
            Comparison::Member => {
                let text = value.text().unwrap_or_default();
                let position = ENUM_MEMBERS.split(',').take_while(|member| *member != text).count();
                [&[position as u8], text.as_bytes()].concat()
            }
        }))
    }
}
