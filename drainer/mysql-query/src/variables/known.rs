//! The system variables that the MySQL port supports. `system.txt` lists them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::kind::Kind;
use crate::error::{SqlError, SqlResult};
use crate::result::Value;
use crate::tree::Scope;

pub(super) static KNOWN: LazyLock<BTreeMap<&str, Known>> =
    LazyLock::new(|| parse(include_str!("system.txt")).expect("system.txt is well-formed"));

/// What a session's SET can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// Nothing, as in MySQL.
    ReadOnly,
    /// MySQL has other values, but the drainer supports only one.
    Fixed,
    Free,
}

/// The declaration of a system variable.
#[derive(Debug)]
pub(super) struct Known {
    pub(super) name: &'static str,
    /// `None` if the server and each session have a value.
    pub(super) only_scope: Option<Scope>,
    pub(super) access: Access,
    pub(super) kind: Kind,
    pub(super) default: Value,
}

impl Known {
    pub(super) fn named(name: &str) -> SqlResult<&'static Known> {
        let unknown = || SqlError::new(1193, format!("Unknown system variable '{name}'"));
        KNOWN.get(name).ok_or_else(unknown)
    }

    /// Fails unless the variable has a value in `scope`.
    pub(super) fn expect_scope(&self, scope: Scope) -> SqlResult<()> {
        let only = match (self.only_scope, scope) {
            (Some(Scope::Global), Scope::Session) => "GLOBAL",
            (Some(Scope::Session), Scope::Global) => "SESSION",
            _ => return Ok(()),
        };
        Err(SqlError::new(1238, format!("Variable '{}' is a {only} variable", self.name)))
    }

    /// Fails unless MySQL lets a session set the variable.
    pub(super) fn expect_settable(&self) -> SqlResult<()> {
        let (code, why) = match (self.access, self.only_scope) {
            (Access::ReadOnly, None) => (1621, "read-only in a session"),
            (Access::ReadOnly, Some(_)) => (1238, "a read only variable"),
            (_, Some(Scope::Global)) => (1229, "a GLOBAL variable"),
            _ => return Ok(()),
        };
        Err(SqlError::new(code, format!("Variable '{}' is {why}", self.name)))
    }
}

fn parse(text: &'static str) -> Option<BTreeMap<&'static str, Known>> {
    let mut variables = BTreeMap::new();
    for section in text.split("\n[").skip(1) {
        let (heading, lines) = section.split_once("]\n")?;
        let (scope, access) = heading.split_once(' ')?;
        let only_scope = match scope {
            "global" => Some(Scope::Global),
            "session" => Some(Scope::Session),
            "both" => None,
            _ => return None,
        };
        let access = match access {
            "read-only" => Access::ReadOnly,
            "fixed" => Access::Fixed,
            "free" => Access::Free,
            _ => return None,
        };
        for line in lines.lines().filter(|line| !line.starts_with('#')) {
            let mut words = line.split(' ');
            let name = words.next()?;
            let kind = Kind::parse(words.next()?)?;
            let default = words.next().unwrap_or_default();
            let default = default.parse().map_or(Value::from(default), Value::UInt);
            let default = kind.accept(name, &default).ok()?;
            variables.insert(name, Known { name, only_scope, access, kind, default });
        }
    }
    Some(variables)
}
