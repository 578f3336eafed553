//! Asks a TiDB which of its tables were dropped after a moment, and which it has now.
//!
//! <https://docs.pingcap.com/tidb/stable/information-schema-ddl-jobs/>

use std::collections::{BTreeMap, BTreeSet};

use binlog_database::{Error, Session};
use binlog_types::{CommitTs, TableId};

/// A database and a table, in lower case.
pub(super) type Name = (String, String);

pub(super) fn name(database: &str, table: &str) -> Name {
    (database.to_lowercase(), table.to_lowercase())
}

#[derive(Debug, Default)]
pub(super) struct Dropped {
    pub(super) databases: BTreeSet<String>,
    pub(super) tables: BTreeSet<Name>,
    pub(super) table_ids: BTreeSet<TableId>,
    pub(super) present_databases: BTreeSet<String>,
    pub(super) present_tables: BTreeMap<Name, TableId>,
}

impl Dropped {
    /// TiDB gives the times of its jobs in seconds. So the result includes the whole second of `moment`.
    pub(super) async fn since(session: &mut Session, moment: CommitTs) -> Result<Self, Error> {
        let mut dropped = Dropped::default();
        let jobs = format!(
            "SELECT job_type, db_name, table_name, CAST(table_id AS CHAR) FROM information_schema.ddl_jobs \
             WHERE job_type IN ('drop schema', 'drop table', 'drop view') AND state IN ('done', 'synced') \
             AND UNIX_TIMESTAMP(end_time) >= {}",
            moment.ts().physical() / 1000
        );
        for row in session.fetch_texts(&jobs).await? {
            match row.as_slice() {
                [Some(kind), Some(database), ..] if kind == "drop schema" => {
                    dropped.databases.insert(database.to_lowercase());
                }
                [_, Some(database), Some(table), Some(id)] => {
                    dropped.tables.insert(name(database, table));
                    dropped.table_ids.extend(id.parse().ok().map(TableId));
                }
                _ => {}
            }
        }
        if dropped.is_empty() {
            return Ok(dropped);
        }
        let databases = session.fetch_texts("SELECT schema_name FROM information_schema.schemata").await?;
        dropped.present_databases =
            databases.into_iter().flatten().flatten().map(|name| name.to_lowercase()).collect();
        let tables =
            "SELECT table_schema, table_name, CAST(tidb_table_id AS CHAR) FROM information_schema.tables";
        for row in session.fetch_texts(tables).await? {
            if let [Some(database), Some(table), Some(id)] = row.as_slice()
                && let Ok(id) = id.parse()
            {
                dropped.present_tables.insert(name(database, table), TableId(id));
            }
        }
        Ok(dropped)
    }

    /// Whether nothing was dropped.
    pub(super) fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.tables.is_empty()
    }
}
