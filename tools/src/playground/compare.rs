//! Compares a SQLite file with the rows that the workload wrote.

use std::fmt::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use binlog_workload::{RowHasher, Snapshot, TableDigest};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{AssertSqlSafe, ConnectOptions as _, Connection as _, Row as _};

/// The digests of one table: as written, and as found. `found` is None if the table does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TableResult {
    pub(crate) name: String,
    pub(crate) expected: TableDigest,
    pub(crate) found: Option<TableDigest>,
}

/// The comparison of all tables of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Comparison(Vec<TableResult>);

impl Comparison {
    /// Whether every table has exactly the rows that were written.
    pub(crate) fn is_equal(&self) -> bool {
        self.0.iter().all(|t| t.found == Some(t.expected))
    }

    /// Whether none of the tables exists.
    pub(crate) fn is_gone(&self) -> bool {
        self.0.iter().all(|t| t.found.is_none())
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "   {:<16} {:>12} {:>10}   content", "table", "rows written", "rows found")?;
        for TableResult { name, expected, found } in &self.0 {
            let (rows, content) = match found {
                Some(found) if found == expected => (found.rows, "equal"),
                Some(found) => (found.rows, "DIFFERENT"),
                None => (0, "the table is gone"),
            };
            write!(f, "\n   {name:<16} {:>12} {rows:>10}   {content}", expected.rows)?;
        }
        Ok(())
    }
}

/// Compares the tables of `snapshot` with the tables in the SQLite file at `path`.
pub(crate) async fn compare(path: &Path, snapshot: &Snapshot) -> anyhow::Result<Comparison> {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(false)
        .busy_timeout(Duration::from_secs(30))
        .disable_statement_logging();
    let mut connection =
        options.connect().await.with_context(|| format!("open {}", path.display()))?;
    // Read all tables in one transaction, because the drainer may write meanwhile.
    let mut reading = connection.begin().await?;
    let mut tables = Vec::new();
    for (name, expected) in &snapshot.tables {
        let found = digest(&mut reading, name)
            .await
            .with_context(|| format!("read {name} of {}", path.display()))?;
        tables.push(TableResult { name: name.clone(), expected: *expected, found });
    }
    reading.rollback().await?;
    connection.close().await?;
    Ok(Comparison(tables))
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

async fn digest(
    connection: &mut SqliteConnection,
    table: &str,
) -> anyhow::Result<Option<TableDigest>> {
    let columns: Vec<String> =
        sqlx::query_scalar("SELECT name FROM pragma_table_info(?) ORDER BY cid")
            .bind(table)
            .fetch_all(&mut *connection)
            .await?;
    if columns.is_empty() {
        return Ok(None);
    }
    let mut list = String::new();
    for column in &columns {
        let separator = if list.is_empty() { "" } else { ", " };
        write!(list, "{separator}CAST({} AS TEXT)", quoted(column))?;
    }
    let sql = format!("SELECT {list} FROM {}", quoted(table));
    let mut digest = TableDigest::default();
    for row in sqlx::query(AssertSqlSafe(sql)).fetch_all(connection).await? {
        let mut hasher = RowHasher::new();
        for at in 0..columns.len() {
            let text: Option<String> = row.try_get(at)?;
            hasher.column(text.as_deref().map(str::as_bytes));
        }
        digest.add(hasher);
    }
    Ok(Some(digest))
}

#[cfg(test)]
mod tests {
    use binlog_types::Ts;

    use super::*;

    async fn file(path: &Path, statements: &[&'static str]) {
        let options = SqliteConnectOptions::new().filename(path).create_if_missing(true);
        let mut connection = options.connect().await.unwrap();
        for statement in statements {
            sqlx::query(*statement).execute(&mut connection).await.unwrap();
        }
        connection.close().await.unwrap();
    }

    fn snapshot(rows: &[&[Option<&str>]]) -> Snapshot {
        let mut digest = TableDigest::default();
        for row in rows {
            let mut hasher = RowHasher::new();
            row.iter().for_each(|text| hasher.column(text.map(str::as_bytes)));
            digest.add(hasher);
        }
        Snapshot { ts: Ts::ZERO, tables: [("a.t".to_owned(), digest)].into() }
    }

    #[tokio::test]
    async fn a_file_is_equal_different_or_without_the_table() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x.sqlite");
        file(
            &path,
            &[
                "CREATE TABLE \"a.t\"(id INTEGER PRIMARY KEY, v TEXT)",
                "INSERT INTO \"a.t\" VALUES (1, 'x'), (2, NULL)",
            ],
        )
        .await;
        let equal = compare(&path, &snapshot(&[&[Some("2"), None], &[Some("1"), Some("x")]]))
            .await
            .unwrap();
        assert!(equal.is_equal() && !equal.is_gone(), "{equal}");
        let different =
            compare(&path, &snapshot(&[&[Some("2"), Some("")], &[Some("1"), Some("x")]]))
                .await
                .unwrap();
        assert!(
            !different.is_equal() && different.to_string().contains("DIFFERENT"),
            "{different}"
        );
        file(&path, &["DROP TABLE \"a.t\""]).await;
        let gone = compare(&path, &snapshot(&[])).await.unwrap();
        assert!(gone.is_gone() && !gone.is_equal(), "{gone}");
        let error = compare(&dir.path().join("none"), &snapshot(&[])).await.unwrap_err();
        assert!(format!("{error:#}").contains("unable to open database file"), "{error:#}");
    }
}
