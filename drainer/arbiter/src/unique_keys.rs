//! Finds the unique keys that the downstream still enforces but the upstream does not.
//!
//! TiDB stops enforcing a key before the DDL that drops it arrives. Rows written in between may
//! conflict downstream, and would replace each other there. Their messages no longer list the key.

use std::collections::HashMap;
use std::sync::Arc;

use binlog_catalog::names::SqlName as _;
use binlog_catalog::sql::backtick;
use binlog_catalog::{Ddl, Index, TableRef, flag};
use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs};

/// The capacity of the cache of tables. When the cache is full, it is cleared.
const MAX_TABLES: usize = 65_536;

/// A unique key that the messages do not list.
pub(crate) struct ExtraKey {
    pub(crate) index: Index,
    /// Whether the table's previous message listed the key. If so, the source is dropping it.
    pub(crate) was_listed: bool,
}

/// The last description of each table in the messages.
#[derive(Default)]
pub(crate) struct UniqueKeys(HashMap<(Arc<str>, String), Checked>);

struct Checked {
    source: TableRef,
    /// False if a DDL has run since the check.
    is_current: bool,
}

impl UniqueKeys {
    pub(crate) fn is_checked(&self, source: &TableRef) -> bool {
        let checked = self.0.get(&name(source));
        checked.is_some_and(|checked| {
            checked.is_current && Arc::ptr_eq(&checked.source.table, &source.table)
        })
    }

    /// Marks all tables as unchecked. Call this after a DDL.
    pub(crate) fn invalidate(&mut self) {
        for checked in self.0.values_mut() {
            checked.is_current = false;
        }
    }

    /// Returns the unique keys of `destination` that `source`, the table in a message, lacks.
    pub(crate) fn check(&mut self, source: &TableRef, destination: &TableRef) -> Vec<ExtraKey> {
        if self.0.len() >= MAX_TABLES {
            self.0.clear();
        }
        let earlier =
            self.0.insert(name(source), Checked { source: source.clone(), is_current: true });
        // The messages do not describe keys over expressions.
        let is_extra = |index: &&Index| {
            index.unique
                && index.columns.iter().all(|part| !part.name.is_empty())
                && !enforces(source, index)
        };
        let extra_key = |index: &Index| ExtraKey {
            index: index.clone(),
            was_listed: earlier.as_ref().is_some_and(|earlier| enforces(&earlier.source, index)),
        };
        destination.table.indexes.iter().filter(is_extra).map(extra_key).collect()
    }
}

fn name(table: &TableRef) -> (Arc<str>, String) {
    (Arc::clone(&table.schema), table.table.name.clone())
}

/// Whether the source has a unique key over a subset of the columns of `index`. Compares columns
/// and not names, because servers name unnamed keys differently.
fn enforces(source: &TableRef, index: &Index) -> bool {
    let has = |name: &String| index.columns.iter().any(|part| part.name.is_same_name(name));
    let mut primary =
        source.table.columns.iter().filter(|column| column.ty.flag & flag::PRI_KEY != 0).peekable();
    primary.peek().is_some() && primary.all(|column| has(&column.name))
        || source.table.indexes.iter().any(|key| key.columns.iter().all(|part| has(&part.name)))
}

/// The DDL that ends the uniqueness of `index`. An ordinary index stays, so that the source's own
/// DDL can drop it.
pub(crate) fn relaxing_ddl(table: &TableRef, index: &Index, commit_ts: CommitTs) -> Ddl {
    let parts = index.columns.iter().map(|part| {
        backtick(&part.name) + &part.prefix.map(|length| format!("({length})")).unwrap_or_default()
    });
    let name = backtick(&index.name);
    let parts = parts.collect::<Vec<_>>().join(", ");
    let change = if index.primary {
        "DROP PRIMARY KEY".to_owned()
    } else {
        format!("DROP INDEX {name}, ADD INDEX {name} ({parts})")
    };
    Ddl {
        start_ts: StartTs::ZERO,
        commit_ts,
        job_id: JobId(0),
        job_type: 0,
        schema: table.schema.to_string(),
        schema_version: SchemaVersion(0),
        query: format!(
            "ALTER TABLE {}.{} {change}",
            backtick(&table.schema),
            backtick(&table.table.name)
        ),
        user_query: String::new(),
        zone: None,
        changes: Vec::new(),
        early_index_drop: true,
    }
}
