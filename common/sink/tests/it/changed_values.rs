//! Values that a server cannot store unchanged.

use std::io::Write;
use std::sync::{Arc, Mutex};

use binlog_catalog::{ColumnType, TableRef, Value};
use binlog_sink::Sink;
use binlog_testkit::SqlServer;
use tracing_subscriber::fmt;

use crate::support::{
    builder, created, delete, destination_of, in_db, insert, int, options, text, txn, update,
};

/// The captured log.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn table(id: i64, name: &str) -> TableRef {
    let latin1 = ColumnType {
        charset: "latin1".into(),
        collate: "latin1_bin".into(),
        ..ColumnType::varchar(20)
    };
    let table = builder(id, name)
        .column("id", ColumnType::int())
        .column("l", latin1)
        .column("u", ColumnType::varchar(20))
        .column("s", ColumnType::varchar(20));
    in_db(if name == "k" { table.primary_key(&["id"]) } else { table }.build())
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn values_that_the_server_changes_are_logged() {
    for server in SqlServer::both().unwrap() {
        let columns = "id int, l varchar(20) character set latin1, u varchar(20) character set \
                       utf8mb4, s varchar(3)";
        server
            .sql(&format!(
                "CREATE DATABASE d; CREATE TABLE d.k({columns}, PRIMARY KEY (id)); CREATE TABLE \
                 d.n({columns})"
            ))
            .unwrap();
        let log = Log::default();
        let writer = log.clone();
        let subscriber = fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
        let guard = tracing::subscriber::set_default(subscriber);
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let bytes = |bytes: &'static [u8]| Some(Value::Text(bytes::Bytes::from_static(bytes)));
        // A latin1 client wrote `café`, and TiDB's check for valid text was off.
        let row = |id: i64, s: &str| vec![int(id), bytes(b"caf\xe9"), bytes(b"a\xff"), text(s)];
        let tables = [table(1, "k"), table(2, "n")];
        let both = |t| [insert(t, row(1, "abc")), insert(t, row(2, "abcdef"))];
        sink.apply(vec![txn(200, tables.iter().flat_map(both).collect())]).await.unwrap();
        for name in ["k", "n"] {
            let found =
                server.sql(&format!("SELECT id, l, u, s FROM d.{name} ORDER BY id")).unwrap();
            assert_eq!(found, "1\tcafé\ta\u{fffd}\tabc\n2\tcafé\ta\u{fffd}\tabc\n");
        }
        let gone = tables.iter().map(|table| delete(table, row(1, "abc"))).collect();
        sink.apply(vec![txn(210, gone)]).await.unwrap();
        for name in ["k", "n"] {
            assert_eq!(server.sql(&format!("SELECT id FROM d.{name}")).unwrap(), "2\n");
        }
        let doubts: Vec<String> =
            sink.doubts().list().iter().map(binlog_types::Doubt::name).collect();
        assert_eq!(doubts, ["d.k", "d.n"]);
        drop(guard);
        let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
        assert!(log.contains("column `u` holds bytes that are not text"), "{log}");
        assert!(
            log.contains("cannot store a value unchanged: ") && log.contains("column 's'"),
            "{log}"
        );
    }
}

/// TiDB can be set to accept 4-byte characters in utf8 columns, and an old TiDB always does.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_with_characters_that_utf8_lacks_are_kept_or_at_least_found() {
    let utf8 = ColumnType {
        charset: "utf8".into(),
        collate: "utf8_bin".into(),
        ..ColumnType::varchar(20)
    };
    let table = |id, name| {
        in_db(builder(id, name).column("id", ColumnType::int()).column("u", utf8.clone()).build())
    };
    for server in SqlServer::both().unwrap() {
        // A backup has the source's character set.
        server
            .sql(
                "CREATE DATABASE d; CREATE TABLE d.loaded(id int, u varchar(20) character set \
                 utf8mb3)",
            )
            .unwrap();
        let loaded = table(1, "loaded");
        let ours = table(2, "ours");
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let row = |id: i64| vec![int(id), text(&format!("a😀{id}"))];
        let both = |changes: &dyn Fn(&TableRef) -> Vec<binlog_catalog::RowChange>| {
            [changes(&loaded), changes(&ours)].concat()
        };
        let fill = both(&|table| (1..=9).map(|id| insert(table, row(id))).collect());
        sink.apply(vec![created(100, &[&ours]), txn(200, fill)]).await.unwrap();
        assert_eq!(server.sql("SELECT u FROM d.ours WHERE id = 1").unwrap(), "a😀1\n");
        assert_eq!(server.sql("SELECT u FROM d.loaded WHERE id = 1").unwrap(), "a?1\n");
        let changes = both(&|table| vec![update(table, row(1), row(10)), delete(table, row(2))]);
        sink.apply(vec![txn(210, changes)]).await.unwrap();
        let many = both(&|table| (3..=8).map(|id| delete(table, row(id))).collect());
        sink.apply(vec![txn(220, many)]).await.unwrap();
        for name in ["loaded", "ours"] {
            assert_eq!(
                server.sql(&format!("SELECT id FROM d.{name} ORDER BY id")).unwrap(),
                "9\n10\n"
            );
        }
    }
}
