//! Several mistakes in the same rows, and rows that stand in each other's way.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::printed_command;

use super::case::{Case, NUMBERS};
use super::user::User;
use crate::site::Site;

pub(super) const TABLE: &str =
    "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, v INT); INSERT t $ROWS i, i FROM n";
pub(super) const FAMILY: &str = "
    CREATE TABLE p (id INT PRIMARY KEY, path VARCHAR(9), UNIQUE KEY by_path (path));
    CREATE TABLE c (id INT PRIMARY KEY AUTO_INCREMENT, p INT,
        CONSTRAINT of_p FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
    INSERT p VALUES (1, 'a'), (2, 'b'), (3, 'c'); INSERT c $ROWS i, 1 + (i > 60) FROM n";
const SUMS: &str = "SELECT COUNT(*), SUM(v = id) FROM t";

fn id_in(command: &str) -> Result<&str> {
    command.rsplit(' ').next().context("an id")
}

/// An UPDATE, a DELETE and a DROP COLUMN return as one, and go again one by one.
pub(super) fn three_as_one(site: &mut Site) -> Result<()> {
    let accident = "UPDATE t SET v = 0; DELETE FROM t WHERE id > 10; ALTER TABLE t DROP v";
    let mut case = Case::new(site, TABLE, accident)?;
    let [ddl, delete, update] = &case.user.list("")?[..] else {
        anyhow::bail!(case.user.transcript)
    };
    let all = format!("{ddl},{},{}", id_in(delete)?, id_in(update)?);
    case.run(&all, 1, "  shop.t       90       10        -  selected\nTotal: 100 rows")?;
    case.run(&format!("{all} -yes"), 0, "The incident is undone: 100 rows")?;
    case.expect(&format!("SHOW TABLES; {SUMS}"), "t 100 100")?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);

    let revert = format!("{} -revert", case.user.first_command);
    case.run(&format!("{revert} 7x1 -yes"), 1, "no such plan")?;
    case.run(&format!("{revert} {}", id_in(ddl)?), 1, "It drops no table, column or index")?;
    case.run(&format!("{revert} {} -yes", id_in(ddl)?), 0, "The rescue is undone: 100 rows")?;
    case.expect("SELECT COUNT(*), COUNT(v) FROM t", "100 0")?;
    case.run(&format!("{revert} {} -yes", id_in(delete)?), 0, "undo_rows_1 has 90 deleted rows")?;
    let saved = "tidb_binlog_reparo.undo_rows_1 WHERE state = 'deleted' AND table_name = 'shop.t'";
    case.expect(&format!("SELECT COUNT(*) FROM t; SELECT COUNT(*) >= 90 FROM {saved}"), "10 1")?;
    ensure!(case.user.list("")?.len() == 2, case.user.transcript);
    case.run(&format!("{all} -yes"), 0, "The incident is undone: 100 rows")?;
    case.expect(SUMS, "100 100")
}

/// The application never lets go of one counter.
pub(super) fn busy_counter(site: &mut Site) -> Result<()> {
    let mut case = Case::new(
        site,
        &format!("{TABLE}; ALTER TABLE t ADD f FLOAT"),
        "UPDATE t SET v = v + 1000, f = 0.1",
    )?;
    let mut command = case.newest("")? + " -counters shop.t.v";
    let client = case.client;
    let mut sum = 5050;
    for mistake in [0, 100_000] {
        let answer = std::thread::scope(|scope| {
            let reparo = scope.spawn(|| case.user.run(&format!("{command} -yes")));
            while !reparo.is_finished() {
                client.sql(&"UPDATE shop.t SET v = v + 1 WHERE id = 1;".repeat(10))?;
                sum += 10;
            }
            reparo.join().expect("no panic")
        })?;
        ensure!(answer.code == Some(0), case.user.transcript);
        case.expect("SELECT SUM(v) FROM t", &(sum + mistake).to_string())?;
        command = printed_command(&case.user.transcript, "reparo rescue", "-revert")?
            .replace(" -yes", "");
    }
    Ok(())
}

/// Nine rows have changed since the dump, which is loaded too late to be a part of the DROP.
pub(super) fn late_load(site: &mut Site) -> Result<()> {
    let accident = format!(
        "UPDATE t SET v = -v WHERE id < 10; DROP DATABASE shop; CREATE DATABASE shop; USE shop;
         CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, v INT); DO SLEEP(11);
         INSERT t {NUMBERS} SELECT i, i FROM n"
    );
    let mut case = Case::new(site, TABLE, &accident)?;
    let drop = case.newest("")?;
    case.run(&format!("{drop} -yes"), 1, "0 rows came back in this run, and 9 are left")?;
    let chosen = case.user.list("-table shop.t -where 'id = 50'")?;
    let load = chosen.iter().find(|one| one.contains("whole")).context("no load")?;
    case.run(&format!("{load},{} -yes", id_in(&drop)?), 0, "The incident is undone: 9 rows")?;
    case.expect(&format!("SHOW TABLES; {SUMS}"), "t 100 91")
}

pub(super) fn older_orphan(site: &mut Site) -> Result<()> {
    let tables = format!("{FAMILY}; SET foreign_key_checks = 0; INSERT c VALUES (500, 9)");
    let mut case = Case::new(site, &tables, "DELETE FROM c")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "NOTE: 1 row of shop.c has no parent")?;
    case.expect("SELECT COUNT(*) FROM c", "101")
}

pub(super) fn taken_path(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, FAMILY, "DELETE FROM p; INSERT p VALUES (7, 'a')")?;
    let command = case.newest("")?;
    case.run(
        &command,
        1,
        "shop.p (id = 1): shop.p (id = 7) has its value in the unique key by_path",
    )?;
    ensure!(
        case.user.transcript.contains("would be reverted only partially"),
        case.user.transcript
    );
    case.run(&format!("{command} -yes"), 1, "42 rows came back in this run, and 61 are left")?;
    case.expect("UPDATE p SET path = 'z' WHERE id = 7; SELECT MIN(p) FROM c", "2")?;
    case.run(&format!("{command} -yes"), 0, "The incident is undone: 61 rows")
}

/// One new row has the id of an old child of the deleted parent, and one that of another child.
pub(super) fn children_of_a_deleted_parent(site: &mut Site) -> Result<()> {
    let accident = "TRUNCATE c; INSERT c VALUES (1, 3), (61, 3); DELETE FROM p WHERE id = 1";
    let mut case = Case::new(site, FAMILY, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "39 rows came back in this run, and 1 is left")?;
    for _ in 0..2 {
        case.run(&format!("{command} -new-ids shop.c"), 0, "60 rows of shop.c do NOT return")?;
        case.expect(
            "SHOW TABLES; SELECT p, COUNT(*) FROM c GROUP BY 1 ORDER BY 1",
            "c p 2 40 3 2",
        )?;
    }
    Ok(())
}

/// The application inserts as soon as the table is there again.
pub(super) fn flush_and_drop(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, TABLE, "TRUNCATE t; DROP TABLE t")?;
    let command = case.newest("")? + " -yes";
    let client = case.client;
    std::thread::scope(|scope| {
        let reparo = scope.spawn(|| case.run(&command, 0, "The incident is undone: 100 rows"));
        let insert = "SET sql_mode = STRICT_ALL_TABLES; INSERT shop.t (v) VALUES (0)";
        while !reparo.is_finished() && client.sql(insert).is_err() {}
        reparo.join().expect("no panic")
    })?;
    case.expect(SUMS, "101 100")
}

pub(super) fn older_than_a_left_row(site: &mut Site) -> Result<()> {
    let accident = "UPDATE t SET v = 0 WHERE id > 1; DROP TABLE t;
        CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, v INT); INSERT t VALUES (1, 7)";
    let mut case = Case::new(site, TABLE, accident)?;
    let commands = case.user.list("")?;
    case.run(&format!("{} -yes", commands[0]), 1, "and 1 is left")?;
    case.run(&format!("{} -yes", commands[1]), 0, "The incident is undone: 99 rows")?;
    case.expect(SUMS, "100 99")
}

pub(super) fn grants_for_a_view(site: &mut Site) -> Result<()> {
    let tables = format!(
        "{TABLE}; CREATE VIEW w AS SELECT v FROM t;
         DROP USER IF EXISTS viewer; CREATE USER viewer; GRANT PROCESS ON *.* TO viewer"
    );
    let mut case = Case::new(site, &tables, "DROP DATABASE shop")?;
    let command = case.newest("")?.replace("root@", "viewer@") + " -yes";
    let refusal = case.user.run(&command)?.text;
    case.client
        .sql(&String::from_iter(refusal.lines().filter(|line| line.starts_with("GRANT "))))?;
    case.run(&command, 0, "The incident is undone: 100 rows")?;
    case.expect("SELECT COUNT(*) FROM w", "100")
}

/// A slow rescue loses its locks, as it would after an hour, and a second one starts.
pub(super) fn lost_lock(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (v INT); INSERT t $ROWS i FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM t")?;
    let command = case.newest("")? + " -yes";
    let sql = format!("mysql --no-defaults -h127.0.0.1 -P{} -uroot -N", case.client.port());
    let kills = "SELECT CONCAT('KILL TIDB ', id, ';') FROM information_schema.processlist WHERE id <> CONNECTION_ID()";
    let script = format!(
        "({command} -batch 5 -rate 2 & until {sql} -e 'SELECT v FROM shop.t' | grep -q .; do sleep 0.2; done
          kill -STOP $!; {sql} -e \"{kills}\" | {sql}; sleep 2; {command} -batch 5 -rate 50; kill -CONT $!; wait $!)"
    );
    case.run(&script, 1, "The incident is undone")?;
    case.expect("SELECT COUNT(*), SUM(v) FROM t", "100 5050")
}

pub(super) fn answer_of_a_part(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, TABLE, "UPDATE t SET v = v + 100")?;
    let command = case.newest("")? + " -yes";
    case.sql("UPDATE t SET v = v + 3 WHERE id = 1")?;
    case.run(
        &format!("{command} -table shop.t -where id=1 -counters shop.t.v"),
        0,
        " 1 row came back",
    )?;
    case.run(&command, 0, "The incident is undone: 99 rows")?;
    case.expect("SELECT SUM(v) FROM t", "5053")
}

pub(super) fn two_answers(site: &mut Site) -> Result<()> {
    let tables = format!("{TABLE}; ALTER TABLE t ADD w INT");
    let mut case = Case::new(site, &tables, "UPDATE t SET v = v + 5, w = 0")?;
    let older = case.newest("")?;
    case.user.first_command = User::new(site, site.source.now()?)?.first_command;
    case.sql("UPDATE t SET v = v + 100")?;
    let newer = case.newest("")?;
    case.sql("UPDATE t SET v = v - 3 WHERE id = 10")?;
    case.run(&format!("{newer} -counters shop.t.v -yes"), 0, "100 rows")?;
    case.run(&format!("{older} -keep-newer shop.t.v -yes"), 0, "100 rows")?;
    case.expect("SELECT id, v FROM t WHERE v <> id OR w = 0", "10 12")
}

pub(super) fn both_answers(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, TABLE, "UPDATE t SET v = v + 100")?;
    let command = case.newest("")? + " -yes";
    case.sql("UPDATE t SET v = IF(id = 1, NULL, v + 3) WHERE id < 3")?;
    case.run(&format!("{command} -counters shop.t.v"), 1, "-keep-newer instead of")?;
    case.run(&format!("{command} -keep-newer shop.t.v"), 0, "0 rows")?;
    case.expect("SELECT v FROM t WHERE id < 4 ORDER BY id", "NULL 5 3")
}

/// As SQL, each of the two values is larger than a row of TiDB may be.
pub(super) fn large_rows(site: &mut Site) -> Result<()> {
    let tables = format!(
        "{TABLE}; ALTER TABLE t ADD b LONGBLOB; UPDATE t SET b = REPEAT(x'ff', 3300000) WHERE id < 3"
    );
    let mut case = Case::new(site, &tables, "DELETE FROM t")?;
    let command = case.newest("")?;
    case.sql("INSERT t VALUES (1, 7, NULL)")?;
    case.run(&format!("{command} -yes"), 1, "99 rows came back in this run, and 1 is left")?;
    let revert = format!("{} -revert {} -yes", case.user.first_command, id_in(&command)?);
    case.run(&revert, 0, "has 99 deleted rows")?;
    let saved = "SELECT SUM(LENGTH(statement)) > 6600000 FROM tidb_binlog_reparo.undo_rows_1";
    case.expect(saved, "1")
}

pub(super) fn chance(site: &mut Site) -> Result<()> {
    let mut case = Case::new(site, TABLE, "UPDATE t SET v = v + 1")?;
    let command = case.newest("")? + " -yes";
    case.sql("UPDATE t SET v = v - 1 WHERE id = 1")?;
    case.run(&command, 1, "-counters shop.t.v\n")?;
    case.run(&format!("{command} -counters shop.t.v"), 0, " 1 row came back")?;
    case.expect("SELECT SUM(v) FROM t", "5049")
}

pub(super) fn blocked_old_rows(site: &mut Site) -> Result<()> {
    let mut case = Case::new(
        site,
        "CREATE TABLE users (id INT PRIMARY KEY, mail VARCHAR(9) UNIQUE, prefs JSON); \
         CREATE TABLE goods (id INT PRIMARY KEY, price DECIMAL(9, 2)); \
         CREATE TABLE bids (id INT PRIMARY KEY, good INT, FOREIGN KEY (good) REFERENCES goods (id)); \
         INSERT INTO users $ROWS i, i, '[1]' FROM n; INSERT INTO goods $ROWS i, i + 0.25 FROM n; \
         INSERT INTO bids $ROWS i, i FROM n",
        "TRUNCATE users; DROP TABLE bids; ALTER TABLE goods MODIFY price INT; \
         INSERT INTO users VALUES (1, 'new', NULL), (200, '2', NULL); \
         DELETE FROM goods WHERE id = 3; UPDATE goods SET price = 77 WHERE id = 4",
    )?;
    let command = case.newest("")?;
    for flag in ["-dry-run", "-yes"] {
        let text = case.user.run(&format!("{command} {flag} -v"))?.text;
        for part in [
            ": 295 rows ",
            " 4 rows",
            "shop.users (id = 1): another row has its key",
            "shop.users (id = 2): shop.users (id = 200) has its value",
            "shop.bids (id = 3): its foreign key",
            "shop.goods (id = 4): other transactions have changed shop.goods.price",
        ] {
            ensure!(text.contains(part), "{text}lacks {part}");
        }
    }
    Ok(())
}
