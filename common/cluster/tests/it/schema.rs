//! Follows the schema history in a fake TiKV that contains what TiDB writes during each step of a
//! DDL.

mod dropped_tables;
mod jobs;
mod reloads;
mod renames;
mod running_create;
mod steps;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::codec::Datum;
use binlog_catalog::meta::{self, JobSpec, SchemaMarker, job_type};
use binlog_catalog::{
    ColumnType, Event, Interpreted, Interpreter, SchemaChange, Table, TableBuilder,
};
use binlog_cluster::{JobRequests, SchemaFollower, SchemaStorage, SchemaStorageError};
use binlog_proto::PrewriteBody;
use binlog_proto::store::{ObjectKind, SchemaObject};
use binlog_testkit::{FakeCluster, Outcome};
use binlog_types::{CommitTs, JobId, ManualClock, SchemaVersion, StartTs, TableId};
use parking_lot::Mutex;

use crate::connect;

const DB: i64 = 2;

/// Longer than the follower waits for the job of a version.
const LONG: Duration = Duration::from_secs(6);

#[derive(Debug, Default)]
struct Shelf {
    objects: BTreeMap<(i64, i32, i64), SchemaObject>,
    complete: SchemaVersion,
    mark: i64,
}

/// The objects that a follower has stored. They stay when the follower ends.
#[derive(Clone, Debug, Default)]
struct Kept(Arc<Mutex<Shelf>>);

impl Kept {
    fn objects(&self) -> Vec<SchemaObject> {
        self.0.lock().objects.values().cloned().collect()
    }

    /// The versions of a table, and whether the table was dropped.
    fn versions(&self, table: i64) -> Vec<(i64, bool)> {
        let of_table = |o: &SchemaObject| o.kind == ObjectKind::Table as i32 && o.id == table;
        self.objects().into_iter().filter(of_table).map(|o| (o.schema_version, o.dropped)).collect()
    }

    /// The intermediate versions of DDLs on a table, and the unique indexes that they left.
    fn steps(&self, table: i64) -> Vec<(i64, Vec<String>)> {
        let of_table =
            |o: &SchemaObject| o.kind == ObjectKind::EnforcedIndexes as i32 && o.id == table;
        let names = |o: &SchemaObject| {
            let json: serde_json::Value = serde_json::from_slice(&o.json).unwrap();
            let unique = json["unique"].as_array().unwrap().clone();
            unique.iter().map(|index| index["name"].as_str().unwrap().to_owned()).collect()
        };
        self.objects().into_iter().filter(of_table).map(|o| (o.schema_version, names(&o))).collect()
    }

    /// The stored object of a table's version.
    fn table(&self, id: i64, version: i64) -> SchemaObject {
        self.0.lock().objects[&(version, ObjectKind::Table as i32, id)].clone()
    }

    /// The markers, with their versions.
    fn markers(&self) -> Vec<(i64, SchemaMarker)> {
        let objects = self.objects().into_iter();
        objects.filter_map(|o| Some((o.schema_version, SchemaMarker::of(&o)?))).collect()
    }

    fn has_job(&self, id: i64) -> bool {
        self.objects().iter().any(|o| o.kind == ObjectKind::Job as i32 && o.id == id)
    }
}

impl SchemaStorage for Kept {
    fn complete_version(&self) -> SchemaVersion {
        self.0.lock().complete
    }

    fn highest_job(&self) -> Result<i64, SchemaStorageError> {
        Ok(self.0.lock().mark)
    }

    async fn save_highest_job(&self, mark: i64) -> Result<(), SchemaStorageError> {
        self.0.lock().mark = mark;
        Ok(())
    }

    fn has_object(&self, object: &SchemaObject) -> Result<bool, SchemaStorageError> {
        Ok(self.objects().iter().any(|o| (o.kind, o.id) == (object.kind, object.id)))
    }

    fn newest_objects(
        &self,
        through: SchemaVersion,
    ) -> Result<Vec<SchemaObject>, SchemaStorageError> {
        let objects = self.objects().into_iter().filter(|o| {
            o.schema_version <= through.0
                && matches!(o.kind(), ObjectKind::Database | ObjectKind::Table)
        });
        Ok(BTreeMap::from_iter(objects.map(|o| ((o.kind, o.id), o))).into_values().collect())
    }

    async fn save(
        &self,
        objects: Vec<SchemaObject>,
        complete: SchemaVersion,
    ) -> Result<(), SchemaStorageError> {
        let mut shelf = self.0.lock();
        for object in objects {
            let key = (object.schema_version, object.kind, object.id);
            shelf.objects.entry(key).or_insert(object);
        }
        shelf.complete = complete.max(shelf.complete);
        Ok(())
    }
}

struct Site {
    cluster: FakeCluster,
    clock: Arc<ManualClock>,
    requests: Arc<JobRequests>,
    kept: Kept,
    follower: SchemaFollower<Kept>,
}

impl Site {
    async fn start() -> Self {
        let cluster = FakeCluster::without_etcd().unwrap();
        Self::on(cluster, Kept::default()).await
    }

    async fn on(cluster: FakeCluster, kept: Kept) -> Self {
        let clock = ManualClock::new(0);
        let requests = Arc::new(JobRequests::new(clock.clone()));
        let pd = connect(&cluster).await;
        let follower = SchemaFollower::new(pd, kept.clone(), Arc::clone(&requests), clock.clone());
        Site { cluster, clock, requests, kept, follower }
    }

    /// A new follower of the same cluster, without stored objects.
    async fn joined(self) -> Self {
        Self::on(self.cluster, Kept::default()).await
    }

    fn put(&self, key: impl AsRef<[u8]>, value: &[u8]) {
        self.cluster.put(key.as_ref().to_vec(), self.cluster.now(), Some(value));
    }

    /// Writes the schema version and its diff.
    fn put_version(&self, version: i64, kind: u8, table: i64, more: &str) {
        let diff = format!(
            r#"{{"version":{version},"type":{kind},"schema_id":{DB},"table_id":{table}{more}}}"#
        );
        self.put(meta::diff_key(SchemaVersion(version)), diff.as_bytes());
        self.put(meta::schema_version_key(), version.to_string().as_bytes());
    }

    /// Makes TiKV report the commit of a version's diff, and returns its commit_ts.
    fn commit_version(&self, version: i64) -> u64 {
        let [start_ts, commit_ts] = [(); 2].map(|()| self.cluster.now().raw());
        let outcome = Outcome::Committed(CommitTs::new(commit_ts));
        self.cluster.set_txn(
            meta::diff_key(SchemaVersion(version)),
            StartTs::new(start_ts),
            outcome,
        );
        commit_ts
    }

    /// Writes or deletes the only row of TiDB's table of running jobs.
    fn put_running_job(&self, job: Option<serde_json::Value>) {
        let row = job.map(|job| {
            let mut row = Vec::new();
            Datum::Int(5).encode(&mut row);
            Datum::Bytes(job.to_string().into()).encode(&mut row);
            row
        });
        let key = [meta::running_jobs_range().0.as_ref(), &[0x80, 0, 0, 0, 0, 0, 0, 1]].concat();
        self.cluster.put(key, self.cluster.now(), row.as_deref());
    }

    fn put_table(&self, table: &Table) {
        self.put(meta::table_key(DB, table.id), &meta::table_json(table));
    }

    /// Writes a finished job that made this version of a table.
    fn put_job(&self, id: i64, kind: u8, old_id: i64, table: &Table) {
        let now = self.cluster.now().raw();
        let job = JobSpec {
            id,
            job_type: kind,
            schema_id: DB,
            schema_name: "d",
            table_id: old_id,
            query: "…",
            schema_version: table.version.0,
            start_ts: now,
            finished_ts: now,
            table: Some(table),
            ..JobSpec::default()
        };
        self.put(meta::job_key(JobId(id)), &meta::job_json(&job));
    }

    /// Writes everything that a finished CREATE TABLE leaves.
    fn create(&self, job: i64, table: &Table) {
        self.put_version(table.version.0, job_type::CREATE_TABLE, table.id.0, "");
        self.put_table(table);
        self.put_job(job, job_type::CREATE_TABLE, table.id.0, table);
    }

    /// Polls until all versions are complete, and waits for jobs that never come.
    async fn settle(&mut self) {
        if !self.follower.poll().await.unwrap() {
            self.clock.advance(LONG);
            assert!(self.follower.poll().await.unwrap());
        }
    }
}

fn table(id: i64, name: &str, version: i64) -> Table {
    TableBuilder::new(TableId(id), name, SchemaVersion(version))
        .column("a", ColumnType::bigint())
        .column("b", ColumnType::bigint())
        .primary_key(&["a"])
        .unique("u", &["b"])
        .build()
}

fn rebuilt(mut table: Table) -> Table {
    table.json = meta::table_json(&table).into();
    table
}

fn ddl(interpreter: &mut Interpreter, job: i64) -> Vec<SchemaChange> {
    let body = PrewriteBody {
        ddl_query: Some("…".into()),
        ddl_job_id: job,
        ddl_schema_state: 5,
        ..PrewriteBody::default()
    };
    // A commit_ts above all timestamps of the fake cluster.
    let start_ts = StartTs::new(u64::MAX >> 1);
    let commit_ts = CommitTs::new((u64::MAX >> 1) + 1);
    let mut changes = Vec::new();
    loop {
        match interpreter.interpret(start_ts, commit_ts, &body).unwrap() {
            Interpreted::EarlyIndexDrop(ddl) => changes.extend(ddl.changes),
            Interpreted::Event(Event::Ddl(ddl)) => {
                changes.extend(ddl.changes);
                return changes;
            }
            other => panic!("{other:?}"),
        }
    }
}
