//! The sink learns that it cannot apply all rows of a transaction.

use binlog_catalog::{Chunk, ColumnType, Event, Remarks, TableRef, Transaction, doubt_about};
use binlog_sink::{Sink, SinkOptions};
use binlog_types::{CommitTs, Doubt, DoubtCause};

use crate::support::{Database, builder, created, in_db, insert, int, options, txn, update};

fn keyless(id: i64, name: &str) -> TableRef {
    in_db(builder(id, name).column("n", ColumnType::int()).build())
}

#[tokio::test]
async fn a_table_with_undecodable_rows_is_set_aside() {
    let database = Database::file();
    let options = SinkOptions { quarantines_tables: true, expects_repairs: true, ..options() };
    let mut sink = Sink::open(&database.destination(), options).await.unwrap();
    let [damaged, other] = [keyless(1, "damaged"), keyless(2, "other")];
    sink.apply(vec![created(10, &[&damaged, &other])]).await.unwrap();
    let mut remarks = Remarks::default();
    remarks.doubts.push(doubt_about(&damaged, CommitTs::new(20), DoubtCause::MissingRows, "bad"));
    sink.add_remarks(remarks);
    sink.apply(vec![txn(30, vec![insert(&damaged, vec![int(1)]), insert(&other, vec![int(1)])])])
        .await
        .unwrap();
    assert!(sink.doubts().is_quarantined("d", "damaged"));
    assert_eq!(database.rows("d", "other").await.len(), 1);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_count_of_rows_from_another_filter_makes_a_doubt() {
    for database in Database::all_if_long() {
        let [first, second] = [keyless(1, "first"), keyless(2, "second")];
        let Event::Transaction(rows) = txn(20, vec![insert(&first, vec![int(1)])]) else {
            unreachable!()
        };
        let start = Transaction { chunk: Chunk { before: 0, through: Some(1) }, ..rows };
        let mut sink = database.open().await;
        sink.apply(vec![created(10, &[&first, &second]), Event::Transaction(start)]).await.unwrap();
        sink.close().await.unwrap();

        // The new filter leaves the first table out, so the second one's row has the number 1.
        let mut sink = database.open().await;
        sink.distrust_row_progress();
        sink.apply(vec![txn(20, vec![insert(&second, vec![int(2)])])]).await.unwrap();
        assert_eq!(Vec::from_iter(sink.doubts().list().iter().map(Doubt::name)), ["d.second"]);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_keyless_row_that_a_conversion_has_changed_stops_no_later_row() {
    for database in Database::all() {
        let columns = builder(1, "t").column("k", ColumnType::int()).column("v", ColumnType::int());
        let table = in_db(columns.unique("k", &["k"]).build());
        let first = txn(20, vec![insert(&table, vec![int(22), int(0)])]);
        let mut sink = database.open().await;
        sink.apply(vec![created(10, &[&table]), first]).await.unwrap();
        // The source has 1 where the destination has 0.
        sink.doubts().add(doubt_about(&table, CommitTs::new(25), DoubtCause::Conversion, "v"));

        let colliding = update(&table, vec![int(22), int(1)], vec![int(22), int(2)]);
        let later = insert(&table, vec![int(23), int(3)]);
        sink.apply(vec![txn(30, vec![colliding, later])]).await.unwrap();
        assert_eq!(database.rows("d", "t").await, ["22,0", "23,3"]);
        assert!(sink.doubts().list().iter().any(|doubt| doubt.cause == DoubtCause::MissingRows));

        // Without a doubt, nothing explains a collision.
        assert!(sink.doubts().trust("d.t"));
        let duplicate = txn(40, vec![insert(&table, vec![int(23), int(4)])]);
        let error = sink.apply(vec![duplicate]).await.unwrap_err();
        let text = format!("{error:?}");
        assert!(text.contains("Duplicate entry") || text.contains("UNIQUE constraint"), "{text}");
    }
}
