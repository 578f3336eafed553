//! Predicate pushdown for `information_schema`: derives from a query's conditions which tables its
//! rows can describe.
//!
//! **Invariant:** a selection may include too many tables, but never too few. The query still
//! applies all of its conditions.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use binlog_catalog::names::SqlName as _;

use crate::budget::Budget;
use crate::result::{Type, collation};
use crate::scalar::text::{Pattern, TextRules};
use crate::tree::{BinaryOp, Expr, Join, JoinCondition, Literal, Select, TableExpr, TableName};

/// In a row about a table, each of these is the table's database.
const DATABASE_COLUMNS: [&str; 3] = ["TABLE_SCHEMA", "CONSTRAINT_SCHEMA", "INDEX_SCHEMA"];
const TABLE_COLUMN: &str = "TABLE_NAME";
/// Further conditions are not used, so that a huge statement takes little time here.
const MAX_CONDITIONS: usize = 32;
const MAX_PATTERN_BYTES: usize = 512;

/// Some names, in lower case.
#[derive(Clone, Debug, Default)]
pub(super) enum Names {
    #[default]
    All,
    Listed(BTreeSet<String>),
    Like(String),
}

impl Names {
    pub(super) fn only(name: &str) -> Self {
        Names::Listed([name.folded()].into())
    }

    pub(super) fn like(pattern: &str) -> Self {
        if pattern.len() > MAX_PATTERN_BYTES || !pattern.is_ascii() {
            return Names::All;
        }
        Names::Like(pattern.folded())
    }

    /// Returns the values that have one of the names as their key.
    pub(super) fn pick<'a, T>(&self, map: &'a BTreeMap<String, T>) -> Vec<&'a T> {
        match self {
            Names::All => map.values().collect(),
            Names::Listed(names) => names.iter().filter_map(|name| map.get(name)).collect(),
            Names::Like(pattern) => {
                let prefix = pattern.split(['%', '_', '\\']).next().unwrap_or_default();
                let may_match = matcher(pattern);
                map.range(prefix.to_owned()..)
                    .take_while(|(name, _)| name.starts_with(prefix))
                    .filter_map(|(name, value)| may_match(name).then_some(value))
                    .collect()
            }
        }
    }
}

/// Returns a test that fails only for names that are certainly not like `pattern`.
fn matcher(pattern: &str) -> impl Fn(&str) -> bool {
    let rules = TextRules::for_type(Type::varchar(64, collation::UTF8MB3_BIN));
    let pattern = Pattern::new(&pattern.into(), Some('\\'), rules).ok();
    let budget = Budget::without_session();
    move |name| {
        // Outside ASCII, a name can have more characters in lower case.
        let pattern = pattern.as_ref().filter(|_| name.is_ascii());
        pattern.is_none_or(|pattern| pattern.matches(&name.into(), &budget).unwrap_or(true))
    }
}

/// The tables with some names in some databases.
#[derive(Clone, Debug, Default)]
pub(super) struct Selection {
    pub(super) databases: Names,
    pub(super) tables: Names,
}

impl Selection {
    pub(super) fn only(database: &str, table: &str) -> Self {
        Selection { databases: Names::only(database), tables: Names::only(table) }
    }
}

/// A column as a query names it.
#[derive(Clone, Copy)]
struct ColumnName<'a> {
    table: Option<&'a str>,
    name: &'a str,
}

impl<'a> ColumnName<'a> {
    fn from_expr(expr: &'a Expr) -> Option<Self> {
        let Expr::Column { table, name } = expr else { return None };
        Some(ColumnName { table: table.as_ref().map(|table| table.name.as_str()), name })
    }

    fn is(self, name: &str) -> bool {
        self.name.is_same_name(name)
    }

    /// Whether its qualifier names one of the tables in `from`, not looking into subqueries.
    fn is_in(self, from: &TableExpr) -> bool {
        match from {
            TableExpr::Table { name, alias, .. } => {
                self.table == Some(alias.as_ref().unwrap_or(&name.name))
            }
            TableExpr::Join(join) => self.is_in(&join.left) || self.is_in(&join.right),
            TableExpr::Cte { .. } | TableExpr::Derived { .. } => false,
        }
    }
}

/// Only the rows matter in which `column` is one of `names`. NULL is none of them, so this holds
/// on both sides of an outer join.
#[derive(Clone)]
struct Condition<'a> {
    column: ColumnName<'a>,
    names: Rc<Names>,
}

impl<'a> Condition<'a> {
    fn from_expr(expr: &'a Expr, database: Option<&str>) -> Option<Self> {
        let constant = |expr: &Expr| match expr {
            // Trailing spaces do not count in a comparison.
            Expr::Literal(Literal::Text(text)) => Some(text.trim_end_matches(' ').folded()),
            Expr::Call { name, .. } if name == "database" || name == "schema" => {
                database.map(str::folded)
            }
            _ => None,
        };
        let (column, names) = match expr {
            Expr::Binary { left, op: BinaryOp::Eq, right } => match constant(right) {
                Some(name) => (left, Names::only(&name)),
                None => (right, Names::only(&constant(left)?)),
            },
            Expr::InList { expr, list } => {
                (expr, Names::Listed(list.iter().map(constant).collect::<Option<_>>()?))
            }
            Expr::Like { expr, pattern, escape: Some('\\') } => {
                let Expr::Literal(Literal::Text(pattern)) = &**pattern else { return None };
                (expr, Names::like(pattern))
            }
            _ => return None,
        };
        Some(Condition { column: ColumnName::from_expr(column)?, names: Rc::new(names) })
    }
}

/// Returns expressions that are all true if `expr` is.
fn conjuncts(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::And(operands) => operands.iter().flat_map(conjuncts).take(MAX_CONDITIONS).collect(),
        _ => vec![expr],
    }
}

/// Returns the names that the WHERE of a SHOW allows in `column`.
pub(super) fn names_in(column: &str, filter: &Expr) -> Names {
    let conditions =
        conjuncts(filter).into_iter().filter_map(|expr| Condition::from_expr(expr, None));
    narrowest(conditions.filter(|condition| condition.column.is(column)))
}

fn narrowest<'a>(conditions: impl Iterator<Item = Condition<'a>>) -> Names {
    let best = conditions.min_by_key(|condition| match &*condition.names {
        Names::Listed(names) => names.len(),
        Names::All | Names::Like(_) => usize::MAX,
    });
    best.map(|condition| Names::clone(&condition.names)).unwrap_or_default()
}

/// A table in a FROM.
pub(super) struct TableUse<'a> {
    pub(super) name: &'a TableName,
    /// The conditions that name no other table.
    conditions: Vec<Condition<'a>>,
}

impl<'a> TableUse<'a> {
    /// Returns the tables in the FROM of `select`, without the tables of its subqueries.
    pub(super) fn all_in(select: &'a Select, database: Option<&str>) -> Vec<Self> {
        let filter = select.filter.as_ref().map(conjuncts).unwrap_or_default();
        let conditions =
            filter.iter().filter_map(|expr| Condition::from_expr(expr, database)).collect();
        let mut pending = Vec::from_iter(select.from.as_ref().zip(Some::<Vec<_>>(conditions)));
        let mut uses = Vec::new();
        while let Some((from, mut conditions)) = pending.pop() {
            conditions.retain(|Condition { column, .. }| {
                (column.table.is_none() || column.is_in(from))
                    && (column.is(TABLE_COLUMN)
                        || DATABASE_COLUMNS.iter().any(|name| column.is(name)))
            });
            conditions.truncate(MAX_CONDITIONS);
            match from {
                TableExpr::Table { name, .. } => uses.push(TableUse { name, conditions }),
                TableExpr::Join(join) => {
                    for (side, other) in [(&join.left, &join.right), (&join.right, &join.left)] {
                        let mut own = conditions.clone();
                        for known in conditions.iter().filter(|known| known.column.is_in(other)) {
                            let equal = equal_columns(known.column, join, &filter).into_iter();
                            own.extend(equal.map(|column| Condition { column, ..known.clone() }));
                        }
                        pending.push((side, own));
                    }
                }
                TableExpr::Cte { .. } | TableExpr::Derived { .. } => {}
            }
        }
        uses
    }

    /// Returns the tables that matter, if this table's rows are about tables. A name that it lacks
    /// belongs to another table, perhaps of an outer query.
    pub(super) fn selection(&self, has_column: impl Fn(&str) -> bool) -> Selection {
        let own = self.conditions.iter().filter(|condition| has_column(condition.column.name));
        let (tables, databases): (Vec<_>, Vec<_>) =
            own.cloned().partition(|condition| condition.column.is(TABLE_COLUMN));
        Selection {
            databases: narrowest(databases.into_iter()),
            tables: narrowest(tables.into_iter()),
        }
    }
}

/// Returns the columns that equal `known` in each pair of rows that `join` and `filter` keep.
fn equal_columns<'a>(
    known: ColumnName<'a>,
    join: &'a Join,
    filter: &[&'a Expr],
) -> Vec<ColumnName<'a>> {
    let on = match &join.condition {
        JoinCondition::Using(names) if names.iter().any(|name| known.is(name)) => {
            return vec![ColumnName { table: None, ..known }];
        }
        JoinCondition::On(expr) => conjuncts(expr),
        _ => Vec::new(),
    };
    let is_known = |column: ColumnName<'_>| column.table == known.table && column.is(known.name);
    let partner = |expr: &&'a Expr| {
        let Expr::Binary { left, op: BinaryOp::Eq, right } = *expr else { return None };
        let (left, right) = (ColumnName::from_expr(left)?, ColumnName::from_expr(right)?);
        is_known(left).then_some(right).or(is_known(right).then_some(left))
    };
    on.iter().chain(filter).filter_map(partner).collect()
}
