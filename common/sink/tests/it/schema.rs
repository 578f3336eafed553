//! DDL in the destination.

use std::sync::Arc;

use binlog_catalog::{ColumnType, Event, SchemaChange, Table, TableRef, Value};

use crate::support::{
    Database, builder, created, ddl, delete, in_db, insert, int, text, txn, update,
};

fn changed(table: &TableRef, change: impl FnOnce(&mut Table)) -> TableRef {
    let mut next = (*table.table).clone();
    change(&mut next);
    for (offset, column) in next.columns.iter_mut().enumerate() {
        column.offset = offset;
    }
    TableRef { schema: table.schema.clone(), table: Arc::new(next) }
}

fn alter(commit_ts: u64, before: &TableRef, after: &TableRef) -> Event {
    let change = SchemaChange::AlterTable { before: before.clone(), after: after.clone() };
    ddl(commit_ts, "alter", vec![change])
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn columns_are_added_dropped_moved_and_changed() {
    let before = in_db(
        builder(1, "t")
            .column("id", ColumnType::int())
            .column("a", ColumnType::int())
            .column("b", ColumnType::varchar(10))
            .primary_key(&["id"])
            .index("ia", &["a"])
            .build(),
    );
    let after = changed(&before, |table| {
        // `a` and `b` swap names. `c` moves to the front, and loses the default that existing rows
        // got.
        table.columns[1].name = "b".into();
        table.columns[2].name = "a".into();
        let mut c = table.columns[2].clone();
        c.id = 9;
        c.name = "c".into();
        c.origin_default = Some(b"old".to_vec());
        c.default = Some(b"new".to_vec());
        table.columns.insert(0, c);
        for (at, column) in table.columns.iter_mut().enumerate() {
            column.offset = at;
        }
        for index in &mut table.indexes {
            for part in &mut index.columns {
                part.offset += 1;
                part.name = table.columns[part.offset].name.clone();
            }
        }
    });
    let events = vec![
        created(100, &[&before]),
        txn(110, vec![insert(&before, vec![int(1), int(5), text("x")])]),
        alter(200, &before, &after),
        txn(210, vec![insert(&after, vec![None, int(2), int(6), text("y")])]),
    ];
    for database in Database::all() {
        for _ in 0..2 {
            let mut sink = database.open().await;
            sink.apply(events.clone()).await.unwrap();
            assert_eq!(database.rows("d", "t").await, ["new,2,6,y", "old,1,5,x"]);
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn tables_swap_names() {
    let one = in_db(builder(1, "one").column("id", ColumnType::int()).primary_key(&["id"]).build());
    let two = in_db(builder(2, "two").column("id", ColumnType::int()).primary_key(&["id"]).build());
    let one_after = changed(&one, |t| t.name = "two".into());
    let two_after = changed(&two, |t| t.name = "one".into());
    let swap = ddl(
        200,
        "rename",
        vec![
            SchemaChange::RenameTable { before: one.clone(), after: one_after },
            SchemaChange::RenameTable { before: two.clone(), after: two_after },
        ],
    );
    for database in Database::all() {
        let fill = txn(110, vec![insert(&one, vec![int(1)]), insert(&two, vec![int(2)])]);
        for _ in 0..2 {
            let mut sink = database.open().await;
            sink.apply(vec![created(100, &[&one, &two]), fill.clone(), swap.clone()])
                .await
                .unwrap();
            assert_eq!(database.rows("d", "one").await, ["2"]);
            assert_eq!(database.rows("d", "two").await, ["1"]);
        }
    }
}

/// A crash after each statement of a swap, before and after it was recorded.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_swap_survives_a_crash_at_each_step() {
    for database in Database::all_if_long() {
        let Database::Server(server) = &database else { continue };
        let one =
            in_db(builder(1, "one").column("id", ColumnType::int()).primary_key(&["id"]).build());
        let two =
            in_db(builder(2, "two").column("id", ColumnType::int()).primary_key(&["id"]).build());
        let swap = ddl(
            200,
            "rename",
            vec![
                SchemaChange::RenameTable {
                    before: one.clone(),
                    after: changed(&one, |t| t.name = "two".into()),
                },
                SchemaChange::RenameTable {
                    before: two.clone(),
                    after: changed(&two, |t| t.name = "one".into()),
                },
            ],
        );
        let steps =
            ["d.one to d._binlog_rename_1", "d.two to d.one", "d._binlog_rename_1 to d.two"];
        for ended in 0..=steps.len() {
            for recorded in [ended.saturating_sub(1), ended] {
                server
                    .sql("drop database if exists d; drop database if exists tidb_binlog")
                    .unwrap();
                let mut sink = database.open().await;
                let fill = txn(110, vec![insert(&one, vec![int(1)]), insert(&two, vec![int(2)])]);
                sink.apply(vec![created(100, &[&one, &two]), fill]).await.unwrap();
                for step in &steps[..ended] {
                    server.sql(&format!("rename table {step}")).unwrap();
                }
                let done = u8::from(recorded == steps.len());
                server
                .sql(&format!(
                    "replace into tidb_binlog.ddl_intent values (7710986823498564611, 200, 199, \
                     200, {recorded}, {done}, 0, '', \
                     '{{\"tables\":[[\"d\",\"one\"],[\"d\",\"two\"]]}}')"
                ))
                .unwrap();
                let mut sink = database.open().await;
                sink.apply(vec![swap.clone()]).await.unwrap();
                assert_eq!(
                    database.rows("d", "one").await,
                    ["2"],
                    "{ended} ended, {recorded} recorded"
                );
                assert_eq!(
                    database.rows("d", "two").await,
                    ["1"],
                    "{ended} ended, {recorded} recorded"
                );
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn unsupported_ddl_is_an_error() {
    let table = in_db(builder(1, "t").column("id", ColumnType::int()).primary_key(&["id"]).build());
    for database in Database::all() {
        let mut sink = database.open().await;
        let recover = ddl(100, "recover table t", vec![SchemaChange::RecoverTable(table.clone())]);
        let error = sink.apply(vec![recover]).await.unwrap_err().to_string();
        assert!(error.contains("`d`.`t`") && error.contains("recover table t"), "{error}");
        assert!(error.contains(database.name()), "{error}");
    }
}

/// A reader that starts late does not get tables that no later record needs.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn dropping_a_database_drops_all_its_tables() {
    let kept = builder(3, "k").column("id", ColumnType::int()).primary_key(&["id"]).build();
    let kept = TableRef { schema: "d.d".into(), table: Arc::new(kept) };
    for database in Database::all() {
        let [a, b] = [(1, "a"), (2, "b")]
            .map(|(id, name)| in_db(builder(id, name).column("id", ColumnType::int()).build()));
        let mut sink = database.open().await;
        let other =
            binlog_catalog::Database { name: "d.d".into(), ..binlog_catalog::Database::default() };
        let changes = vec![
            SchemaChange::CreateDatabase(Arc::new(other)),
            SchemaChange::CreateTable(kept.clone()),
        ];
        sink.apply(vec![created(100, &[&a, &b]), ddl(110, "create", changes)]).await.unwrap();
        let dropped =
            binlog_catalog::Database { name: "d".into(), ..binlog_catalog::Database::default() };
        let change = SchemaChange::DropDatabase { database: Arc::new(dropped), tables: vec![a] };
        sink.apply(vec![ddl(200, "drop database d", vec![change])]).await.unwrap();
        let left = database.contents().await.tables;
        assert_eq!(left.len(), 1, "{:?}", left.keys());
    }
}

/// The unique key would be too long for InnoDB in utf8mb4.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn columns_of_long_keys_keep_their_character_set() {
    let latin1 = |chars| {
        let mut ty = ColumnType::varchar(chars);
        ty.charset = "latin1".into();
        ty.collate = "latin1_bin".into();
        ty
    };
    let table = in_db(
        builder(1, "t")
            .column("long", latin1(800).not_null())
            .column("short", latin1(20))
            .unique("u", &["long"])
            .build(),
    );
    for database in Database::servers() {
        let Database::Server(server) = &database else { unreachable!() };
        database.open().await.apply(vec![created(100, &[&table])]).await.unwrap();
        let charset = |column: &str| {
            let sql = format!(
                "SELECT character_set_name FROM information_schema.columns WHERE table_schema = \
                 'd' AND column_name = '{column}'"
            );
            server.sql(&sql).unwrap().trim().to_owned()
        };
        assert_eq!((charset("long").as_str(), charset("short").as_str()), ("latin1", "utf8mb4"));
    }
}

/// A table from a backup has the source's character set, in which an index may have more characters
/// than in utf8mb4.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn utf8_columns_of_a_backup_become_utf8mb4_when_they_change() {
    let utf8 = ColumnType {
        charset: "utf8".into(),
        collate: "utf8_bin".into(),
        ..ColumnType::varchar(500)
    };
    let before = in_db(
        builder(1, "t")
            .column("a", utf8.clone())
            .column("b", utf8)
            .index("ab", &["a", "b"])
            .build(),
    );
    let after = changed(&before, |table| table.columns[0].comment = "new".into());
    for database in Database::servers() {
        let Database::Server(server) = &database else { unreachable!() };
        let table =
            "CREATE TABLE d.t(a varchar(500), b varchar(500), KEY ab(a, b)) CHARACTER SET utf8mb3";
        server.sql(&format!("CREATE DATABASE d; {table}")).unwrap();
        database.open().await.apply(vec![alter(200, &before, &after)]).await.unwrap();
        let sql = "SELECT character_set_name FROM information_schema.columns WHERE table_schema = \
                   'd' AND column_name = 'a'";
        assert_eq!(server.sql(sql).unwrap(), "utf8mb4\n");
    }
}

/// While TiDB drops a key column, its binlogs lack the column.
#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn rows_without_a_dropped_key_column_are_found() {
    let letters = ColumnType::varchar(20).not_null();
    let only = in_db(
        builder(1, "t")
            .column("c", letters.clone())
            .column("v", ColumnType::int())
            .unique("u", &["c"])
            .build(),
    );
    let beside = in_db(
        builder(2, "p")
            .column("id", ColumnType::int())
            .column("c", letters)
            .primary_key(&["id"])
            .unique("u", &["c"])
            .build(),
    );
    let without = |table: &TableRef| {
        changed(table, |t| {
            t.columns.retain(|c| c.name != "c");
            t.indexes.retain(|i| i.name != "u");
            t.indexes.iter_mut().flat_map(|i| &mut i.columns).for_each(|part| part.offset = 0);
        })
    };
    let word = |text: &'static str, v: i64| vec![Some(Value::Text(text.into())), int(v)];
    for database in Database::all() {
        let mut sink = database.open().await;
        let full = vec![
            insert(&only, word("a", 1)),
            insert(&only, word("b", 2)),
            insert(&only, word("c", 3)),
            insert(&beside, vec![int(1), Some(Value::Text("a".into()))]),
        ];
        let half = vec![
            delete(&only, vec![None, int(1)]),
            update(&only, vec![None, int(2)], vec![None, int(20)]),
            insert(&only, vec![None, int(4)]),
            insert(&only, vec![None, int(5)]),
            update(&only, vec![None, int(4)], vec![None, int(40)]),
            insert(&beside, vec![int(2), None]),
            insert(&beside, vec![int(3), None]),
        ];
        sink.apply(vec![created(100, &[&only, &beside]), txn(110, full)]).await.unwrap();
        sink.apply(vec![txn(120, half)]).await.unwrap();
        sink.apply(vec![
            alter(200, &only, &without(&only)),
            alter(210, &beside, &without(&beside)),
        ])
        .await
        .unwrap();
        assert_eq!(database.rows("d", "t").await, ["20", "3", "40", "5"]);
        assert_eq!(database.rows("d", "p").await, ["1", "2", "3"]);
    }
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_view_works_without_the_account_of_its_definer() {
    let table = in_db(builder(1, "t").column("v", ColumnType::int()).build());
    let view = builder(2, "w").column("v", ColumnType::int()).build();
    let view = in_db(Table { kind: binlog_catalog::TableKind::View, ..view });
    let query = "CREATE ALGORITHM = UNDEFINED DEFINER = `gone`@`%` SQL SECURITY DEFINER VIEW \
                 `d`.`w` AS SELECT `v` FROM `d`.`t`";
    for database in Database::servers() {
        let events = vec![
            created(100, &[&table]),
            txn(110, vec![insert(&table, vec![int(7)])]),
            ddl(120, query, vec![SchemaChange::CreateTable(view.clone())]),
        ];
        database.open().await.apply(events).await.unwrap();
        let Database::Server(server) = &database else { unreachable!() };
        assert_eq!(server.sql("SELECT v FROM d.w").unwrap().trim(), "7", "{}", database.name());
    }
}
