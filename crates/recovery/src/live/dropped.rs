//! Asks a TiDB which of its tables were dropped after a moment, which BR has restored since, and which it has now.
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
    pub(super) made_by_br: BTreeSet<Name>,
    /// The tables whose definitions have not changed since the moment.
    pub(super) old_tables: BTreeSet<Name>,
    pub(super) present_databases: BTreeSet<String>,
    pub(super) present_tables: BTreeMap<Name, TableId>,
}

impl Dropped {
    /// TiDB gives the times of its jobs in seconds. So the result includes the whole second of `moment`.
    pub(super) async fn since(session: &mut Session, moment: CommitTs) -> Result<Self, Error> {
        let mut dropped = Dropped::default();
        let second = moment.ts().physical() / 1000;
        // See `brComment` in <https://github.com/pingcap/tidb/blob/v6.5.0/br/pkg/gluetidb/glue.go>.
        let jobs = format!(
            "SELECT job_type, db_name, table_name, CAST(table_id AS CHAR) FROM information_schema.ddl_jobs \
             WHERE state IN ('done', 'synced') AND UNIX_TIMESTAMP(end_time) >= {second} \
             AND (job_type IN ('drop schema', 'drop table', 'drop view') \
                  OR job_type IN ('create table', 'create tables', 'create view') AND query LIKE '/*from(br)*/%')"
        );
        for row in session.fetch_texts(&jobs).await? {
            let [Some(kind), Some(database), table, id] = row.as_slice() else { continue };
            let table = table.as_deref().unwrap_or_default();
            match kind.as_str() {
                "drop schema" => _ = dropped.databases.insert(database.to_lowercase()),
                "drop table" | "drop view" => {
                    dropped.tables.insert(name(database, table));
                    dropped.table_ids.extend(id.iter().filter_map(|id| id.parse().ok()).map(TableId));
                }
                "create tables" => {
                    dropped.made_by_br.extend(table.split(',').map(|table| name(database, table)))
                }
                _ => _ = dropped.made_by_br.insert(name(database, table)),
            }
        }
        let databases = session.fetch_texts("SELECT schema_name FROM information_schema.schemata").await?;
        dropped.present_databases =
            databases.into_iter().flatten().flatten().map(|name| name.to_lowercase()).collect();
        let tables = format!(
            "SELECT table_schema, table_name, CAST(tidb_table_id AS CHAR), IF(UNIX_TIMESTAMP(create_time) < {second}, 'old', 'new') \
             FROM information_schema.tables"
        );
        for row in session.fetch_texts(&tables).await? {
            if let [Some(database), Some(table), Some(id), Some(age)] = row.as_slice()
                && let Ok(id) = id.parse()
            {
                dropped.present_tables.insert(name(database, table), TableId(id));
                dropped.old_tables.extend((age == "old").then(|| name(database, table)));
            }
        }
        Ok(dropped)
    }

    /// Whether nothing was dropped or restored.
    pub(super) fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.tables.is_empty() && self.made_by_br.is_empty()
    }
}
