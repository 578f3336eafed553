//! Builds the statement text that a binlog file stores for a DDL.

use binlog_catalog::meta::job_type;
use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::backtick;
use binlog_catalog::{Ddl, SchemaChange, TableKind};

/// Returns the text that a binlog file stores for a DDL, or `None` if the DDL gets no record of its
/// own.
pub fn ddl_query(ddl: &Ddl) -> Option<String> {
    let DdlText { database, query, .. } = ddl_text(ddl)?;
    if ddl.job_type == job_type::CREATE_SCHEMA {
        return Some(format!("{query};"));
    }
    if database.is_empty() {
        return Some(query);
    }
    Some(format!("use {}; {query};", backtick(database)))
}

/// A DDL as the Go implementation executes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DdlText<'a> {
    /// The default database for the names in `query`.
    pub database: &'a str,
    /// The name of the changed table after the DDL. Empty if a database changes.
    pub table: &'a str,
    /// The statement.
    pub query: String,
}

/// Returns the DDL's text, or `None` if the Go implementation must not execute the DDL.
pub fn ddl_text(ddl: &Ddl) -> Option<DdlText<'_>> {
    // A DDL that was skipped or filtered has no changes. The real DDL of an early index drop
    // follows later.
    if ddl.changes.is_empty() || ddl.early_index_drop {
        return None;
    }
    let drops_database =
        ddl.changes.iter().any(|change| matches!(change, SchemaChange::DropDatabase { .. }));
    // TiDB's job has the database name in lower case. Take the real spelling from the changes.
    let is_default = |(database, _): &(&str, &str)| database.is_same_name(&ddl.schema);
    let (database, table) =
        ddl.changes.iter().map(names).find(is_default).unwrap_or((&ddl.schema, ""));
    let query = match ddl.job_type {
        job_type::DROP_SCHEMA if !drops_database => drop_selected_tables(&ddl.changes)?,
        _ => ddl.query.clone(),
    };
    Some(DdlText { database, table, query })
}

/// Builds a DROP TABLE in place of a DROP DATABASE, for a filter that selects only some tables of
/// the database. The other tables must stay.
fn drop_selected_tables(changes: &[SchemaChange]) -> Option<String> {
    let name = |change: &SchemaChange| match change {
        SchemaChange::DropTable(dropped) if dropped.table.kind == TableKind::Table => {
            Some(backtick(&dropped.table.name))
        }
        _ => None,
    };
    let names: Vec<String> = changes.iter().filter_map(name).collect();
    (!names.is_empty()).then(|| format!("DROP TABLE {}", names.join(", ")))
}

/// The names of the database and of the table.
fn names(change: &SchemaChange) -> (&str, &str) {
    match change {
        SchemaChange::CreateDatabase(database)
        | SchemaChange::AlterDatabase { after: database, .. }
        | SchemaChange::DropDatabase { database, .. } => (&database.name, ""),
        SchemaChange::CreateTable(table)
        | SchemaChange::DropTable(table)
        | SchemaChange::RecoverTable(table)
        | SchemaChange::AlterTable { after: table, .. }
        | SchemaChange::RenameTable { after: table, .. }
        | SchemaChange::TruncateTable { after: table, .. }
        | SchemaChange::DropPartitions { after: table, .. }
        | SchemaChange::ExchangePartition { plain: table, .. } => {
            (&table.schema, &table.table.name)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::{Table, TableRef};
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

    use super::*;

    #[test]
    fn the_text_does_only_what_the_filter_has_left() {
        let table = Arc::new(Table { name: "t".to_owned(), ..Table::default() });
        let ddl = Ddl {
            start_ts: StartTs::ZERO,
            commit_ts: CommitTs::new(1),
            job_id: JobId(1),
            job_type: job_type::DROP_SCHEMA,
            schema: "shop".to_owned(),
            schema_version: SchemaVersion(1),
            query: "DROP DATABASE `Shop`".to_owned(),
            user_query: String::new(),
            zone: None,
            changes: vec![SchemaChange::DropTable(TableRef { schema: "Shop".into(), table })],
            early_index_drop: false,
        };
        assert_eq!(ddl_query(&ddl).unwrap(), "use `Shop`; DROP TABLE `t`;");
        assert_eq!(ddl_query(&Ddl { changes: Vec::new(), ..ddl }), None);
    }
}
