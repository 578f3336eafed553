//! The parsed form of a condition.

use super::compare::Literal;

/// Which row image a column reference reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Image {
    Old,
    New,
    /// A column without `old.` or `new.`. The condition matches if it is true for either image.
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
    /// `<=>`: NULL equals NULL.
    NullSafeEqual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    /// `DIV`.
    DivideWhole,
    Remainder,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct ColumnReference {
    pub(super) image: Image,
    pub(super) name: String,
    /// The index of the column. Not known before the condition is bound to a table.
    pub(super) index: usize,
    /// Whether the condition calculates with the column.
    pub(super) must_be_number: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Operand {
    Column(ColumnReference),
    Literal(Literal),
    Calculation(Arithmetic, Box<Operand>, Box<Operand>),
    /// `ROUND`, with the number of digits after the point.
    Round(Box<Operand>, i32),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Node {
    All(Vec<Node>),
    Any(Vec<Node>),
    Not(Box<Node>),
    /// `IS TRUE`: false if the inner condition is unknown.
    IsTrue(Box<Node>),
    Compare(Operator, Operand, Operand),
    In(Operand, Vec<Operand>),
    Like(Operand, String),
    IsNull(Operand),
    Constant(Option<bool>),
    /// An operand without a comparison: true if it is not zero.
    IsNonZero(Operand),
}
