//! Parses operands: literals, names and parenthesized expressions.

use super::calls::call;
use super::reader::Reader;
use super::tokens::Kind;
use super::words;
use crate::error::{SqlError, SqlResult};
use crate::tree::{CastType, Expr, Literal, TableName};

impl Reader<'_> {
    pub(super) fn operand(&mut self) -> SqlResult<Expr> {
        match self.peek() {
            Kind::Literal(Literal::Text(_)) => {
                let mut text = String::new();
                while self.tokens.string(self.at).is_some() {
                    text += &self.string()?;
                }
                Ok(Expr::Literal(Literal::Text(text)))
            }
            Kind::Literal(_) | Kind::Parameter(_) => self.literal(Literal::Null).map(Expr::Literal),
            Kind::Variable(variable) => {
                self.at += 1;
                Ok(Expr::Variable(variable.clone()))
            }
            Kind::Symbol("(") if self.is_at_subquery() => {
                self.in_parentheses(Self::query).map(Expr::Subquery)
            }
            Kind::Symbol("(") => {
                let list = self.in_parentheses(|reader| reader.list(Self::expr))?;
                Ok(<[Expr; 1]>::try_from(list).map_or_else(Expr::Row, |[only]| only))
            }
            Kind::Word(name) | Kind::Name(name) if self.tokens.is(self.at + 1, "(") => {
                self.at += 1;
                self.in_parentheses(|reader| reader.arguments_of(&name.to_ascii_lowercase()))
            }
            Kind::Word(word) => self.word(&word.to_ascii_lowercase()),
            _ => self.column(),
        }
    }

    /// Tells `(SELECT 1)` and `((SELECT 1) UNION ...)` from `((SELECT 1) + 1)`, without trying.
    fn is_at_subquery(&self) -> bool {
        let tokens = self.tokens;
        let mut at = self.at + 1;
        while tokens.is(at, "(") && tokens.is_any(tokens.behind(at), ") union order limit") {
            at += 1;
        }
        tokens.is_any(at, "select with")
    }

    /// Reads what follows `expr IN`.
    pub(super) fn behind_in(&mut self, expr: Box<Expr>) -> SqlResult<Expr> {
        Ok(if self.is_at_subquery() {
            Expr::InQuery { expr, query: self.in_parentheses(Self::query)? }
        } else {
            Expr::InList { expr, list: self.in_parentheses(|reader| reader.list(Self::expr))? }
        })
    }

    fn word(&mut self, word: &str) -> SqlResult<Expr> {
        let expr = match (word, self.tokens.string(self.at + 1)) {
            ("null", _) => Expr::Literal(Literal::Null),
            ("true" | "false", _) => Expr::Literal(Literal::Bool(word == "true")),
            ("date" | "time" | "timestamp", Some(text)) => {
                self.at += 1;
                time_literal(word, text)
            }
            _ if self.is_at_any(words::BARE_FUNCTIONS) => call(word, Vec::new()),
            _ => return self.column(),
        };
        self.at += 1;
        Ok(expr)
    }

    fn column(&mut self) -> SqlResult<Expr> {
        let mut name = self.name()?;
        let mut qualifiers = Vec::new();
        while qualifiers.len() < 2 && self.take(".") {
            qualifiers.push(std::mem::replace(&mut name, self.name()?));
        }
        if self.is_at("(") {
            return Err(SqlError::unsupported("stored functions"));
        }
        let table = qualifiers.pop().map(|name| TableName { database: qualifiers.pop(), name });
        Ok(Expr::Column { table, name })
    }
}

/// `DATE '...'`, `TIME '...'` or `TIMESTAMP '...'`.
fn time_literal(word: &str, text: &str) -> Expr {
    let fraction = text.rsplit_once('.').map_or("", |(_, fraction)| fraction);
    let decimals = fraction.bytes().take_while(u8::is_ascii_digit).take(6).count() as u32;
    let to = match word {
        "date" => CastType::Date,
        "time" => CastType::Time { decimals },
        _ => CastType::DateTime { decimals },
    };
    Expr::Cast { expr: Box::new(Expr::Literal(Literal::Text(text.to_owned()))), to }
}
