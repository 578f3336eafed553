//! Parses one side of a comparison: a column, a literal or an arithmetic expression.

use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    UnaryOperator, Value,
};

use super::compare::Literal;
use super::expression::{Arithmetic, ColumnReference, Image, Operand};
use super::fraction::{Fraction, MAX_DIGITS};

/// The most operations in one operand. This bounds its depth, and the size of its numbers.
const MAX_OPERATIONS: usize = 64;
/// The most digits that ROUND keeps after the point, or clears before it.
const MAX_DECIMALS: i32 = 30;

pub(super) fn parse_operand(expr: &Expr) -> Result<Operand, String> {
    OperandParser::default().operand(expr)
}

pub(super) fn arithmetic_of(operator: &BinaryOperator) -> Option<Arithmetic> {
    Some(match operator {
        BinaryOperator::Plus => Arithmetic::Add,
        BinaryOperator::Minus => Arithmetic::Subtract,
        BinaryOperator::Multiply => Arithmetic::Multiply,
        BinaryOperator::Divide => Arithmetic::Divide,
        BinaryOperator::MyIntegerDivide => Arithmetic::DivideWhole,
        BinaryOperator::Modulo => Arithmetic::Remainder,
        _ => return None,
    })
}

#[derive(Default)]
struct OperandParser {
    operations: usize,
}

impl OperandParser {
    fn operand(&mut self, expr: &Expr) -> Result<Operand, String> {
        let unsupported = || format!("{expr} is neither a column nor a literal");
        match expr {
            Expr::Nested(inner) => self.operand(inner),
            Expr::Identifier(name) => Ok(column(Image::Any, name)),
            Expr::CompoundIdentifier(parts) => column_of_image(parts)
                .ok_or_else(|| format!("{expr}: only old. and new. may stand before a column")),
            Expr::Value(value) => literal(&value.value).map(Operand::Literal),
            Expr::UnaryOp { op: UnaryOperator::Plus, expr } => self.signed(Arithmetic::Add, expr),
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => {
                self.signed(Arithmetic::Subtract, expr)
            }
            Expr::BinaryOp { left, op, right } => {
                let operator = arithmetic_of(op).ok_or_else(unsupported)?;
                self.count_operation()?;
                Ok(Operand::Calculation(operator, self.number(left)?, self.number(right)?))
            }
            Expr::Function(function) => self.round(function),
            _ => Err(unsupported()),
        }
    }

    fn count_operation(&mut self) -> Result<(), String> {
        self.operations += 1;
        if self.operations > MAX_OPERATIONS {
            return Err(format!("a calculation has more than {MAX_OPERATIONS} operations"));
        }
        Ok(())
    }

    fn number(&mut self, expr: &Expr) -> Result<Box<Operand>, String> {
        require_number(self.operand(expr)?, expr)
    }

    /// A number with a sign stays a literal.
    fn signed(&mut self, sign: Arithmetic, expr: &Expr) -> Result<Operand, String> {
        let number = |text: &str| Operand::Literal(Literal::Number(text.to_owned()));
        let operand = self.operand(expr)?;
        let Operand::Literal(Literal::Number(text)) = &operand else {
            self.count_operation()?;
            let zero = Box::new(number("0"));
            return Ok(Operand::Calculation(sign, zero, require_number(operand, expr)?));
        };
        Ok(match (sign, text.strip_prefix('-')) {
            (Arithmetic::Add, _) => operand,
            (_, Some(positive)) => number(positive),
            (_, None) => number(&format!("-{text}")),
        })
    }

    fn round(&mut self, function: &Function) -> Result<Operand, String> {
        self.count_operation()?;
        match arguments_of_round(function).as_deref() {
            Some([number]) => Ok(Operand::Round(self.number(number)?, 0)),
            Some([number, digits]) => Ok(Operand::Round(self.number(number)?, decimals(digits)?)),
            _ => Err(format!("{function}: the only function is ROUND(NUMBER [, DIGITS])")),
        }
    }
}

/// Checks an operand of a calculation. A column is checked when the condition is bound.
fn require_number(mut operand: Operand, expr: &Expr) -> Result<Box<Operand>, String> {
    match &mut operand {
        Operand::Column(reference) => reference.must_be_number = true,
        Operand::Literal(Literal::Text(_) | Literal::Bytes(_)) => {
            return Err(format!("a calculation needs a number, not {expr}"));
        }
        Operand::Literal(Literal::Number(text)) if Fraction::parse(text).is_none() => {
            return Err(format!("{expr} has more than {MAX_DIGITS} digits"));
        }
        _ => {}
    }
    Ok(Box::new(operand))
}

/// Returns `None` for another function, and for a call with clauses such as DISTINCT or OVER.
fn arguments_of_round(function: &Function) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(list) = &function.args else { return None };
    let mut arguments = Vec::new();
    for argument in &list.args {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument else { return None };
        arguments.push(expr);
    }
    let texts: Vec<String> = arguments.iter().map(ToString::to_string).collect();
    let plain_call = format!("ROUND({})", texts.join(", "));
    function.to_string().eq_ignore_ascii_case(&plain_call).then_some(arguments)
}

fn decimals(expr: &Expr) -> Result<i32, String> {
    match expr.to_string().parse() {
        Ok(digits) if (-MAX_DECIMALS..=MAX_DECIMALS).contains(&digits) => Ok(digits),
        _ => Err(format!("ROUND takes -{MAX_DECIMALS} to {MAX_DECIMALS} digits, not {expr}")),
    }
}

fn literal(value: &Value) -> Result<Literal, String> {
    Ok(match value {
        Value::Number(number, _) => Literal::Number(number.clone()),
        Value::SingleQuotedString(text) | Value::DoubleQuotedString(text) => {
            Literal::Text(text.clone())
        }
        Value::HexStringLiteral(digits) => Literal::Bytes(parse_hex(digits)?),
        Value::Boolean(truth) => Literal::Number(u8::from(*truth).to_string()),
        Value::Null => Literal::Null,
        _ => return Err(format!("{value} is neither a column nor a literal")),
    })
}

fn column_of_image(parts: &[Ident]) -> Option<Operand> {
    match parts {
        [image, name] if image.value.eq_ignore_ascii_case("old") => Some(column(Image::Old, name)),
        [image, name] if image.value.eq_ignore_ascii_case("new") => Some(column(Image::New, name)),
        _ => None,
    }
}

fn column(image: Image, name: &Ident) -> Operand {
    Operand::Column(ColumnReference {
        image,
        name: name.value.clone(),
        index: usize::MAX,
        must_be_number: false,
    })
}

fn parse_hex(digits: &str) -> Result<Vec<u8>, String> {
    let error = || format!("0x{digits} does not have two digits for each byte");
    let nibble = |c: u8| char::from(c).to_digit(16).map(|d| d as u8).ok_or_else(error);
    let pairs = digits.as_bytes().chunks(2).map(|pair| match pair {
        [high, low] => Ok(nibble(*high)? << 4 | nibble(*low)?),
        _ => Err(error()),
    });
    pairs.collect()
}
