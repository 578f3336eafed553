//! Evaluates the conditions of `-where` for the images of a row.
//!
//! A condition is an SQL expression with columns, literals, `=` `<>` `<` `<=` `>` `>=` `<=>`, `AND`
//! `OR` `NOT`, `IN (…)`, `BETWEEN`, `LIKE` and `IS NULL`. As in SQL, its result can be true, false
//! or unknown. `docs/reference/conditions.md` has the grammar.
//!
//! - `old.c` is column `c` before the change, and `new.c` is `c` after the change. With a plain
//!   `c`, the condition matches if it is true for either image.
//! - Numbers are compared exactly. `+` `-` `*` `/` `DIV` `%` and `ROUND` are exact, too.
//! - Dates and times are compared chronologically. TIMESTAMP values are in UTC.
//! - Strings are compared byte for byte, unless the column's collation ends in `_ci`.
//!
//! This crate is internal: its items may change in any release.
//!
//! `parse` and `parse_operand` turn the text into the tree that `expression` defines. This file
//! binds the tree to a table's columns, and evaluates it with the rules in `compare` and
//! `arithmetic`.

mod arithmetic;
mod compare;
mod expression;
mod fraction;
mod parse;
mod parse_operand;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::{ChangeKind, Row, Table};

use compare::{compare, like};
use expression::{ColumnReference, Image, Node, Operand, Operator};

/// A condition, not yet bound to a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Condition {
    text: String,
    root: Node,
}

/// Why a condition cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConditionError {
    /// The text is not a supported expression.
    #[error("the condition {text:?} cannot be read: {why}")]
    Syntax {
        /// The text of the condition.
        text: String,
        /// What is wrong.
        why: String,
    },
    /// The condition refers to a column that a table does not have.
    #[error("the condition names column {column}, which table {table} does not have")]
    NoColumn {
        /// The table.
        table: String,
        /// The column.
        column: String,
    },
    /// The condition does arithmetic on a non-numeric column.
    #[error("the condition calculates with column {column} of table {table}, which is no number")]
    NoNumber {
        /// The table.
        table: String,
        /// The column.
        column: String,
    },
}

impl Condition {
    /// Parses an expression.
    ///
    /// # Errors
    /// [`ConditionError::Syntax`].
    pub fn parse(text: &str) -> Result<Self, ConditionError> {
        let syntax_error = |why| ConditionError::Syntax { text: text.to_owned(), why };
        Ok(Condition { text: text.to_owned(), root: parse::parse(text).map_err(syntax_error)? })
    }

    /// The text of the condition.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Resolves the condition's column names against `table`.
    ///
    /// # Errors
    /// [`ConditionError::NoColumn`] and [`ConditionError::NoNumber`].
    pub fn bind(&self, schema: &str, table: &Table) -> Result<BoundCondition, ConditionError> {
        let mut root = self.root.clone();
        let mut first_error = None;
        root.for_each_reference(&mut |reference| {
            if let Err(error) = reference.bind(schema, table) {
                first_error.get_or_insert(error);
            }
        });
        first_error.map_or(Ok(BoundCondition { root }), Err)
    }
}

impl ColumnReference {
    fn bind(&mut self, schema: &str, table: &Table) -> Result<(), ConditionError> {
        let columns = &table.columns;
        let table = format!("{schema}.{}", table.name);
        let column = self.name.clone();
        let Some(index) = columns.iter().position(|c| c.name.is_same_name(&column)) else {
            return Err(ConditionError::NoColumn { table, column });
        };
        if self.must_be_number && !arithmetic::is_numeric(&columns[index].ty) {
            return Err(ConditionError::NoNumber { table, column });
        }
        self.index = index;
        Ok(())
    }
}

/// A condition for the rows of one table.
#[derive(Clone, Debug)]
pub struct BoundCondition {
    root: Node,
}

impl BoundCondition {
    /// Whether the condition is true for a change.
    pub fn matches(&self, table: &Table, change: &ChangeKind) -> bool {
        let (old, new) = match change {
            ChangeKind::Insert(row) => (None, Some(row)),
            ChangeKind::Delete(row) => (Some(row), None),
            ChangeKind::Update { before, after } => (Some(before), Some(after)),
        };
        let images = Images { table, old, new };
        [old, new].into_iter().flatten().any(|row| images.evaluate(&self.root, row) == Some(true))
    }
}

impl Operand {
    fn for_each_reference(&mut self, each: &mut impl FnMut(&mut ColumnReference)) {
        match self {
            Operand::Column(reference) => each(reference),
            Operand::Literal(_) => {}
            Operand::Calculation(_, left, right) => {
                left.for_each_reference(each);
                right.for_each_reference(each);
            }
            Operand::Round(number, _) => number.for_each_reference(each),
        }
    }
}

impl Node {
    fn for_each_reference(&mut self, each: &mut impl FnMut(&mut ColumnReference)) {
        let mut operand = |operand: &mut Operand| operand.for_each_reference(each);
        match self {
            Node::All(nodes) | Node::Any(nodes) => {
                nodes.iter_mut().for_each(|node| node.for_each_reference(each))
            }
            Node::Not(node) | Node::IsTrue(node) => node.for_each_reference(each),
            Node::Compare(_, left, right) => [left, right].into_iter().for_each(operand),
            Node::In(left, list) => std::iter::once(left).chain(list).for_each(operand),
            Node::Like(left, _) | Node::IsNull(left) | Node::IsNonZero(left) => operand(left),
            Node::Constant(_) => {}
        }
    }
}

/// The images of a row for which the condition is evaluated.
struct Images<'a> {
    table: &'a Table,
    old: Option<&'a Row>,
    new: Option<&'a Row>,
}

impl<'a> Images<'a> {
    /// Evaluates an expression. Columns without `old.` or `new.` are read from `row`. Returns
    /// `None` if the result is unknown.
    fn evaluate(&self, node: &'a Node, row: &'a Row) -> Option<bool> {
        match node {
            Node::All(nodes) => combine(nodes.iter().map(|n| self.evaluate(n, row)), false),
            Node::Any(nodes) => combine(nodes.iter().map(|n| self.evaluate(n, row)), true),
            Node::Not(node) => self.evaluate(node, row).map(|truth| !truth),
            Node::IsTrue(node) => Some(self.evaluate(node, row) == Some(true)),
            Node::Compare(operator, left, right) => {
                let left = self.operand(left, row);
                let right = self.operand(right, row);
                operator.compare(&left, &right)
            }
            Node::In(operand, list) => {
                let left = self.operand(operand, row);
                let equal = |right| Operator::Equal.compare(&left, &self.operand(right, row));
                combine(list.iter().map(equal), true)
            }
            Node::Like(operand, pattern) => like(&self.operand(operand, row), pattern),
            Node::IsNull(operand) => Some(self.operand(operand, row).is_null()),
            Node::Constant(truth) => *truth,
            Node::IsNonZero(operand) => self.operand(operand, row).is_non_zero(),
        }
    }

    fn operand(&self, operand: &'a Operand, row: &'a Row) -> compare::Operand<'a> {
        match operand {
            Operand::Column(reference) => self.column(reference, row),
            Operand::Literal(literal) => compare::Operand::Literal(literal),
            Operand::Calculation(operator, left, right) => {
                let left = self.operand(left, row);
                let right = self.operand(right, row);
                arithmetic::calculate(*operator, &left, &right)
            }
            Operand::Round(number, decimals) => {
                arithmetic::round(&self.operand(number, row), *decimals)
            }
        }
    }

    fn column(&self, reference: &ColumnReference, row: &'a Row) -> compare::Operand<'a> {
        let row = match reference.image {
            Image::Old => self.old,
            Image::New => self.new,
            Image::Any => Some(row),
        };
        let value = row.and_then(|row| row.get(reference.index)).and_then(Option::as_ref);
        match (value, self.table.columns.get(reference.index)) {
            (Some(value), Some(column)) => compare::Operand::from_value(value, column),
            _ => compare::Operand::Null,
        }
    }
}

/// Evaluates AND or OR in three-valued logic, where `None` is unknown. `decisive` is the
/// short-circuit value: false for AND, true for OR.
fn combine(results: impl Iterator<Item = Option<bool>>, decisive: bool) -> Option<bool> {
    let mut combined = Some(!decisive);
    for result in results {
        match result {
            Some(result) if result == decisive => return Some(decisive),
            Some(_) => {}
            None => combined = None,
        }
    }
    combined
}

impl Operator {
    /// Compares two operands. Returns `None` if the result is unknown.
    fn compare(self, left: &compare::Operand<'_>, right: &compare::Operand<'_>) -> Option<bool> {
        if self == Operator::NullSafeEqual && (left.is_null() || right.is_null()) {
            return Some(left.is_null() && right.is_null());
        }
        let order = compare(left, right)?;
        Some(match self {
            Operator::Equal | Operator::NullSafeEqual => order.is_eq(),
            Operator::NotEqual => order.is_ne(),
            Operator::Less => order.is_lt(),
            Operator::LessEqual => order.is_le(),
            Operator::Greater => order.is_gt(),
            Operator::GreaterEqual => order.is_ge(),
        })
    }
}

#[cfg(test)]
mod mysql_tests;
#[cfg(test)]
mod tests;
