//! The names that are in scope for one SELECT.

use std::collections::BTreeSet;
use std::fmt;

use binlog_catalog::names::SqlName as _;

use crate::budget::MemorySize;
use crate::error::{SqlError, SqlResult};
use crate::plan::Aggregation;
use crate::result::Column;
use crate::term::{Cursor, Term};
use crate::tree::TableName;

/// A column of a table in FROM, or of a result.
#[derive(Clone)]
pub(super) struct Field {
    pub(super) column: Column,
    pub(super) term: Term,
    /// The database by which a query can name it. Empty in a derived table.
    pub(super) database: String,
    /// A view's column keeps its letter case in a result. A table's column gets the letter case of
    /// the query.
    pub(super) is_of_view: bool,
    /// USING has joined it with another, so it needs its table's name.
    pub(super) is_shadowed: bool,
}

impl Field {
    pub(super) fn new(column: Column, term: Term) -> Self {
        Field { column, term, database: String::new(), is_of_view: false, is_shadowed: false }
    }

    fn is_expression(&self) -> bool {
        self.column.table.is_empty() && self.column.original_name.is_empty()
    }

    pub(super) fn is_named(&self, name: &str) -> bool {
        let own = &self.column.name;
        own.is_same_name(name)
    }

    /// Whether `table.*`, or `*` without a table, has this field.
    pub(super) fn is_in(&self, table: Option<&TableName>) -> bool {
        match table {
            None => !self.is_shadowed,
            Some(TableName { database: Some(database), name }) if has_views(database) => {
                has_views(&self.database) && name.is_same_name(&self.column.table)
            }
            Some(TableName { database, name }) => {
                *name == self.column.table
                    && database.as_ref().is_none_or(|it| *it == self.database)
            }
        }
    }
}

impl MemorySize for Field {
    fn heap_bytes(&self) -> usize {
        let Column { database, table, original_table, name, original_name, .. } = &self.column;
        let names = [database, table, original_table, name, original_name, &self.database];
        self.term.heap_bytes() + names.into_iter().map(String::len).sum::<usize>()
    }
}

pub(super) fn has_views(database: &str) -> bool {
    database.eq_ignore_ascii_case("information_schema")
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Clause {
    From,
    On,
    #[default]
    Items,
    Where,
    GroupBy,
    Having,
    OrderBy,
}

impl Clause {
    pub(super) fn unknown(self, column: impl fmt::Display) -> SqlError {
        SqlError::new(1054, format!("Unknown column '{column}' in '{}'", self.name()))
    }

    fn name(self) -> &'static str {
        match self {
            Clause::From => "from clause",
            Clause::On => "on clause",
            Clause::Items => "field list",
            Clause::Where => "where clause",
            Clause::GroupBy => "group statement",
            Clause::Having => "having clause",
            Clause::OrderBy => "order clause",
        }
    }

    /// Finds the one field with this name. In a select list, the first expression ends the search.
    pub(super) fn find<'a>(
        self,
        fields: &'a [Field],
        table: Option<&TableName>,
        name: &str,
    ) -> SqlResult<Option<&'a Field>> {
        let mut first = None;
        for field in fields.iter().filter(|field| field.is_named(name) && field.is_in(table)) {
            if field.is_expression() {
                return Ok(Some(field));
            }
            if !first.get_or_insert(field).term.is_same_column(&field.term) {
                let message = format!("Column '{name}' in {} is ambiguous", self.name());
                return Err(SqlError::new(1052, message));
            }
        }
        Ok(first)
    }
}

/// A SELECT while its names are resolved.
#[derive(Default)]
pub(super) struct Scope {
    pub(super) clause: Clause,
    pub(super) fields: Vec<Field>,
    pub(super) outputs: Vec<Field>,
    pub(super) grouped: Vec<Term>,
    pub(super) aggregates: Vec<Aggregation>,
    pub(super) is_in_aggregate: bool,
    pub(super) totals: Cursor,
    /// The cursors of enclosing scopes that this one has used.
    pub(super) outer: BTreeSet<Cursor>,
}

impl Scope {
    /// Looks among the columns of the tables, and the aliases that the current clause may use.
    pub(super) fn find(&self, table: Option<&TableName>, name: &str) -> SqlResult<Option<&Field>> {
        let clause = self.clause;
        let field = clause.find(&self.fields, table, name);
        if table.is_some() || !matches!(clause, Clause::GroupBy | Clause::Having | Clause::OrderBy)
        {
            return field;
        }
        if let Ok(Some(Field { term, .. })) = field {
            let is_grouped = self.grouped.iter().any(|key| key.is_same_column(term));
            if clause != Clause::Having || self.is_in_aggregate || is_grouped {
                return field;
            }
        }
        clause.find(&self.outputs, None, name)?.map_or(field, |output| Ok(Some(output)))
    }
}
