//! Parses the text of a condition, with sqlparser.

use std::thread;

use sqlparser::ast::{BinaryOperator, Expr, InTarget, UnaryOperator, Value};
use sqlparser::dialect::MySqlDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::compare::Literal;
use super::expression::{Node, Operand, Operator};
use super::parse_operand::{arithmetic_of, parse_operand};

/// Longer conditions are rejected, because parsing them could overflow the stack.
const MAX_TEXT_BYTES: usize = 16 << 10;
const MAX_DEPTH: usize = 64;
/// The stack size of the parser's thread. [`MAX_DEPTH`] does not limit a chain such as `1+1+1`, and
/// formatting such a chain for an error takes one stack frame per operator.
const STACK_BYTES: usize = 256 << 20;

pub(super) fn parse(text: &str) -> Result<Node, String> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(format!("it is longer than {MAX_TEXT_BYTES} bytes"));
    }
    thread::scope(|scope| {
        let parser =
            thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || parse_text(text));
        let parser = parser.map_err(|error| format!("cannot start a thread for it: {error}"))?;
        parser.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn parse_text(text: &str) -> Result<Node, String> {
    let dialect = MySqlDialect {};
    let parser = Parser::new(&dialect).with_recursion_limit(MAX_DEPTH).try_with_sql(text);
    let mut parser = parser.map_err(|e| e.to_string())?;
    let expr = parser.parse_expr().map_err(|e| e.to_string())?;
    match parser.peek_token().token {
        Token::EOF => parse_node(&expr, 0),
        rest => Err(format!("{rest} is not expected after the condition")),
    }
}

fn parse_node(expr: &Expr, depth: usize) -> Result<Node, String> {
    if depth > MAX_DEPTH {
        return Err("it is nested too deeply".to_owned());
    }
    let parse_inner = |expr: &Expr| parse_node(expr, depth + 1);
    let negate = |negated: bool, node: Node| if negated { Node::Not(Box::new(node)) } else { node };
    Ok(match expr {
        Expr::Nested(inner) => parse_inner(inner)?,
        Expr::BinaryOp { op: op @ (BinaryOperator::And | BinaryOperator::Or), .. } => {
            let nodes =
                chain_operands(expr, op).into_iter().map(parse_inner).collect::<Result<_, _>>()?;
            if *op == BinaryOperator::And { Node::All(nodes) } else { Node::Any(nodes) }
        }
        Expr::BinaryOp { left, op, right } if arithmetic_of(op).is_none() => {
            Node::Compare(parse_operator(op)?, parse_operand(left)?, parse_operand(right)?)
        }
        Expr::UnaryOp { op: UnaryOperator::Not | UnaryOperator::BangNot, expr } => {
            Node::Not(Box::new(parse_inner(expr)?))
        }
        Expr::In { expr, target: InTarget::List(list), negated, global: false } => {
            let list = list.iter().map(parse_operand).collect::<Result<_, _>>()?;
            negate(*negated, Node::In(parse_operand(expr)?, list))
        }
        Expr::Between { expr, negated, low, high } => {
            let low =
                Node::Compare(Operator::GreaterEqual, parse_operand(expr)?, parse_operand(low)?);
            let high =
                Node::Compare(Operator::LessEqual, parse_operand(expr)?, parse_operand(high)?);
            negate(*negated, Node::All(vec![low, high]))
        }
        Expr::Like { negated, any: false, expr, pattern, escape_char: None } => {
            match parse_operand(pattern)? {
                Operand::Literal(Literal::Text(pattern)) => {
                    negate(*negated, Node::Like(parse_like_operand(expr)?, pattern))
                }
                _ => return Err(format!("LIKE needs a text, not {pattern}")),
            }
        }
        Expr::IsNull(expr) => Node::IsNull(parse_operand(expr)?),
        Expr::IsNotNull(expr) => Node::Not(Box::new(Node::IsNull(parse_operand(expr)?))),
        Expr::IsTrue(expr) => Node::IsTrue(Box::new(parse_inner(expr)?)),
        Expr::IsFalse(expr) => {
            let negated = Node::Not(Box::new(parse_inner(expr)?));
            Node::IsTrue(Box::new(negated))
        }
        Expr::Value(value) => match &value.value {
            Value::Boolean(truth) => Node::Constant(Some(*truth)),
            Value::Null => Node::Constant(None),
            _ => Node::IsNonZero(parse_operand(expr)?),
        },
        Expr::Identifier(_)
        | Expr::CompoundIdentifier(_)
        | Expr::BinaryOp { .. }
        | Expr::UnaryOp { .. }
        | Expr::Function(_) => Node::IsNonZero(parse_operand(expr)?),
        other => return Err(format!("{other} is not supported here")),
    })
}

/// Refuses a calculation, because a third has no text.
fn parse_like_operand(expr: &Expr) -> Result<Operand, String> {
    match parse_operand(expr)? {
        Operand::Calculation(..) | Operand::Round(..) => {
            Err(format!("LIKE needs a text, not {expr}"))
        }
        operand => Ok(operand),
    }
}

/// Returns the operands of a chain such as `a AND b AND c`. Works without recursion, because chains
/// may be long.
fn chain_operands<'a>(expr: &'a Expr, chain_operator: &BinaryOperator) -> Vec<&'a Expr> {
    let mut operands = Vec::new();
    let mut rest = expr;
    while let Expr::BinaryOp { left, op, right } = rest
        && op == chain_operator
    {
        operands.push(&**right);
        rest = left;
    }
    operands.push(rest);
    operands.reverse();
    operands
}

fn parse_operator(op: &BinaryOperator) -> Result<Operator, String> {
    Ok(match op {
        BinaryOperator::Eq => Operator::Equal,
        BinaryOperator::NotEq => Operator::NotEqual,
        BinaryOperator::Lt => Operator::Less,
        BinaryOperator::LtEq => Operator::LessEqual,
        BinaryOperator::Gt => Operator::Greater,
        BinaryOperator::GtEq => Operator::GreaterEqual,
        BinaryOperator::Spaceship => Operator::NullSafeEqual,
        other => return Err(format!("the operator {other} is not supported here")),
    })
}
