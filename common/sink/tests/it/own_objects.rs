//! The user's indexes and triggers in a SQLite file outlast the rebuilding of their table.

use binlog_catalog::{ColumnType, SchemaChange};
use binlog_sink::Sink;
use binlog_sql_client::Session;

use crate::support::{Database, builder, created, ddl, in_db, insert, int, options, txn};

#[tokio::test]
async fn indexes_and_triggers_stay_unless_their_column_is_dropped() {
    let narrow = || builder(1, "t").column("id", ColumnType::int());
    let before = in_db(narrow().column("v", ColumnType::int()).build());
    let after = in_db(narrow().build());
    let database = Database::file();
    let mut sink = Sink::open(&database.destination(), options()).await.unwrap();
    sink.apply(vec![created(10, &[&before])]).await.unwrap();
    let mut session = Session::open(&database.destination()).await.unwrap();
    for sql in [
        r#"CREATE INDEX own_1 ON "d.t" (id)"#,
        r#"CREATE UNIQUE INDEX own_2 ON "d.t" ("v")"#,
        r#"CREATE TRIGGER own_3 AFTER INSERT ON "d.t" BEGIN VALUES (NEW.id); END"#,
        r#"CREATE TRIGGER own_4 AFTER INSERT ON "d.t" BEGIN VALUES (NEW.V); END"#,
    ] {
        session.execute(sql).await.unwrap();
    }

    let rows = txn(30, vec![insert(&after, vec![int(1)]), insert(&after, vec![int(2)])]);
    let alter = ddl(20, "alter", vec![SchemaChange::AlterTable { before, after }]);
    sink.apply(vec![alter, rows]).await.unwrap();
    assert_eq!(database.rows("d", "t").await, ["1", "2"]);
    let list = r#"CREATE TABLE "d.kept" AS SELECT name FROM sqlite_master WHERE name LIKE 'own%'"#;
    session.execute(list).await.unwrap();
    assert_eq!(database.rows("d", "kept").await, ["own_1", "own_3"]);
}
