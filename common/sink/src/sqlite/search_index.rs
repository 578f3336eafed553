//! Creates a temporary index on a keyless table, for one transaction. Without it, each delete would
//! scan the table.

use std::collections::{HashMap, HashSet};

use binlog_catalog::{ChangeKind, Row};
use binlog_sql_client::names::{double_quote, sqlite_table};
use sqlx::AssertSqlSafe;
use sqlx::sqlite::SqliteConnection;

use crate::Error;
use crate::dml::ordered_change::OrderedChange;
use crate::dml::statement::push_value;
use crate::sql::layout::Layout;

/// An index costs about as much as this many searches.
const MIN_SEARCHES: usize = 32;
const MAX_COLUMNS: usize = 3;

/// Indexes each table that `changes` search often enough. Returns the names of the indexes.
pub(super) async fn create(
    connection: &mut SqliteConnection,
    changes: &[OrderedChange<'_>],
) -> Result<Vec<String>, Error> {
    let mut searches: HashMap<_, (&OrderedChange<'_>, Vec<&Row>)> = HashMap::new();
    for change in changes {
        if let ChangeKind::Delete(row) | ChangeKind::Update { before: row, .. } = change.kind {
            let table = &change.layout.table;
            let name = (&table.schema, &table.table.name);
            let (_, rows) = searches.entry(name).or_insert((change, Vec::new()));
            rows.push(row);
        }
    }
    let mut names = Vec::new();
    for ((database, table), (first, rows)) in
        searches.iter().filter(|(_, (_, rows))| rows.len() >= MIN_SEARCHES)
    {
        let name = format!("_tidb_binlog_search_{}", names.len());
        let columns = most_selective_columns(&first.layout, rows);
        if !columns.is_empty() {
            let table = sqlite_table(database, table);
            let sql = format!("CREATE INDEX {name} ON {table} ({})", columns.join(","));
            let location = first.layout.location_at(first.commit_ts);
            run(connection, &sql)
                .await
                .map_err(|cause| Error::statement(&location, &sql, cause))?;
            names.push(name);
        }
    }
    Ok(names)
}

pub(super) async fn remove(
    connection: &mut SqliteConnection,
    names: Vec<String>,
) -> Result<(), Error> {
    for name in names {
        let sql = format!("DROP INDEX {name}");
        run(connection, &sql).await.map_err(binlog_sql_client::Error::in_statement(&sql))?;
    }
    Ok(())
}

/// Returns the quoted names of the most selective columns, preferring columns with short values.
/// One column is enough if all its values differ.
fn most_selective_columns(layout: &Layout, rows: &[&Row]) -> Vec<String> {
    let mut columns = Vec::new();
    for offset in layout.columns_with_value(rows[0]) {
        let text = |row: &&Row| {
            let mut text = String::new();
            push_value(&mut text, layout, offset, row);
            text
        };
        let values: HashSet<String> = rows.iter().map(text).collect();
        let duplicates = rows.len() - values.len();
        let max_length = values.iter().map(String::len).max();
        columns.push((duplicates, max_length, offset));
    }
    columns.sort_unstable();
    let best_is_unique = matches!(columns.first(), Some((0, ..)));
    columns.truncate(if best_is_unique { 1 } else { MAX_COLUMNS });
    columns
        .iter()
        .filter_map(|(.., offset)| Some(double_quote(&layout.column(*offset)?.name)))
        .collect()
}

async fn run(connection: &mut SqliteConnection, sql: &str) -> sqlx::Result<()> {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(connection).await.map(drop)
}
