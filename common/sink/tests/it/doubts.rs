//! The destination equals the source, or the sink says which table does not.

use std::sync::Arc;

use binlog_catalog::{ColumnType, Remarks, SchemaChange, TableRef, doubt_about, flag};
use binlog_sink::{ChangeFilter, Checkpoint, Sink, SinkOptions};
use binlog_testkit::SqlServer;
use binlog_types::{CommitTs, Doubt, DoubtCause, SchemaVersion};

use crate::support::{
    Database, builder, created, ddl, delete, destination_of, in_db, insert, int, options, text,
    txn, update,
};

fn table(name: &str) -> TableRef {
    let id = ColumnType::int().not_null();
    let id = ColumnType { flag: id.flag | flag::AUTO_INCREMENT, ..id };
    let columns = builder(1, name).column("id", id).column("code", ColumnType::varchar(8));
    in_db(columns.primary_key(&["id"]).unique("code", &["code"]).build())
}

fn causes(sink: &Sink) -> Vec<(String, DoubtCause)> {
    sink.doubts().list().iter().map(|doubt| (doubt.name(), doubt.cause)).collect()
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn doubts_are_saved_with_the_checkpoint() {
    for database in Database::all() {
        let mut sink = database.open().await;
        sink.apply(vec![created(100, &[&table("t")])]).await.unwrap();
        let reason = "a text with ', \\ and 😀";
        sink.doubts().add(Doubt::new(("d", "t"), CommitTs::new(110), DoubtCause::Import, reason));
        let rename = SchemaChange::RenameTable { before: table("t"), after: table("u") };
        sink.apply(vec![ddl(120, "rename", vec![rename])]).await.unwrap();
        let commit_ts = CommitTs::new(120);
        let schema_version = SchemaVersion(1);
        sink.save_checkpoint(Checkpoint { commit_ts, schema_version, consistent: false })
            .await
            .unwrap();
        drop(sink);

        let expected = Doubt::new(("d", "u"), CommitTs::new(110), DoubtCause::Import, reason);
        assert_eq!(database.open().await.doubts().list(), [expected], "{}", database.name());
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn the_next_run_knows_the_tables_that_have_left_the_filter() {
    for database in Database::all_if_long() {
        let mut sink = database.open().await;
        let old = table("t");
        sink.apply(vec![created(10, &[&old])]).await.unwrap();
        let mut remarks = Remarks::default();
        remarks.replica_doubts.push(doubt_about(&old, CommitTs::new(19), DoubtCause::Outdated, ""));
        sink.add_remarks(remarks);
        let checkpoint = Checkpoint { commit_ts: CommitTs::new(20), ..Checkpoint::default() };
        sink.save_checkpoint(checkpoint).await.unwrap();
        drop(sink);

        let mut sink = database.open().await;
        assert!(causes(&sink).is_empty());
        let new = SchemaChange::CreateTable(old);
        sink.apply(vec![ddl(30, "", vec![new])]).await.unwrap();
        assert_eq!(causes(&sink), [("d.t".into(), DoubtCause::Differs)], "{}", database.name());
    }
}

/// A later run passes the DDL because of its intent, so the doubt cannot wait for the checkpoint.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_ddl_that_the_destination_cannot_take_is_saved_as_a_doubt_at_once() {
    for database in Database::servers() {
        let options = SinkOptions { skip_ddl_of_missing_objects: true, ..options() };
        let mut sink = Sink::open(&database.destination(), options).await.unwrap();
        let truncate = SchemaChange::TruncateTable { before: table("t"), after: table("t") };
        sink.apply(vec![created(100, &[]), ddl(110, "truncate", vec![truncate])]).await.unwrap();
        drop(sink);
        assert_eq!(causes(&database.open().await), [("d.t".into(), DoubtCause::Definition)]);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn the_id_of_a_deleted_row_is_not_handed_out_again() {
    for server in SqlServer::both().unwrap() {
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let t = table("t");
        let row = |id| vec![int(id), text("same")];
        let rows = [insert(&t, row(6000)), delete(&t, row(6000)), insert(&t, row(1))];
        sink.apply(vec![created(100, &[&t]), txn(110, rows.into())]).await.unwrap();
        server.sql("INSERT INTO d.t (code) VALUES ('new')").unwrap();
        assert_eq!(server.sql("SELECT * FROM d.t ORDER BY id").unwrap(), "1\tsame\n6001\tnew\n");
    }
}

#[derive(Debug)]
struct WithoutDeletes;

impl ChangeFilter for WithoutDeletes {
    fn leaves_out_changes(&self, _: &str, _: &str) -> bool {
        true
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_without_its_deletes_ends_the_same_in_any_batches() {
    let t = table("t");
    let row = |id, code| vec![int(id), text(code)];
    // The source has deleted the rows 1 and 2 before their codes were taken again.
    let changes = [
        insert(&t, row(1, "a")),
        insert(&t, row(2, "a")),
        update(&t, row(2, "a"), row(2, "b")),
        insert(&t, row(3, "c")),
        update(&t, row(3, "c"), row(3, "b")),
        update(&t, row(3, "b"), row(3, "d")),
    ];
    let events: Vec<_> =
        (110..).zip(changes).map(|(commit_ts, change)| txn(commit_ts, vec![change])).collect();
    for server in SqlServer::both().unwrap() {
        for size in [1, events.len()] {
            server.sql("DROP DATABASE IF EXISTS d; DROP DATABASE IF EXISTS tidb_binlog").unwrap();
            let options =
                SinkOptions { change_filter: Some(Arc::new(WithoutDeletes)), ..options() };
            let mut sink = Sink::open(&destination_of(&server), options).await.unwrap();
            sink.apply(vec![created(100, &[&t])]).await.unwrap();
            for batch in events.chunks(size) {
                sink.apply(batch.to_vec()).await.unwrap();
            }
            assert_eq!(server.sql("SELECT * FROM d.t").unwrap(), "3\td\n", "in batches of {size}");
        }
    }
}
