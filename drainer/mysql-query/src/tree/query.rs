//! Queries and their expressions.

use crate::error::{SqlError, SqlResult};

/// The hidden column that TiDB adds to a table without a clustered key. `*` does not include it.
pub const ROW_ID: &str = "_tidb_rowid";

/// `[WITH ...] body [ORDER BY ...] [LIMIT ...]`.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub with: Vec<Cte>,
    pub body: Body,
    pub order_by: Vec<Order>,
    pub limit: Option<Limit>,
}

impl From<Select> for Query {
    fn from(select: Select) -> Self {
        let body = Body::Select(Box::new(select));
        Query { with: Vec::new(), body, order_by: Vec::new(), limit: None }
    }
}

/// A common table expression. It is never recursive.
#[derive(Clone, Debug, PartialEq)]
pub struct Cte {
    /// Unique in the statement. The parser has resolved the names: see [`TableExpr::Cte`].
    pub id: usize,
    /// Other names for the columns of `query`, or none.
    pub columns: Vec<String>,
    pub query: Query,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    Select(Box<Select>),
    /// A query in parentheses.
    Nested(Box<Query>),
    Union {
        left: Box<Body>,
        all: bool,
        right: Box<Body>,
    },
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Select {
    pub distinct: bool,
    pub items: Vec<Item>,
    /// `None` also for `FROM DUAL`. A comma is an inner join without a condition.
    pub from: Option<TableExpr>,
    /// WHERE.
    pub filter: Option<Expr>,
    pub group_by: Vec<Expr>,
    pub having: Option<Expr>,
}

/// An element of a select list.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// `*` or `table.*`.
    Wildcard(Option<TableName>),
    Expr {
        expr: Expr,
        alias: Option<String>,
        /// What MySQL calls the column if it has no alias: the last part of a column's name, the
        /// value of a string, or else the client's text.
        text: String,
    },
}

/// A table, or its alias where it qualifies a column.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableName {
    pub database: Option<String>,
    pub name: String,
}

impl TableName {
    /// Returns the table's database, given the session's. Fails if neither is known.
    pub fn database_or<'a>(&'a self, current: Option<&'a str>) -> SqlResult<&'a str> {
        self.database.as_deref().or(current).ok_or_else(SqlError::no_database)
    }
}

/// A table expression in FROM. Index hints do not affect results, and are discarded.
#[derive(Clone, Debug, PartialEq)]
pub enum TableExpr {
    /// A real table, never a CTE.
    Table {
        name: TableName,
        alias: Option<String>,
        partitions: Vec<String>,
    },
    /// The [`Cte`] with this id. `alias` is its name if the client gave no other.
    Cte {
        id: usize,
        alias: String,
    },
    Derived {
        query: Box<Query>,
        alias: String,
    },
    Join(Box<Join>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub left: TableExpr,
    pub kind: JoinKind,
    pub right: TableExpr,
    pub condition: JoinCondition,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
}

#[derive(Clone, Debug, PartialEq)]
pub enum JoinCondition {
    None,
    On(Expr),
    Using(Vec<String>),
    Natural,
}

/// An element of ORDER BY. Here and in GROUP BY, an integer is the position of a column.
#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    pub expr: Expr,
    pub descending: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    pub offset: u64,
    pub count: u64,
}

/// An expression. Parentheses have no node. `a NOT IN b`, `NOT LIKE`, `IS NOT` and similar forms
/// are represented as [`UnaryOp::Not`] around the plain form.
#[derive(Clone, Debug, PartialEq)]
pub enum Expr {
    Literal(Literal),
    Column {
        table: Option<TableName>,
        name: String,
    },
    Variable(Variable),
    Unary {
        op: UnaryOp,
        expr: Box<Expr>,
    },
    Binary {
        left: Box<Expr>,
        op: BinaryOp,
        right: Box<Expr>,
    },
    /// Two or more operands. A long chain is flattened, so it adds no depth.
    And(Vec<Expr>),
    Or(Vec<Expr>),
    /// `IS TRUE`, `IS FALSE`, or with `None`, `IS NULL`.
    Is {
        expr: Box<Expr>,
        value: Option<bool>,
    },
    Between {
        expr: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
    },
    InList {
        expr: Box<Expr>,
        list: Vec<Expr>,
    },
    InQuery {
        expr: Box<Expr>,
        query: Box<Query>,
    },
    /// `escape` is `\` unless the client or its `sql_mode` has chosen another, or none.
    Like {
        expr: Box<Expr>,
        pattern: Box<Expr>,
        escape: Option<char>,
    },
    Case {
        operand: Option<Box<Expr>>,
        branches: Vec<When>,
        otherwise: Option<Box<Expr>>,
    },
    /// Also CONVERT, `BINARY a` and `DATE '...'`.
    Cast {
        expr: Box<Expr>,
        to: CastType,
    },
    /// `collation` is in lower case.
    Collate {
        expr: Box<Expr>,
        collation: String,
    },
    /// A scalar function, whose `name` is in lower case and may be unknown.
    ///
    /// Special syntax becomes a plain call: `current_user` and `current_timestamp` without
    /// parentheses; `substring(a, from, for)`; `locate` for POSITION; `json_extract` for `->`;
    /// `concat` for `||`; `date_add(a, n, Unit)` and `date_sub` for each use of INTERVAL;
    /// `extract(Unit, a)`; `timestampdiff(Unit, a, b)` and `timestampadd`; and for
    /// `TRIM(... b FROM a)`, `trim(a, b)`, `ltrim(a, b)` or `rtrim(a, b)`.
    Call {
        name: String,
        args: Vec<Expr>,
    },
    /// A unit of time in upper case, such as `DAY`. Occurs only as an argument of an
    /// [`Expr::Call`].
    Unit(&'static str),
    Aggregate(Box<Aggregate>),
    /// `(a, b)`.
    Row(Vec<Expr>),
    Subquery(Box<Query>),
    Exists(Box<Query>),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Literal {
    Null,
    /// In the range of BIGINT or of BIGINT UNSIGNED.
    Integer(i128),
    /// TRUE or FALSE.
    Bool(bool),
    /// Digits, with an optional decimal point and minus sign.
    Decimal(String),
    /// A number with an exponent. It is finite.
    Float(f64),
    Text(String),
    /// `_binary '...'`, or a string that is not valid in its character set.
    Bytes(Vec<u8>),
    /// `x'41'`, `0x41` or `b'1'`: bytes that are treated as a number in a numeric context.
    Hex(Vec<u8>),
}

/// A variable. Its name is in lower case, without `@`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Variable {
    User(String),
    System { scope: Option<Scope>, name: String },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Global,
    Session,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnaryOp {
    Not,
    Minus,
    BitNot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BinaryOp {
    Eq,
    NullSafeEq,
    NotEq,
    Lt,
    LtEq,
    Gt,
    GtEq,
    Add,
    Subtract,
    Multiply,
    Divide,
    IntegerDivide,
    Modulo,
    BitAnd,
    BitOr,
    BitXor,
    ShiftLeft,
    ShiftRight,
    Xor,
    Regexp,
}

impl BinaryOp {
    /// Returns the operator as MySQL spells it.
    pub fn sql(self) -> &'static str {
        match self {
            Self::Eq => "=",
            Self::NullSafeEq => "<=>",
            Self::NotEq => "<>",
            Self::Lt => "<",
            Self::LtEq => "<=",
            Self::Gt => ">",
            Self::GtEq => ">=",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::IntegerDivide => "DIV",
            Self::Modulo => "%",
            Self::BitAnd => "&",
            Self::BitOr => "|",
            Self::BitXor => "^",
            Self::ShiftLeft => "<<",
            Self::ShiftRight => ">>",
            Self::Xor => "XOR",
            Self::Regexp => "REGEXP",
        }
    }
}

/// `WHEN condition THEN result`.
#[derive(Clone, Debug, PartialEq)]
pub struct When {
    pub condition: Expr,
    pub result: Expr,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CastType {
    Signed,
    Unsigned,
    Decimal {
        precision: u32,
        scale: u32,
    },
    Float,
    Double,
    /// Also `CONVERT(a USING charset)`. `charset` is in lower case, and never `binary`.
    Char {
        length: Option<u32>,
        charset: Option<String>,
        /// `CHAR BINARY` has the `_bin` collation of its character set.
        is_bin: bool,
    },
    Binary {
        length: Option<u32>,
    },
    Date,
    Time {
        decimals: u32,
    },
    DateTime {
        decimals: u32,
    },
    Year,
    Json,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    /// In lower case: one of [`crate::allowlist::AGGREGATES`].
    pub name: &'static str,
    pub distinct: bool,
    /// Empty for `COUNT(*)`.
    pub args: Vec<Expr>,
    /// Only GROUP_CONCAT has an order and a separator.
    pub order_by: Vec<Order>,
    pub separator: Option<String>,
}
