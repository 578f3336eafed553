//! MySQL 8.0 reads some doubles in a JSON text as their neighbours.

use binlog_catalog::{ColumnType, Event, Row, TableRef, Value};
use binlog_sink::bulk::insert_rows;
use binlog_sink::{Sink, SqlDialect, render_dml_sql};
use binlog_sql_client::Session;
use binlog_testkit::ServerKind;

use crate::support::{builder, created, delete, destination_of, in_db, insert, options, text, txn};

const EXACT: &str = "123456789.12345679";
/// What the server makes of the text of [`EXACT`].
const NEIGHBOUR: &str = "123456789.1234568";

fn table() -> TableRef {
    in_db(builder(1, "t").column("j", ColumnType::json()).build())
}

fn json(text: &str) -> Row {
    vec![Some(Value::from_text(text.as_bytes(), &table().table.columns[0]).unwrap())]
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_sink_a_copy_and_a_script_write_them_exactly() {
    let server = ServerKind::Mysql80.start(&[]).unwrap();
    let table = table();
    let doubles = (1..400).map(|n| f64::from(n).sqrt() * 10_f64.powi(n % 80 - 40));
    let doubles = Vec::from_iter(doubles.chain([0.3, 1e23, 7e-30, 9e15]));
    let mixed = Vec::from_iter(doubles.iter().map(|double| serde_json::json!([1, double])));
    let expected = serde_json::json!({ "*/ it's": doubles, "mixed": mixed });
    let document = expected.to_string();
    let take = || {
        let found = server.sql("SELECT j FROM d.t; DELETE FROM d.t").unwrap();
        serde_json::from_str::<serde_json::Value>(&found).unwrap()
    };

    let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
    let event = txn(20, vec![insert(&table, json(&document))]);
    sink.apply(vec![created(10, &[&table]), event.clone()]).await.unwrap();
    assert_eq!(take(), expected);

    // A copy and a repair have the text that the source has printed.
    let mut session = Session::open(&destination_of(&server)).await.unwrap();
    insert_rows(&mut session, &table, &[0], &[vec![text(&document)]]).await.unwrap();
    assert_eq!(take(), expected);

    let Event::Transaction(script) = event else { panic!("a transaction") };
    for dialect in [SqlDialect::MySql, SqlDialect::MariaDb] {
        server.sql(&render_dml_sql(&script, dialect).join("\n")).unwrap();
        assert_eq!(take(), expected);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_delete_prefers_the_exact_row_and_finds_a_rounded_one() {
    let server = ServerKind::Mysql80.start(&[]).unwrap();
    let table = table();
    let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
    sink.apply(vec![created(10, &[&table])]).await.unwrap();
    server.sql(&format!("INSERT INTO d.t VALUES ('{EXACT}')")).unwrap();
    let rows = || server.sql("SELECT j FROM d.t").unwrap();
    assert_eq!(rows().trim(), NEIGHBOUR);

    sink.apply(vec![txn(20, vec![insert(&table, json(EXACT))])]).await.unwrap();
    sink.apply(vec![txn(30, vec![delete(&table, json(EXACT))])]).await.unwrap();
    assert_eq!(rows().trim(), NEIGHBOUR);
    sink.apply(vec![txn(40, vec![delete(&table, json(EXACT))])]).await.unwrap();
    assert_eq!((rows().as_str(), sink.doubts().list()), ("", Vec::new()));
}
