//! Parses a client's text into a [tree](crate::tree). `docs/design/mysql-sql.md` gives the
//! rationale.
//!
//! `lexer` tokenizes the bytes as MySQL does. sqlparser, configured by `dialect`, recognizes the
//! clauses, joins and operators of a query. `query`, `tables` and `operators` convert its tree, and
//! reject anything that ours cannot represent. The other files parse the grammar that sqlparser
//! does not support.

mod calls;
mod dialect;
mod lexer;
mod limits;
mod mode;
mod operands;
mod operators;
mod query;
mod reader;
mod set;
mod show;
mod statement;
mod table_lists;
mod tables;
#[cfg(test)]
mod tests;
mod tokens;
mod words;

pub use limits::MAX_DEPTH;
pub use mode::Mode;

use self::dialect::MySql;
use self::reader::Reader;
use self::tokens::Tokens;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Literal, Query, Statement};

/// The statements in a packet. Each is parsed only after the previous one has run, because that one
/// may change the [`Mode`].
#[derive(Debug)]
pub struct Statements<'a> {
    rest: &'a [u8],
}

impl<'a> Statements<'a> {
    /// Takes the bytes as the client has sent them.
    pub fn new(packet: &'a [u8]) -> Self {
        let last = packet.iter().rposition(|byte| *byte != b';' && !lexer::is_space(*byte));
        Statements { rest: &packet[..last.map_or(0, |last| last + 1)] }
    }

    /// Whether another statement follows. Always false after an error.
    pub fn has_more(&self) -> bool {
        !self.rest.is_empty()
    }

    /// Parses the next statement.
    pub fn next(&mut self, mode: Mode) -> SqlResult<Statement> {
        self.tokens(mode)
            .and_then(|tokens| read(tokens, Some(&[])))
            .inspect_err(|_| self.rest = &[])
    }

    fn tokens(&mut self, mode: Mode) -> SqlResult<Tokens> {
        if !self.has_more() {
            return Err(SqlError::new(1065, "Query was empty"));
        }
        lexer::take_statement(&mut self.rest, mode)
    }

    fn only(mut self, mode: Mode) -> SqlResult<Tokens> {
        let tokens = self.tokens(mode)?;
        if self.has_more() && !self.tokens(mode)?.list.is_empty() {
            return Err(SqlError::syntax("there are several statements, and only one is allowed"));
        }
        Ok(tokens)
    }
}

/// Parses a text that must have exactly one statement.
pub fn statement(text: &[u8], mode: Mode) -> SqlResult<Statement> {
    read(Statements::new(text).only(mode)?, Some(&[]))
}

/// Parses a query in the default mode.
pub fn query(text: &str) -> SqlResult<Query> {
    match statement(text.as_bytes(), Mode::default())? {
        Statement::Query(query) => Ok(*query),
        _ => Err(SqlError::syntax("a query is expected")),
    }
}

/// A prepared statement with `?` placeholders. Parameter values are never parsed as SQL text.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The text takes far less memory than its tokens, and a client may keep many statements.
    text: Vec<u8>,
    mode: Mode,
    parameters: usize,
}

impl Prepared {
    /// Checks that `text` is one valid statement.
    pub fn new(text: &[u8], mode: Mode) -> SqlResult<Self> {
        let tokens = Statements::new(text).only(mode)?;
        let parameters = tokens.parameters();
        read(tokens, None)?;
        Ok(Prepared { text: text.to_vec(), mode, parameters })
    }

    /// Returns the number of parameters.
    pub fn parameters(&self) -> usize {
        self.parameters
    }

    /// Returns the statement with these values for its parameters.
    pub fn bind(&self, values: &[Literal]) -> SqlResult<Statement> {
        if values.len() != self.parameters {
            return Err(reader::wrong_parameter());
        }
        read(Statements::new(&self.text).only(self.mode)?, Some(values))
    }

    /// Returns the statement with NULL for each parameter, or 0 in a LIMIT, to find its columns.
    pub fn unbound(&self) -> SqlResult<Statement> {
        read(Statements::new(&self.text).only(self.mode)?, None)
    }
}

/// Parses on a thread with a large stack. sqlparser has large frames, and its tree for a chain of
/// operators is as deep as the chain is long. Only a tree within the limits leaves the thread.
fn read(tokens: Tokens, parameters: Option<&[Literal]>) -> SqlResult<Statement> {
    std::thread::scope(|scope| {
        std::thread::Builder::new()
            .name("sql-parser".to_owned())
            .stack_size(limits::STACK_BYTES)
            .spawn_scoped(scope, || Reader::new(&MySql { tokens }, parameters).statement())
            .map_err(|error| SqlError::new(1135, format!("Can't create a new thread: {error}")))?
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
