//! DROP COLUMN.

use std::time::Duration;

use binlog_catalog::meta::job_type;
use binlog_catalog::{Column, ColumnType, tp};

use super::shop::Shop;

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn values_follow_their_rows() {
    let mut shop = Shop::open().await;
    let definition =
        "(id INT PRIMARY KEY, c INT NOT NULL DEFAULT 7 COMMENT 'a,b', v INT, KEY k (c))";
    shop.create_with_backup("t", definition, "(1,10,1),(2,20,2),(3,30,3),(4,40,4),(5,50,5)").await;
    shop.write("t", "1,10,1>1,11,1").await;
    let before = shop.sql("SHOW CREATE TABLE t");
    let ddl = shop.drop_column("t", "c").await;
    shop.write("t", "1,1>1,8 2,2> 3,3>").await;
    shop.write("t", ">2,2").await;
    shop.rename("t", "u").await;
    shop.write("u", "4,4> >3,4 >4,0").await;
    shop.write("u", "5,5> >6,6").await;
    shop.undo(ddl, &["-dry-run"]).ends(0, "conflicts").has("shop.u: would add the columns c");
    shop.undo(ddl, &[])
        .ends(1, "2 rows came back, 1 are left")
        .has("2 rows were deleted since, or have newer values. They need no old value")
        .has("ASSUMED: 1 row of");
    assert_eq!(shop.sql("SELECT * FROM u ORDER BY id"), "1 11 8,2 7 2,3 40 4,4 7 0,6 7 6");
    assert_eq!(shop.sql(&format!("SELECT id, c FROM _reparo_{ddl}_t")), "5 50");
    shop.undo(ddl, &[]).ends(1, "0 rows came back, 1 are left");
    assert_eq!(shop.sql("RENAME TABLE u TO t; SHOW CREATE TABLE t"), before);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn what_cannot_return_is_named() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("keyless", "(c INT, v INT)", "(1,2)").await;
    let definition = "(id INT PRIMARY KEY, c INT DEFAULT 0 UNIQUE)";
    shop.create_with_backup("t", definition, "(1,10)").await;
    let ddl = shop.drop_column("keyless", "c").await;
    shop.undo(ddl, &[]).ends(1, "0 rows came back, 1 are left").has("it has no key");
    let both = format!("SELECT * FROM keyless; SELECT c, v FROM _reparo_{ddl}_keyless");
    assert_eq!(shop.sql(&both), "NULL 2,1 2");

    let ddl = shop.drop_column("t", "c").await;
    shop.write("t", ">2 >3").await;
    let ty = ColumnType::int();
    let namesake = Column { id: 3, name: "c".into(), ty, public: true, ..Column::default() };
    shop.ddl(job_type::ADD_COLUMN, "t", "ALTER TABLE t ADD c INT", |t| t.columns.push(namesake))
        .await;
    shop.undo(ddl, &[]).ends(1, "0 rows came back, 1 are left").has("column c is taken again");
    shop.drop_column("t", "c").await;
    let report = shop.undo(ddl, &[]);
    report.ends(1, "1 rows came back, but a part of the DDL is not undone");
    report.has("UNIQUE KEY `c` (`c`) is missing");
    shop.sql("UPDATE t SET c = 3 WHERE id = 3");
    shop.undo(ddl, &[]).ends(0, "0 rows came back, 0 are left").has("ADD UNIQUE KEY");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn newer_values_and_times_of_updates_stay() {
    let mut shop = Shop::open().await;
    let rows: Vec<String> = (1..=300).map(|id| format!("({id},{id},'2020-01-01')")).collect();
    let definition = "(id INT PRIMARY KEY, c INT, at DATETIME ON UPDATE CURRENT_TIMESTAMP)";
    shop.create_with_backup("t", definition, &rows.join(",")).await;
    let ddl = shop.drop_column("t", "c").await;
    let mut first = shop.start_slow_undo(ddl);
    let has_begun = || shop.sql("SELECT * FROM t WHERE id = 1").starts_with("1 1 ");
    first.wait_for(Duration::from_secs(60), "a value", |_| has_begun()).unwrap();
    first.kill9();
    shop.sql("UPDATE t SET c = 0, at = at WHERE id IN (1, 300)");
    shop.undo(ddl, &[]).ends(1, "299 rows came back, 1 are left");
    let differing = "SELECT id, c FROM t WHERE NOT c <=> id OR at <> '2020-01-01'";
    assert_eq!(shop.sql(differing), "1 0,300 0");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_dropped_and_a_narrowed_column_return_together() {
    let mut shop = Shop::open().await;
    let definition = "(id INT PRIMARY KEY, a INT, v INT, KEY k (a))";
    shop.create_with_backup("t", definition, "(1,10,1000),(2,20,2000)").await;
    let before = shop.sql("SHOW CREATE TABLE t");
    let sql = "ALTER IGNORE TABLE t DROP a, MODIFY v TINYINT";
    let altering = shop.ddl(job_type::MULTI_SCHEMA_CHANGE, "t", sql, |table| {
        table.columns.remove(1);
        table.columns[1].id = 4;
        table.columns[1].ty.tp = tp::TINY;
    });
    let ddl = altering.await;
    shop.write("t", "2,127>2,5").await;
    shop.undo(ddl, &[]).ends(1, "1 rows came back, 1 are left");
    assert_eq!(shop.sql("SELECT * FROM t ORDER BY id"), "1 10 1000,2 20 5");
    assert_eq!(shop.sql("SHOW CREATE TABLE t"), before);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn the_alter_for_a_narrowed_key_is_printed() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("t", "(id INT PRIMARY KEY, a INT)", "(1,10)").await;
    let before = shop.sql("SHOW CREATE TABLE t");
    let sql = "ALTER TABLE t DROP a, MODIFY id TINYINT";
    let altering = shop.ddl(job_type::MULTI_SCHEMA_CHANGE, "t", sql, |table| {
        table.columns.remove(1);
        table.columns[0].ty.tp = tp::TINY;
    });
    let ddl = altering.await;
    let report = shop.undo(ddl, &[]);
    report.ends(1, "a part of the DDL is not undone");
    shop.sql(report.command("ALTER TABLE `shop`", "MODIFY"));
    assert_eq!(shop.sql("SELECT * FROM t"), "1 10");
    assert_eq!(shop.sql("SHOW CREATE TABLE t"), before);
}
