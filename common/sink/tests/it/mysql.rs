//! Settings and limits of MySQL and MariaDB.

use std::sync::Arc;

use binlog_catalog::{ColumnType, Event, SchemaChange, Table, TableRef, Value, flag, tp};
use binlog_sink::{Sink, SinkOptions};
use binlog_sql_client::{Destination, MySqlDestination};
use binlog_testkit::{Mysql, ServerKind, SqlServer};

use crate::support::{
    builder, created, ddl, delete, destination_of, in_db, insert, int, options, text, txn, update,
};

/// An ALTER TABLE, and the table after it.
fn altered(
    commit_ts: u64,
    before: &TableRef,
    change: impl FnOnce(&mut Table),
) -> (Event, TableRef) {
    let mut table = (*before.table).clone();
    change(&mut table);
    let after = TableRef { table: Arc::new(table), ..before.clone() };
    let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
    (ddl(commit_ts, "alter", vec![change]), after)
}

fn in_charset(ty: ColumnType, charset: &str) -> ColumnType {
    ColumnType { charset: charset.into(), collate: format!("{charset}_bin"), ..ty }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_password_needs_no_tls() {
    let server = Mysql::start_with(&["--tls-version="]).unwrap();
    server.sql("CREATE USER app@'127.0.0.1' IDENTIFIED BY 'sécret'").unwrap();
    let Destination::MySql(destination) = destination_of(&server) else { unreachable!() };
    let destination =
        MySqlDestination { user: "app".into(), password: "sécret".into(), ..destination };
    binlog_sql_client::Session::open(&Destination::MySql(destination))
        .await
        .unwrap()
        .execute("DO 1")
        .await
        .unwrap();
}

/// The sink sets what the server's configuration would forbid or limit.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn sessions_override_the_servers_settings() {
    for server in SqlServer::both().unwrap() {
        let column = |name: &str| (name.to_owned(), ColumnType::int());
        let table = |id, name: &str, keyed: bool| -> TableRef {
            let a = column("a");
            let b = column("b");
            let table = builder(id, name).column(a.0, a.1).column(b.0, b.1);
            in_db(if keyed { table.primary_key(&["a"]).build() } else { table.build() })
        };
        let k = table(1, "k", true);
        let n = table(2, "n", false);
        let limit = match server.kind() {
            ServerKind::Mariadb => "max_statement_time = 0.0001",
            ServerKind::Mysql | ServerKind::Mysql80 => "max_execution_time = 1",
        };
        server
            .sql(&format!(
                "SET GLOBAL sql_safe_updates = 1, GLOBAL sql_select_limit = 1, GLOBAL \
                 max_join_size = 1, GLOBAL completion_type = 2, GLOBAL {limit}, GLOBAL autocommit \
                 = 0;"
            ))
            .unwrap();
        let row = |a, b| vec![int(a), int(b)];
        let rows = |table: &TableRef| (0..3000).map(|a| insert(table, row(a, 1))).collect();
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        sink.apply(vec![created(100, &[&k, &n]), txn(200, rows(&k)), txn(210, rows(&n))])
            .await
            .unwrap();
        let changes = |table: &TableRef| {
            let deletes = (0..2000).map(|a| delete(table, row(a, 1)));
            deletes.chain([update(table, row(2500, 1), row(2500, 2))]).collect()
        };
        sink.apply(vec![txn(220, changes(&k)), txn(230, changes(&n))]).await.unwrap();
        sink.close().await.unwrap();
        server.sql("SET GLOBAL max_statement_time = 0").ok();
        server.sql("SET GLOBAL max_execution_time = 0").ok();
        for table in ["k", "n"] {
            let sql = format!(
                "SET autocommit = 1, sql_select_limit = 10, sql_big_selects = 1; SELECT COUNT(*), \
                 SUM(b) FROM d.{table}"
            );
            assert_eq!(server.sql(&sql).unwrap(), "1000\t1001\n", "{:?}", server.kind());
        }
    }
}

/// A table with two integer columns. The first has AUTO_INCREMENT, and an index that is not unique.
fn counting() -> TableRef {
    let mut table = builder(1, "t")
        .column("a", ColumnType::int().not_null())
        .column("b", ColumnType::int())
        .index("ia", &["a"])
        .build();
    table.columns[0].ty.flag |= flag::AUTO_INCREMENT;
    in_db(table)
}

/// A new primary key replaces the invisible one, whether the server or the sink created it.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_without_a_key_has_a_hidden_one_where_the_server_asks_for_it() {
    for setting in ["--sql-generate-invisible-primary-key=ON", "--sql-require-primary-key=ON"] {
        let server = Mysql::start_with(&[setting]).unwrap();
        let ours = counting();
        let mut loaded = (*ours.table).clone();
        loaded.id = binlog_types::TableId(2);
        loaded.name = "loaded".into();
        loaded.columns[0].ty.flag &= !flag::AUTO_INCREMENT;
        let loaded = in_db(loaded);
        let is_given = setting.contains("generate");
        let key =
            if is_given { "" } else { ", my_row_id bigint auto_increment invisible primary key" };
        server
            .sql(&format!("CREATE DATABASE d; CREATE TABLE d.loaded(a int not null, b int{key})"))
            .unwrap();
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        sink.apply(vec![created(100, &[&ours])]).await.unwrap();
        for (at, table) in (1..).zip([&ours, &loaded]) {
            let at = 1000 * at;
            let row = |a, b| vec![int(a), int(b)];
            let key =
                |index: &mut binlog_catalog::Index| (index.primary, index.unique) = (true, true);
            let (add, keyed) = altered(at + 10, table, |t| key(&mut t.indexes[0]));
            let (drop, keyless) = altered(at + 30, &keyed, |t| t.indexes.clear());
            let fill = (1..=5).map(|n| insert(table, row(n, n))).collect();
            sink.apply(vec![txn(at, fill), txn(at + 5, vec![delete(table, row(5, 5))])])
                .await
                .unwrap();
            sink.apply(vec![add, txn(at + 20, vec![update(&keyed, row(1, 1), row(1, 10))])])
                .await
                .unwrap();
            let name = &table.table.name;
            let all = "1\t10\n2\t2\n3\t3\n4\t4\n";
            let rows = |server: &SqlServer| {
                server.sql(&format!("SELECT * FROM d.{name} ORDER BY 1")).unwrap()
            };
            assert_eq!(rows(&server), all, "{setting} {name}");
            sink.apply(vec![drop, txn(at + 40, vec![insert(&keyless, row(2, 2))])]).await.unwrap();
            assert_eq!(rows(&server), all.replace("2\t2\n", "2\t2\n2\t2\n"), "{setting} {name}");
        }
    }
}

/// TiDB stores any character in latin1 columns, and does not limit the length of rows.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn long_texts_and_long_keys_fit() {
    let latin1 = |chars| in_charset(ColumnType::varchar(chars), "latin1");
    for server in SqlServer::both().unwrap() {
        let mut plain = builder(1, "plain");
        let mut unique = builder(2, "uniq");
        for name in ["a", "b", "c", "d"] {
            plain = plain.column(name, latin1(255));
            unique = unique.column(name, latin1(255).not_null());
        }
        let plain = in_db(plain.index("k", &["a", "b", "c", "d"]).build());
        let unique = in_db(unique.unique("k", &["a", "b", "c", "d"]).build());
        let mut long =
            builder(3, "wide").column("id", ColumnType::int()).column("a", latin1(10_000));
        long = long.column("b", latin1(10_000)).default_value("it's");
        let long = in_db(long.column("c", ColumnType::varchar(9000)).primary_key(&["id"]).build());
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let words = |word: &str| vec![text(word), text(word), text(word), text(word)];
        let full = "文".repeat(9000);
        sink.apply(vec![
            created(100, &[&plain, &unique, &long]),
            txn(200, vec![insert(&plain, words("文")), insert(&unique, words("é"))]),
            txn(210, vec![insert(&long, vec![int(1), text(&full), text(&full), text(&full)])]),
            txn(220, vec![insert(&long, vec![int(2), text("x"), None, text("x")])]),
        ])
        .await
        .unwrap();
        let make = server.kind();
        assert_eq!(server.sql("SELECT * FROM d.plain").unwrap(), "文\t文\t文\t文\n", "{make:?}");
        assert_eq!(server.sql("SELECT * FROM d.uniq").unwrap(), "é\té\té\té\n", "{make:?}");
        let lengths =
            "SELECT CHAR_LENGTH(a), CHAR_LENGTH(b), CHAR_LENGTH(c) FROM d.wide ORDER BY id";
        assert_eq!(server.sql(lengths).unwrap(), "9000\t9000\t9000\n1\t4\t1\n", "{make:?}");
        // A new column does not change the others.
        let (add, _) = altered(300, &long, |t| {
            let mut column = t.columns[3].clone();
            column.id = 9;
            column.name = "more".into();
            column.offset = 4;
            t.columns.push(column);
        });
        sink.apply(vec![add]).await.unwrap();
        assert_eq!(server.sql(lengths).unwrap(), "9000\t9000\t9000\n1\t4\t1\n", "{make:?}");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_table_may_have_many_columns() {
    let mut table = builder(1, "t").column("id", ColumnType::int());
    for number in 0..240 {
        table = table.column(format!("c{number}"), ColumnType::varchar(60));
    }
    let table = in_db(table.primary_key(&["id"]).build());
    let mut row = vec![Some(Value::Null); 241];
    row[0] = int(1);
    row[240] = text("x");
    for server in SqlServer::both().unwrap() {
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        sink.apply(vec![created(100, &[&table]), txn(200, vec![insert(&table, row.clone())])])
            .await
            .unwrap();
        assert_eq!(
            server.sql("SELECT id, c239 FROM d.t").unwrap(),
            "1\tx\n",
            "{:?}",
            server.kind()
        );
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn auto_increment_is_removed_while_its_index_changes() {
    for server in SqlServer::both().unwrap() {
        let mut table = builder(1, "t")
            .column("a", ColumnType::int())
            .column("id", ColumnType::int().not_null())
            .primary_key(&["a", "id"])
            .index("k", &["id"])
            .build();
        table.columns[1].ty.flag |= flag::AUTO_INCREMENT;
        let table = in_db(table);
        let (drop, without) = altered(200, &table, |t| t.indexes.retain(|i| i.name != "k"));
        let (add, _) = altered(210, &without, |t| t.indexes = table.table.indexes.clone());
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let extra = || {
            let sql = "SELECT extra FROM information_schema.columns WHERE table_schema = 'd' AND \
                       column_name = 'id'";
            server.sql(sql).unwrap().trim().to_owned()
        };
        sink.apply(vec![created(100, &[&table])]).await.unwrap();
        assert_eq!(extra(), "auto_increment");
        sink.apply(vec![drop]).await.unwrap();
        assert_eq!(extra(), "");
        sink.apply(vec![add]).await.unwrap();
        assert_eq!(extra(), "auto_increment");
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn doubles_get_auto_increment_only_where_supported() {
    for server in SqlServer::both().unwrap() {
        let mut table = builder(1, "t")
            .column("id", ColumnType::double().not_null())
            .primary_key(&["id"])
            .build();
        table.columns[0].ty.flag |= flag::AUTO_INCREMENT;
        let table = in_db(table);
        assert_eq!(table.table.columns[0].ty.tp, tp::DOUBLE);
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let row = vec![Some(Value::Double(1.0))];
        sink.apply(vec![created(100, &[&table]), txn(200, vec![insert(&table, row)])])
            .await
            .unwrap();
        assert_eq!(server.sql("SELECT id FROM d.t").unwrap().trim(), "1");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a server: ./dev test --all"]
async fn others_can_still_log_in() {
    let server = Mysql::start_with(&["--max-connections=8"]).unwrap();
    let table = in_db(builder(1, "t").column("id", ColumnType::int()).primary_key(&["id"]).build());
    let options = SinkOptions { workers: 16, ..options() };
    let mut sink = Sink::open(&destination_of(&server), options).await.unwrap();
    let rows = |from: i64| (from..from + 100).map(|id| insert(&table, vec![int(id)])).collect();
    sink.apply(vec![created(100, &[&table])]).await.unwrap();
    for round in 0..20 {
        sink.apply(vec![txn(200 + round as u64, rows(100 * round))]).await.unwrap();
    }
    let connected = "SELECT COUNT(*) FROM information_schema.processlist WHERE command <> 'Daemon'";
    let connected: u64 = server.sql(connected).unwrap().trim().parse().unwrap();
    assert!((4..=7).contains(&connected), "{connected}");
    assert_eq!(server.sql("SELECT COUNT(*) FROM d.t").unwrap().trim(), "2000");
}

/// Literals are compared by their bytes if no column decides the collation.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn generated_columns_compare_texts_as_the_source_does() {
    let mut table = builder(1, "t")
        .column("id", ColumnType::int())
        .column("g", ColumnType::int())
        .column("name", in_charset(ColumnType::varchar(9), "utf8mb4"))
        .column("n", ColumnType::int())
        .primary_key(&["id"])
        .build();
    table.columns[1].generated_expr = "concat(`id`, _utf8mb4'a') like _utf8mb4'1A'".into();
    table.columns[2].ty.collate = "utf8mb4_general_ci".into();
    table.columns[3].generated_expr = "`name` = _utf8mb4'X'".into();
    table.columns[3].generated_stored = true;
    let table = in_db(table);
    for server in SqlServer::both().unwrap() {
        let mut sink = Sink::open(&destination_of(&server), options()).await.unwrap();
        let row = vec![int(1), None, text("x"), None];
        sink.apply(vec![created(100, &[&table]), txn(200, vec![insert(&table, row)])])
            .await
            .unwrap();
        assert_eq!(server.sql("SELECT g, n FROM d.t").unwrap(), "0\t1\n", "{:?}", server.kind());
    }
}
