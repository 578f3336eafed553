//! Followers that start while a CREATE is running: TiKV contains the new object, but its job is not
//! in the history yet.

use binlog_catalog::meta::{self, JobSpec, job_type};
use binlog_catalog::{Database, Interpreter, SchemaChange, Start};
use binlog_cluster::SchemaStorage;
use binlog_proto::store::ObjectKind;
use binlog_types::{JobId, SchemaVersion};

use super::{DB, Kept, Site, ddl, table};

const OLD: i64 = 1;

impl Site {
    /// Writes what a CREATE DATABASE leaves before its job enters the history.
    fn begin_database(&self, id: i64, version: i64) {
        let diff = format!(r#"{{"version":{version},"type":1,"schema_id":{id},"table_id":0}}"#);
        self.put(meta::diff_key(SchemaVersion(version)), diff.as_bytes());
        self.put(meta::schema_version_key(), version.to_string().as_bytes());
        self.put(meta::database_key(id), &meta::database_json(&database(id, version)));
    }

    fn finish_database(&self, job: i64, id: i64, version: i64) {
        let now = self.cluster.now().raw();
        let job_spec = JobSpec {
            id: job,
            job_type: job_type::CREATE_SCHEMA,
            schema_id: id,
            query: "create database …",
            schema_version: version,
            start_ts: now,
            finished_ts: now,
            database: Some(&database(id, version)),
            ..JobSpec::default()
        };
        self.put(meta::job_key(JobId(job)), &meta::job_json(&job_spec));
    }
}

fn database(id: i64, version: i64) -> Database {
    Database { id, name: format!("d{id}"), version: SchemaVersion(version), ..Database::default() }
}

/// The kind, id and version of all stored objects.
fn objects(kept: &Kept) -> Vec<(ObjectKind, i64, i64)> {
    let objects = kept.objects().into_iter().filter(|o| o.kind != ObjectKind::Job as i32);
    objects.map(|o| (o.kind(), o.id, o.schema_version)).collect()
}

#[tokio::test]
async fn a_snapshot_holds_nothing_that_a_create_at_work_has_made() {
    use ObjectKind::{Database, Table};
    let mut site = Site::start().await;
    // An object of TiDB's bootstrap has neither a job nor a diff.
    site.put(meta::database_key(OLD), &meta::database_json(&database(OLD, 0)));
    site.begin_database(DB, 1);
    assert!(!site.follower.poll().await.unwrap());
    assert_eq!(objects(&site.kept), [(Database, OLD, 0)]);
    site.finish_database(100, DB, 1);
    assert!(site.follower.poll().await.unwrap());
    assert_eq!(objects(&site.kept), [(Database, OLD, 0), (Database, DB, 1)]);

    // The next follower starts during a CREATE TABLE and a TRUNCATE, which gives the table a new
    // id.
    site.create(101, &table(10, "t", 2));
    site.settle().await;
    site.put_version(3, job_type::CREATE_TABLE, 11, "");
    site.put_table(&table(11, "u", 3));
    site.put_version(4, job_type::TRUNCATE_TABLE, 12, r#","old_table_id":10"#);
    site.put_table(&table(12, "t", 4));
    let mut site = Site::on(site.cluster, site.kept).await;
    assert!(!site.follower.poll().await.unwrap());
    let before = [(Database, OLD, 0), (Database, DB, 1), (Table, 10, 2)];
    assert_eq!(objects(&site.kept), before);
    site.put_job(102, job_type::CREATE_TABLE, 11, &table(11, "u", 3));
    site.put_job(103, job_type::TRUNCATE_TABLE, 10, &table(12, "t", 4));
    assert!(site.follower.poll().await.unwrap());
    assert_eq!(objects(&site.kept)[3..], [(Table, 11, 3), (Table, 10, 4), (Table, 12, 4)]);

    // A reader finds the CREATE of each object at the right position.
    let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(0)));
    interpreter.add_schema_objects(site.kept.objects(), site.kept.complete_version()).unwrap();
    assert!(
        matches!(&ddl(&mut interpreter, 100)[..], [SchemaChange::CreateDatabase(d)] if d.id == DB)
    );
    assert!(matches!(&ddl(&mut interpreter, 101)[..], [SchemaChange::CreateTable(_)]));
}

/// A job enters the history when no transaction uses the old schema any more, which can take long.
#[tokio::test]
async fn a_database_whose_job_does_not_come_is_kept_under_its_version() {
    let mut site = Site::start().await;
    site.begin_database(DB, 1);
    site.begin_database(3, 2);
    // The database was dropped again.
    site.cluster.put(meta::database_key(3), site.cluster.now(), None);
    site.settle().await;
    let expected = [(ObjectKind::Database, DB, 1)];
    assert_eq!(
        (site.kept.complete_version(), &objects(&site.kept)[..]),
        (SchemaVersion(2), &expected[..])
    );
    // The next follower starts after this version, and needs the database anyway.
    let mut site = Site::on(site.cluster, site.kept).await;
    site.settle().await;
    assert_eq!(objects(&site.kept), expected);
    site.finish_database(100, DB, 1);
    site.settle().await;
    assert_eq!(objects(&site.kept), expected);
    assert!(site.kept.has_job(100));
}
