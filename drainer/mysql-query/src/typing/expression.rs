//! Resolves the names in a parsed expression and derives its type, which yields a `Term`.

use super::binder::Binder;
use super::literal;
use super::scope::Clause;
use super::select::{at_position, sorting};
use crate::error::{SqlError, SqlResult};
use crate::functions::aggregates::{self, Accumulator};
use crate::functions::call::Call;
use crate::functions::{self, cast, choice, numbers, predicates, subqueries};
use crate::plan::{Aggregation, SortKey};
use crate::result::{Constant, Type, Value};
use crate::term::{Coercibility, Term, cursors_of};
use crate::tree::{Aggregate, BinaryOp, Expr, Literal, Query, UnaryOp, Variable, When};

/// The number of [`SqlError::unsupported`].
const UNSUPPORTED: u16 = 1235;

impl Binder<'_> {
    /// What we cannot evaluate becomes a term without a type, and is noted in `lack`.
    pub(super) fn term(&mut self, expr: &Expr) -> SqlResult<Term> {
        match self.known_term(expr) {
            Err(error) if error.code == UNSUPPORTED => {
                self.lack.get_or_insert_with(|| error.clone());
                self.kept(Term::unknown(error))
            }
            term => self.kept(term?),
        }
    }

    fn terms<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> SqlResult<Vec<Term>> {
        let mut terms = Vec::new();
        for expr in exprs {
            terms.push(self.term(expr)?);
        }
        Ok(terms)
    }

    fn apply(
        &mut self,
        name: &str,
        operands: &[&Expr],
        bind: impl FnOnce(Call<'_>) -> SqlResult<Term>,
    ) -> SqlResult<Term> {
        let args = self.terms(operands.iter().copied())?;
        bind(self.call(name, &args))
    }

    fn known_term(&mut self, expr: &Expr) -> SqlResult<Term> {
        match expr {
            Expr::Literal(value) => Ok(literal::constant(value, self.collation)),
            Expr::Unit(unit) => Ok(Term::constant(*unit, Type::string(0, self.collation))),
            Expr::Column { table, name } => self.field(table.as_ref(), name).map(|it| it.term),
            Expr::Variable(variable) => self.variable(variable),
            Expr::Unary { op, expr } => self.apply("an operator", &[expr], |call| match op {
                UnaryOp::Not => Ok(predicates::not(call.args)),
                UnaryOp::Minus => numbers::negate(call),
                UnaryOp::BitNot => numbers::bitwise(call, |bits, _| !bits),
            }),
            Expr::Binary { left, op, right } => self.binary(left, *op, right),
            Expr::And(operands) => Ok(predicates::and(&self.terms(operands)?)),
            Expr::Or(operands) => Ok(predicates::or(&self.terms(operands)?)),
            Expr::Is { expr, value } => Ok(predicates::is(&[self.term(expr)?], *value)),
            Expr::Between { expr, low, high } => {
                self.apply("between", &[expr, low, high], predicates::between)
            }
            Expr::InList { expr, list } => self.in_list(expr, list),
            Expr::InQuery { expr, query } => self.in_query(expr, query),
            Expr::Like { expr, pattern, escape } => {
                self.apply("like", &[expr, pattern], |call| functions::like(call, *escape))
            }
            Expr::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())
            }
            Expr::Cast { expr, to } => self.apply("cast", &[expr], |call| cast::cast(call, to)),
            Expr::Collate { expr, collation } => {
                self.apply("collate", &[expr], |call| cast::collate(call, collation))
            }
            Expr::Call { name, args } => self.apply(name, &Vec::from_iter(args), functions::bind),
            Expr::Aggregate(aggregate) => self.aggregate(aggregate),
            Expr::Row(_) => Err(predicates::wrong_width(1)),
            Expr::Subquery(query) => {
                let id = self.query(query)?.block;
                subqueries::scalar(id, &self.plan.blocks[id])
            }
            Expr::Exists(query) => {
                let id = self.query(query)?.block;
                Ok(subqueries::exists(id, &self.plan.blocks[id]))
            }
        }
    }

    fn variable(&self, variable: &Variable) -> SqlResult<Term> {
        let Constant { value, ty } = (self.context.variable)(variable)?;
        Ok(Term::constant(value, ty).coercible(match variable {
            Variable::User(_) => Coercibility::Column,
            Variable::System { .. } => Coercibility::System,
        }))
    }

    /// An operand of a comparison, which may have several values.
    fn row(&mut self, expr: &Expr) -> SqlResult<Vec<Term>> {
        match expr {
            Expr::Row(values) => self.terms(values),
            Expr::Subquery(query) => {
                let id = self.query(query)?.block;
                Ok(subqueries::row(id, &self.plan.blocks[id]))
            }
            single => self.terms([single]),
        }
    }

    fn binary(&mut self, left: &Expr, op: BinaryOp, right: &Expr) -> SqlResult<Term> {
        use BinaryOp::*;
        if matches!(op, Eq | NullSafeEq | NotEq | Lt | LtEq | Gt | GtEq) {
            let (left, right) = (self.row(left)?, self.row(right)?);
            return predicates::compare(self.call(op.sql(), &left), op, &right);
        }
        self.apply(op.sql(), &[left, right], |call| match op {
            BitAnd => numbers::bitwise(call, |a, b| a & b),
            BitOr => numbers::bitwise(call, |a, b| a | b),
            BitXor => numbers::bitwise(call, |a, b| a ^ b),
            ShiftLeft => numbers::bitwise(call, |a, b| if b < 64 { a << b } else { 0 }),
            ShiftRight => numbers::bitwise(call, |a, b| if b < 64 { a >> b } else { 0 }),
            Xor => Ok(predicates::xor(call.args)),
            Regexp => functions::regexp(call),
            _ => numbers::arithmetic(call, op),
        })
    }

    fn in_list(&mut self, expr: &Expr, list: &[Expr]) -> SqlResult<Term> {
        let row = self.row(expr)?;
        let list = list.iter().map(|member| self.row(member)).collect::<SqlResult<Vec<_>>>()?;
        predicates::in_list(self.call("in", &row), &list, &self.budget)
    }

    fn in_query(&mut self, expr: &Expr, query: &Query) -> SqlResult<Term> {
        let row = self.row(expr)?;
        let id = self.query(query)?.block;
        subqueries::contains(self.call("in", &row), id, &self.plan.blocks[id])
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        branches: &[When],
        otherwise: Option<&Expr>,
    ) -> SqlResult<Term> {
        let operand = self.terms(operand)?;
        let mut args = Vec::new();
        for When { condition, result } in branches {
            let mut condition = self.term(condition)?;
            if !operand.is_empty() {
                let call = self.call("case", &operand);
                condition = self.kept(predicates::compare(call, BinaryOp::Eq, &[condition])?)?;
            }
            args.extend([condition, self.term(result)?]);
        }
        args.push(match otherwise {
            Some(otherwise) => self.term(otherwise)?,
            None => Term::constant(Value::Null, Type::NULL),
        });
        choice::case(self.call("case", &args))
    }

    fn aggregate(&mut self, aggregate: &Aggregate) -> SqlResult<Term> {
        let was_in_aggregate = std::mem::replace(&mut self.scope.is_in_aggregate, true);
        let args = self.terms(&aggregate.args)?;
        let mut order_by = Vec::new();
        for order in &aggregate.order_by {
            let term = match order.expr {
                Expr::Literal(Literal::Integer(position @ 0..)) => {
                    at_position(&args, position, Clause::OrderBy)?.clone()
                }
                _ => self.term(&order.expr)?,
            };
            order_by.push(sorting(term, order));
        }
        self.scope.is_in_aggregate = was_in_aggregate;
        let cursors = cursors_of(&args);
        if !cursors.is_empty() && cursors.is_subset(&self.scope.outer) {
            return Err(SqlError::unsupported("an aggregate of an outer query's columns"));
        }
        let is_too_early = matches!(self.scope.clause, Clause::On | Clause::Where);
        if is_too_early || was_in_aggregate || cursors.contains(&self.scope.totals) {
            return Err(SqlError::new(1111, "Invalid use of group function"));
        }
        let separator = aggregate.separator.as_deref().unwrap_or(",");
        let Accumulator { ty, input, reduce } =
            aggregates::bind(self.call(aggregate.name, &args), separator, &self.budget)?;
        let distinct = args.iter().filter(|_| aggregate.distinct).map(SortKey::new).collect();
        let total = Term::column(self.scope.totals, self.scope.aggregates.len(), ty);
        let total = total.coercible(input.coercibility);
        self.scope.aggregates.push(Aggregation { input, distinct, order_by, reduce });
        Ok(total)
    }
}
