//! Selects records by their tables, without decoding the rows.
//!
//! The first fragment of a record contains the ids of its tables. Their names come from the store's
//! schema history. If a record's tables cannot be determined, the record is selected. This applies
//! to tables with unknown names, DDLs, and transactions with several fragments. Clients filter
//! again by name.

use std::collections::HashMap;

use binlog_catalog::TableFilter;
use binlog_index::table_names;
use binlog_proto::PrewriteBody;
use binlog_storage::{Error, Store};
use binlog_types::{Fragment, SchemaVersion};
use parking_lot::Mutex;
use prost::Message;

/// Selects tables by name, ignoring case.
#[derive(Debug)]
pub(super) struct TableMatcher {
    filter: TableFilter,
    results: Mutex<CachedResults>,
}

/// Whether a table is wanted, by its id.
#[derive(Debug, Default)]
struct CachedResults {
    /// The schema version for which the cache is valid. A later version may rename a table.
    schema_version: SchemaVersion,
    is_wanted: HashMap<i64, bool>,
}

/// The part of a `PrewriteValue` that names the changed tables, without the rows.
#[derive(Clone, PartialEq, prost::Message)]
struct ChangedTables {
    #[prost(message, repeated, tag = "2")]
    mutations: Vec<ChangedTable>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ChangedTable {
    #[prost(int64, required, tag = "1")]
    table_id: i64,
}

impl TableMatcher {
    pub(super) fn new(filter: TableFilter) -> Self {
        // The last transaction of an undo may change nothing but its marker row.
        let filter = filter.with_undo_marks();
        TableMatcher { filter, results: Mutex::default() }
    }

    /// Whether the transaction that starts with this fragment may have changed a wanted table.
    pub(super) fn wants(&self, store: &Store, first_fragment: &Fragment) -> Result<bool, Error> {
        if first_fragment.ddl || first_fragment.fake || !first_fragment.last {
            return Ok(true);
        }
        // If a record cannot be decoded, select it, so that the client reports the error with the
        // record's position.
        let Ok(body) = PrewriteBody::decode(first_fragment.payload.clone()) else {
            return Ok(true);
        };
        let Some(Ok(tables)) = body.prewrite_value.map(ChangedTables::decode) else {
            return Ok(true);
        };
        for table in tables.mutations {
            if self.wants_table(store, table.table_id, first_fragment.schema_version)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the table is wanted under one of its names. A client may know the table by the name
    /// from before or after a DDL that renames it.
    fn wants_table(&self, store: &Store, id: i64, version: SchemaVersion) -> Result<bool, Error> {
        let known_version = store.schema_version();
        // The history has not reached `version` yet, and the missing versions may rename the table.
        if known_version < version {
            return Ok(true);
        }
        {
            let mut results = self.results.lock();
            if results.schema_version != known_version {
                *results =
                    CachedResults { schema_version: known_version, is_wanted: HashMap::new() };
            }
            if let Some(is_wanted) = results.is_wanted.get(&id) {
                return Ok(*is_wanted);
            }
        }
        let names = table_names(store, id)?;
        let is_wanted =
            names.is_empty() || names.iter().any(|(db, table)| self.filter.allows(db, table));
        let mut results = self.results.lock();
        if results.schema_version == known_version {
            results.is_wanted.insert(id, is_wanted);
        }
        Ok(is_wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_ids_are_read_without_rows() {
        use binlog_proto::binlog::{PrewriteValue, TableMutation};
        let mutation = |table_id| TableMutation {
            table_id,
            inserted_rows: vec![vec![0_u8; 100].into()],
            ..Default::default()
        };
        let value = PrewriteValue { schema_version: 1, mutations: vec![mutation(7), mutation(9)] }
            .encode_to_vec();
        let tables = ChangedTables::decode(value.as_slice()).unwrap();
        assert_eq!(tables.mutations.iter().map(|m| m.table_id).collect::<Vec<_>>(), [7, 9]);
    }
}
