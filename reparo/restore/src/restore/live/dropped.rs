//! Queries TiDB for the tables that were dropped after a given time, those that BR has restored
//! since, and those that currently exist.
//!
//! <https://docs.pingcap.com/tidb/stable/information-schema-ddl-jobs/>

use std::collections::{BTreeMap, BTreeSet};

use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_sql_client::{Error, Session, definitions};
use binlog_types::{CommitTs, TableId};

/// All names in this module are in lower case.
pub(super) fn name(database: &str, table: &str) -> QualifiedName {
    QualifiedName::new(database, table).folded()
}

/// What a TiDB has dropped and created since a moment, and what exists in it now.
#[derive(Debug, Default)]
pub(super) struct Dropped {
    /// The dropped databases.
    pub(super) databases: BTreeSet<String>,
    /// The dropped tables and views. `table_ids` has their ids.
    pub(super) tables: BTreeSet<QualifiedName>,
    pub(super) table_ids: BTreeSet<TableId>,
    /// The tables that BR has created, and that were not dropped again.
    pub(super) made_by_br: BTreeSet<QualifiedName>,
    /// The tables that exist, and were not created since the moment.
    pub(super) old_tables: BTreeSet<QualifiedName>,
    pub(super) present_databases: BTreeSet<String>,
    pub(super) present_tables: BTreeMap<QualifiedName, TableId>,
}

impl Dropped {
    /// Reads TiDB's DDL history since `moment`. The history has a resolution of one second, so the
    /// result includes the whole second of `moment`.
    pub(super) async fn since(session: &mut Session, moment: CommitTs) -> Result<Self, Error> {
        let mut dropped = Dropped::default();
        let second = moment.ts().physical() / 1000;
        // See `brComment` in <https://github.com/pingcap/tidb/blob/v6.5.0/br/pkg/gluetidb/glue.go>.
        let jobs = format!(
            "SELECT job_type, db_name, table_name, CAST(table_id AS CHAR), IF(query LIKE \
             '/*from(br)*/%', 'br', NULL) FROM information_schema.ddl_jobs WHERE state IN ('done', \
             'synced') AND UNIX_TIMESTAMP(end_time) >= {second} AND job_type IN ('drop schema', \
             'drop table', 'drop view', 'create table', 'create tables', 'create view') ORDER BY \
             job_id"
        );
        let mut created = BTreeSet::new();
        for row in session.fetch_texts(&jobs).await? {
            let [Some(kind), Some(database), table, id, by_br] = row.as_slice() else { continue };
            let table = table.as_deref().unwrap_or_default();
            let creations = if by_br.is_some() { &mut dropped.made_by_br } else { &mut created };
            match kind.as_str() {
                "drop schema" => {
                    let database = database.folded();
                    dropped.made_by_br.retain(|name| name.database != database);
                    dropped.databases.insert(database);
                }
                "drop table" | "drop view" => {
                    dropped.made_by_br.remove(&name(database, table));
                    dropped.tables.insert(name(database, table));
                    dropped
                        .table_ids
                        .extend(id.iter().filter_map(|id| id.parse().ok()).map(TableId));
                }
                "create tables" => {
                    creations.extend(table.split(',').map(|table| name(database, table)))
                }
                _ => {
                    creations.insert(name(database, table));
                }
            }
        }
        let databases = session.read(definitions::databases()).await?;
        dropped.present_databases = databases.iter().map(|name| name.folded()).collect();
        dropped.present_tables = present_tables(session).await?;
        // A table's `create_time` cannot show its age, because TiDB sets it at every DDL.
        let is_old =
            |name: &&QualifiedName| !created.contains(*name) && !dropped.made_by_br.contains(*name);
        dropped.old_tables = dropped.present_tables.keys().filter(is_old).cloned().collect();
        Ok(dropped)
    }

    /// Whether nothing was dropped or restored.
    pub(super) fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.tables.is_empty() && self.made_by_br.is_empty()
    }
}

/// The tables and views that a TiDB has now.
pub(super) async fn present_tables(
    session: &mut Session,
) -> Result<BTreeMap<QualifiedName, TableId>, Error> {
    let ids = session.read(definitions::table_ids()).await?;
    Ok(ids.into_iter().map(|(found, id)| (name(&found.database, &found.table), id)).collect())
}
