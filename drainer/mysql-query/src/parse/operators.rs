//! Converts sqlparser's expressions, which consist of operators and CASE.

use sqlparser::ast;

use super::calls::call;
use super::dialect::{Infix, Level, tokens_of};
use super::reader::{Reader, not_mysql};
use crate::charset::Collation;
use crate::error::{SqlError, SqlResult};
use crate::tree::{BinaryOp, CastType, Expr, UnaryOp, When};

fn not_if(negated: bool, expr: Expr) -> Expr {
    if negated { Expr::Unary { op: UnaryOp::Not, expr: Box::new(expr) } } else { expr }
}

impl Reader<'_> {
    pub(super) fn expr(&mut self) -> SqlResult<Expr> {
        self.expr_above(Level::None)
    }

    /// Reads an expression whose operators bind more tightly than `level`.
    pub(super) fn expr_above(&mut self, level: Level) -> SqlResult<Expr> {
        let expr = self.by_library(|parser| parser.parse_subexpr(level as u8))?;
        self.convert(&expr)
    }

    pub(super) fn convert(&mut self, expr: &ast::Expr) -> SqlResult<Expr> {
        self.nested(|reader| reader.convert_node(expr))
    }

    pub(super) fn convert_optional(&mut self, expr: Option<&ast::Expr>) -> SqlResult<Option<Expr>> {
        expr.map(|expr| self.convert(expr)).transpose()
    }

    fn boxed(&mut self, expr: &ast::Expr) -> SqlResult<Box<Expr>> {
        self.convert(expr).map(Box::new)
    }

    fn convert_node(&mut self, node: &ast::Expr) -> SqlResult<Expr> {
        use ast::Expr as Ast;
        Ok(match node {
            Ast::Value(_) => self.reread(node, Self::operand)?,
            Ast::Prefixed { prefix, value } => self.convert_unary(&prefix.value, value)?,
            Ast::BinaryOp { left, op, right } => {
                self.convert_infix(left, self.infix(op)?, right)?
            }
            Ast::IsNull(expr) | Ast::IsUnknown(expr) => self.convert_is(expr, None)?,
            Ast::IsTrue(expr) => self.convert_is(expr, Some(true))?,
            Ast::IsFalse(expr) => self.convert_is(expr, Some(false))?,
            Ast::IsNotNull(expr) | Ast::IsNotUnknown(expr) => {
                not_if(true, self.convert_is(expr, None)?)
            }
            Ast::IsNotTrue(expr) => not_if(true, self.convert_is(expr, Some(true))?),
            Ast::IsNotFalse(expr) => not_if(true, self.convert_is(expr, Some(false))?),
            Ast::Between { expr, negated, low, high } => {
                let (expr, low, high) = (self.boxed(expr)?, self.boxed(low)?, self.boxed(high)?);
                not_if(*negated, Expr::Between { expr, low, high })
            }
            Ast::Like { negated, any: false, expr, pattern, escape_char } => {
                let (expr, pattern) = (self.boxed(expr)?, self.boxed(pattern)?);
                let escape = self.convert_escape(escape_char.as_deref())?;
                not_if(*negated, Expr::Like { expr, pattern, escape })
            }
            Ast::RLike { negated, expr, pattern, regexp: _ } => {
                not_if(*negated, self.convert_infix(expr, Infix::Plain(BinaryOp::Regexp), pattern)?)
            }
            Ast::Collate { expr, collation } => {
                Expr::Collate { expr: self.boxed(expr)?, collation: convert_collation(collation)? }
            }
            Ast::Case { case_token: _, end_token: _, operand, conditions, else_result } => {
                let operand = self.convert_optional(operand.as_deref())?.map(Box::new);
                let branches = conditions.iter().map(|ast::CaseWhen { condition, result }| {
                    Ok(When { condition: self.convert(condition)?, result: self.convert(result)? })
                });
                let branches = branches.collect::<SqlResult<_>>()?;
                let otherwise = self.convert_optional(else_result.as_deref())?.map(Box::new);
                Expr::Case { operand, branches, otherwise }
            }
            _ => return Err(not_mysql("expression")),
        })
    }

    fn convert_is(&mut self, expr: &ast::Expr, value: Option<bool>) -> SqlResult<Expr> {
        Ok(Expr::Is { expr: self.boxed(expr)?, value })
    }

    fn convert_unary(&mut self, op: &str, expr: &ast::Expr) -> SqlResult<Expr> {
        let expr = self.boxed(expr)?;
        Ok(match op {
            "+" => *expr,
            "-" => Expr::Unary { op: UnaryOp::Minus, expr },
            "~" => Expr::Unary { op: UnaryOp::BitNot, expr },
            "!" | "not" => Expr::Unary { op: UnaryOp::Not, expr },
            "binary" => Expr::Cast { expr, to: CastType::Binary { length: None } },
            _ => return Err(not_mysql("operator")),
        })
    }

    fn convert_escape(&mut self, escape: Option<&ast::Expr>) -> SqlResult<Option<char>> {
        let Some(escape) = escape else {
            return Ok((!self.tokens.mode.no_backslash_escapes).then_some('\\'));
        };
        let text = self.reread(escape, Self::string)?;
        if text.chars().count() > 1 {
            return Err(SqlError::new(1210, "Incorrect arguments to ESCAPE"));
        }
        Ok(text.chars().next())
    }

    fn infix(&self, op: &ast::BinaryOperator) -> SqlResult<Infix> {
        let (infix, _) =
            self.dialect.infix(&op.to_string()).ok_or_else(|| not_mysql("operator"))?;
        Ok(infix)
    }

    fn convert_infix(&mut self, left: &ast::Expr, op: Infix, right: &ast::Expr) -> SqlResult<Expr> {
        use ast::Expr::Named as Interval;
        Ok(match (left, op, right) {
            (_, Infix::And, _) => Expr::And(self.convert_chain(left, op, right)?),
            (_, Infix::Or, _) => Expr::Or(self.convert_chain(left, op, right)?),
            (_, Infix::Concat, _) => call("concat", self.convert_chain(left, op, right)?),
            (_, Infix::In { negated }, _) => {
                let expr = self.boxed(left)?;
                not_if(negated, self.reread(right, |reader| reader.behind_in(expr))?)
            }
            (_, Infix::Arrow { unquotes }, _) => {
                let value = call("json_extract", vec![self.convert(left)?, self.convert(right)?]);
                if unquotes { call("json_unquote", vec![value]) } else { value }
            }
            (
                date,
                Infix::Plain(op @ (BinaryOp::Add | BinaryOp::Subtract)),
                Interval { expr, name },
            )
            | (Interval { expr, name }, Infix::Plain(op @ BinaryOp::Add), date) => {
                let unit = self.unit_at(tokens_of(name.span).start)?;
                let args = vec![self.convert(date)?, self.convert(expr)?, unit];
                call(if op == BinaryOp::Add { "date_add" } else { "date_sub" }, args)
            }
            (_, Infix::Plain(op), _) => {
                Expr::Binary { left: self.boxed(left)?, op, right: self.boxed(right)? }
            }
        })
    }

    /// Returns the operands of `a op b op c ...`, without recursion.
    fn convert_chain(
        &mut self,
        mut first: &ast::Expr,
        chain: Infix,
        last: &ast::Expr,
    ) -> SqlResult<Vec<Expr>> {
        let mut operands = vec![last];
        while let ast::Expr::BinaryOp { left, op, right } = first
            && self.infix(op)? == chain
        {
            operands.push(right);
            first = left;
        }
        operands.push(first);
        operands.into_iter().rev().map(|operand| self.convert(operand)).collect()
    }
}

fn convert_collation(name: &ast::ObjectName) -> SqlResult<String> {
    let [ast::ObjectNamePart::Identifier(ast::Ident { value: name, .. })] = name.0.as_slice()
    else {
        return Err(not_mysql("COLLATE"));
    };
    let unknown = || SqlError::new(1273, format!("Unknown collation: '{name}'"));
    Ok(Collation::named(name).ok_or_else(unknown)?.name.to_owned())
}
