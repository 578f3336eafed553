//! Generates the SQL for queries, mapping their tables to the names in TiDB.

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::backtick;

use crate::error::{SqlError, SqlResult};
use crate::tree::{
    Body, Cte, Expr, Item, Join, JoinCondition, JoinKind, Limit, Node, Order, Query, ROW_ID,
    Select, TableExpr, TableName,
};

/// The longest name by which a query can refer to a column.
const MAX_NAME_CHARS: usize = 64;

/// A table in TiDB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceTable {
    /// Its database.
    pub database: String,
    /// Its name in that database.
    pub name: String,
    /// The columns that clients see, if some columns are hidden from them.
    pub columns: Option<Vec<String>>,
}

/// Returns the SQL for a query whose variables have been replaced by their values. `source_of` gets
/// each table as the client has named it, and must fail for one that is hidden.
pub fn write(
    query: &Query,
    source_of: &dyn Fn(&TableName) -> SqlResult<SourceTable>,
) -> SqlResult<String> {
    let mut uses = Vec::new();
    for node in Node::Query(query).descendants() {
        if let Node::Table(TableExpr::Table { name, alias, .. }) = node {
            let alias = alias.as_ref().unwrap_or(&name.name).folded();
            uses.push(TableUse { name: &name.name, alias, source: source_of(name)? });
        }
    }
    let has_row_id = query.exprs().any(is_row_id);
    let hides_columns = uses.iter().any(|used| used.source.columns.is_some());
    if has_row_id && hides_columns && Node::Query(query).descendants().any(takes_all_columns) {
        return Err(SqlError::unsupported(format!("{ROW_ID} beside * or NATURAL in this query")));
    }
    Writer { source_of, uses, has_row_id }.query(query)
}

fn takes_all_columns(node: Node<'_>) -> bool {
    match node {
        Node::Body(Body::Select(select)) => {
            select.items.iter().any(|item| matches!(item, Item::Wildcard(_)))
        }
        Node::Table(TableExpr::Join(join)) => join.condition == JoinCondition::Natural,
        _ => false,
    }
}

fn is_row_id(expr: &Expr) -> bool {
    matches!(expr, Expr::Column { name, .. } if name.eq_ignore_ascii_case(ROW_ID))
}

struct TableUse<'a> {
    name: &'a str,
    /// What qualifies its columns, in lower case.
    alias: String,
    source: SourceTable,
}

pub(super) struct Writer<'a> {
    source_of: &'a dyn Fn(&TableName) -> SqlResult<SourceTable>,
    uses: Vec<TableUse<'a>>,
    /// Whether the derived tables that hide columns must pass on [`ROW_ID`].
    has_row_id: bool,
}

/// Returns `start` and the elements with commas between them, or nothing for an empty list.
pub(super) fn clause<T>(
    start: &str,
    list: &[T],
    write: impl FnMut(&T) -> SqlResult<String>,
) -> SqlResult<String> {
    let parts = list.iter().map(write).collect::<SqlResult<Vec<_>>>()?;
    Ok(if parts.is_empty() { String::new() } else { format!("{start}{}", parts.join(", ")) })
}

fn names(start: &str, names: &[String]) -> String {
    let names: Vec<_> = names.iter().map(|name| backtick(name)).collect();
    if names.is_empty() { String::new() } else { format!("{start} ({})", names.join(", ")) }
}

/// The client does not choose this name, so it cannot reach a real table through a difference
/// between TiDB's rules for scopes and ours.
fn cte_name(id: usize) -> String {
    format!("`drainer cte {id}`")
}

impl Writer<'_> {
    pub(super) fn query(&self, query: &Query) -> SqlResult<String> {
        let Query { with, body, order_by, limit } = query;
        let mut sql = clause("WITH ", with, |Cte { id, columns, query }| {
            Ok(format!("{}{} AS ({})", cte_name(*id), names("", columns), self.query(query)?))
        })?;
        if !with.is_empty() {
            sql.push(' ');
        }
        sql += &self.body(body)?;
        sql += &self.order_by(order_by)?;
        if let Some(Limit { offset, count }) = limit {
            sql += &format!(" LIMIT {offset}, {count}");
        }
        Ok(sql)
    }

    pub(super) fn order_by(&self, list: &[Order]) -> SqlResult<String> {
        clause(" ORDER BY ", list, |Order { expr, descending }| {
            Ok(self.expr(expr)? + if *descending { " DESC" } else { "" })
        })
    }

    fn body(&self, body: &Body) -> SqlResult<String> {
        match body {
            Body::Select(select) => self.select(select),
            Body::Nested(query) => Ok(format!("({})", self.query(query)?)),
            Body::Union { left, all, right } => {
                let union = if *all { "UNION ALL" } else { "UNION" };
                Ok(format!("{} {union} {}", self.body(left)?, self.body(right)?))
            }
        }
    }

    fn select(&self, select: &Select) -> SqlResult<String> {
        let Select { distinct, items, from, filter, group_by, having } = select;
        let start = if *distinct { "SELECT DISTINCT " } else { "SELECT " };
        let expr = |expr: &Expr| self.expr(expr);
        let clauses = [
            clause(start, items, |item| self.item(item))?,
            clause(" FROM ", from.as_slice(), |table| self.table(table))?,
            clause(" WHERE ", filter.as_slice(), expr)?,
            clause(" GROUP BY ", group_by, expr)?,
            clause(" HAVING ", having.as_slice(), expr)?,
        ];
        Ok(clauses.concat())
    }

    fn item(&self, item: &Item) -> SqlResult<String> {
        match item {
            Item::Wildcard(table) => Ok(self.qualifier(table.as_ref())? + "*"),
            Item::Expr { expr: expr @ Expr::Column { .. }, alias: None, text: _ } => {
                self.expr(expr)
            }
            Item::Expr { expr, alias, text } => {
                // An outer query can name the column by its text, as in `COUNT(*)` with backticks.
                let is_name = (1..=MAX_NAME_CHARS).contains(&text.chars().count())
                    && !text.ends_with(' ')
                    && text.chars().all(|character| (' '..='\u{ffff}').contains(&character));
                let alias = alias.as_ref().or(is_name.then_some(text));
                Ok(self.expr(expr)? + &clause(" AS ", alias.as_slice(), |name| Ok(backtick(name)))?)
            }
        }
    }

    fn table(&self, table: &TableExpr) -> SqlResult<String> {
        let (sql, alias) = match table {
            TableExpr::Table { name, alias, partitions } => {
                let source = (self.source_of)(name)?;
                let sql = format!("{}.{}", backtick(&source.database), backtick(&source.name));
                let mut sql = sql + &names(" PARTITION", partitions);
                if let Some(mut columns) = source.columns {
                    columns.extend(self.has_row_id.then(|| ROW_ID.to_owned()));
                    let select = clause("SELECT ", &columns, |name| Ok(backtick(name)))?;
                    sql = format!("({select} FROM {sql})");
                }
                (sql, alias.as_ref().unwrap_or(&name.name))
            }
            TableExpr::Cte { id, alias } => (cte_name(*id), alias),
            TableExpr::Derived { query, alias } => (format!("({})", self.query(query)?), alias),
            TableExpr::Join(join) => return self.join(join),
        };
        Ok(format!("{sql} AS {}", backtick(alias)))
    }

    fn join(&self, Join { left, kind, right, condition }: &Join) -> SqlResult<String> {
        let kind = match kind {
            JoinKind::Inner => "JOIN",
            JoinKind::Left => "LEFT JOIN",
            JoinKind::Right => "RIGHT JOIN",
        };
        let (natural, condition) = match condition {
            JoinCondition::None => ("", String::new()),
            JoinCondition::Natural => ("NATURAL ", String::new()),
            JoinCondition::On(expr) => ("", format!(" ON {}", self.expr(expr)?)),
            JoinCondition::Using(columns) => ("", names(" USING", columns)),
        };
        Ok(format!("({} {natural}{kind} {}{condition})", self.table(left)?, self.table(right)?))
    }

    /// Returns what stands before the name of a column. A table keeps the client's name as its
    /// alias, but its database is the one in TiDB.
    pub(super) fn qualifier(&self, table: Option<&TableName>) -> SqlResult<String> {
        let Some(TableName { database, name }) = table else { return Ok(String::new()) };
        let Some(database) = database else { return Ok(backtick(name) + ".") };
        let alias = name.folded();
        let mut candidates = self.uses.iter().filter(|used| used.alias == alias);
        let is_meant = |used: &TableUse<'_>| {
            let name = TableName { database: Some(database.clone()), name: used.name.to_owned() };
            (self.source_of)(&name).is_ok_and(|source| source == used.source)
        };
        let unknown = || SqlError::new(1054, format!("Unknown column of '{database}.{name}'"));
        let source = &candidates.clone().find(|used| is_meant(used)).ok_or_else(unknown)?.source;
        // With hidden columns, it is a derived table, which has no database.
        let is_derived = source.columns.is_some();
        let looks_alike = |other: &SourceTable| is_derived || other.database == source.database;
        if candidates.any(|used| used.source != *source && looks_alike(&used.source)) {
            return Err(SqlError::unsupported(format!(
                "two tables as '{name}': give them aliases"
            )));
        }
        let database = if is_derived { String::new() } else { backtick(&source.database) + "." };
        Ok(format!("{database}{}.", backtick(name)))
    }
}
