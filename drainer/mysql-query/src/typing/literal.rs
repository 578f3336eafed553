//! Converts between literals and constants.

use crate::result::{Type, Value, collation, flag, tp};
use crate::term::Term;
use crate::tree::{CastType, Expr, Literal};

/// `connection` is the id of `collation_connection`.
pub(super) fn constant(literal: &Literal, connection: u16) -> Term {
    let binary = |bytes: &[u8]| Type::string(bytes.len() as u32, collation::BINARY);
    let term = match literal {
        Literal::Null => return Term::constant(Value::Null, Type::NULL),
        Literal::Bool(truth) => Term::constant(*truth, Type::BOOLEAN),
        Literal::Integer(number) => {
            let digits = number.unsigned_abs().to_string().len() as u32;
            match i64::try_from(*number) {
                Ok(signed) => Term::constant(signed, Type::integer(digits + 1)),
                Err(_) => {
                    Term::constant(*number as u64, Type::integer(digits).with(flag::UNSIGNED))
                }
            }
        }
        Literal::Decimal(text) => decimal(text),
        Literal::Float(number) => {
            let length = format!("{number:e}").len() as u32;
            Term::constant(Value::Double(*number), Type { length, ..Type::DOUBLE })
        }
        Literal::Text(text) if connection == collation::BINARY => {
            Term::constant(text.as_bytes().to_vec(), binary(text.as_bytes()))
        }
        Literal::Text(text) => {
            Term::constant(text, Type::string(text.chars().count() as u32, connection))
        }
        Literal::Bytes(bytes) => Term::constant(bytes.clone(), binary(bytes)),
        Literal::Hex(bytes) => {
            Term::constant(bytes.clone(), binary(bytes).with(flag::UNSIGNED).with_decimals(0))
        }
    };
    term.never_null()
}

fn decimal(text: &str) -> Term {
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let ty = Type::decimal(whole.len() as u32, fraction.len().try_into().unwrap_or(u8::MAX));
    let written = Value::Decimal(text.to_owned());
    Term::constant(written.clone().convert(ty).unwrap_or(written), ty)
}

/// Returns an expression with this value, and the class of `ty`.
pub(super) fn expression(value: Value, ty: Type) -> Expr {
    let cast = |literal, to| Expr::Cast { expr: Box::new(Expr::Literal(literal)), to };
    let decimals = ty.decimals.into();
    match value {
        Value::Null => Expr::Literal(Literal::Null),
        // A bare integer in ORDER BY or GROUP BY would be a position.
        Value::Int(number) => cast(Literal::Integer(number.into()), CastType::Signed),
        Value::UInt(number) => cast(Literal::Integer(number.into()), CastType::Unsigned),
        Value::Decimal(text) if !text.contains('.') => {
            cast(Literal::Decimal(text), CastType::Decimal { precision: 65, scale: 0 })
        }
        Value::Decimal(text) => Expr::Literal(Literal::Decimal(text)),
        Value::Double(number) => Expr::Literal(Literal::Float(number)),
        Value::Bytes(bytes) => Expr::Literal(Literal::Bytes(bytes)),
        Value::Text(text) => match ty.code {
            tp::DATE => cast(Literal::Text(text), CastType::Date),
            tp::DURATION => cast(Literal::Text(text), CastType::Time { decimals }),
            tp::DATETIME => cast(Literal::Text(text), CastType::DateTime { decimals }),
            _ => Expr::Literal(Literal::Text(text)),
        },
    }
}
