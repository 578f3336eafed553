//! Parses SET.

use super::reader::Reader;
use super::tokens::Kind;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Expr, Literal, Scope, Set, Variable};

const ISOLATION_LEVELS: [&str; 4] =
    ["READ-UNCOMMITTED", "READ-COMMITTED", "REPEATABLE-READ", "SERIALIZABLE"];

impl Reader<'_> {
    pub(super) fn set(&mut self) -> SqlResult<Vec<Set>> {
        if self.take_any(&["password", "default role", "resource group", "config"]) {
            Err(SqlError::read_only())
        } else if self.take_any(&["role all", "role none", "role default"]) {
            // The account has no roles, so these are all the same.
            Ok(Vec::new())
        } else if self.take("role") {
            Err(SqlError::unsupported("roles"))
        } else if self.take_any(&["session transaction", "local transaction"]) {
            self.list(Self::session_characteristic)
        } else if self.take("transaction") {
            let (mut isolation, mut read_only) = (None, None);
            self.list(|reader| {
                match reader.after("isolation level", Self::isolation_level)? {
                    Some(level) => isolation = Some(level),
                    None => read_only = Some(reader.is_read_only()?),
                }
                Ok(())
            })?;
            Ok(vec![Set::NextTransaction { isolation, read_only }])
        } else {
            self.list(Self::assignment)
        }
    }

    fn session_characteristic(&mut self) -> SqlResult<Set> {
        let (name, value) = match self.after("isolation level", Self::isolation_level)? {
            Some(level) => ("transaction_isolation", Literal::Text(level.to_owned())),
            None => ("transaction_read_only", Literal::Integer(self.is_read_only()?.into())),
        };
        let variable = Variable::System { scope: Some(Scope::Session), name: name.to_owned() };
        Ok(Set::Variable { variable, value: Some(Expr::Literal(value)) })
    }

    fn isolation_level(&mut self) -> SqlResult<&'static str> {
        let level = ISOLATION_LEVELS.into_iter().find(|level| self.take(&level.replace('-', " ")));
        level.ok_or_else(|| self.error())
    }

    fn is_read_only(&mut self) -> SqlResult<bool> {
        let is_read_only = self.is_at("read only");
        self.expect_any(&["read only", "read write"])?;
        Ok(is_read_only)
    }

    fn assignment(&mut self) -> SqlResult<Set> {
        if self.take("names") {
            let charset = self.charset_or_default()?;
            let collation = self.after("collate", Self::charset_or_default)?.flatten();
            return Ok(Set::Names { charset, collation });
        }
        if self.take_any(&["character set", "char set", "charset"]) {
            return self.charset_or_default().map(Set::CharacterSet);
        }
        let variable = self.assigned_variable()?;
        self.expect_any(&["=", ":="])?;
        let value = match variable {
            Variable::User(_) => Some(self.whole_expr()?),
            Variable::System { .. } if self.take("default") => None,
            Variable::System { .. } => Some(self.system_value()?),
        };
        Ok(Set::Variable { variable, value })
    }

    fn charset_or_default(&mut self) -> SqlResult<Option<String>> {
        if self.take("default") { Ok(None) } else { self.charset_name().map(Some) }
    }

    fn assigned_variable(&mut self) -> SqlResult<Variable> {
        match self.peek() {
            Kind::Variable(Variable::System { scope: Some(Scope::Global), .. }) => {
                Err(SqlError::read_only())
            }
            Kind::Variable(variable) => {
                self.at += 1;
                Ok(variable.clone())
            }
            _ if self.is_at_any("global persist persist_only") => Err(SqlError::read_only()),
            _ => {
                self.take_any(&["session", "local"]);
                let name = self.name()?.to_lowercase();
                Ok(Variable::System { scope: Some(Scope::Session), name })
            }
        }
    }

    fn system_value(&mut self) -> SqlResult<Expr> {
        let word = self.tokens.spelling(self.at);
        let is_alone = matches!(self.tokens.kind(self.at + 1), Kind::End | Kind::Symbol(","));
        if is_alone && self.take_any(&["on", "all", "binary", "row", "system"]) {
            return Ok(Expr::Literal(Literal::Text(word.to_owned())));
        }
        Ok(match self.whole_expr()? {
            Expr::Column { table: None, name } => Expr::Literal(Literal::Text(name)),
            value => value,
        })
    }
}
