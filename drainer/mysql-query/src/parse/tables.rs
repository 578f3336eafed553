//! Converts sqlparser's FROM clauses, and distinguishes CTEs from real tables.

use binlog_catalog::names::SqlName as _;
use sqlparser::ast;

use super::dialect::tokens_of;
use super::reader::{Reader, not_mysql};
use crate::error::{SqlError, SqlResult};
use crate::tree::{Join, JoinCondition, JoinKind, TableExpr, TableName};

/// `left, right`.
fn product(left: Option<TableExpr>, right: TableExpr) -> TableExpr {
    let Some(left) = left else { return right };
    let join = Join { left, kind: JoinKind::Inner, right, condition: JoinCondition::None };
    TableExpr::Join(Box::new(join))
}

impl Reader<'_> {
    pub(super) fn convert_from(
        &mut self,
        from: &[ast::TableWithJoins],
    ) -> SqlResult<Option<TableExpr>> {
        let Some((first, others)) = from.split_first() else { return Ok(None) };
        if self.is_only_dual(&first.relation) {
            return Ok(None);
        }
        let mut left = self.convert_joins(first)?;
        for other in others {
            left = product(Some(left), self.convert_joins(other)?);
        }
        Ok(Some(left))
    }

    /// Whether `first` is DUAL, and the clause has no other token.
    fn is_only_dual(&self, first: &ast::TableFactor) -> bool {
        let ast::TableFactor::Table { name, .. } = first else { return false };
        let [ast::ObjectNamePart::Identifier(name)] = name.0.as_slice() else { return false };
        let tokens = tokens_of(name.span);
        self.tokens.is(tokens.start.saturating_sub(1), "from dual")
            && (tokens.end == self.tokens.list.len()
                || self.tokens.is_any(tokens.end, ") where group having order limit union"))
    }

    fn convert_joins(&mut self, tables: &ast::TableWithJoins) -> SqlResult<TableExpr> {
        use ast::JoinOperator as Op;
        let ast::TableWithJoins { relation, joins } = tables;
        let mut left = self.convert_table(relation)?;
        let mut before_comma = None;
        for join in joins {
            let ast::Join { relation, global: false, join_operator } = join else {
                return Err(not_mysql("JOIN"));
            };
            let (kind, constraint) = match join_operator {
                // The dialect's word for a comma, which binds less tightly than any JOIN.
                Op::StraightJoin(ast::JoinConstraint::None) => {
                    before_comma = Some(product(before_comma, left));
                    left = self.convert_table(relation)?;
                    continue;
                }
                Op::Join(on) | Op::Inner(on) | Op::CrossJoin(on) => (JoinKind::Inner, on),
                Op::Left(on) | Op::LeftOuter(on) => (JoinKind::Left, on),
                Op::Right(on) | Op::RightOuter(on) => (JoinKind::Right, on),
                _ => return Err(not_mysql("JOIN")),
            };
            let right = self.convert_table(relation)?;
            let condition = match constraint {
                ast::JoinConstraint::None if kind == JoinKind::Inner => JoinCondition::None,
                ast::JoinConstraint::None => return Err(not_mysql("JOIN without a condition")),
                ast::JoinConstraint::Natural => JoinCondition::Natural,
                ast::JoinConstraint::On(expr) => JoinCondition::On(self.convert(expr)?),
                ast::JoinConstraint::UsingAlias(..) => return Err(not_mysql("USING")),
                ast::JoinConstraint::Using(columns) => {
                    let columns = columns.iter().map(|column| match column.0.as_slice() {
                        [ast::ObjectNamePart::Identifier(name)] => self.convert_name(name),
                        _ => Err(not_mysql("USING")),
                    });
                    JoinCondition::Using(columns.collect::<SqlResult<_>>()?)
                }
            };
            left = TableExpr::Join(Box::new(Join { left, kind, right, condition }));
        }
        Ok(product(before_comma, left))
    }

    fn convert_table(&mut self, table: &ast::TableFactor) -> SqlResult<TableExpr> {
        match table {
            ast::TableFactor::Table {
                name,
                alias,
                args: None,
                with_hints,
                version: None,
                with_ordinality: false,
                partitions,
                json_path: None,
                sample: None,
                index_directives: _,
                inheritance: None,
            } if with_hints.is_empty() => {
                let name = self.convert_table_name(name)?;
                let alias = self.convert_alias(alias.as_ref())?;
                let partitions = partitions.iter().map(|name| self.convert_name(name));
                let partitions: Vec<_> = partitions.collect::<SqlResult<_>>()?;
                match self.cte_named(&name) {
                    None => Ok(TableExpr::Table { name, alias, partitions }),
                    Some(_) if !partitions.is_empty() => Err(not_mysql("PARTITION")),
                    Some(id) => Ok(TableExpr::Cte { id, alias: alias.unwrap_or(name.name) }),
                }
            }
            ast::TableFactor::Derived { lateral: false, subquery, alias, sample: None } => {
                let missing = || SqlError::new(1248, "Every derived table must have its own alias");
                let alias = self.convert_alias(alias.as_ref())?.ok_or_else(missing)?;
                Ok(TableExpr::Derived { query: self.convert_query(subquery)?, alias })
            }
            ast::TableFactor::NestedJoin { table_with_joins, alias: None } => {
                self.nested(|reader| reader.convert_joins(table_with_joins))
            }
            _ => Err(not_mysql("FROM")),
        }
    }

    fn cte_named(&self, table: &TableName) -> Option<usize> {
        let name = table.database.is_none().then(|| table.name.folded())?;
        self.visible_ctes.iter().rfind(|cte| cte.name == name).map(|cte| cte.id)
    }

    fn convert_alias(&self, alias: Option<&ast::TableAlias>) -> SqlResult<Option<String>> {
        match alias {
            None => Ok(None),
            Some(ast::TableAlias { explicit: _, name, columns, at: None })
                if columns.is_empty() =>
            {
                self.convert_name(name).map(Some)
            }
            Some(_) => Err(SqlError::unsupported("names of columns behind the alias of a table")),
        }
    }

    pub(super) fn convert_table_name(&self, name: &ast::ObjectName) -> SqlResult<TableName> {
        use ast::ObjectNamePart::Identifier;
        let (database, name) = match name.0.as_slice() {
            [Identifier(name)] => (None, name),
            [Identifier(database), Identifier(name)] => (Some(self.convert_name(database)?), name),
            _ => return Err(not_mysql("name of a table")),
        };
        Ok(TableName { database, name: self.convert_name(name)? })
    }
}
