//! Only `common/sql-client` asks a server for the definition of a table.

use crate::sources;

/// The owner, the crate that answers such queries at the MySQL port, and what is not shipped.
const ALLOWED: [&str; 6] =
    ["common/sql-client/", "drainer/mysql-query/", "testing/", "testdata/", "benches/", "fuzz/"];

/// How the views of `information_schema` begin that show sessions, jobs and servers.
const ACTIVITY_VIEWS: [&str; 4] = ["processlist", "ddl_jobs", "cluster_", "tidb_servers_info"];

const STATEMENTS: [&str; 5] =
    ["SHOW CREATE TABLE", "SHOW COLUMNS", "SHOW INDEX", "SHOW TABLES", "SHOW DATABASES"];

fn asks_for_a_definition(line: &str) -> bool {
    let code = line.split("//").next().unwrap_or_default();
    let lowercase = code.to_lowercase();
    let mut views = lowercase.split("information_schema.").skip(1);
    views.any(|view| !ACTIVITY_VIEWS.iter().any(|allowed| view.starts_with(allowed)))
        || STATEMENTS.iter().any(|statement| code.contains(&format!("\"{statement}")))
}

#[test]
fn only_the_crate_database_asks_for_definitions() {
    let mut found = Vec::new();
    for source in sources::with_extension("rs") {
        if source.path.contains("tests")
            || ALLOWED.iter().any(|place| source.path.starts_with(place))
        {
            continue;
        }
        let product = source.text.lines().take_while(|line| *line != "mod tests {");
        let queries = product.filter(|line| asks_for_a_definition(line));
        found.extend(queries.map(|line| format!("{}: {}", source.path, line.trim())));
    }
    assert!(found.is_empty(), "use or add a reader in binlog_sql_client::definitions: {found:#?}");
}

#[test]
fn definitions_are_told_from_activity() {
    assert!(asks_for_a_definition("FROM INFORMATION_SCHEMA.{view}"));
    assert!(asks_for_a_definition("format!(\"SHOW CREATE TABLE {name}\")"));
    assert!(!asks_for_a_definition("FROM information_schema.processlist"));
    assert!(!asks_for_a_definition("/// Like information_schema.columns"));
}
