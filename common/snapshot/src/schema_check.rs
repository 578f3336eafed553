//! Verifies that TiDB reads a snapshot with the schema that was in effect at the snapshot
//! timestamp.
//!
//! If its cache is missing a schema version between two others, TiDB uses the older one: see
//! `GetByVersion` in <https://github.com/pingcap/tidb/blob/ad01574a71b3/infoschema/cache.go>. After
//! a restart, reading an older snapshot is enough to trigger this. A column that was rewritten in
//! between then appears with its old type, and with old values or zeros. The rows of the DDL job
//! history do not depend on that cache.

use std::collections::HashMap;

use binlog_catalog::meta::parse_table;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Column, Table};
use binlog_sql_client::definitions;
use binlog_types::{SchemaVersion, TableId};
use serde_json::Value;

use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::source_table::SourceTable;

/// A descending scan of unistore also returns jobs that are later than the snapshot.
const MAX_JOBS: usize = 20;
/// A stale schema lacks the newest DDLs, so the tables of these stand for all.
const MAX_CHECKED_TABLES: usize = 20;

/// Checks the schema of many tables, with one scan of the job history.
#[derive(Default)]
pub(crate) struct NewestDdls(Vec<LastDdl>);

struct LastDdl {
    job: u64,
    id: TableId,
    name: QualifiedName,
}

impl NewestDdls {
    /// Finds which of `tables` DDLs have changed last. Only warns if it cannot.
    pub(crate) async fn of(reader: &mut SnapshotReader, tables: &[SourceTable]) -> Self {
        if !reader.is_tidb() {
            return Self::default();
        }
        Self::read(reader, tables).await.inspect_err(warn_of_no_check).unwrap_or_default()
    }

    async fn read(reader: &mut SnapshotReader, tables: &[SourceTable]) -> Result<Self, Error> {
        let sql = "SELECT table_ids, MAX(job_id) FROM mysql.tidb_ddl_history GROUP BY 1 ORDER BY 2";
        let mut last_jobs = HashMap::<i64, u64>::new();
        for row in reader.fetch(sql).await? {
            let [Some(ids), Some(job)] = &row[..] else { continue };
            last_jobs.extend(
                ids.split(',').filter_map(|id| id.parse::<i64>().ok().zip(job.parse::<u64>().ok())),
            );
        }
        let ids = reader.read(definitions::table_ids()).await?;
        let mut ddls = Vec::from_iter(tables.iter().filter_map(|table| {
            let name = QualifiedName::of(&table.definition);
            let id = *ids.get(&name)?;
            Some(LastDdl { job: *last_jobs.get(&id.0)?, id, name })
        }));
        ddls.sort_by_key(|ddl| std::cmp::Reverse(ddl.job));
        ddls.truncate(MAX_CHECKED_TABLES);
        Ok(NewestDdls(ddls))
    }

    /// Like [`check_schema`], for any reader of the same snapshot.
    pub(crate) async fn check(&self, reader: &mut SnapshotReader) -> Result<(), Error> {
        for LastDdl { job, id, name } in &self.0 {
            check_table(reader, name, *id, &format!("job_id = {job}")).await?;
        }
        Ok(())
    }
}

/// Compares a table in the snapshot of `reader` with the last DDL on it. Checks nothing while a DDL
/// runs on the table, and only warns if the account may not read the jobs.
///
/// # Errors
/// [`Error::StaleSchema`], or if the table cannot be read.
pub async fn check_schema(
    reader: &mut SnapshotReader,
    schema: &str,
    name: &str,
) -> Result<(), Error> {
    if reader.position().is_none() || !reader.is_tidb() {
        return Ok(());
    }
    let id = reader.read(definitions::table_id(schema, name)).await;
    let Ok(Some(id)) = id.inspect_err(warn_of_no_check) else { return Ok(()) };
    check_table(reader, &QualifiedName::new(schema, name), id, "TRUE").await
}

/// `among` is a condition that narrows the search for the table's last job.
async fn check_table(
    reader: &mut SnapshotReader,
    table: &QualifiedName,
    id: TableId,
    among: &str,
) -> Result<(), Error> {
    let QualifiedName { database: schema, table: name } = table;
    let Some(position) = reader.position() else { return Ok(()) };
    let of_table = format!("WHERE FIND_IN_SET('{}', table_ids)", id.0);
    let sql = format!(
        "SELECT job_meta FROM mysql.tidb_ddl_history {of_table} AND {among} AND NOT EXISTS \
         (SELECT 1 FROM mysql.tidb_ddl_job {of_table}) ORDER BY job_id DESC LIMIT {MAX_JOBS}"
    );
    let jobs = reader.fetch(&sql).await.inspect_err(warn_of_no_check).unwrap_or_default();
    let mut jobs = jobs.iter().flatten().flatten().filter_map(|job| serde_json::from_str(job).ok());
    let last = jobs.find(|job: &Value| job["binlog"]["FinishedTS"].as_u64() < Some(position.raw()));
    let made = last.filter(|job| job["err"].is_null()).and_then(|job| table_of_job(&job));
    let Some(made) = made.filter(|made| made.name == *name) else { return Ok(()) };
    let Some(shown) = reader.describe(schema, name).await? else { return Ok(()) };
    let is_shown = |made: &Column| shows_column(&shown.table, made);
    if made.id == id && made.columns.iter().filter(|column| column.is_writable()).all(is_shown) {
        return Ok(());
    }
    Err(Error::StaleSchema { table: format!("{schema}.{name}") })
}

/// Whether a table from [`SnapshotReader::describe`] has a column exactly as a DDL job defined it.
pub fn shows_column(shown: &Table, made: &Column) -> bool {
    shown.column(&made.name).is_some_and(|shown| has_same_type(shown, made))
}

fn warn_of_no_check(error: &Error) {
    tracing::warn!(%error, "cannot check the schema of TiDB's snapshot");
}

fn table_of_job(job: &Value) -> Option<Table> {
    parse_table(&job["binlog"]["TableInfo"].to_string().into(), SchemaVersion(0)).ok()
}

/// `information_schema` does not tell all kinds of strings apart as a job does.
fn has_same_type(shown: &Column, made: &Column) -> bool {
    let has_scale = made.ty.tp == binlog_catalog::tp::NEW_DECIMAL;
    shown.ty.is_string() && made.ty.is_string()
        || shown.ty.tp == made.ty.tp && (!has_scale || shown.ty.decimal == made.ty.decimal)
}
