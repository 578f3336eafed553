//! Generates the schema of a fake cluster: tables of ten columns, a hundred in each database.

use binlog_catalog::meta::{self, JobSpec, job_type};
use binlog_catalog::{ColumnType, Database, Table, TableBuilder};
use binlog_testkit::FakeCluster;
use binlog_types::{JobId, SchemaVersion, TableId, Ts};
use bytes::Bytes;

pub(super) const COLUMNS: u8 = 10;
const TABLES_PER_DATABASE: u64 = 100;

/// A finished CREATE TABLE.
pub(super) struct CreateTable {
    pub(super) table: Table,
    pub(super) job_id: i64,
    pub(super) job_json: Vec<u8>,
    pub(super) query: String,
    /// The schema keys that the job writes, with their values.
    pub(super) entries: Vec<(Bytes, Vec<u8>)>,
}

pub(super) fn table_id(number: u64) -> i64 {
    100 + 2 * number as i64
}

/// The qualified name of a table.
pub(super) fn table_name(number: u64) -> String {
    format!("db{}.table{number}", number / TABLES_PER_DATABASE)
}

/// Fills a new cluster with tables, each with the job that created it.
pub(super) fn create_tables(cluster: &FakeCluster, count: u64) {
    // The tables that a benchmark creates later need a database.
    for index in 0..=count / TABLES_PER_DATABASE + 1 {
        let database = database(index);
        let json = meta::database_json(&database);
        cluster.put(meta::database_key(database.id), Ts::new(1), Some(&json));
    }
    (0..count).for_each(|number| _ = create_table(cluster, number, Ts::new(number + 1)));
}

fn database(index: u64) -> Database {
    Database { id: (1 << 40) + index as i64, name: format!("db{index}"), ..Database::default() }
}

/// Writes what TiDB writes into TiKV for a CREATE TABLE.
pub(super) fn create_table(cluster: &FakeCluster, number: u64, at: Ts) -> CreateTable {
    let id = table_id(number);
    let version = SchemaVersion(number as i64 + 1);
    let database = database(number / TABLES_PER_DATABASE);
    let table = TableBuilder::new(TableId(id), format!("table{number}"), version)
        .column("id", ColumnType::bigint());
    let table = (1..COLUMNS)
        .fold(table, |table, at| table.column(format!("column_{at}"), ColumnType::int()));
    let table = table.primary_key(&["id"]).build();
    let query = format!("CREATE TABLE {} (…)", table.name);
    let job = JobSpec {
        id: id + 1,
        job_type: job_type::CREATE_TABLE,
        schema_id: database.id,
        schema_name: &database.name,
        table_id: id,
        query: &query,
        schema_version: version.0,
        start_ts: at.raw(),
        finished_ts: at.raw(),
        database: None,
        table: Some(&table),
    };
    let diff = serde_json::json!({
        "version": version.0, "type": job.job_type, "schema_id": database.id, "table_id": id,
    });
    let job_json = meta::job_json(&job).to_vec();
    let entries = vec![
        (meta::table_key(database.id, table.id), table.json.to_vec()),
        (meta::job_key(JobId(job.id)), job_json.clone()),
        (meta::diff_key(version), diff.to_string().into_bytes()),
        (meta::schema_version_key(), version.to_string().into_bytes()),
    ];
    for (key, value) in &entries {
        cluster.put(key.clone(), at, Some(value));
    }
    CreateTable { job_id: job.id, table, job_json, query, entries }
}
