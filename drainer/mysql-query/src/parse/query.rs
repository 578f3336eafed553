//! Converts sqlparser's queries.
//!
//! The patterns match every field, so a clause added in a new version of sqlparser breaks the build
//! instead of being silently ignored.

use std::ops::Range;

use binlog_catalog::names::SqlName as _;
use sqlparser::ast;
use sqlparser::parser::Parser;

use super::calls::call;
use super::dialect::tokens_of;
use super::reader::{CteName, Reader, not_mysql};
use super::tokens::Kind;
use super::words;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Body, Cte, Expr, Item, Limit, Literal, Order, Query, Select};

/// MySQL cuts the name of a column at this length.
const MAX_NAME_CHARS: usize = 255;

impl Reader<'_> {
    pub(super) fn query(&mut self) -> SqlResult<Box<Query>> {
        let query = self.by_library(Parser::parse_query)?;
        self.convert_query(&query)
    }

    pub(super) fn convert_query(&mut self, query: &ast::Query) -> SqlResult<Box<Query>> {
        let ast::Query {
            with,
            body,
            order_by,
            limit_clause,
            fetch: None,
            locks,
            for_clause: None,
            settings: None,
            format_clause: None,
            pipe_operators,
        } = query
        else {
            return Err(not_mysql("query"));
        };
        if !locks.is_empty() || !pipe_operators.is_empty() {
            return Err(not_mysql("query"));
        }
        let order_by = match order_by {
            None => &[][..],
            Some(ast::OrderBy { kind: ast::OrderByKind::Expressions(list), interpolate: None }) => {
                list
            }
            Some(_) => return Err(not_mysql("ORDER BY")),
        };
        let outer_ctes = self.visible_ctes.len();
        let query = Query {
            with: self.nested(|reader| reader.convert_with(with.as_ref()))?,
            body: self.convert_body(body)?,
            order_by: order_by
                .iter()
                .map(|order| self.convert_order(order))
                .collect::<SqlResult<_>>()?,
            limit: limit_clause.as_ref().map(|limit| self.convert_limit(limit)).transpose()?,
        };
        self.visible_ctes.truncate(outer_ctes);
        Ok(Box::new(query))
    }

    /// Makes each CTE visible only after its own query. Inside, its name means what it did before.
    fn convert_with(&mut self, with: Option<&ast::With>) -> SqlResult<Vec<Cte>> {
        let list = match with {
            None => return Ok(Vec::new()),
            Some(ast::With { with_token: _, recursive: false, cte_tables }) => cte_tables,
            Some(_) => return Err(SqlError::unsupported("RECURSIVE")),
        };
        let outer_ctes = self.visible_ctes.len();
        let mut ctes = Vec::new();
        for cte in list {
            let ast::Cte {
                alias: ast::TableAlias { explicit: _, name, columns, at: None },
                query,
                from: None,
                materialized: None,
                closing_paren_token: _,
            } = cte
            else {
                return Err(not_mysql("WITH"));
            };
            let name = self.convert_name(name)?.folded();
            if self.visible_ctes[outer_ctes..].iter().any(|other| other.name == name) {
                return Err(SqlError::new(1066, format!("Not unique table/alias: '{name}'")));
            }
            let columns = columns.iter().map(|column| match column {
                ast::TableAliasColumnDef { name, data_type: None } => self.convert_name(name),
                _ => Err(not_mysql("WITH")),
            });
            let columns = columns.collect::<SqlResult<_>>()?;
            let id = self.next_cte_id;
            self.next_cte_id += 1;
            ctes.push(Cte { id, columns, query: *self.convert_query(query)? });
            self.visible_ctes.push(CteName { name, id });
        }
        Ok(ctes)
    }

    fn convert_body(&mut self, body: &ast::SetExpr) -> SqlResult<Body> {
        use ast::SetQuantifier as Quantifier;
        self.nested(|reader| match body {
            ast::SetExpr::Select(select) => {
                Ok(Body::Select(Box::new(reader.convert_select(select)?)))
            }
            ast::SetExpr::Query(query) => reader.convert_query(query).map(Body::Nested),
            ast::SetExpr::SetOperation {
                left,
                op: ast::SetOperator::Union,
                set_quantifier: kind @ (Quantifier::None | Quantifier::Distinct | Quantifier::All),
                right,
            } => Ok(Body::Union {
                left: Box::new(reader.convert_body(left)?),
                all: *kind == Quantifier::All,
                right: Box::new(reader.convert_body(right)?),
            }),
            _ => Err(not_mysql("query")),
        })
    }

    fn convert_select(&mut self, select: &ast::Select) -> SqlResult<Select> {
        let ast::Select {
            select_token,
            // Hints and these modifiers change no result.
            optimizer_hints: _,
            select_modifiers:
                None
                | Some(ast::SelectModifiers {
                    high_priority: _,
                    straight_join: _,
                    sql_small_result: _,
                    sql_big_result: _,
                    sql_buffer_result: _,
                    sql_no_cache: _,
                    sql_calc_found_rows: false,
                }),
            distinct: distinct @ (None | Some(ast::Distinct::All | ast::Distinct::Distinct)),
            top: None,
            top_before_distinct: _,
            projection,
            exclude: None,
            into: None,
            from,
            lateral_views,
            prewhere: None,
            selection,
            connect_by,
            group_by: ast::GroupByExpr::Expressions(group_by, group_modifiers),
            cluster_by,
            distribute_by,
            sort_by,
            having,
            named_window,
            qualify: None,
            window_before_qualify: _,
            value_table_mode: None,
            flavor: ast::SelectFlavor::Standard,
        } = select
        else {
            return Err(not_mysql("SELECT"));
        };
        let is_plain = lateral_views.is_empty()
            && connect_by.is_empty()
            && group_modifiers.is_empty()
            && cluster_by.is_empty()
            && distribute_by.is_empty()
            && sort_by.is_empty()
            && named_window.is_empty();
        if !is_plain {
            return Err(not_mysql("SELECT"));
        }
        Ok(Select {
            distinct: matches!(distinct, Some(ast::Distinct::Distinct)),
            items: self.convert_items(projection, tokens_of(select_token.0.span).end)?,
            from: self.convert_from(from)?,
            filter: self.convert_optional(selection.as_ref())?,
            group_by: group_by
                .iter()
                .map(|expr| self.convert_key(expr))
                .collect::<SqlResult<_>>()?,
            having: self.convert_optional(having.as_ref())?,
        })
    }

    /// `at` is the token after SELECT.
    fn convert_items(&mut self, list: &[ast::SelectItem], mut at: usize) -> SqlResult<Vec<Item>> {
        const ENDS: &str = ", ) from where group having order limit union";
        while self.tokens.is_any(at, words::MODIFIERS) {
            at += 1;
        }
        let mut items = Vec::new();
        for item in list {
            let start = at;
            while at < self.tokens.list.len() && !self.tokens.is_any(at, ENDS) {
                at = self.tokens.behind(at);
            }
            items.push(self.convert_item(item, start..at)?);
            at += 1;
        }
        Ok(items)
    }

    fn convert_item(
        &mut self,
        item: &ast::SelectItem,
        mut tokens: Range<usize>,
    ) -> SqlResult<Item> {
        // A wildcard that ends with its star has none of sqlparser's options.
        let ends_with_star = self.tokens.is(tokens.end - 1, "*");
        let (expr, alias) = match item {
            ast::SelectItem::UnnamedExpr(expr) => (expr, None),
            ast::SelectItem::ExprWithAlias { expr, alias } => {
                tokens.end -= if self.tokens.is(tokens.end - 2, "as") { 2 } else { 1 };
                (expr, Some(column_name(&self.convert_name(alias)?)))
            }
            ast::SelectItem::Wildcard(_) if ends_with_star => return Ok(Item::Wildcard(None)),
            ast::SelectItem::QualifiedWildcard(
                ast::SelectItemQualifiedWildcardKind::ObjectName(table),
                _,
            ) if ends_with_star => {
                return Ok(Item::Wildcard(Some(self.convert_table_name(table)?)));
            }
            _ => return Err(self.tokens.syntax_error(tokens.start)),
        };
        let expr = self.convert(expr)?;
        Ok(Item::Expr { text: self.item_text(&expr, tokens), expr, alias })
    }

    fn item_text(&self, expr: &Expr, tokens: Range<usize>) -> String {
        let first =
            tokens.clone().find(|at| !self.tokens.is_any(*at, "( +")).unwrap_or(tokens.start);
        match (expr, self.tokens.kind(first)) {
            (Expr::Column { name, .. }, _) => name.clone(),
            (Expr::Literal(Literal::Null), Kind::Word(_)) => "NULL".to_owned(),
            (Expr::Literal(_), Kind::Literal(Literal::Text(text))) => column_name(text),
            (Expr::Literal(_), Kind::Literal(Literal::Bytes(bytes))) => {
                column_name(&String::from_utf8_lossy(bytes))
            }
            (Expr::Literal(_), Kind::Literal(_)) => {
                self.tokens.text(first..first + 1, MAX_NAME_CHARS)
            }
            _ => self.tokens.text(tokens, MAX_NAME_CHARS),
        }
    }

    pub(super) fn convert_order(&mut self, order: &ast::OrderByExpr) -> SqlResult<Order> {
        use ast::OrderBySort::{Asc, Desc};
        let ast::OrderByExpr {
            expr,
            options:
                ast::OrderByOptions { sort: sort @ (None | Some(Asc | Desc)), nulls_first: None },
            with_fill: None,
        } = order
        else {
            return Err(not_mysql("ORDER BY"));
        };
        Ok(Order { expr: self.convert_key(expr)?, descending: matches!(sort, Some(Desc)) })
    }

    /// Converts an element of GROUP BY or ORDER BY. A parameter is a value, never a position.
    fn convert_key(&mut self, key: &ast::Expr) -> SqlResult<Expr> {
        let expr = self.convert(key)?;
        if let (ast::Expr::Value(value), Expr::Literal(_)) = (key, &expr)
            && tokens_of(value.span).any(|at| matches!(self.tokens.kind(at), Kind::Parameter(_)))
        {
            return Ok(call("coalesce", vec![expr]));
        }
        Ok(expr)
    }

    fn convert_limit(&mut self, limit: &ast::LimitClause) -> SqlResult<Limit> {
        let (offset, count) = match limit {
            ast::LimitClause::OffsetCommaLimit { offset, limit } => (Some(offset), limit),
            ast::LimitClause::LimitOffset { limit: Some(limit), offset, limit_by }
                if limit_by.is_empty() =>
            {
                (offset.as_ref().map(|ast::Offset { value, rows: _ }| value), limit)
            }
            ast::LimitClause::LimitOffset { .. } => return Err(not_mysql("LIMIT")),
        };
        let offset = offset.map_or(Ok(0), |offset| self.reread(offset, Self::number))?;
        Ok(Limit { offset, count: self.reread(count, Self::number)? })
    }
}

/// Makes the name of a column of any text, as MySQL does.
fn column_name(text: &str) -> String {
    let visible = text.chars().skip_while(|character| *character <= ' ');
    visible.take_while(|character| *character != '\0').take(MAX_NAME_CHARS).collect()
}
