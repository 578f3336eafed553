//! Classifies a statement, and parses transaction and locking statements.

use super::limits::{self, MAX_SELECTS};
use super::reader::Reader;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Expr, Item, Node, Query, Select, Statement, TableName};

/// The first words of the statements that change data or the server, including TiDB's own
/// statements.
const WRITES: &str = "admin alter analyze backup batch binlog cache call change clone create \
    delete drop flashback grant import insert install load optimize purge recover rename repair \
    replace reset restart restore revoke shutdown split start stop truncate uninstall update";
/// The first words of MySQL's other statements that the drainer does not support.
const UNSUPPORTED: &str = "check checksum deallocate execute get handler help prepare resignal \
    signal table values xa";

impl Reader<'_> {
    /// Reads all tokens.
    pub(super) fn statement(mut self) -> SqlResult<Statement> {
        if self.is_at_end() {
            return Ok(Statement::Empty);
        }
        if self.is_at_any(WRITES) && !self.is_at("start transaction") {
            return Err(SqlError::read_only());
        }
        self.refuse_missing_grammar()?;
        let statement = if self.is_at_query() {
            Statement::Query(self.whole_query()?)
        } else {
            self.command()?
        };
        if self.is_at_end() { Ok(statement) } else { Err(self.error()) }
    }

    /// Gives the true reason for clauses that would otherwise be bad syntax. Safety does not rest
    /// on this list: the tree has no place for any of them.
    fn refuse_missing_grammar(&self) -> SqlResult<()> {
        let tokens = self.tokens;
        let mut selects = 0;
        for at in 0..tokens.list.len() {
            let word = tokens.spelling(at).to_ascii_uppercase();
            let next_is = |list| tokens.is_any(at + 1, list);
            let what = match word.as_str() {
                "UPDATE" | "DELETE" => return Err(SqlError::read_only()),
                "INSERT" | "REPLACE" if !next_is("(") => return Err(SqlError::read_only()),
                "INTO" if next_is("outfile dumpfile") => return Err(SqlError::read_only()),
                "LIMIT" if next_is("all") => return Err(tokens.syntax_error(at + 1)),
                "INTO" | "EXCEPT" | "INTERSECT" | "RECURSIVE" | "LATERAL" | "MATCH" | "VALUES" => {
                    &word
                }
                "JSON_TABLE" | "SQL_CALC_FOUND_ROWS" => &word,
                "OVER" | "WINDOW" => "window functions",
                "FOR" if next_is("share") => "locking reads",
                "LOCK" if next_is("in") => "locking reads",
                "WITH" if next_is("rollup") => "WITH ROLLUP",
                "MEMBER" if next_is("of") => "MEMBER OF",
                "AS" if next_is("of") => "reads at another time",
                "(" | "UNION" if next_is("table") => "TABLE as a query",
                "=" | "<>" | "!=" | "<" | "<=" | ">" | ">=" if tokens.is(at + 1, "all (") => {
                    "comparisons with ALL"
                }
                ":=" if !tokens.is(0, "set") => "assignments in a query",
                "{" => "ODBC's escapes",
                _ => {
                    selects += usize::from(word == "SELECT");
                    continue;
                }
            };
            return Err(SqlError::unsupported(what));
        }
        limits::check_count(selects, MAX_SELECTS, "SELECTs")
    }

    fn is_at_query(&self) -> bool {
        self.is_at_any("select with (")
    }

    /// Reads a query that is not part of another.
    fn whole_query(&mut self) -> SqlResult<Box<Query>> {
        let query = self.query()?;
        limits::check(Node::Query(&query))?;
        Ok(query)
    }

    /// Reads an expression that is not part of a query.
    pub(super) fn whole_expr(&mut self) -> SqlResult<Expr> {
        let expr = self.expr()?;
        limits::check(Node::Expr(&expr))?;
        Ok(expr)
    }

    fn command(&mut self) -> SqlResult<Statement> {
        let word = self.tokens.spelling(0).to_ascii_uppercase();
        self.at = 1;
        Ok(match word.as_str() {
            "SHOW" => Statement::Show(Box::new(self.show()?)),
            "SET" => Statement::Set(self.set()?),
            "USE" => Statement::Use(self.name_or_string()?),
            "EXPLAIN" | "DESCRIBE" | "DESC" => self.explain()?,
            "DO" => {
                let item = |expr| Item::Expr { expr, alias: None, text: String::new() };
                let items = self.list(|reader| reader.expr().map(item))?;
                let query = Query::from(Select { items, ..Select::default() });
                limits::check(Node::Query(&query))?;
                Statement::Do(Box::new(query))
            }
            "BEGIN" => {
                self.take("work");
                Statement::Begin { consistent_snapshot: false, read_only: false }
            }
            "START" => self.start_transaction()?,
            "COMMIT" => Statement::Commit { chain: self.completion()? },
            "ROLLBACK" if self.take_any(&["to", "work to"]) => {
                self.take("savepoint");
                Statement::RollbackTo(self.name()?)
            }
            "ROLLBACK" => Statement::Rollback { chain: self.completion()? },
            "SAVEPOINT" => Statement::Savepoint(self.name()?),
            "RELEASE" if self.take("savepoint") => Statement::ReleaseSavepoint(self.name()?),
            "FLUSH" => self.flush()?,
            "LOCK" if self.take("instance for backup") => Statement::LockInstance,
            "LOCK" if self.take_any(&["tables", "table"]) => {
                Statement::LockTables(self.list(Self::locked_table)?)
            }
            "UNLOCK" if self.take("instance") => Statement::UnlockInstance,
            "UNLOCK" if self.take_any(&["tables", "table"]) => Statement::UnlockTables,
            "KILL" => {
                let only_query = !self.take("connection") && self.take("query");
                Statement::Kill { connection: self.number()?, only_query }
            }
            _ if self.tokens.is_any(0, UNSUPPORTED) => return Err(SqlError::unsupported(word)),
            _ => return Err(self.tokens.syntax_error(0)),
        })
    }

    fn explain(&mut self) -> SqlResult<Statement> {
        self.take("format = traditional");
        if self.is_at_query() {
            self.whole_query().map(Statement::Explain)
        } else if self.is_at("format =") || self.is_at_any("analyze for") {
            Err(SqlError::unsupported("this kind of EXPLAIN"))
        } else {
            Ok(Statement::Show(Box::new(self.describe()?)))
        }
    }

    fn start_transaction(&mut self) -> SqlResult<Statement> {
        self.expect("transaction")?;
        let (mut consistent_snapshot, mut read_only) = (false, false);
        if !self.is_at_end() {
            self.list(|reader| {
                consistent_snapshot |= reader.is_at("with");
                read_only |= reader.is_at("read only");
                reader.expect_any(&["with consistent snapshot", "read only", "read write"])
            })?;
        }
        Ok(Statement::Begin { consistent_snapshot, read_only })
    }

    /// Reads the rest of a COMMIT or a ROLLBACK, and returns whether it has AND CHAIN.
    fn completion(&mut self) -> SqlResult<bool> {
        self.take("work");
        let chain = !self.take("and no chain") && self.take("and chain");
        if !self.take("no release") && self.take("release") {
            return Err(SqlError::unsupported("RELEASE at the end of a transaction"));
        }
        Ok(chain)
    }

    fn flush(&mut self) -> SqlResult<Statement> {
        self.take_any(&["local", "no_write_to_binlog"]);
        if !self.take_any(&["tables", "table"]) {
            return Err(SqlError::read_only());
        }
        if self.take("with read lock") {
            return Ok(Statement::GlobalReadLock);
        }
        if !self.is_at_end() {
            let tables = self.list(Self::table_name)?;
            if self.take_any(&["with read lock", "for export"]) {
                return Ok(Statement::LockTables(tables));
            }
        }
        Ok(Statement::FlushTables)
    }

    /// A lock only fixes the session's moment, so its kind does not matter.
    fn locked_table(&mut self) -> SqlResult<TableName> {
        let table = self.table_name()?;
        if self.take("as") || self.tokens.name(self.at).is_some() {
            self.name()?;
        }
        self.expect_any(&["read local", "read", "write", "low_priority write"])?;
        Ok(table)
    }
}
