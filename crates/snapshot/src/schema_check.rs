//! Checks that TiDB reads a snapshot with the schema of that moment.
//!
//! If its cache lacks a schema version between two others, TiDB takes the older one: see
//! `GetByVersion` in <https://github.com/pingcap/tidb/blob/ad01574a71b3/infoschema/cache.go>. After
//! a restart, the read of an older snapshot is enough for that. A column that was rewritten in
//! between then shows its old type, and old values or zeros. The rows of the job history do not
//! depend on that cache.

use binlog_catalog::meta::parse_table;
use binlog_catalog::{Column, Table};
use binlog_database::definitions;
use binlog_types::SchemaVersion;
use serde_json::Value;

use crate::error::Error;
use crate::reader::SnapshotReader;

/// A descending scan of unistore also returns jobs that are later than the snapshot.
const MAX_JOBS: usize = 20;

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
    let Some(position) = reader.position().filter(|_| reader.is_tidb()) else { return Ok(()) };
    let id = reader.read(definitions::table_id(schema, name)).await;
    let Ok(Some(id)) = id.inspect_err(warn_of_no_check) else { return Ok(()) };
    let of_table = format!("WHERE FIND_IN_SET('{}', table_ids)", id.0);
    let sql = format!(
        "SELECT job_meta FROM mysql.tidb_ddl_history {of_table} AND NOT EXISTS (SELECT 1 FROM \
         mysql.tidb_ddl_job {of_table}) ORDER BY job_id DESC LIMIT {MAX_JOBS}"
    );
    let jobs = reader.fetch(&sql).await.inspect_err(warn_of_no_check).unwrap_or_default();
    let mut jobs = jobs.iter().flatten().flatten().filter_map(|job| serde_json::from_str(job).ok());
    let last = jobs.find(|job: &Value| job["binlog"]["FinishedTS"].as_u64() < Some(position.raw()));
    let made = last.filter(|job| job["err"].is_null()).and_then(|job| table_of_job(&job));
    let Some(made) = made.filter(|made| made.name == name) else { return Ok(()) };
    let Some(shown) = reader.describe(schema, name).await? else { return Ok(()) };
    let is_shown = |made: &Column| {
        shown.table.column(&made.name).is_some_and(|shown| has_same_type(shown, made))
    };
    if made.id == id && made.columns.iter().filter(|column| column.is_writable()).all(is_shown) {
        return Ok(());
    }
    Err(Error::StaleSchema { table: format!("{schema}.{name}") })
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
