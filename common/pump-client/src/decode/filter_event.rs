//! Applies a table filter to an event.

use std::sync::Arc;

use binlog_catalog::ddl::{join_batch, split_batch};
use binlog_catalog::{Event, SchemaChange, TableFilter, TableRef};

/// Removes the changes of excluded tables from an event. Returns `None` if no change is left. This
/// also drops a DDL without changes, which a sink does not need.
pub fn filter_event(event: Event, filter: &TableFilter) -> Option<Event> {
    match event {
        Event::Transaction(mut txn) => {
            // The changes of a table follow each other, so ask the filter only when the table
            // changes.
            let mut last_table: Option<(TableRef, bool)> = None;
            txn.changes.retain(|change| match &last_table {
                Some((table, is_allowed)) if is_same(table, &change.table) => *is_allowed,
                _ => {
                    let is_allowed = allows_table(filter, &change.table);
                    last_table = Some((change.table.clone(), is_allowed));
                    is_allowed
                }
            });
            (!txn.changes.is_empty()).then_some(Event::Transaction(txn))
        }
        Event::Ddl(mut ddl) => {
            let all_changes = std::mem::take(&mut ddl.changes);
            let count = all_changes.len();
            ddl.changes =
                all_changes.into_iter().flat_map(|change| filter_change(change, filter)).collect();
            // Files and Kafka's messages carry the DDL's text. So remove the excluded tables from
            // the text of a batched CREATE TABLE, too.
            if ddl.changes.len() < count
                && let Some(parts) = split_batch(&ddl)
            {
                join_batch(&mut ddl, parts);
            }
            (!ddl.changes.is_empty()).then_some(Event::Ddl(ddl))
        }
    }
}

fn is_same(a: &TableRef, b: &TableRef) -> bool {
    Arc::ptr_eq(&a.table, &b.table) && Arc::ptr_eq(&a.schema, &b.schema)
}

fn allows_table(filter: &TableFilter, table: &TableRef) -> bool {
    filter.allows(&table.schema, &table.table.name)
}

fn filter_change(change: SchemaChange, filter: &TableFilter) -> Vec<SchemaChange> {
    let keep_if = |is_selected: bool, change: SchemaChange| {
        if is_selected { vec![change] } else { Vec::new() }
    };
    match change {
        SchemaChange::CreateDatabase(ref database) => {
            keep_if(filter.needs_database(&database.name), change)
        }
        SchemaChange::AlterDatabase { ref after, .. } => {
            keep_if(filter.needs_database(&after.name), change)
        }
        SchemaChange::DropDatabase { database, tables } => {
            let tables: Vec<TableRef> =
                tables.into_iter().filter(|table| allows_table(filter, table)).collect();
            if filter.allows(&database.name, "") {
                vec![SchemaChange::DropDatabase { database, tables }]
            } else {
                // The filter excludes the database, but selects these of its tables.
                tables.into_iter().map(SchemaChange::DropTable).collect()
            }
        }
        SchemaChange::CreateTable(ref table)
        | SchemaChange::DropTable(ref table)
        | SchemaChange::RecoverTable(ref table) => keep_if(allows_table(filter, table), change),
        SchemaChange::AlterTable { ref after, .. }
        | SchemaChange::TruncateTable { ref after, .. }
        | SchemaChange::DropPartitions { ref after, .. } => {
            keep_if(allows_table(filter, after), change)
        }
        SchemaChange::RenameTable { ref before, ref after } => {
            match (allows_table(filter, before), allows_table(filter, after)) {
                (true, true) => vec![change],
                (false, false) => Vec::new(),
                (true, false) => {
                    tracing::warn!(from = %full_name(before), to = %full_name(after), "a table was \
                        renamed to a name that the filter excludes: the downstream keeps it under \
                        the old name, without further changes");
                    Vec::new()
                }
                (false, true) => {
                    tracing::warn!(from = %full_name(before), to = %full_name(after), "a table was \
                        renamed from a name that the filter excludes: it counts as a new table, \
                        without its earlier rows; for a replica, copy them from the source");
                    vec![SchemaChange::CreateTable(after.clone())]
                }
            }
        }
        SchemaChange::ExchangePartition { ref partitioned, ref plain } => {
            keep_if(allows_table(filter, partitioned) || allows_table(filter, plain), change)
        }
    }
}

fn full_name(table: &TableRef) -> String {
    format!("{}.{}", table.schema, table.table.name)
}

#[cfg(test)]
mod tests {
    use binlog_catalog::meta::job_type;
    use binlog_catalog::{Ddl, Table};
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

    use super::*;

    #[test]
    fn the_text_of_a_batch_creates_only_the_selected_tables() {
        let create = |name: &str| {
            let table = Arc::new(Table { name: name.to_owned(), ..Table::default() });
            SchemaChange::CreateTable(TableRef { schema: "d".into(), table })
        };
        let batch = Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(1),
            job_type: job_type::CREATE_TABLES,
            schema: "d".to_owned(),
            schema_version: SchemaVersion(1),
            query: "CREATE TABLE secret (a INT);CREATE TABLE t (a INT);".to_owned(),
            user_query: String::new(),
            zone: None,
            changes: vec![create("secret"), create("t")],
            early_index_drop: false,
        };
        let filter = TableFilter::new(&[], &[("d".to_owned(), "t".to_owned())], &[], &[]).unwrap();
        let Some(Event::Ddl(left)) = filter_event(Event::Ddl(batch), &filter) else {
            panic!("no DDL")
        };
        assert_eq!(left.query, "CREATE TABLE t (a INT);");
    }
}
