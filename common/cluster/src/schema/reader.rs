//! Reads TiDB's schema from TiKV, page by page.

use binlog_catalog::meta::{self, JobStep, SchemaDiff, requires_reload};
use binlog_proto::kvrpcpb::Op;
use binlog_proto::store::SchemaObject;
use binlog_types::{JobId, SchemaVersion, TableId, Ts};
use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::FollowError;
use crate::{KeyValue, TikvClient};

/// How many entries to read at once. Each contains a database, a table or a job, so a page can have
/// megabytes.
const PAGE_SIZE: u32 = 256;
pub(super) const MAX_PARALLEL_READS: usize = 16;

/// Reads databases, tables, DDL jobs and schema diffs, as they were at the timestamp `read_ts`.
#[derive(Debug)]
pub(super) struct MetaReader {
    tikv: TikvClient,
}

/// A finished DDL job, not decoded yet.
#[derive(Debug)]
pub(super) struct RawJob {
    pub(super) id: i64,
    pub(super) json: Bytes,
}

/// What TiKV has about a schema version.
#[derive(Debug)]
pub(super) struct VersionDiff {
    pub(super) version: SchemaVersion,
    /// `None`: the version has no diff, or one that cannot be parsed.
    pub(super) diff: Option<SchemaDiff>,
    /// Whether the diff does not tell what has changed.
    pub(super) requires_reload: bool,
}

/// Some tables of a database.
#[derive(Debug)]
pub(super) struct TablePage {
    pub(super) tables: Vec<SchemaObject>,
    /// The key at which the next page starts; `None` on the last page.
    pub(super) next_key: Option<Bytes>,
}

impl MetaReader {
    pub(super) fn new(tikv: TikvClient) -> Self {
        MetaReader { tikv }
    }

    pub(super) fn tikv(&self) -> &TikvClient {
        &self.tikv
    }

    /// Reads the schema version. None: the cluster has none yet.
    pub(super) async fn version(&self, read_ts: Ts) -> Result<Option<SchemaVersion>, FollowError> {
        let Some(value) = self.tikv.get(&meta::schema_version_key(), read_ts).await? else {
            return Ok(None);
        };
        let version = std::str::from_utf8(&value).ok().and_then(|text| text.trim().parse().ok());
        version
            .map(|version| Some(SchemaVersion(version)))
            .ok_or_else(|| malformed("schema version", &value))
    }

    pub(super) async fn diffs(
        &self,
        versions: Vec<SchemaVersion>,
        read_ts: Ts,
    ) -> Result<Vec<VersionDiff>, FollowError> {
        let diffs = stream::iter(versions).map(|version| self.diff(version, read_ts));
        diffs.buffered(MAX_PARALLEL_READS).try_collect().await
    }

    pub(super) async fn diff(
        &self,
        version: SchemaVersion,
        read_ts: Ts,
    ) -> Result<VersionDiff, FollowError> {
        let json = self.tikv.get(&meta::diff_key(version), read_ts).await?;
        Ok(VersionDiff {
            version,
            diff: json.as_ref().and_then(|json| meta::parse_diff(json).ok()),
            requires_reload: json.is_some_and(|json| requires_reload(&json)),
        })
    }

    /// The commit_ts of the transaction that wrote a version's diff, together with its tables. TiDB
    /// writes a diff only once, so TiKV's GC never removes that write. `None`: there is no diff.
    pub(super) async fn visible_at(
        &self,
        version: SchemaVersion,
    ) -> Result<Option<Ts>, FollowError> {
        let writes = self.tikv.mvcc_get_by_key(&meta::diff_key(version)).await?.writes;
        let puts = writes.iter().filter(|write| write.r#type() == Op::Put);
        Ok(puts.map(|write| Ts::new(write.commit_ts)).max())
    }

    /// Reads a page of jobs, starting at `first_id`. Returns an empty page at the end.
    pub(super) async fn jobs(
        &self,
        first_id: i64,
        read_ts: Ts,
    ) -> Result<Vec<RawJob>, FollowError> {
        let (_, end) = meta::job_history_range();
        let pairs =
            self.tikv.scan(&meta::job_key(JobId(first_id)), &end, PAGE_SIZE, read_ts).await?;
        pairs.into_iter().map(raw_job).collect()
    }

    /// Reads one job. None if it is not in the history.
    pub(super) async fn job(&self, id: JobId, read_ts: Ts) -> Result<Option<RawJob>, FollowError> {
        let key = meta::job_key(id);
        let value = self.tikv.get(&key, read_ts).await?;
        value.map(|value| raw_job(KeyValue { key, value })).transpose()
    }

    /// Reads the jobs that are not in the history yet.
    pub(super) async fn running_jobs(&self, read_ts: Ts) -> Result<Vec<JobStep>, FollowError> {
        let (mut start, end) = meta::running_jobs_range();
        let mut jobs = Vec::new();
        loop {
            let pairs = self.tikv.scan(&start, &end, PAGE_SIZE, read_ts).await?;
            jobs.extend(pairs.iter().filter_map(|pair| JobStep::of_row(&pair.value).ok()));
            match next_page_start(&pairs) {
                Some(next) => start = next,
                None => return Ok(jobs),
            }
        }
    }

    /// Reads all databases, with the version 0.
    pub(super) async fn databases(&self, read_ts: Ts) -> Result<Vec<SchemaObject>, FollowError> {
        let (mut start, end) = meta::databases_range();
        let mut databases = Vec::new();
        loop {
            let pairs = self.tikv.scan(&start, &end, PAGE_SIZE, read_ts).await?;
            for pair in &pairs {
                let database = meta::database_object(&pair.value, SchemaVersion(0))
                    .map_err(invalid_object("a database".to_owned()))?;
                databases.push(database);
            }
            match next_page_start(&pairs) {
                Some(next) => start = next,
                None => return Ok(databases),
            }
        }
    }

    /// Reads one database, and labels it with `version`. `None` if it does not exist.
    pub(super) async fn database(
        &self,
        id: i64,
        version: SchemaVersion,
        read_ts: Ts,
    ) -> Result<Option<SchemaObject>, FollowError> {
        let value = self.tikv.get(&meta::database_key(id), read_ts).await?;
        let database = value.map(|value| meta::database_object(&value, version));
        database.transpose().map_err(invalid_object(format!("database {id}")))
    }

    /// Reads a page of a database's tables, with the version 0.
    pub(super) async fn tables(
        &self,
        database: i64,
        start_key: Option<Bytes>,
        read_ts: Ts,
    ) -> Result<TablePage, FollowError> {
        let (start, end) = meta::tables_range(database);
        let pairs = self.tikv.scan(&start_key.unwrap_or(start), &end, PAGE_SIZE, read_ts).await?;
        let mut tables = Vec::new();
        for pair in &pairs {
            let table = meta::table_object(&pair.key, database, &pair.value, SchemaVersion(0));
            tables
                .extend(table.map_err(invalid_object(format!("a table of database {database}")))?);
        }
        Ok(TablePage { tables, next_key: next_page_start(&pairs) })
    }

    /// Reads one table, and labels it with `version`. `None` if it does not exist.
    pub(super) async fn table(
        &self,
        database: i64,
        table: TableId,
        version: SchemaVersion,
        read_ts: Ts,
    ) -> Result<Option<SchemaObject>, FollowError> {
        let key = meta::table_key(database, table);
        let Some(value) = self.tikv.get(&key, read_ts).await? else { return Ok(None) };
        let object = meta::table_object(&key, database, &value, version);
        object.map_err(invalid_object(format!("table {table} of database {database}")))
    }
}

/// The start of the page after `pairs`. None: there are no more pairs.
fn next_page_start(pairs: &[KeyValue]) -> Option<Bytes> {
    if pairs.len() < PAGE_SIZE as usize {
        return None;
    }
    let last_pair = pairs.last()?;
    let mut next_key = last_pair.key.to_vec();
    next_key.push(0);
    Some(next_key.into())
}

fn raw_job(pair: KeyValue) -> Result<RawJob, FollowError> {
    let id = meta::job_of_key(&pair.key).ok_or_else(|| malformed("key of a DDL job", &pair.key))?;
    Ok(RawJob { id: id.0, json: pair.value })
}

fn invalid_object(object: String) -> impl FnOnce(binlog_catalog::Error) -> FollowError {
    move |cause| FollowError::InvalidObject { object, cause }
}

fn malformed(value_name: &str, value: &[u8]) -> FollowError {
    let head: String = String::from_utf8_lossy(value).chars().take(80).collect();
    FollowError::Malformed(format!("invalid {value_name} in TiKV: {head:?}"))
}
