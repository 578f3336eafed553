//! Queries: their select lists, clauses and unions.

use super::binder::{Binder, Bound, Source};
use super::from::{Tables, materialized};
use super::scope::{Clause, Field};
use crate::error::{SqlError, SqlResult};
use crate::plan::{Block, SortKey};
use crate::result::{Column, Type, flag, tp};
use crate::scalar::comparison::Comparison;
use crate::term::{Shape, Term};
use crate::tree::{Body, Expr, Item, Limit, Literal, Order, Query, Select, TableName};

/// MySQL's limit for a table.
const MAX_COLUMNS: usize = 4096;

impl Binder<'_> {
    /// Binds the query whose result the client gets.
    pub(crate) fn statement(&mut self, query: &Query) -> SqlResult<Bound> {
        let mut bound = self.query(query)?;
        // MySQL's views are joins, which it sorts in a temporary table. That shows in the types.
        let block = &self.plan.blocks[bound.block];
        let sorts =
            [&block.order_by, &block.group_by, &block.distinct].iter().any(|by| !by.is_empty());
        if sorts && self.tables.values().any(|table| table.is_view) {
            let varies =
                |it: &&mut Field| !it.term.cursors.is_empty() && it.term.ty.code != tp::NULL;
            for output in bound.outputs.iter_mut().filter(varies) {
                let Type { code, length, .. } = output.term.ty;
                output.column.ty = materialized(&output.term);
                // Only a computed number has the flag. It gets a BIGINT from ten digits on.
                if code == tp::LONG && length >= 10 && output.term.ty.has(flag::BINARY) {
                    output.column.ty.code = tp::LONGLONG;
                }
            }
        }
        Ok(bound)
    }

    pub(super) fn query(&mut self, query: &Query) -> SqlResult<Bound> {
        for cte in &query.with {
            let source = self.derived_table(&cte.query, &cte.columns)?;
            self.ctes.insert(cte.id, source);
        }
        self.body(&query.body, &query.order_by, query.limit)
    }

    fn body(&mut self, body: &Body, order_by: &[Order], limit: Option<Limit>) -> SqlResult<Bound> {
        if let (Body::Nested(query), [], None) = (body, order_by, limit) {
            return self.query(query);
        }
        self.add_block(|binder| {
            let block = match body {
                Body::Select(select) => binder.select(select)?,
                Body::Nested(query) => {
                    let part = binder.query(query)?;
                    let columns = part.columns();
                    let source = binder.table_of(&[part], columns);
                    binder.select_all(source, false)?
                }
                Body::Union { left, all, right } => {
                    let source = binder.union(left, right)?;
                    binder.select_all(source, !all)?
                }
            };
            binder.scope.clause = Clause::OrderBy;
            let order_by =
                order_by.iter().map(|order| Ok(sorting(binder.key(&order.expr)?, order)));
            Ok(Block { order_by: order_by.collect::<SqlResult<_>>()?, limit, ..block })
        })
    }

    fn union(&mut self, left: &Body, right: &Body) -> SqlResult<Source> {
        let (left, right) = (self.body(left, &[], None)?, self.body(right, &[], None)?);
        if left.outputs.len() != right.outputs.len() {
            let message = "The used SELECT statements have a different number of columns";
            return Err(SqlError::new(1222, message));
        }
        let mut columns = Vec::new();
        for (first, second) in left.outputs.iter().zip(&right.outputs) {
            let terms = [first.term.clone(), second.term.clone()];
            let ty = match self.call("UNION", &terms).with_known_types() {
                Ok(call) => call.common_type()?.ty.stored(),
                Err(_) if terms[0].ty.code == terms[1].ty.code => terms[0].ty.stored(),
                Err(lack) => {
                    self.lack.get_or_insert(lack);
                    Type::UNKNOWN
                }
            };
            let ty = ty.with_if(flag::NOT_NULL, terms.iter().all(Term::is_never_null));
            let name = &first.column.name;
            columns.push(Column { original_name: name.clone(), ..Column::new(name, ty) });
        }
        Ok(self.table_of(&[left, right], columns))
    }

    fn select_all(&mut self, source: Source, is_distinct: bool) -> SqlResult<Block> {
        let Tables { product, fields } = self.open(source, "")?;
        self.scope.outputs = fields;
        Ok(Block { from: product, distinct: self.distinct(is_distinct), ..Block::default() })
    }

    fn distinct(&self, is_distinct: bool) -> Vec<SortKey> {
        let outputs = self.scope.outputs.iter().filter(|_| is_distinct);
        outputs.map(|output| SortKey::new(&output.term)).collect()
    }

    fn select(&mut self, select: &Select) -> SqlResult<Block> {
        let tables = select.from.as_ref().map(|from| self.tables(from)).transpose()?;
        let Tables { product: mut from, fields } = tables.unwrap_or_default();
        self.scope.fields = fields;
        self.scope.clause = Clause::Items;
        for item in &select.items {
            self.item(item)?;
            if self.scope.outputs.len() > MAX_COLUMNS {
                return Err(SqlError::new(1117, "Too many columns"));
            }
        }
        self.scope.clause = Clause::Where;
        if let Some(filter) = &select.filter {
            from.require(&self.term(filter)?);
        }
        self.scope.clause = Clause::GroupBy;
        for expr in &select.group_by {
            let key = self.key(expr)?;
            if key.cursors.contains(&self.scope.totals) {
                return Err(SqlError::new(1056, "Can't group on an aggregate"));
            }
            self.scope.grouped.push(key);
        }
        self.scope.clause = Clause::Having;
        let having = select.having.as_ref().map(|having| self.term(having)).transpose()?;
        if select.group_by.is_empty() && !self.scope.aggregates.is_empty() {
            self.allow_empty_group();
        }
        let group_by = self.scope.grouped.iter().map(SortKey::new).collect();
        let distinct = self.distinct(select.distinct);
        Ok(Block { from, group_by, having, distinct, ..Block::default() })
    }

    /// Without GROUP BY, aggregates give a row even for an empty table. Its columns are NULL then.
    fn allow_empty_group(&mut self) {
        for Field { column, term, .. } in &mut self.scope.outputs {
            if term.cursors.iter().any(|cursor| *cursor != self.scope.totals) {
                column.ty = column.ty.without(flag::NOT_NULL);
                term.ty = column.ty;
            }
        }
    }

    fn item(&mut self, item: &Item) -> SqlResult<()> {
        let output = match item {
            Item::Wildcard(table) => return self.wildcard(table.as_ref()),
            Item::Expr { expr: Expr::Column { table, name }, alias, .. } => {
                let Field { column, term, is_of_view, .. } = self.field(table.as_ref(), name)?;
                let name = alias.as_ref().unwrap_or(if is_of_view { &column.name } else { name });
                Field::new(Column { name: name.clone(), ..column }, term)
            }
            Item::Expr { expr, alias, text } => {
                let term = self.term(expr)?;
                Field::new(Column::new(alias.as_ref().unwrap_or(text), term.ty), term)
            }
        };
        self.scope.outputs.push(self.kept(output)?);
        Ok(())
    }

    fn wildcard(&mut self, table: Option<&TableName>) -> SqlResult<()> {
        let mut fields = Vec::from_iter(self.scope.fields.iter().filter(|it| it.is_in(table)));
        match table {
            None if fields.is_empty() => return Err(SqlError::new(1096, "No tables used")),
            Some(table) if fields.is_empty() => {
                return Err(SqlError::new(1051, format!("Unknown table '{}'", table.name)));
            }
            // USING does not move the columns of `table.*`.
            Some(_) => fields.sort_by_key(|field| match field.term.shape {
                Shape::Column(_, index) => index,
                _ => 0,
            }),
            None => {}
        }
        for field in fields {
            let output = self.kept(Field::new(field.column.clone(), field.term.clone()))?;
            self.scope.outputs.push(output);
        }
        Ok(())
    }

    /// An element of GROUP BY or ORDER BY.
    fn key(&mut self, expr: &Expr) -> SqlResult<Term> {
        let (clause, outputs) = (self.scope.clause, &self.scope.outputs);
        self.budget.work(outputs.len())?;
        let output = match expr {
            Expr::Literal(Literal::Integer(position @ 0..)) => {
                Some(at_position(outputs, *position, clause)?)
            }
            Expr::Column { table: None, name } if clause == Clause::OrderBy => {
                clause.find(outputs, None, name)?
            }
            _ => None,
        };
        output.map(|output| output.term.clone()).map_or_else(|| self.term(expr), Ok)
    }
}

pub(super) fn at_position<T>(items: &[T], position: i128, clause: Clause) -> SqlResult<&T> {
    let item = usize::try_from(position - 1).ok().and_then(|index| items.get(index));
    item.ok_or_else(|| clause.unknown(position))
}

pub(super) fn sorting(term: Term, order: &Order) -> SortKey {
    SortKey { comparison: Comparison::for_order(term.ty), term, descending: order.descending }
}
