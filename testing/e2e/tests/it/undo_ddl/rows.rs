//! DROP and TRUNCATE of databases, tables and partitions.

use std::time::Duration;

use binlog_catalog::meta::job_type;
use binlog_e2e::program;
use binlog_testkit::{Process, fixtures, wait_until};

use super::shop::{Shop, reparo};

const PATIENCE: Duration = Duration::from_secs(60);
const PLAIN: &str = "(id INT PRIMARY KEY, v INT)";

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn both_rows_of_a_reused_id_survive_a_truncate() {
    let mut shop = Shop::open().await;
    let definition = "(id INT AUTO_INCREMENT PRIMARY KEY, v INT UNIQUE)";
    shop.create_with_backup("a", definition, "(1,10),(2,20),(3,30),(4,400),(9,90)").await;
    shop.write("a", ">5,50 3,30>3,31").await;
    shop.rename("a", "t").await;
    let ddl = shop.truncate("t").await;
    shop.write("t", ">1,90 >2,20").await;
    shop.rename("t", "u").await;
    let narrow = "ALTER TABLE u CHANGE v w TINYINT";
    shop.ddl(job_type::MODIFY_COLUMN, "u", narrow, |t| t.columns[1].name = "w".into()).await;
    shop.sql("CREATE TABLE c (p INT, FOREIGN KEY (p) REFERENCES u (id)); INSERT c VALUES (1), (2)");

    let report = shop.undo(ddl, &[]);
    report.ends(1, "2 rows came back, 4 are left").has("2 rows of shop.c refer to ids that both");
    report.has(&format!("are in shop._reparo_{ddl}_t"));
    assert_eq!(shop.sql("SELECT * FROM u ORDER BY id"), "1 90,2 20,3 31,5 50");
    let left = shop.sql(&format!("SELECT id, v, _reparo_state FROM _reparo_{ddl}_t ORDER BY id"));
    assert_eq!(left, "1 10 conflict,2 20 conflict,4 400 refused,9 90 conflict");
    assert_eq!(shop.sql("INSERT INTO u () VALUES (); SELECT LAST_INSERT_ID() > 9"), "1");

    shop.sql(&format!(
        "UPDATE _reparo_{ddl}_t SET v = id, id = id + 20; DELETE FROM u WHERE id = 5"
    ));
    shop.undo(ddl, &[]).ends(0, "4 rows came back, 0 are left");
    assert_eq!(shop.sql("SELECT id FROM u WHERE w > 0 ORDER BY id"), "1,2,3,21,22,24,29");
    assert_eq!(shop.sql("SHOW TABLES; SHOW DATABASES LIKE '\\_%'"), "c,u");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn only_the_user_gives_up_the_values_of_a_column_that_was_dropped_later() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("t", PLAIN, "(1,10),(2,20)").await;
    let ddl = shop.truncate("t").await;
    shop.drop_column("t", "v").await;
    shop.write("t", ">2").await;
    let advice = format!("ALTER TABLE `shop`.`_reparo_{ddl}_t` DROP COLUMN `v`");
    shop.undo(ddl, &[]).ends(1, "0 rows came back, 2 are left").has(&advice);
    shop.sql(&advice);
    shop.undo(ddl, &[]).ends(0, "1 rows came back, 0 are left").has("1 row was there already");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_database_returns_with_its_definitions() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("t", PLAIN, "(1,10),(2,20)").await;
    let long = "it's_".repeat(12);
    let child = "(p INT, f FLOAT, e ENUM('a,', 'b') NOT NULL, b BLOB, s VARCHAR(9) COMMENT 'a)', \
                 CONSTRAINT k FOREIGN KEY (p) REFERENCES t (id) ON DELETE CASCADE)";
    shop.create_with_backup(&long, child, &[r"(1,0.1,'a,','\\\0','é ')"; 2].join(",")).await;
    let contents = format!("SHOW CREATE TABLE `{long}`; SELECT * FROM `{long}`, t ORDER BY id");
    let before = shop.sql(&contents);
    let ddl = shop.on_database(job_type::DROP_SCHEMA, "DROP DATABASE shop").await;
    shop.undo(ddl, &[]).ends(0, "4 rows came back, 0 are left");
    assert_eq!(shop.sql(&contents), before);
    shop.undo(ddl, &[]).ends(0, "0 rows came back, 0 are left").has("an earlier run");
    assert_eq!(shop.sql(&contents), before);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn refusals_change_nothing_and_rows_wait_for_a_taken_name() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("t", PLAIN, "(1,10),(2,20)").await;
    let ddl = shop.ddl(job_type::DROP_TABLE, "t", "DROP TABLE t", |_| {}).await;
    shop.create("t", PLAIN).await;
    shop.write("t", ">7,70").await;
    shop.sql("CREATE USER anna@'127.0.0.1'; GRANT SELECT ON shop.* TO anna@'127.0.0.1'");
    let objects = "SHOW DATABASES; SHOW TABLES";
    let before = shop.sql(objects);
    let mut arguments = shop.arguments("anna", ddl, &[]);
    reparo(&arguments).ends(1, ";").has("GRANT ALTER, CREATE, DELETE, DROP");
    arguments.pop();
    reparo(&arguments).ends(1, ";").has("GRANT ALTER, CREATE, DELETE, DROP");
    shop.undo(ddl + 1, &[]).ends(1, "leave out -with-ddl");
    shop.undo(ddl, &["-dry-run"]).ends(1, "cannot be undone completely").has("would copy");
    assert_eq!(shop.sql(objects), before);

    shop.undo(ddl, &[]).ends(1, "0 rows came back, 2 are left").has("its name is taken again");
    shop.rename("t", "newer").await;
    shop.undo(ddl, &[]).ends(0, "2 rows came back, 0 are left");
    assert_eq!(shop.sql("SELECT * FROM t; SELECT * FROM newer"), "1 10,2 20,7 70");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn partitions_return_unless_their_range_is_taken() {
    let mut shop = Shop::open().await;
    let definition = format!(
        "{PLAIN} PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES \
         LESS THAN (20), PARTITION c VALUES LESS THAN (30))"
    );
    for name in ["t", "u", "v"] {
        shop.partitions = vec![(11, "a"), (12, "b"), (13, "c")];
        shop.create_with_backup(name, &definition, "(1,1),(11,1),(21,1)").await;
    }
    let before = shop.sql("SHOW CREATE TABLE t");
    let mut alter = async |kind, name: &str, clause: &str, after: &[(i64, &'static str)]| {
        shop.partitions = after.to_vec();
        shop.ddl(kind, name, &format!("ALTER TABLE {name} {clause}"), |_| {}).await
    };
    let drop = job_type::DROP_TABLE_PARTITION;
    let dropped = alter(drop, "t", "DROP PARTITION a, c", &[(12, "b")]).await;
    let taken = alter(drop, "u", "DROP PARTITION b, c", &[(11, "a")]).await;
    let add = "ADD PARTITION (PARTITION d VALUES LESS THAN (40))";
    alter(job_type::ADD_TABLE_PARTITION, "u", add, &[(11, "a"), (14, "d")]).await;
    let after = [(11, "a"), (15, "b"), (13, "c")];
    let emptied =
        alter(job_type::TRUNCATE_TABLE_PARTITION, "v", "TRUNCATE PARTITION b", &after).await;
    shop.write("t", ">2,2 11,1>").await;

    shop.undo(dropped, &[]).ends(0, "2 rows came back, 0 are left");
    assert_eq!(shop.sql("SHOW CREATE TABLE t"), before);
    assert_eq!(shop.sql("SELECT id FROM t ORDER BY id"), "1,2,21");
    shop.undo(taken, &[]).ends(1, "0 rows came back, 2 are left").has("b, c is taken again");
    shop.undo(emptied, &[]).ends(0, "1 rows came back, 0 are left");
    assert_eq!(shop.sql("SELECT id FROM v ORDER BY id"), "1,11,21");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn equal_rows_return_once_after_a_kill_and_two_runs_at_a_time() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("t", "(v INT)", &["(1)"; 300].join(",")).await;
    let ddl = shop.truncate("t").await;
    let mut first = shop.start_slow_undo(ddl);
    first.wait_for(PATIENCE, "a row", |_| shop.sql("SELECT COUNT(*) FROM t") != "0").unwrap();
    let start = |_| Process::start(program("reparo"), shop.arguments("root", ddl, &[])).unwrap();
    let others = [0, 1].map(start);
    assert!(wait_until(PATIENCE, || shop.sql("SHOW PROCESSLIST").contains("GET_LOCK")));
    first.kill9();
    let mut reports = String::new();
    for mut other in others {
        assert!(other.wait(PATIENCE).unwrap().success(), "{}", other.output());
        reports += &other.output();
    }
    assert!(reports.contains("\n300 rows came") && reports.contains("\n0 rows came"), "{reports}");
    assert_eq!(shop.sql("SELECT COUNT(*) FROM t; SHOW TABLES"), "300,t");
}

/// Each run lives a little longer than the one before it, so the kills spread over the steps.
#[tokio::test]
#[ignore = "starts reparo hundreds of times"]
async fn a_kill_at_any_moment_loses_and_repeats_nothing() {
    let mut shop = Shop::open().await;
    let rows: Vec<String> = (0..200).map(|id| format!("({id},{id})")).collect();
    shop.create_with_backup("keyless", "(a INT, v INT)", &rows.join(",")).await;
    shop.create_with_backup("t", "(id INT PRIMARY KEY, v INT UNIQUE)", &rows.join(",")).await;
    shop.write("keyless", ">1,1").await;
    let contents = "SHOW TABLES; SHOW CREATE TABLE t; SELECT * FROM t ORDER BY 1; SELECT * FROM \
                    keyless ORDER BY 1; SHOW DATABASES LIKE '\\_%'";
    let before = shop.sql(contents);
    let dropped = shop.ddl(job_type::DROP_TABLE, "keyless", "DROP TABLE keyless", |_| {}).await;
    for ddl in [dropped, shop.drop_column("t", "v").await] {
        for millis in (0..).step_by(3) {
            let arguments = shop.arguments("root", ddl, &["-batch=10"]);
            let mut undo = Process::start(program("reparo"), arguments).unwrap();
            std::thread::sleep(Duration::from_millis(millis));
            if !undo.is_running() {
                assert!(undo.wait(PATIENCE).unwrap().success(), "{}", undo.output());
                break;
            }
            undo.kill9();
        }
    }
    assert_eq!(shop.sql(contents), before);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn an_undo_in_format_1_resumes_and_misses_a_removed_row() {
    let mut shop = Shop::open().await;
    shop.create("t", PLAIN).await;
    let ddl = shop.truncate("t").await;
    let frozen = fixtures::testdata_dir().join("formats/undo-ddl-1.sql");
    shop.sql(&std::fs::read_to_string(frozen).unwrap());
    shop.sql("DELETE FROM _reparo_7_t WHERE id = 4");
    shop.undo(ddl, &[]).ends(1, "3 rows came back, 1 are left").has("has removed 1 old rows");
    assert_eq!(shop.sql("SELECT * FROM t"), "1 10,2 20,3 30");
    shop.undo(ddl, &[]).ends(0, "0 are left").has("the last 1 old rows were removed");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn binlogs_since_the_creation_replace_a_backup() {
    let mut shop = Shop::open().await;
    shop.create("t", PLAIN).await;
    shop.write("t", ">1,10 >2,20").await;
    shop.rename("t", "u").await;
    shop.write("u", "2,20>2,21").await;
    let ddl = shop.ddl(job_type::DROP_TABLE, "u", "DROP TABLE u", |_| {}).await;
    let mut without_backup = shop.arguments("root", ddl, &[]);
    without_backup.pop();
    reparo(&without_backup)
        .ends(0, "2 rows came back, 0 are left")
        .has("They do not include any change by");
    reparo(&without_backup)
        .ends(0, "0 rows came back, 0 are left")
        .has("They do not include any change by");
    assert_eq!(shop.sql("SELECT * FROM u; SHOW DATABASES LIKE '_reparo%'"), "1 10,2 21");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn without_a_source_of_the_old_rows_nothing_changes() {
    let mut shop = Shop::open().await;
    shop.create_as(job_type::RECOVER_TABLE, "t", PLAIN).await;
    let ddl = shop.ddl(job_type::DROP_TABLE, "t", "DROP TABLE t", |_| {}).await;
    let mut without_backup = shop.arguments("root", ddl, &[]);
    without_backup.pop();
    let before = shop.sql("SHOW DATABASES; SHOW TABLES");
    reparo(&without_backup).ends(1, "Nothing was changed").has("Add -full-backup");
    assert_eq!(shop.sql("SHOW DATABASES; SHOW TABLES"), before);
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn after_a_gap_rows_return_and_the_values_of_a_column_wait() {
    let mut shop = Shop::open().await;
    shop.create_with_backup("t", PLAIN, "(1,10),(2,20)").await;
    shop.create_with_backup("c", PLAIN, "(1,10)").await;
    let truncated = shop.truncate("t").await;
    let dropped = shop.drop_column("c", "v").await;
    shop.make_gap().await;
    shop.rename("t", "u").await;

    shop.undo(truncated, &[]).ends(0, "2 rows came back, 0 are left").has("ASSUMED: the missing");
    assert_eq!(shop.sql("SELECT * FROM u ORDER BY id"), "1 10,2 20");
    shop.undo(dropped, &[]).ends(1, "0 rows came back, 1 are left").has("keys may have changed");
    let values = format!("SELECT v FROM c; SELECT v FROM _reparo_{dropped}_c");
    assert_eq!(shop.sql(&values), "NULL,10");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn each_run_names_a_part_of_an_unknown_kind_until_it_is_back() {
    let mut shop = Shop::open().await;
    shop.partition_kind = 99;
    shop.partitions = vec![(7, "p")];
    shop.create_with_backup("t", PLAIN, "(1,10)").await;
    shop.partitions = vec![(7, "p")];
    let ddl = shop.ddl(job_type::DROP_TABLE, "t", "DROP TABLE t", |_| {}).await;
    for _ in 0..2 {
        shop.undo(ddl, &[]).ends(1, "is not undone").has("it returns without its partitions");
    }
    shop.sql("ALTER TABLE t PARTITION BY HASH (id)");
    shop.undo(ddl, &[]).ends(0, "0 are left");
}

#[tokio::test]
#[ignore = "needs a server: ./dev test --all"]
async fn a_reused_id_inside_a_composite_key_is_a_conflict_but_old_rows_may_share_ids() {
    let mut shop = Shop::open().await;
    let definition = "(n INT AUTO_INCREMENT, d INT, UNIQUE KEY (n, d))";
    for (name, rows) in [("events", "(1,1),(2,1),(3,1)"), ("versions", "(1,1),(2,1),(2,2)")] {
        shop.create_with_backup(name, definition, rows).await;
        let ddl = shop.truncate(name).await;
        shop.write(name, ">1,9").await;
        shop.undo(ddl, &[]).ends(1, "2 rows came back, 1 are left");
        shop.undo(ddl, &[]).ends(1, "0 rows came back, 1 are left");
    }
    assert_eq!(shop.sql("SELECT * FROM events ORDER BY n"), "1 9,2 1,3 1");
}
