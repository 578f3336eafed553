//! Resolves the FROM clause of a parsed query: its tables, derived tables and joins.

use std::collections::HashSet;
use std::slice::from_ref;

use binlog_catalog::names::SqlName as _;

use super::binder::{Binder, Bound, Source};
use super::scope::{Clause, Field, has_views};
use crate::error::{SqlError, SqlResult};
use crate::functions::predicates;
use crate::plan::{FromWhere, Table};
use crate::result::{Column, Type, flag, tp};
use crate::term::{Shape, Term};
use crate::tree::{BinaryOp, Join, JoinCondition, JoinKind, Query, TableExpr, TableName};

/// MySQL's limit.
const MAX_JOINED_TABLES: usize = 61;

#[derive(Default)]
pub(super) struct Tables {
    pub(super) product: FromWhere,
    /// In the order of `*`.
    pub(super) fields: Vec<Field>,
}

/// The type of a column of a result after that has passed through a temporary table.
pub(super) fn materialized(term: &Term) -> Type {
    let is_computed = !matches!(term.shape, Shape::Column(..));
    match term.ty.stored() {
        ty @ Type { code: tp::LONGLONG, length: ..10, .. } if is_computed => {
            Type { code: tp::LONG, ..ty }
        }
        ty => ty,
    }
}

impl Binder<'_> {
    pub(super) fn tables(&mut self, from: &TableExpr) -> SqlResult<Tables> {
        match from {
            TableExpr::Table { name, alias, partitions } => {
                if !partitions.is_empty() {
                    self.note_lack("partitions of its own tables");
                }
                let source = self.named_table(name)?;
                self.open(source, alias.as_ref().unwrap_or(&name.name))
            }
            TableExpr::Cte { id, alias } => {
                let source = self.ctes.get(id).ok_or_else(|| SqlError::unknown_table("", alias))?;
                self.open(source.clone(), alias)
            }
            TableExpr::Derived { query, alias } => {
                let source = self.derived_table(query, &[])?;
                self.open(source, alias)
            }
            TableExpr::Join(join) => self.join(join),
        }
    }

    fn named_table(&mut self, name: &TableName) -> SqlResult<Source> {
        if let Some(known) = self.tables.get(name) {
            return Ok(known.clone());
        }
        let relation = (self.context.table)(name)?;
        let database = name.database.as_deref().or(self.context.database).unwrap_or_default();
        let source = Source {
            columns: relation.columns.clone(),
            table: self.add_table(Table::Given(relation)),
            database: database.to_owned(),
            is_view: has_views(database),
        };
        self.tables.insert(name.clone(), source.clone());
        Ok(source)
    }

    /// `names` replace the names of the query's columns, unless there are none.
    pub(super) fn derived_table(&mut self, query: &Query, names: &[String]) -> SqlResult<Source> {
        let bound = self.query(query)?;
        if !names.is_empty() && names.len() != bound.outputs.len() {
            let message = "SELECT list and column names list have different column counts";
            return Err(SqlError::new(1353, message));
        }
        // MySQL treats a simple query as a view, and keeps the result of another in a table.
        let block = &self.plan.blocks[bound.block];
        let is_view = !block.from.required.is_empty()
            && !block.has_groups()
            && block.having.is_none()
            && block.distinct.is_empty()
            && block.limit.is_none();
        let mut seen = HashSet::new();
        let mut columns = Vec::new();
        for (index, Field { column, term, .. }) in bound.outputs.iter().enumerate() {
            let name = names.get(index).unwrap_or(&column.name).clone();
            if !seen.insert(name.folded()) {
                return Err(SqlError::new(1060, format!("Duplicate column name '{name}'")));
            }
            let ty = if is_view { term.ty } else { materialized(term) };
            columns.push(Column { original_name: name.clone(), name, ty, ..column.clone() });
        }
        Ok(Source { is_view, ..self.table_of(&[bound], columns) })
    }

    /// Adds a table with the rows of all `parts`.
    pub(super) fn table_of(&mut self, parts: &[Bound], columns: Vec<Column>) -> Source {
        let blocks = Vec::from_iter(parts.iter().map(|part| part.block));
        if blocks.iter().any(|block| !self.plan.blocks[*block].outer.is_empty()) {
            self.note_lack("outer columns in a derived table or a UNION of its own tables");
        }
        let types = columns.iter().map(|column| column.ty).collect();
        let table = self.add_table(Table::Derived { blocks, types });
        Source { table, columns, database: String::new(), is_view: false }
    }

    pub(super) fn open(&mut self, source: Source, alias: &str) -> SqlResult<Tables> {
        let cursor = self.add_cursor(Some(source.table));
        let fields = source.columns.into_iter().enumerate().map(|(index, column)| {
            self.kept(Field {
                term: Term::column(cursor, index, column.ty),
                column: Column { table: alias.to_owned(), ..column },
                database: source.database.clone(),
                is_of_view: source.is_view,
                is_shadowed: false,
            })
        });
        let product = FromWhere { required: vec![cursor], ..FromWhere::default() };
        Ok(Tables { product, fields: fields.collect::<SqlResult<_>>()? })
    }

    fn join(&mut self, join: &Join) -> SqlResult<Tables> {
        // An outer join keeps all rows of `main`.
        let (mut main, mut other) = (self.tables(&join.left)?, self.tables(&join.right)?);
        check_joinable(&main, &other)?;
        if join.kind == JoinKind::Right {
            std::mem::swap(&mut main, &mut other);
        }
        if join.kind != JoinKind::Inner {
            for field in &mut other.fields {
                field.column.ty = field.column.ty.without(flag::NOT_NULL);
                field.term.ty = field.column.ty;
            }
        }
        match &join.condition {
            JoinCondition::Using(names) => self.join_using(names, &mut main, &mut other)?,
            JoinCondition::Natural => {
                let visible = |tables: &Tables| -> HashSet<String> {
                    let fields = tables.fields.iter().filter(|field| !field.is_shadowed);
                    fields.map(|field| field.column.name.folded()).collect()
                };
                let mut names = Vec::from_iter(&visible(&main) & &visible(&other));
                names.sort();
                self.join_using(&names, &mut main, &mut other)?;
            }
            _ if join.kind == JoinKind::Right => {
                std::mem::swap(&mut main.fields, &mut other.fields)
            }
            _ => {}
        }
        main.fields.append(&mut other.fields);
        if let JoinCondition::On(condition) = &join.condition {
            self.scope.fields = main.fields;
            self.scope.clause = Clause::On;
            other.product.require(&self.term(condition)?);
            main.fields = std::mem::take(&mut self.scope.fields);
        }
        if join.kind == JoinKind::Inner {
            main.product.required.extend(other.product.required);
            main.product.optional.extend(other.product.optional);
            main.product.conditions.extend(other.product.conditions);
        } else {
            main.product.optional.push(other.product);
        }
        Ok(main)
    }

    /// The columns of `main` with these names come first, and stand for the same columns of
    /// `other`.
    fn join_using(&self, names: &[String], main: &mut Tables, other: &mut Tables) -> SqlResult<()> {
        for name in names {
            self.budget.work(main.fields.len() + other.fields.len())?;
            let term = |tables: &Tables| match Clause::From.find(&tables.fields, None, name)? {
                Some(field) => self.kept(field.term.clone()),
                None => Err(Clause::From.unknown(name)),
            };
            let (left, right) = (term(main)?, term(other)?);
            let equal =
                predicates::compare(self.call("=", from_ref(&left)), BinaryOp::Eq, &[right]);
            other.product.require(&equal?);
        }
        let names = HashSet::<String>::from_iter(names.iter().map(|name| name.folded()));
        let is_shared = |field: &Field| names.contains(&field.column.name.folded());
        main.fields.sort_by_cached_key(|field| !is_shared(field));
        other.fields.iter_mut().for_each(|field| field.is_shadowed |= is_shared(field));
        Ok(())
    }
}

fn check_joinable(left: &Tables, right: &Tables) -> SqlResult<()> {
    fn names(tables: &Tables) -> HashSet<[&String; 2]> {
        tables.fields.iter().map(|field| [&field.database, &field.column.table]).collect()
    }
    let (left, right) = (names(left), names(right));
    if let Some([_, alias]) = left.intersection(&right).next() {
        return Err(SqlError::new(1066, format!("Not unique table/alias: '{alias}'")));
    }
    if left.len() + right.len() > MAX_JOINED_TABLES {
        let message = format!("Too many tables; a join can only use {MAX_JOINED_TABLES}");
        return Err(SqlError::new(1116, message));
    }
    Ok(())
}
