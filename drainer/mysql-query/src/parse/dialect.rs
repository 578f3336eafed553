//! Gives sqlparser MySQL's keywords and precedence.
//!
//! To sqlparser, an *operand* is a leaf: a literal, a name, a call, or anything in parentheses. It
//! is skipped here and parsed when the tree is converted, so sqlparser never backtracks over nested
//! expressions.

use std::any::TypeId;
use std::ops::Range;

use sqlparser::ast;
use sqlparser::dialect::{Dialect, MySqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Word};

use super::limits::MAX_DEPTH;
use super::table_lists::nested_commas;
use super::tokens::{Kind, NOT_IN, Tokens};
use super::words;
use crate::tree::{BinaryOp, Literal};

/// The only words that sqlparser takes for keywords, besides the modifiers of SELECT. So `top` and
/// `sample` are names, and its grammar for writes and other databases is out of reach.
const KEYWORDS: &str = "as asc between by case cross desc else end escape false for force from \
    group having ignore index inner is join key left like limit natural not null offset on order \
    outer partition regexp right rlike select then true union unknown use using when where with";

/// A token that means nothing to sqlparser. Only the dialect can take it.
const OPAQUE: Token = Token::Char('?');

/// How tightly an operator binds, from loose to tight.
#[derive(Clone, Copy)]
pub(super) enum Level {
    None,
    Or,
    Xor,
    And,
    Not,
    Comparison,
    /// IN, LIKE, REGEXP and BETWEEN.
    Predicate,
    BitOr,
    BitAnd,
    Shift,
    Sum,
    Product,
    BitXor,
    Concat,
    Unary,
    Arrow,
}

/// An operator between two operands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Infix {
    And,
    Or,
    In { negated: bool },
    Concat,
    Arrow { unquotes: bool },
    Plain(BinaryOp),
}

#[derive(Debug)]
pub(super) struct MySql {
    pub(super) tokens: Tokens,
}

/// sqlparser's spans carry the indexes of our tokens.
fn span(tokens: Range<usize>) -> Span {
    Span::new(Location::new(1, tokens.start as u64), Location::new(1, tokens.end as u64))
}

pub(super) fn tokens_of(span: Span) -> Range<usize> {
    span.start.column as usize..span.end.column as usize
}

impl MySql {
    pub(super) fn parser(&self) -> Parser<'_> {
        // sqlparser gets these commas as STRAIGHT_JOIN, and the client's STRAIGHT_JOIN as JOIN.
        let commas = nested_commas(&self.tokens);
        let tokens = (0..self.tokens.list.len()).map(|at| {
            let token = if commas.contains(&at) {
                Token::make_keyword("straight_join")
            } else {
                self.token(at)
            };
            TokenWithSpan::new(token, span(at..at + 1))
        });
        Parser::new(self)
            .with_recursion_limit(MAX_DEPTH)
            .with_tokens_with_locations(tokens.collect())
    }

    fn token(&self, at: usize) -> Token {
        let word = |value: &str, quote_style, keyword| {
            Token::Word(Word { value: value.to_owned(), quote_style, keyword })
        };
        let spelling = self.tokens.spelling(at);
        let is_any = |list| self.tokens.is_any(at, list);
        let follows = |list| at > 0 && self.tokens.is_any(at - 1, list);
        match self.tokens.kind(at) {
            Kind::Symbol("(") => Token::LParen,
            Kind::Symbol(")") => Token::RParen,
            Kind::Symbol(",") => Token::Comma,
            Kind::Symbol(".") => Token::Period,
            Kind::Symbol("*") => Token::Mul,
            // sqlparser drops the keyword NULL after REGEXP.
            Kind::Word(_) if follows("regexp rlike") => OPAQUE,
            _ if is_any("straight_join") && !follows("select") && !follows(words::MODIFIERS) => {
                Token::make_keyword("join")
            }
            // BETWEEN needs AND as a keyword.
            Kind::Word(_) if is_any("and collate") => Token::make_keyword(spelling),
            _ if self.infix(spelling).is_some() => Token::CustomBinaryOperator(spelling.to_owned()),
            Kind::Word(_) if is_any(KEYWORDS) || is_any(words::MODIFIERS) => {
                Token::make_keyword(spelling)
            }
            // PRIMARY means nothing in a query, and is no alias.
            Kind::Word(_) if words::is_reserved(spelling) => word(spelling, None, Keyword::PRIMARY),
            Kind::Word(_) => word(spelling, None, Keyword::NoKeyword),
            Kind::Name(name) => word(name, Some('`'), Keyword::NoKeyword),
            Kind::Literal(Literal::Text(text)) => Token::SingleQuotedString(text.clone()),
            _ => OPAQUE,
        }
    }

    pub(super) fn infix(&self, spelling: &str) -> Option<(Infix, Level)> {
        let plain = |op, level| (Infix::Plain(op), level);
        Some(match spelling.to_ascii_lowercase().as_str() {
            "||" if self.tokens.mode.pipes_as_concat => (Infix::Concat, Level::Concat),
            "or" | "||" => (Infix::Or, Level::Or),
            "xor" => plain(BinaryOp::Xor, Level::Xor),
            "and" | "&&" => (Infix::And, Level::And),
            "=" => plain(BinaryOp::Eq, Level::Comparison),
            "<=>" => plain(BinaryOp::NullSafeEq, Level::Comparison),
            "<>" | "!=" => plain(BinaryOp::NotEq, Level::Comparison),
            "<" => plain(BinaryOp::Lt, Level::Comparison),
            "<=" => plain(BinaryOp::LtEq, Level::Comparison),
            ">" => plain(BinaryOp::Gt, Level::Comparison),
            ">=" => plain(BinaryOp::GtEq, Level::Comparison),
            "in" => (Infix::In { negated: false }, Level::Predicate),
            NOT_IN => (Infix::In { negated: true }, Level::Predicate),
            "|" => plain(BinaryOp::BitOr, Level::BitOr),
            "&" => plain(BinaryOp::BitAnd, Level::BitAnd),
            "<<" => plain(BinaryOp::ShiftLeft, Level::Shift),
            ">>" => plain(BinaryOp::ShiftRight, Level::Shift),
            "+" => plain(BinaryOp::Add, Level::Sum),
            "-" => plain(BinaryOp::Subtract, Level::Sum),
            "*" => plain(BinaryOp::Multiply, Level::Product),
            "/" => plain(BinaryOp::Divide, Level::Product),
            "div" => plain(BinaryOp::IntegerDivide, Level::Product),
            "%" | "mod" => plain(BinaryOp::Modulo, Level::Product),
            "^" => plain(BinaryOp::BitXor, Level::BitXor),
            "->" => (Infix::Arrow { unquotes: false }, Level::Arrow),
            "->>" => (Infix::Arrow { unquotes: true }, Level::Arrow),
            _ => return None,
        })
    }

    /// Returns the index after the operand that begins at `at`, if one does.
    fn operand_end(&self, at: usize) -> Option<usize> {
        let tokens = &self.tokens;
        let with_arguments = |end| if tokens.is(end, "(") { tokens.behind(end) } else { end };
        match tokens.kind(at) {
            Kind::Literal(Literal::Text(_)) => (at..).find(|at| tokens.string(*at).is_none()),
            Kind::Literal(_) | Kind::Variable(_) | Kind::Parameter(_) | Kind::Symbol("(") => {
                Some(tokens.behind(at))
            }
            _ if tokens.string(at + 1).is_some() && tokens.is_any(at, "date time timestamp") => {
                Some(at + 2)
            }
            _ if tokens.name(at).is_some() => {
                (at + 1..).step_by(2).find(|at| !tokens.is(*at, ".")).map(with_arguments)
            }
            _ if tokens.is_any(at, "null true false") => Some(at + 1),
            _ if tokens.is_any(at, words::BARE_FUNCTIONS)
                || tokens.is_any(at, words::FUNCTIONS) =>
            {
                Some(with_arguments(at + 1))
            }
            _ => None,
        }
    }

    fn prefix(&self, parser: &mut Parser<'_>) -> Result<ast::Expr, ParserError> {
        let at = parser.index();
        if let Some(end) = self.operand_end(at) {
            (at..end).for_each(|_| parser.advance_token());
            return Ok(ast::Expr::Value(ast::Value::Null.with_span(span(at..end))));
        }
        let token = parser.next_token();
        let prefix = self.tokens.spelling(at).to_ascii_lowercase();
        let level = match prefix.as_str() {
            "case" => return parser.parse_case_expr(),
            "interval" => Level::None,
            "not" if !self.tokens.mode.high_not_precedence => Level::Not,
            "not" | "!" | "-" | "+" | "~" | "binary" => Level::Unary,
            _ => return parser.expected("an expression", token),
        };
        let value = Box::new(parser.parse_subexpr(level as u8)?);
        Ok(if prefix == "interval" {
            ast::Expr::Named { expr: value, name: parser.parse_identifier()? }
        } else {
            ast::Expr::Prefixed { prefix: ast::Ident::new(prefix), value }
        })
    }
}

impl Dialect for MySql {
    fn dialect(&self) -> TypeId {
        TypeId::of::<MySqlDialect>()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        MySqlDialect {}.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        MySqlDialect {}.is_identifier_part(character)
    }

    /// Returns `Value` for an operand, `Prefixed` for a unary operator, `Named` for an INTERVAL
    /// with its unit, or `Case`.
    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<ast::Expr, ParserError>> {
        Some(self.prefix(parser))
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        let at = parser.index();
        let behind_not = at + usize::from(self.tokens.is(at, "not"));
        let level = match self.infix(self.tokens.spelling(at)) {
            Some((_, level)) => level,
            None if self.tokens.is(at, "is") => Level::Comparison,
            None if self.tokens.is_any(behind_not, "like regexp rlike between") => Level::Predicate,
            None => Level::None,
        };
        Some(Ok(level as u8))
    }

    /// sqlparser asks only for the operands of BETWEEN, LIKE and REGEXP.
    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::Between => Level::Comparison as u8,
            _ => Level::Predicate as u8,
        }
    }

    fn is_column_alias(&self, keyword: &Keyword, _: &mut Parser<'_>) -> bool {
        use Keyword::{END, ESCAPE, NoKeyword, OFFSET, UNKNOWN};
        matches!(keyword, NoKeyword | END | ESCAPE | OFFSET | UNKNOWN)
    }

    fn is_table_alias(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        self.is_column_alias(keyword, parser)
    }

    fn supports_limit_comma(&self) -> bool {
        true
    }

    fn supports_table_hints(&self) -> bool {
        true
    }

    fn supports_table_partitions(&self) -> bool {
        true
    }

    fn supports_select_modifiers(&self) -> bool {
        true
    }

    fn supports_cross_join_constraint(&self) -> bool {
        true
    }

    fn supports_parens_around_table_factor(&self) -> bool {
        true
    }
}
