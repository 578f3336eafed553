//! What an earlier run has begun takes effect once, and what it still sends takes none.

use binlog_catalog::meta::job_type;
use binlog_catalog::{ColumnType, Ddl, Event, Remarks, SchemaChange, TableBuilder};
use binlog_sink::{Checkpoint, Sink, SinkOptions, TemporaryCheckpoint};
use binlog_sql_client::Session;
use binlog_testkit::Mariadb;
use binlog_types::{ClusterId, CommitTs, JobId};

use crate::support::{
    Database, builder, created, ddl, destination_of, in_db, insert, int, options, txn,
};

const JOB: JobId = JobId(77);

fn keyed() -> TableBuilder {
    builder(1, "t").column("id", ColumnType::int().not_null()).primary_key(&["id"])
}

fn job_at(commit_ts: u64, job_type: u8, change: &SchemaChange) -> Event {
    let Event::Ddl(ddl) = ddl(commit_ts, "", vec![change.clone()]) else { unreachable!() };
    Event::Ddl(Ddl { job_id: JOB, job_type, ..ddl })
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_job_runs_once_at_whatever_position_it_comes() {
    let before = in_db(keyed().build());
    let after = in_db(keyed().column("c", ColumnType::int()).build());
    let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
    let alter_at = |commit_ts| job_at(commit_ts, job_type::MULTI_SCHEMA_CHANGE, &change);
    for database in Database::all_if_long() {
        let row = txn(30, vec![insert(&after, vec![int(1), int(7)])]);
        let events = vec![created(10, &[&before]), alter_at(20), row];
        database.open().await.apply(events).await.unwrap();

        let mut sink = database.open().await;
        assert!(sink.begun_jobs().contains(&JOB));
        assert!(sink.finished_jobs().contains(&JOB));
        sink.apply(vec![alter_at(40)]).await.unwrap();
        assert_eq!(sink.doubts().list(), []);
        assert_eq!(database.rows("d", "t").await, ["1,7"]);
        let checkpoint = Checkpoint { commit_ts: CommitTs::new(40), ..Checkpoint::default() };
        sink.save_checkpoint(checkpoint).await.unwrap();
        assert_eq!(database.open().await.begun_jobs(), []);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_job_that_the_destination_has_refused_is_not_finished() {
    let before = in_db(keyed().build());
    let after = in_db(keyed().column("c", ColumnType::int()).build());
    let change = SchemaChange::AlterTable { before, after };
    for database in Database::servers() {
        let alter = job_at(20, job_type::MULTI_SCHEMA_CHANGE, &change);
        assert!(database.open().await.apply(vec![alter]).await.is_err(), "the table is missing");
        let sink = database.open().await;
        assert_eq!((sink.begun_jobs(), sink.finished_jobs()), (&[JOB][..], Vec::new()));
    }
}

#[tokio::test]
async fn the_frozen_jobs_of_a_file_are_read() {
    let file = Database::file();
    let mut session = Session::open(&file.destination()).await.unwrap();
    session.execute(include_str!("../../../../testdata/formats/applied-job-1.sql")).await.unwrap();
    session.close().await;
    assert_eq!(file.open().await.begun_jobs(), [JOB]);
}

/// A restore has stopped between a table's first row and the record of its CREATE.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_before_a_create_are_expected_only_if_a_restore_may_have_run_it() {
    let table = in_db(keyed().build());
    let create = job_at(30, job_type::CREATE_TABLE, &SchemaChange::CreateTable(table.clone()));
    for database in Database::all_if_long() {
        let events = vec![created(10, &[&table]), txn(20, vec![insert(&table, vec![int(1)])])];
        database.open().await.apply(events).await.unwrap();
        for (cluster, jobs, repeated, doubts) in
            [(1, vec![JOB], 0, 0), (2, vec![], 30, 0), (3, vec![], 29, 1)]
        {
            let repeats_through = CommitTs::new(repeated);
            let options =
                SinkOptions { cluster_id: ClusterId(cluster), repeats_through, ..options() };
            let mut sink = Sink::open(&database.destination(), options).await.unwrap();
            let mut remarks = Remarks::default();
            remarks.jobs_across_start = jobs;
            sink.add_remarks(remarks);
            sink.apply(vec![create.clone()]).await.unwrap();
            assert_eq!(sink.doubts().list().len(), doubts, "{} {cluster}", database.name());
        }
    }
}

/// In a server that calls itself TiDB, a new sink ends no idle sessions.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_open_session_of_an_earlier_run_commits_no_rows_in_a_cluster() {
    let server = Mariadb::start_with(&["--version=8.0.11-TiDB-v8.5.3"]).unwrap();
    server.sql(include_str!("../../../../testdata/formats/fence-1.sql")).unwrap();
    server.sql("CREATE DATABASE d; CREATE TABLE d.t (id TINYINT PRIMARY KEY)").unwrap();
    let table = in_db(keyed().build());
    let row = |id| vec![txn(10, vec![insert(&table, vec![int(id)])])];
    let destination = destination_of(&server);
    let open = || Sink::open(&destination, SinkOptions { workers: 1, ..options() });
    // The strict mode refuses the second id, which then goes statement by statement.
    for late_id in [2, 1000] {
        let mut earlier = open().await.unwrap();
        earlier.apply(row(1)).await.unwrap();
        let mut later = open().await.unwrap();
        let error = earlier.apply(row(late_id)).await.unwrap_err();
        assert!(error.to_string().contains("has taken over"), "{error}");
        later.apply(row(-1000)).await.unwrap();
        assert_eq!(server.sql("SELECT id FROM d.t").unwrap(), "-128\n1\n");
    }
    assert_eq!(server.sql("SELECT worker FROM tidb_binlog.fence_1").unwrap(), "0\n");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_temporary_checkpoint_leaves_no_table() {
    let cluster = Mariadb::start_with(&["--version=8.0.11-TiDB-v8.5.3"]).unwrap();
    let checkpoint = TemporaryCheckpoint { schema: "own".into(), name: "copy".into() };
    for database in [Database::Server(Box::new(cluster)), Database::file()] {
        let destination = database.destination();
        let options = checkpoint.options(&destination, options());
        let schema = options.checkpoint_schema.clone();
        Sink::open(&destination, options).await.unwrap().close().await.unwrap();
        let mut session = Session::open(&destination).await.unwrap();
        assert!(checkpoint.exists(&mut session).await.unwrap());
        checkpoint.remove(&mut session).await.unwrap();
        assert_eq!(session.table_names(&schema).await.unwrap(), [""; 0]);
    }
}
