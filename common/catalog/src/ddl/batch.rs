//! Splits a DDL job that creates several tables into one DDL for each of them.
//!
//! BR restores tables and views like this, in any order. Since 8.5, TiDB also merges the CREATE
//! TABLE statements of several sessions:
//! <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/ddl/job_submitter.go>.

use std::collections::HashMap;

use super::statement::Statement;
use super::subject::Subject;
use super::views::creation_order;
use crate::meta::job_type;
use crate::names::SqlName as _;
use crate::sql::tokens;
use crate::{Ddl, SchemaChange, TableKind, TableRef};

/// Splits SQL text into statements at its semicolons.
pub fn split_statements(text: &str) -> Vec<&str> {
    let semicolons = tokens(text).filter(|token| token.is_symbol(';')).map(|token| token.start);
    let mut statements = Vec::new();
    let mut start = 0;
    for end in semicolons.chain([text.len()]) {
        statements.push(text.get(start..end).unwrap_or_default().trim());
        start = end + 1;
    }
    statements.retain(|text| !text.is_empty());
    statements
}

/// Splits a text into statements, keyed by the lower-case name of the table that each creates. The
/// key needs no database, because a batch has only one.
fn statements_by_table(text: &str) -> HashMap<String, &str> {
    let mut statements = HashMap::new();
    for statement in split_statements(text) {
        if let Subject::Tables(tables) = Statement::parse(statement).subject
            && let Some((_, table)) = tables.first()
        {
            statements.insert(table.folded(), statement);
        }
    }
    statements
}

/// Splits a batch into DDLs, in an order in which they can run. Returns `None` if `ddl` is not a
/// batch. If the batch's text has no statement for a table, that table's DDL has an empty text.
pub fn split_batch(ddl: &Ddl) -> Option<Vec<Ddl>> {
    if ddl.job_type != job_type::CREATE_TABLES {
        return None;
    }
    let texts = statements_by_table(&ddl.query);
    let user_texts = statements_by_table(&ddl.user_query);
    let empty =
        Ddl { query: String::new(), user_query: String::new(), changes: Vec::new(), ..ddl.clone() };
    let part = |table: &TableRef| {
        let name = table.table.name.folded();
        let text_in = |texts: &HashMap<String, &str>| {
            texts.get(&name).copied().unwrap_or_default().to_owned()
        };
        Ddl {
            job_type: match table.table.kind {
                TableKind::Table => job_type::CREATE_TABLE,
                TableKind::View => job_type::CREATE_VIEW,
                TableKind::Sequence => job_type::CREATE_SEQUENCE,
            },
            schema: table.schema.to_string(),
            query: text_in(&texts),
            user_query: text_in(&user_texts),
            changes: vec![SchemaChange::CreateTable(table.clone())],
            ..empty.clone()
        }
    };
    let tables: Vec<&TableRef> = ddl.changes.iter().flat_map(SchemaChange::tables).collect();
    Some(creation_order(&tables).into_iter().map(part).collect())
}

/// Replaces the contents of a batch with `parts`. The batch's text is rebuilt only if the
/// statements differ.
pub fn join_batch(ddl: &mut Ddl, parts: Vec<Ddl>) {
    let texts: Vec<&str> =
        parts.iter().map(|part| part.query.as_str()).filter(|text| !text.is_empty()).collect();
    if texts != split_statements(&ddl.query) {
        ddl.query = texts.iter().map(|text| format!("{text};")).collect();
    }
    ddl.changes = parts.into_iter().flat_map(|part| part.changes).collect();
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

    use super::*;
    use crate::Table;

    fn object(name: &str, query: Option<&str>) -> SchemaChange {
        let kind = if query.is_some() { TableKind::View } else { TableKind::Table };
        let json = serde_json::json!({"view": {"view_select": query}}).to_string().into();
        let table = Arc::new(Table { name: name.to_owned(), kind, json, ..Table::default() });
        SchemaChange::CreateTable(TableRef { schema: "D".into(), table })
    }

    #[test]
    fn views_follow_what_they_read_and_a_filter_cuts_the_text() {
        let mut ddl = Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(1),
            job_type: job_type::CREATE_TABLES,
            schema: "d".to_owned(),
            schema_version: SchemaVersion(1),
            query:
                "CREATE VIEW top AS SELECT * FROM v; CREATE VIEW v AS SELECT ';' FROM t; CREATE \
                 TABLE d.T (a INT);"
                    .to_owned(),
            user_query: String::new(),
            zone: None,
            changes: vec![
                object("top", Some("SELECT * FROM `d`.`V`")),
                object("v", Some("SELECT ';' FROM `d`.`t`")),
                object("t", None),
            ],
            early_index_drop: false,
        };
        let mut parts = split_batch(&ddl).unwrap();
        let texts: Vec<&str> = parts.iter().map(|part| part.query.as_str()).collect();
        assert_eq!(
            texts,
            [
                "CREATE TABLE d.T (a INT)",
                "CREATE VIEW v AS SELECT ';' FROM t",
                "CREATE VIEW top AS SELECT * FROM v"
            ]
        );
        parts.truncate(1);
        join_batch(&mut ddl, parts);
        assert_eq!((ddl.query.as_str(), ddl.changes.len()), ("CREATE TABLE d.T (a INT);", 1));
    }
}
