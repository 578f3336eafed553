//! A small result set that the drainer builds itself. An in-memory SQLite evaluates queries on it.

use binlog_catalog::internals::Cursor;
use binlog_catalog::sql::backtick;
use binlog_database::literal::sqlite_text;
use binlog_snapshot::ResultColumn;
use regex::RegexBuilder;
use sqlx::{
    AssertSqlSafe, Column as _, Connection as _, Executor as _, Row as _, SqlSafeStr as _,
    SqliteConnection, Statement as _,
};

use super::statement::rewrite_expressions;
use super::wire::{CommandError, Packets};

/// Limits the size of a result: a query can lengthen each row by about the length of its own text.
const MAX_QUERY_BYTES: usize = 8 << 10;

#[derive(Debug, Default)]
pub(super) struct Relation {
    columns: Vec<String>,
    rows: Vec<Vec<Option<String>>>,
}

impl Relation {
    /// Builds a relation from comma-separated column names and rows. Pads short rows with NULL, and
    /// truncates long ones.
    pub(super) fn new<R: IntoIterator<Item: ToString>>(
        columns: &str,
        rows: impl IntoIterator<Item = R>,
    ) -> Self {
        Self::with_nulls(
            columns,
            rows.into_iter()
                .map(|row| row.into_iter().map(|value| Some(value.to_string())).collect())
                .collect(),
        )
    }

    pub(super) fn with_nulls(columns: &str, mut rows: Vec<Vec<Option<String>>>) -> Self {
        let columns: Vec<String> = columns.split(',').map(str::to_owned).collect();
        for row in &mut rows {
            row.resize(columns.len(), None);
        }
        Relation { columns, rows }
    }

    pub(super) fn empty(columns: &str) -> Self {
        Self::with_nulls(columns, Vec::new())
    }

    /// Sends the relation as a result set.
    pub(super) fn send(&self, out: &mut Packets) {
        let column = |(index, name): (usize, &String)| {
            let is_number =
                |text: &String| text.parse::<i64>().is_ok_and(|number| number.to_string() == *text);
            let has_numbers = name != "Value"
                && self.rows.iter().all(|row| row[index].as_ref().is_some_and(is_number));
            let type_name = if has_numbers && !self.rows.is_empty() { "BIGINT" } else { "VARCHAR" };
            ResultColumn { name: name.clone(), type_name: type_name.to_owned() }
        };
        out.columns(&Vec::from_iter(self.columns.iter().enumerate().map(column)), |_| None);
        for row in &self.rows {
            out.row(row.iter().map(|value| value.as_ref().map(String::as_bytes)));
        }
        out.eof();
    }

    /// Keeps the rows whose first value is LIKE the pattern.
    pub(super) fn like(mut self, pattern: &str) -> Result<Self, CommandError> {
        let mut regex = String::new();
        let mut characters = pattern.chars();
        while let Some(character) = characters.next() {
            regex.push_str(&match character {
                '%' => ".*".to_owned(),
                '_' => ".".to_owned(),
                '\\' => regex::escape(&characters.next().unwrap_or('\\').to_string()),
                other => regex::escape(&other.to_string()),
            });
        }
        let regex = RegexBuilder::new(&format!("(?is)^{regex}$"))
            .size_limit(1 << 20)
            .build()
            .map_err(|_| CommandError::unsupported("such a long pattern"))?;
        self.rows.retain(|row| row[0].as_ref().is_some_and(|first| regex.is_match(first)));
        Ok(self)
    }

    /// Runs `SELECT list FROM self clauses`. An empty list selects all columns. `value_of` looks up
    /// a variable.
    pub(super) async fn select(
        self,
        list: Cursor<'_>,
        clauses: Cursor<'_>,
        value_of: impl Fn(&str) -> Result<Option<String>, CommandError>,
    ) -> Result<Self, CommandError> {
        let words = || list.rest().iter().chain(clauses.rest());
        // Refuse queries that could make the result huge. Each HEX doubles a value.
        let repeats_variable = self.rows.len() > 1 && words().any(|word| word.is_symbol('@'));
        if repeats_variable
            || words().any(|word| word.is_word("hex"))
            || words().map(|word| word.text.len()).sum::<usize>() > MAX_QUERY_BYTES
        {
            return Err(CommandError::unsupported(
                "variables, HEX or such a long text in a query of its own tables",
            ));
        }
        let literal = |value: Option<&str>| value.map_or("NULL".to_owned(), sqlite_text);
        // Each variable becomes a column of a subquery, so that the result's column is named after
        // the variable.
        let mut variables = String::from("0");
        let mut add_variable = |name: &str, text: &str| {
            variables.push_str(&format!(
                ", {} AS {}",
                literal(value_of(name)?.as_deref()),
                backtick(text)
            ));
            Ok(backtick(text))
        };
        let list = rewrite_expressions(list, sqlite_text, &mut add_variable)?;
        let clauses = rewrite_expressions(clauses, sqlite_text, &mut add_variable)?;
        let query = format!(
            "SELECT {} FROM t, (SELECT {variables}){clauses}",
            if matches!(list.trim(), "" | "*") { "t.*" } else { &list }
        );
        let run = async {
            let mut database = SqliteConnection::connect("sqlite::memory:").await?;
            let affinity = |name: &str| {
                if name.ends_with("_POSITION") { "INTEGER" } else { "TEXT COLLATE NOCASE" }
            };
            let columns = Vec::from_iter(
                self.columns.iter().map(|name| format!("{} {}", backtick(name), affinity(name))),
            );
            let mut script = format!("CREATE TABLE t ({});", columns.join(","));
            for rows in self.rows.chunks(500) {
                let values = rows.iter().map(|row| {
                    Vec::from_iter(row.iter().map(|value| literal(value.as_deref()))).join(",")
                });
                script.push_str(&format!(
                    "INSERT INTO t VALUES ({});",
                    Vec::from_iter(values).join("),(")
                ));
            }
            sqlx::raw_sql(AssertSqlSafe(script)).execute(&mut database).await?;
            let prepared = database.prepare(AssertSqlSafe(query).into_sql_str()).await?;
            let columns =
                prepared.columns().iter().map(|column| column.name().to_owned()).collect();
            let rows = prepared.query().fetch_all(&mut database).await?;
            let rows = rows
                .iter()
                .map(|row| (0..row.len()).map(|index| row.try_get_unchecked(index)).collect());
            Ok(Relation { columns, rows: rows.collect::<sqlx::Result<_>>()? })
        };
        run.await.map_err(|error: sqlx::Error| CommandError::Reply(1064, error.to_string()))
    }
}
