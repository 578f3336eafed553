//! The position in a statement, and the parsing primitives that all parts of the grammar share.

use std::ops::Range;

use sqlparser::ast;
use sqlparser::parser::{Parser, ParserError};

use super::dialect::{MySql, tokens_of};
use super::limits::{self, MAX_DEPTH};
use super::tokens::{Kind, Tokens};
use crate::error::{SqlError, SqlResult};
use crate::tree::{Literal, TableName};

pub(super) struct Reader<'a> {
    pub(super) dialect: &'a MySql,
    pub(super) tokens: &'a Tokens,
    /// The index of the next token.
    pub(super) at: usize,
    /// The CTEs that a name can mean here. The innermost is the last.
    pub(super) visible_ctes: Vec<CteName>,
    pub(super) next_cte_id: usize,
    parser: Parser<'a>,
    /// `None` while a statement is being prepared.
    parameters: Option<&'a [Literal]>,
    depth: usize,
}

pub(super) struct CteName {
    /// In lower case.
    pub(super) name: String,
    pub(super) id: usize,
}

pub(super) fn wrong_parameter() -> SqlError {
    SqlError::new(1210, "Incorrect arguments to mysqld_stmt_execute")
}

/// The error for what sqlparser accepts, and MySQL does not.
pub(super) fn not_mysql(what: &str) -> SqlError {
    SqlError::syntax(format!("MySQL has no such {what}"))
}

impl<'a> Reader<'a> {
    pub(super) fn new(dialect: &'a MySql, parameters: Option<&'a [Literal]>) -> Self {
        Reader {
            dialect,
            tokens: &dialect.tokens,
            at: 0,
            visible_ctes: Vec::new(),
            next_cte_id: 0,
            parser: dialect.parser(),
            parameters,
            depth: 0,
        }
    }

    /// Lets sqlparser read from the current position.
    pub(super) fn by_library<T>(
        &mut self,
        parse: impl FnOnce(&mut Parser<'a>) -> Result<T, ParserError>,
    ) -> SqlResult<T> {
        let index = self.parser.index();
        (index..self.at).for_each(|_| self.parser.advance_token());
        (self.at..index).for_each(|_| self.parser.prev_token());
        let result = parse(&mut self.parser);
        self.at = self.parser.index();
        result.map_err(|error| match error {
            ParserError::RecursionLimitExceeded => limits::too_deep(),
            _ => self.tokens.syntax_error(self.at.saturating_sub(1)),
        })
    }

    /// Reads an operand that sqlparser has skipped. Fails unless `read` takes exactly its tokens.
    pub(super) fn reread<T>(
        &mut self,
        operand: &ast::Expr,
        read: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        let ast::Expr::Value(value) = operand else { return Err(not_mysql("operand")) };
        let Range { start, end } = tokens_of(value.span);
        let resume = std::mem::replace(&mut self.at, start);
        let result = read(self)?;
        if self.at != end {
            return Err(self.error());
        }
        self.at = resume;
        Ok(result)
    }

    /// Runs one level of a recursion.
    pub(super) fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        if self.depth == MAX_DEPTH {
            return Err(limits::too_deep());
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    pub(super) fn error(&self) -> SqlError {
        self.tokens.syntax_error(self.at)
    }

    pub(super) fn peek(&self) -> &'a Kind {
        self.tokens.kind(self.at)
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.at >= self.tokens.list.len()
    }

    /// See [`Tokens::is`].
    pub(super) fn is_at(&self, phrase: &str) -> bool {
        self.tokens.is(self.at, phrase)
    }

    /// See [`Tokens::is_any`].
    pub(super) fn is_at_any(&self, list: &str) -> bool {
        self.tokens.is_any(self.at, list)
    }

    pub(super) fn take(&mut self, phrase: &str) -> bool {
        let is_next = self.is_at(phrase);
        if is_next {
            self.at += phrase.split(' ').count();
        }
        is_next
    }

    pub(super) fn take_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.take(phrase))
    }

    pub(super) fn expect(&mut self, phrase: &str) -> SqlResult<()> {
        self.expect_any(&[phrase])
    }

    pub(super) fn expect_any(&mut self, phrases: &[&str]) -> SqlResult<()> {
        if self.take_any(phrases) { Ok(()) } else { Err(self.error()) }
    }

    /// Reads a clause if `phrase` begins it.
    pub(super) fn after<T>(
        &mut self,
        phrase: &str,
        read: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<Option<T>> {
        self.take(phrase).then(|| read(self)).transpose()
    }

    /// Reads one or more elements with commas between them.
    pub(super) fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<Vec<T>> {
        let mut list = vec![read(self)?];
        while self.take(",") {
            list.push(read(self)?);
        }
        Ok(list)
    }

    pub(super) fn in_parentheses<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> SqlResult<T>,
    ) -> SqlResult<T> {
        self.expect("(")?;
        let result = read(self)?;
        self.expect(")")?;
        Ok(result)
    }

    pub(super) fn name(&mut self) -> SqlResult<String> {
        let name = self.tokens.name(self.at).ok_or_else(|| self.error())?;
        self.at += 1;
        limits::checked_name(name)
    }

    pub(super) fn name_or_string(&mut self) -> SqlResult<String> {
        if self.tokens.string(self.at).is_some() { self.string() } else { self.name() }
    }

    /// Reads the name of a character set or a collation, and returns it in lower case.
    pub(super) fn charset_name(&mut self) -> SqlResult<String> {
        if self.take("binary") {
            return Ok("binary".to_owned());
        }
        Ok(self.name_or_string()?.to_lowercase())
    }

    pub(super) fn table_name(&mut self) -> SqlResult<TableName> {
        let first = self.name_or_string()?;
        Ok(match self.after(".", Self::name_or_string)? {
            Some(name) => TableName { database: Some(first), name },
            None => TableName { database: None, name: first },
        })
    }

    /// Reads a literal or a parameter. `unbound` stands for a parameter that has no value yet.
    pub(super) fn literal(&mut self, unbound: Literal) -> SqlResult<Literal> {
        let literal = match (self.peek(), self.parameters) {
            (Kind::Literal(literal), _) => Some(literal.clone()),
            (Kind::Parameter(index), Some(values)) => values.get(*index).cloned(),
            (Kind::Parameter(_), None) => Some(unbound),
            _ => None,
        };
        let literal = literal.ok_or_else(|| self.error())?;
        self.at += 1;
        Ok(literal)
    }

    pub(super) fn string(&mut self) -> SqlResult<String> {
        let text = match self.literal(Literal::Text(String::new()))? {
            Literal::Text(text) => Some(text),
            Literal::Bytes(bytes) | Literal::Hex(bytes) => String::from_utf8(bytes).ok(),
            _ => None,
        };
        text.ok_or_else(|| self.tokens.syntax_error(self.at - 1))
    }

    pub(super) fn number<T: TryFrom<i128>>(&mut self) -> SqlResult<T> {
        let is_parameter = matches!(self.peek(), Kind::Parameter(_));
        let number = match self.literal(Literal::Integer(0))? {
            Literal::Integer(number) => Some(number),
            // Some drivers send all parameters as strings.
            Literal::Text(text) if is_parameter => text.parse().ok(),
            _ => None,
        };
        number.and_then(|number| number.try_into().ok()).ok_or_else(|| {
            if is_parameter { wrong_parameter() } else { self.tokens.syntax_error(self.at - 1) }
        })
    }

    /// Checks a name that sqlparser has read: it takes reserved words for names, too.
    pub(super) fn convert_name(&self, name: &ast::Ident) -> SqlResult<String> {
        let at = tokens_of(name.span).start;
        if name.quote_style.is_none() && self.tokens.name(at).is_none() {
            return Err(self.tokens.syntax_error(at));
        }
        limits::checked_name(&name.value)
    }
}
