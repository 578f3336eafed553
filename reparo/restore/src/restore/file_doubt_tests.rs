//! A restore from binlog files reports each gap and import that touches its range, and refuses
//! the records of another cluster.

use std::path::Path;
use std::sync::Arc;

use binlog_catalog::{
    ChangeKind, Chunk, ColumnType, Event, RowChange, TableBuilder, TableRef, Transaction, Value,
};
use binlog_error::Error;
use binlog_range::{Bounds, ClusterAccess, RangeSettings, Source};
use binlog_runner::Context;
use binlog_runner::summary::Summary;
use binlog_runner::text_output::Format;
use binlog_sink::{Checkpoint, FileDestination, Sink};
use binlog_state_tables::action_log::ActionLog;
use binlog_types::{ClusterId, CommitTs, Doubt, DoubtCause, SchemaVersion, StartTs, TableId, Ts};

use super::run::restore;
use super::settings::{DestinationSettings, RestoreSettings};

fn at(second: u64) -> CommitTs {
    Ts::compose(1_700_000_000_000 + second * 1000, 0).into()
}

async fn open(folder: &Path) -> Sink {
    open_for(folder, ClusterId(1)).await
}

async fn open_for(folder: &Path, cluster: ClusterId) -> Sink {
    let dir = folder.join("files");
    std::fs::create_dir_all(&dir).unwrap();
    let savepoint = folder.join("savepoint");
    let destination = FileDestination { dir, upload: None, cluster, savepoint, retention: None };
    Sink::open_files(destination).await.unwrap()
}

/// Submits a transaction for each of the `seconds`.
async fn write(sink: &mut Sink, seconds: &[u64]) {
    let table =
        TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::bigint());
    let table = TableRef { schema: "d".into(), table: Arc::new(table.build()) };
    let insert = |second: &u64| {
        let kind = ChangeKind::Insert(vec![Some(Value::Int(1))]);
        Event::Transaction(Transaction {
            start_ts: StartTs::new(at(*second).raw() - 1),
            commit_ts: at(*second),
            schema_version: SchemaVersion(1),
            chunk: Chunk::WHOLE,
            changes: vec![RowChange { table: table.clone(), kind }],
        })
    };
    let through = at(*seconds.last().unwrap());
    sink.submit_through(seconds.iter().map(insert).collect(), through).await.unwrap();
}

async fn save(sink: &mut Sink, second: u64) {
    let checkpoint = Checkpoint { commit_ts: at(second), ..Checkpoint::default() };
    sink.save_checkpoint(checkpoint).await.unwrap();
}

/// Does what the drainer does when it learns of a gap or an import.
fn note(sink: &Sink, cause: DoubtCause, since: u64, through: u64) {
    let doubt = Doubt::about_all(at(since), cause, "why");
    sink.doubts().add(doubt.clone());
    sink.doubts().add_period(doubt, at(through));
}

async fn restore_text(folder: &Path, bounds: Bounds) -> Result<Summary, Error> {
    let source = Source::Files { dir: folder.join("files"), decoding: Default::default() };
    let range = RangeSettings::new(source, ClusterAccess::default(), bounds);
    let out = tempfile::tempdir().unwrap();
    let text = DestinationSettings::Text { format: Format::Print, path: out.path().join("out") };
    let settings = RestoreSettings::new(range, text);
    Box::pin(restore(&settings, &Context::default(), &mut ActionLog::new(None))).await
}

async fn is_in_doubt(folder: &Path, after: u64, through: u64) -> bool {
    let bounds = Bounds { after: at(after), through: Some(at(through)), ..Bounds::default() };
    restore_text(folder, bounds).await.unwrap().tables_in_doubt().count() > 0
}

#[tokio::test]
async fn a_range_is_in_doubt_wherever_it_touches_a_gap() {
    let folder = tempfile::tempdir().unwrap();
    let mut sink = open(folder.path()).await;
    // Another pump has transactions in the first gap. The second one is empty.
    note(&sink, DoubtCause::Gap, 100, 300);
    note(&sink, DoubtCause::Gap, 1000, 5000);
    write(&mut sink, &Vec::from_iter((0..500).chain([6000, 7000]))).await;
    save(&mut sink, 7000).await;
    sink.close().await.unwrap();

    for (after, through) in [(50, 150), (150, 400), (150, 151), (900, 1100), (2000, 3000)] {
        assert!(is_in_doubt(folder.path(), after, through).await, "{after} {through}");
    }
    for (after, through) in [(0, 99), (300, 999), (5000, 7000)] {
        assert!(!is_in_doubt(folder.path(), after, through).await, "{after} {through}");
    }
}

#[tokio::test]
async fn a_late_import_reaches_files_that_go_beyond_the_checkpoint() {
    let folder = tempfile::tempdir().unwrap();
    let mut sink = open(folder.path()).await;
    write(&mut sink, &[1, 10]).await;
    save(&mut sink, 10).await;
    write(&mut sink, &[11, 12, 13]).await;
    sink.close().await.unwrap();

    let mut sink = open(folder.path()).await;
    note(&sink, DoubtCause::Import, 8, 9);
    write(&mut sink, &[11, 12, 13, 100]).await;
    save(&mut sink, 100).await;
    sink.close().await.unwrap();
    assert!(is_in_doubt(folder.path(), 1, 100).await);
    assert!(is_in_doubt(folder.path(), 1, 9).await, "the record follows this range");
    assert!(!is_in_doubt(folder.path(), 1, 7).await);
}

#[tokio::test]
async fn a_checkpoint_without_events_leaves_no_doubt_behind() {
    let folder = tempfile::tempdir().unwrap();
    let mut sink = open(folder.path()).await;
    write(&mut sink, &[1]).await;
    sink.doubts().add(Doubt::about_all(at(5), DoubtCause::Import, "why"));
    save(&mut sink, 10).await;
    drop(sink);

    let mut sink = open(folder.path()).await;
    write(&mut sink, &[20]).await;
    save(&mut sink, 20).await;
    sink.close().await.unwrap();
    assert!(is_in_doubt(folder.path(), 1, 20).await);
}

#[tokio::test]
async fn each_table_of_an_import_is_flagged_where_the_range_ends_in_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut sink = open(folder.path()).await;
    for table in ["a", "b"] {
        let doubt = Doubt::new(("d", table), at(100), DoubtCause::Import, "why");
        sink.doubts().add_period(doubt.clone(), at(900));
        sink.doubts().add(doubt);
    }
    write(&mut sink, &[1, 101, 1000]).await;
    save(&mut sink, 1000).await;
    sink.close().await.unwrap();
    let bounds = Bounds { through: Some(at(101)), ..Bounds::default() };
    assert_eq!(restore_text(folder.path(), bounds).await.unwrap().tables_in_doubt().count(), 2);
}

#[tokio::test]
async fn files_continue_only_a_backup_of_their_cluster() {
    let folder = tempfile::tempdir().unwrap();
    for (cluster, seconds) in [(1, [1, 2]), (2, [3, 4])] {
        let mut sink = open_for(folder.path(), ClusterId(cluster)).await;
        write(&mut sink, &seconds).await;
        save(&mut sink, seconds[1]).await;
        sink.close().await.unwrap();
    }
    let error = async |cluster, after, through| {
        let cluster = Some(ClusterId(cluster));
        let bounds =
            Bounds { cluster, after: at(after), through: Some(at(through)), ..Bounds::default() };
        restore_text(folder.path(), bounds).await.err().map(|error| error.to_string())
    };
    assert_eq!([error(1, 0, 2).await, error(2, 2, 4).await], [None, None]);
    assert!(error(2, 0, 2).await.unwrap().contains("the backup comes from cluster 2"));
    assert!(error(1, 0, 4).await.unwrap().contains("from cluster 1 to cluster 2"));
}
