//! Parses SHOW and DESCRIBE.

use super::reader::Reader;
use super::tokens::Kind;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Limit, Scope, Show, ShowFilter, ShowKind, TableName, Variable};

/// The words with which MySQL's other kinds of SHOW begin.
const UNSUPPORTED: [&str; 14] = [
    "count",
    "create event",
    "create function",
    "create procedure",
    "create trigger",
    "create user",
    "engine",
    "extended",
    "function code",
    "privileges",
    "procedure code",
    "profile",
    "profiles",
    "relaylog",
];

impl Reader<'_> {
    pub(super) fn show(&mut self) -> SqlResult<Show> {
        if let Some(what) = UNSUPPORTED.iter().find(|phrase| self.is_at(phrase)) {
            return Err(SqlError::unsupported(format!("SHOW {}", what.to_uppercase())));
        }
        let Some(kind) = self.show_with_filter()? else {
            return Ok(Show { kind: self.show_without_filter()?, filter: None });
        };
        let filter = if !matches!(kind, ShowKind::Index { .. }) && self.take("like") {
            Some(ShowFilter::Like(self.string()?))
        } else {
            self.after("where", Self::whole_expr)?.map(ShowFilter::Where)
        };
        Ok(Show { kind, filter })
    }

    pub(super) fn describe(&mut self) -> SqlResult<Show> {
        let kind = ShowKind::Columns { table: self.table_name()?, full: false };
        let pattern = (!self.is_at_end()).then(|| self.name_or_string()).transpose()?;
        Ok(Show { kind, filter: pattern.map(ShowFilter::Like) })
    }

    /// Reads the kinds that LIKE or WHERE may follow.
    fn show_with_filter(&mut self) -> SqlResult<Option<ShowKind>> {
        let full = self.is_at("full");
        let scope = if self.is_at("global") { Scope::Global } else { Scope::Session };
        let has_scope = self.take_any(&["global", "session", "local"]);
        Ok(Some(if self.take("variables") {
            ShowKind::Variables { scope }
        } else if self.take("status") {
            ShowKind::Status { scope }
        } else if has_scope {
            return Err(self.error());
        } else if self.take_any(&["databases", "schemas"]) {
            ShowKind::Databases
        } else if self.take_any(&["tables", "full tables"]) {
            ShowKind::Tables { database: self.shown_database()?, full }
        } else if self.take("table status") {
            ShowKind::TableStatus { database: self.shown_database()? }
        } else if self.take("open tables") {
            ShowKind::OpenTables { database: self.shown_database()? }
        } else if self.take_any(&["triggers", "full triggers"]) {
            ShowKind::Triggers { database: self.shown_database()? }
        } else if self.take("events") {
            ShowKind::Events { database: self.shown_database()? }
        } else if self.take_any(&["columns", "fields", "full columns", "full fields"]) {
            ShowKind::Columns { table: self.shown_table()?, full }
        } else if self.take_any(&["index", "indexes", "keys"]) {
            ShowKind::Index { table: self.shown_table()? }
        } else if self.take("function status") {
            ShowKind::FunctionStatus
        } else if self.take("procedure status") {
            ShowKind::ProcedureStatus
        } else if self.take_any(&["character set", "char set", "charset"]) {
            ShowKind::CharacterSets
        } else if self.take("collation") {
            ShowKind::Collations
        } else {
            return Ok(None);
        }))
    }

    fn show_without_filter(&mut self) -> SqlResult<ShowKind> {
        let full = self.is_at("full");
        let old_names = self.is_at("slave");
        Ok(if self.take("create table") {
            ShowKind::CreateTable { table: self.table_name()? }
        } else if self.take("create view") {
            ShowKind::CreateView { table: self.table_name()? }
        } else if self.take_any(&["create database", "create schema"]) {
            let if_not_exists = self.take("if not exists");
            ShowKind::CreateDatabase { database: self.name_or_string()?, if_not_exists }
        } else if self.take_any(&["engines", "storage engines"]) {
            ShowKind::Engines
        } else if self.take("plugins") {
            ShowKind::Plugins
        } else if self.take("grants") {
            ShowKind::Grants { user: self.after("for", Self::user)?.flatten() }
        } else if self.take("warnings") {
            ShowKind::Warnings { limit: self.after("limit", Self::limit)? }
        } else if self.take("errors") {
            ShowKind::Errors { limit: self.after("limit", Self::limit)? }
        } else if self.take_any(&["processlist", "full processlist"]) {
            ShowKind::ProcessList { full }
        } else if self.take_any(&["master status", "binary log status"]) {
            ShowKind::MasterStatus
        } else if self.take_any(&["binary logs", "master logs"]) {
            ShowKind::BinaryLogs
        } else if self.take("binlog events") {
            ShowKind::BinlogEvents {
                file: self.after("in", Self::string)?,
                position: self.after("from", Self::number)?,
                limit: self.after("limit", Self::limit)?,
            }
        } else if self.take_any(&["replicas", "slave hosts"]) {
            ShowKind::Replicas { old_names }
        } else if self.take_any(&["replica status", "slave status"]) {
            // The drainer is no replica, on any channel.
            self.after("for channel", Self::string)?;
            ShowKind::ReplicaStatus { old_names }
        } else {
            return Err(self.error());
        })
    }

    fn shown_database(&mut self) -> SqlResult<Option<String>> {
        self.take_any(&["from", "in"]).then(|| self.name_or_string()).transpose()
    }

    fn shown_table(&mut self) -> SqlResult<TableName> {
        self.expect_any(&["from", "in"])?;
        let TableName { database, name } = self.table_name()?;
        Ok(TableName { database: self.shown_database()?.or(database), name })
    }

    fn user(&mut self) -> SqlResult<Option<String>> {
        if self.take_any(&["current_user ( )", "current_user"]) {
            return Ok(None);
        }
        let user = self.name_or_string()?;
        // To the lexer, `@host` looks like a variable.
        if matches!(self.peek(), Kind::Variable(Variable::User(_))) {
            self.at += 1;
        }
        Ok(Some(user))
    }

    fn limit(&mut self) -> SqlResult<Limit> {
        let first = self.number()?;
        Ok(match self.after(",", Self::number)? {
            Some(count) => Limit { offset: first, count },
            None => {
                Limit { offset: self.after("offset", Self::number)?.unwrap_or(0), count: first }
            }
        })
    }
}
