//! Rewrites the identifiers in a DDL to the letter case used downstream. They are case-insensitive
//! in TiDB, but not in MySQL and MariaDB on Linux.

use binlog_catalog::ddl::{Statement, Subject, Verb, rename_databases};
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::tokens;
use binlog_sql_client::names::backtick;
use binlog_sql_client::{Session, definitions};

use crate::Error;

/// Rewrites the names of databases and tables in `query` to the letter case that they have in the
/// destination.
pub(super) async fn respell(session: &mut Session, query: &str) -> Result<String, Error> {
    if session.is_tidb() || session.is_sqlite() {
        return Ok(query.to_owned());
    }
    let databases = session.read(definitions::databases()).await?;
    let mut text = rename_databases(query, |name| other_spelling(&databases, name));
    let statement = Statement::parse(&text);
    let is_creation = Verb::of(statement.text) == Some(Verb::Create);
    let Subject::Tables(tables) = statement.subject else { return Ok(text) };
    let mut start = text.find(statement.text).unwrap_or(0);
    let mut seen = Vec::new();
    for (database, table) in tables.into_iter().skip(usize::from(is_creation)) {
        let name = (database.unwrap_or_default(), table.folded());
        let spellings = definitions::spellings(&name.0, &table);
        let found =
            tokens(&text).find(|word| word.start >= start && word.name().as_ref() == Some(&table));
        let Some(place) = found.map(|word| word.start..word.end()) else { continue };
        start = place.start + 1;
        // A second mention is the new name in a rename.
        if !seen.contains(&name)
            && let Some(spelling) = other_spelling(&session.read(spellings).await?, &table)
        {
            text.replace_range(place, &backtick(&spelling));
        }
        seen.push(name);
    }
    Ok(text)
}

/// Returns the known name that differs from `name` only in case, unless `name` itself is known.
fn other_spelling(known: &[String], name: &str) -> Option<String> {
    let other = known.iter().find(|known| known.is_same_name(name))?;
    known.iter().all(|known| known != name).then(|| other.clone())
}
