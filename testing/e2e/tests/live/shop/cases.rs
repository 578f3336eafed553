//! Single accidents in a quiet database.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Manual, printed_command};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{TidbPart, wait_until};

use super::accidents::run_ttl_job;
use super::case::{Case, NUMBERS};
use crate::site::{PATIENCE, Site};

pub(super) fn one_customer(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE a (id INT PRIMARY KEY);
        CREATE TABLE b (id INT PRIMARY KEY, a INT,
            FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE);
        CREATE TABLE c (b INT, FOREIGN KEY (b) REFERENCES b (id) ON DELETE CASCADE);
        INSERT a $ROWS i FROM n; INSERT b $ROWS i, i % 50 + 1 FROM n; INSERT c $ROWS i FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM a")?;
    let one = case.newest("-table shop.a -where 'id = 42'")?;
    case.run(&one, 1, "Nothing was changed")?;
    case.run(&format!("{one} -yes"), 0, "The selected part of the incident is undone: 5 rows")?;
    case.expect("SELECT id FROM a; SELECT b FROM c ORDER BY 1", "42 41 91")?;
    let all = case.newest("")?;
    case.run(&format!("{all} -yes"), 0, "The incident is undone: 295 rows")?;

    case.sql("UPDATE b SET a = 7 WHERE id = 1")?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    let small = case.newest("-table shop.b -format text")?;
    ensure!(case.user.transcript.contains("are small changes"), case.user.transcript);
    case.run(&format!("{small} -yes -format json"), 0, r#""returned_rows":1"#)?;
    case.expect("SELECT COUNT(*) FROM c; SELECT a FROM b WHERE id = 1", "100 2")
}

pub(super) fn by_the_guide(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE orders (id INT PRIMARY KEY); INSERT orders $ROWS i FROM n";
    let case = Case::new(site, tables, "DELETE FROM orders")?;
    let mut manual = Manual::read()?;
    manual.replace("10.0.0.5:4000", format!("127.0.0.1:{}", case.client.port()));
    let list = manual.run("rescue", "-live", "TiKV keeps all old versions")?;
    let newest = list.lines().find(|line| line.contains(" -incident ")).context(list.clone())?;
    manual.paste(&format!("{newest} -yes"))?;
    case.expect("SELECT COUNT(*) FROM orders", "100")?;
    manual.expect_done(&["rescue"])
}

pub(super) fn required_column(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT NOT NULL); INSERT t VALUES (1, 5)";
    let mut case = Case::new(site, tables, "ALTER TABLE t DROP v; INSERT t VALUES (2)")?;
    let undo = case.undo_command(site)?;
    case.run(&format!("{undo} -with-ddl -dry-run"), 0, "inserts that leave it out will fail")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "run ALTER TABLE `shop`.`t` MODIFY COLUMN `v` int")?;
    case.expect("INSERT t (id) VALUES (3); SELECT v FROM t", "5 NULL NULL")?;
    case.sql("UPDATE t SET v = 0 WHERE v IS NULL")?;
    case.run(&command, 0, "The incident is undone")?;
    ensure!(!case.sql("SHOW CREATE TABLE t")?.contains("DEFAULT NULL"), "the column allows NULL");
    Ok(())
}

pub(super) fn terminal(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY); INSERT t $ROWS i FROM n; DROP USER IF EXISTS night;
        CREATE USER night IDENTIFIED BY 'secret'; GRANT PROCESS ON *.* TO night";
    let mut case = Case::new(site, tables, "DELETE FROM t")?;
    let command = case.newest("")?.replace("root@", "night@");
    case.run(&command, 1, "Reparo_LIVE_DB_PASSWORD")?;
    let refusal = case.user.run(&format!("Reparo_LIVE_DB_PASSWORD=secret {command} -yes"))?;
    case.sql(&refusal.text.lines().filter(|line| line.starts_with("GRANT ")).collect::<String>())?;
    let typing =
        |answer: &str| format!("printf 'secret\\n{answer}\\n' | script -qec '{command}' /dev/null");
    case.run(&typing("n"), 1, "Nothing was changed")?;
    case.run(&typing("y"), 0, "The incident is undone: 100 rows")
}

/// The tables of format 1 are there already, and a rescue writes into them.
pub(super) fn formats(site: &mut Site) -> Result<()> {
    site.source
        .client()
        .run_script(&std::fs::read_to_string(testdata_dir().join("formats/rescue-1.sql"))?)?;
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, n INT UNSIGNED);
        INSERT t $ROWS i, 500 FROM n";
    let accident = "UPDATE t SET n = n + 100; UPDATE t SET n = n - ELT(id, 30, 100, 550) WHERE \
                    id < 4; DO SLEEP(3); UPDATE t SET n = n + 1 WHERE id = 4";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "96 rows came back in this run, and 3 are left")?;
    ensure!(case.user.transcript.contains("again by chance"), case.user.transcript);
    for returned in [3, 0] {
        case.run(
            &format!("{command} -counters shop.t.n"),
            1,
            &format!("{returned} rows came back in this run, and 1 is left"),
        )?;
    }
    case.expect("SELECT n FROM t WHERE id < 6", "470 400 50 501 500")?;
    let saved =
        "FROM tidb_binlog_reparo.rescue_rows_1 WHERE table_name = 'shop.t' AND state = 'left'";
    case.expect(
        &format!("SELECT before_accident, after_accident, at_rescue {saved}"),
        "`id` = 3, `n` = 500 `id` = 3, `n` = 600 `id` = 3, `n` = 50",
    )?;
    let id = "(SELECT tidb_table_id FROM information_schema.tables WHERE table_schema = 'shop')";
    case.expect(
        &format!("SELECT row_hash = SHA2(CONCAT(incident, ' ', {id}, ' `id` = 3'), 256) {saved}"),
        "1",
    )?;

    case.sql("TRUNCATE t; INSERT t (n) VALUES (9)")?;
    let command = case.newest("")? + " -yes -new-ids shop.t";
    case.run(&command, 0, "100 rows")?;
    case.expect(
        "SELECT old_id, n FROM tidb_binlog_reparo.new_ids_1, t WHERE id = new_id AND table_name \
         = 'shop.t'",
        "1 470",
    )?;

    let claim = std::fs::read_to_string(testdata_dir().join("formats/rescue-1-claim.sql"))?;
    case.client.run_script(&format!("DELETE FROM shop.t;\n{claim}"))?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone: 101 rows")
}

pub(super) fn special_definitions(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE PLACEMENT POLICY IF NOT EXISTS near FOLLOWERS = 1;
        CREATE TABLE p (id INT PRIMARY KEY, at DATE) PLACEMENT POLICY = near;
        CREATE TABLE u (id INT PRIMARY KEY, v VARCHAR(40) DEFAULT (UUID()), m VARCHAR(9),
            UNIQUE KEY e (id, (LOWER(m))) COMMENT 'it''s', KEY s (m(3)) INVISIBLE);
        INSERT p $ROWS i, '2100-01-01' FROM n; INSERT u VALUES (1, 'old', 'a')";
    let mut case = Case::new(site, tables, "DO 0")?;
    let all = "SHOW CREATE TABLE p; SHOW CREATE TABLE u; SELECT * FROM u";
    let before = case.sql(all)?;
    case.sql("DROP INDEX e ON u; DROP INDEX s ON u; DROP TABLE p; ALTER TABLE u DROP v")?;
    let undo = case.undo_command(site)?;
    case.run(&undo, 1, "not undone: the DDL that -txn names")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "101 rows")?;
    case.expect(all, &before)?;

    case.sql("ALTER TABLE p TTL = at + INTERVAL 1 DAY; DELETE FROM p")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "TTL_ENABLE='OFF'")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone")?;
    case.expect(all, &before)
}

/// The statements are those of <https://github.com/github/gh-ost/blob/master/doc/cut-over.md>.
pub(super) fn swap(site: &mut Site) -> Result<()> {
    let tables =
        "CREATE TABLE t (id INT PRIMARY KEY, size ENUM('s', 'l')); INSERT t $ROWS i, 'l' FROM n";
    let accident = "
        DELETE FROM t WHERE id > 1; CREATE TABLE _t_gho LIKE t;
        ALTER TABLE _t_gho MODIFY size VARCHAR(3); INSERT IGNORE _t_gho SELECT * FROM t;
        RENAME TABLE t TO _t_del, _t_gho TO t; DROP TABLE _t_del";
    let mut case = Case::new(site, tables, accident)?;
    let undo = case.undo_command(site)?;
    case.run(&format!("{undo} -table shop.t"), 0, "99 rows came back, 0 are left")?;
    case.expect("SELECT COUNT(*) FROM t WHERE size = 'l'", "100")?;

    case.sql(
        "CREATE TABLE c (t INT, FOREIGN KEY (t) REFERENCES t (id)); SET foreign_key_checks = 0; \
         DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY); RENAME TABLE t TO newer",
    )?;
    let undo = case.undo_command(site)?;
    case.run(&format!("{undo} -with-ddl"), 1, "has moved to shop.newer with a RENAME")
}

pub(super) fn stale_schema(site: &mut Site) -> Result<()> {
    let mut case =
        Case::new(site, "CREATE TABLE t (id INT PRIMARY KEY, price INT NOT NULL)", "DO 0")?;
    let early = site.source.now()?;
    case.sql("ALTER TABLE t MODIFY price DECIMAL(12, 2); INSERT t VALUES (1, 1.49)")?;
    let wanted = site.source.now()?;
    case.sql("DO SLEEP(1); ALTER TABLE t MODIFY price INT")?;
    let url = case.client.url();
    let copy = |name: &str, before: &str| {
        format!(
            "reparo restore -live {url} -into {url} -table shop.t -rename shop:{name} -before \
             {before}"
        )
    };
    let command = case.newest("")?;
    case.run(&copy("first", command.rsplit([' ', 'x']).nth(1).context("an id")?), 0, "")?;
    case.expect("SELECT price FROM first.t", "1.49")?;

    site.source.kill9(TidbPart::Tidb);
    site.source.start(TidbPart::Tidb)?;
    case.client.at(early).sql("SELECT * FROM shop.t")?;
    let is_stale = match case.client.at(wanted).sql("SELECT price FROM shop.t") {
        // A real TiKV refuses a row that lacks the old column.
        Err(error) if error.to_string().contains("missing data for NOT NULL column") => true,
        price => price?.trim() != "1.49",
    };
    eprintln!("this TiDB takes a stale schema: {is_stale}");
    let second = copy("second", &wanted.to_string());
    if is_stale {
        return case.run(&second, 1, "with an older schema");
    }
    case.run(&second, 0, "")?;
    case.expect("SELECT price FROM second.t", "1.49")
}

pub(super) fn second_day(site: &mut Site) -> Result<()> {
    let batch = "DELETE FROM t LIMIT 30;";
    let mut case = Case::new(
        site,
        "CREATE TABLE t (id INT PRIMARY KEY); INSERT t $ROWS i FROM n",
        &format!("DO SLEEP(2); {batch} {batch}"),
    )?;
    let mut command = case.newest("")? + " -v";
    case.sql(batch)?;
    case.run(&format!("{command} -yes"), 1, "went on after it was listed")?;
    let verdict = case.user.confirm(&mut command, None)?;
    case.expect("SELECT COUNT(*) FROM t", "100")?;
    case.run(printed_command(&verdict.text, "reparo undo", "-of-undo")?, 0, "30 rows")?;
    case.run(&format!("{command} -yes"), 0, "The incident is undone: 30 rows")?;
    case.expect("SELECT COUNT(*) FROM t", "100")
}

pub(super) fn keyless_dump(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (v INT); INSERT t $ROWS i FROM n";
    let dump = format!("DROP TABLE t; CREATE TABLE t (v INT); INSERT t {NUMBERS} SELECT i FROM n");
    let application = "INSERT t VALUES (777), (777)";
    let mut case = Case::new(site, tables, &format!("{dump}; {application}"))?;
    let command = case.newest("")? + " -yes";
    for _ in 0..2 {
        case.run(&command, 1, "perhaps 2 inserts of the application")?;
        case.expect("SELECT COUNT(*), SUM(v) FROM t", "100 5050")?;
        let saved = case.sql("SELECT * FROM tidb_binlog_reparo.rescue_rows_1")?;
        ensure!(saved.contains("`v` = 777"), saved);
    }
    Ok(())
}

pub(super) fn older_dump(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT DEFAULT 5); INSERT t $ROWS i, i FROM n";
    let dump = format!(
        "DROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY); INSERT t {NUMBERS} SELECT i + 50 FROM n"
    );
    let mut case = Case::new(site, tables, &dump)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "the loaded rows stay")?;
    case.expect("ALTER TABLE t ADD v INT; SELECT MAX(id) FROM t", "150")?;
    case.run(&command, 1, "DEFAULT '5'")?;
    case.expect("ALTER TABLE t ALTER v SET DEFAULT 5; SELECT MAX(id), SUM(v) FROM t", "100 5050")?;
    case.run(&command, 1, "perhaps 50 inserts of the application")
}

/// In the table that is created again, `id` gets the number that `v` had.
pub(super) fn column_and_then_its_table(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (v INT, id INT PRIMARY KEY, w INT); INSERT t $ROWS i, i, 0 FROM n";
    let accident = "
        ALTER TABLE t DROP v; UPDATE t SET w = 1 WHERE id = 1; DELETE FROM t WHERE id = 50;
        DROP TABLE t";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone")?;
    case.expect("SELECT COUNT(*), SUM(v = id), SUM(w) FROM t", "99 99 1")
}

pub(super) fn shortened_ttl(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, at DATE) TTL = at + INTERVAL 90 YEAR;
        INSERT t $ROWS i, IF(i > 40, '2100-01-01', '2020-01-01') FROM n";
    let accident = "DELETE FROM t WHERE id = 1; ALTER TABLE t TTL = at + INTERVAL 90 DAY";
    let mut case = Case::new(site, tables, accident)?;
    run_ttl_job(&case.client, "t")?;
    case.expect("DELETE FROM t WHERE id = 100; SELECT COUNT(*) FROM t", "59")?;
    let command = case.oldest()? + " -yes";
    case.run(&command, 1, "the TTL of shop.t was turned off")?;
    case.expect("SELECT COUNT(*), MIN(id), MAX(id) FROM t", "98 2 99")?;
    ensure!(case.sql("SHOW CREATE TABLE t")?.contains("TTL_ENABLE='OFF'"), "the TTL is on");
    case.sql("ALTER TABLE t TTL = at + INTERVAL 90 YEAR TTL_ENABLE = 'ON'")?;
    case.run(&command, 0, "The incident is undone: 0 rows")?;
    ensure!(
        case.sql("SHOW CREATE TABLE t")?.contains("TTL_ENABLE='ON'"),
        "a second run turns the TTL off"
    );
    Ok(())
}

pub(super) fn corrected_ttl(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, at DATE);
        INSERT t $ROWS i, IF(i > 40, '2100-01-01', '2020-01-01') FROM n";
    let mut case = Case::new(site, tables, "ALTER TABLE t TTL = at + INTERVAL 90 DAY")?;
    run_ttl_job(&case.client, "t")?;
    case.sql("ALTER TABLE t TTL = at + INTERVAL 90 YEAR")?;
    let command = case.oldest()? + " -yes";
    case.run(&command, 0, "The incident is undone: 40 rows")?;
    let shown = case.sql("SHOW CREATE TABLE t")?;
    ensure!(shown.contains("90 YEAR") && shown.contains("TTL_ENABLE='ON'"), shown);
    Ok(())
}

pub(super) fn doubtful_end(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY); INSERT t $ROWS i FROM n";
    let application = "DELETE FROM t WHERE id = 100; DO SLEEP(1);";
    let batches = "DELETE FROM t ORDER BY id LIMIT 49; DO SLEEP(1);".repeat(3);
    let mut case = Case::new(site, tables, &format!("{application} {batches}"))?;
    case.user.trusts_the_list = false;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, "open. The groups below were left.")?;
    case.expect("SELECT COUNT(*), MAX(id) FROM t", "98 98")?;
    let group = case
        .user
        .transcript
        .rsplit_once("shop.t (id = 99)")
        .and_then(|(before, _)| before.lines().next_back());
    let id = group
        .and_then(|line| line.split_whitespace().next())
        .context(case.user.transcript.clone())?;
    case.run(&format!("{command} -also {id} -except others"), 0, "is undone: 1 row ")?;
    case.expect("SELECT COUNT(*), MAX(id) FROM t", "99 99")
}

/// The application's new row has the key of an old one, and must not get its values.
pub(super) fn columns_and_then_a_schema_load(site: &mut Site) -> Result<()> {
    let create = "CREATE TABLE t (id INT PRIMARY KEY, v INT, w INT, x INT)";
    let accident = format!(
        "ALTER TABLE t DROP v; ALTER TABLE t DROP w; ALTER TABLE t ADD w INT;
         UPDATE t SET w = 0 WHERE id = 2; DROP TABLE t; {create}; INSERT t (id) VALUES (1)"
    );
    let mut case =
        Case::new(site, &format!("{create}; INSERT t $ROWS i, i, i, i FROM n"), &accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 1, " left.")?;
    case.expect("SELECT * FROM t WHERE id < 3", "1 NULL NULL NULL 2 2 0 2")?;
    case.expect("SELECT SUM(v = id), SUM(w = id) FROM t", "99 98")
}

/// Only the binlogs have the old values of the deleted and of the updated rows. The row that the
/// application writes in between returns, too, although its binlog shows the damaged values.
pub(super) fn rows_and_then_their_columns(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(9, 2), city VARCHAR(9), n INT);
        INSERT t $ROWS i, i + 0.49, i, 0 FROM n";
    let accident = "
        BEGIN; DELETE FROM t WHERE id > 40; UPDATE t SET price = 0.25, city = ''; COMMIT;
        ALTER TABLE t MODIFY price INT; ALTER TABLE t DROP city; ALTER TABLE t ADD city VARCHAR(30);
        UPDATE t SET n = 1 WHERE id = 1";
    let mut case = Case::new(site, tables, accident)?;
    let commands = case.user.list("")?;
    case.run(&commands[0], 1, "would give city the old values")?;
    case.run(&format!("{} -yes", commands[0]), 0, "It had `city` varchar(9)")?;
    ensure!(!case.user.transcript.contains("is narrower"), case.user.transcript);
    case.run(&format!("{} -yes", commands[1]), 0, "The incident is undone: 100 rows")?;
    case.expect("SELECT SUM(price = id + 0.49), SUM(city = id), SUM(n) FROM t", "100 100 1")
}

/// The application writes an order as soon as it finds a customer again.
pub(super) fn ids_of_a_waiting_table(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE customers (id INT PRIMARY KEY); INSERT customers $ROWS i FROM n;
        CREATE TABLE orders (id INT PRIMARY KEY AUTO_INCREMENT); INSERT orders $ROWS i FROM n";
    let mut case = Case::new(site, tables, "TRUNCATE orders; TRUNCATE customers")?;
    let command = case.newest("")? + " -yes";
    let client = case.client;
    let order = "INSERT shop.orders SELECT NULL FROM shop.customers LIMIT 1; SELECT ROW_COUNT()";
    std::thread::scope(|scope| {
        scope.spawn(|| wait_until(PATIENCE, || client.sql(order).is_ok_and(|rows| rows == "1\n")));
        case.run(&command, 0, "The incident is undone: 200 rows")
    })?;
    case.expect("SELECT COUNT(*) FROM orders", "101")
}

pub(super) fn dropped_twice(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT t $ROWS i, i FROM n";
    let mut case = Case::new(site, tables, "DROP TABLE t; CREATE TABLE t (id INT); DROP TABLE t")?;
    let command = case.newest("")? + " -yes";
    case.run(&command, 0, "The incident is undone: 100 rows")?;
    case.expect("SELECT SUM(v = id) FROM t", "100")
}

/// A job charges a fee again, in transactions like those of the application.
pub(super) fn double_fee(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE riders (id INT PRIMARY KEY, cents INT); INSERT riders $ROWS i, 900 FROM n;
        CREATE TABLE charges (id INT PRIMARY KEY AUTO_INCREMENT, rider INT, kind TEXT)";
    let charge = |id: u32, kind: &str, cents: u32| {
        format!(
            "BEGIN; UPDATE riders SET cents = cents - {cents} WHERE id = {id};
             INSERT charges (rider, kind) VALUES ({id}, '{kind}'); COMMIT;"
        )
    };
    let day: String =
        (1..=20).map(|id| charge(id, "fee", 100) + &charge(id / 2 + 1, "ride", 1)).collect();
    let mut case = Case::new(site, tables, &format!("{day} DELETE FROM charges WHERE id = 2"))?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    let fees = "-table shop.charges -where \"kind = 'fee'\"";
    ensure!(case.user.list(fees)?.len() == 1, case.user.transcript);
    let command = case.newest(fees)?;
    case.run(&command, 1, "by 20 of their 40 changed rows. The rescue undoes ALL")?;
    let all = case.user.list("-table shop.charges -where 'id > 0'")?;
    ensure!(all.iter().any(|one| one.contains("x40-whole-")), case.user.transcript);
    ensure!(all.iter().rev().map(|one| one.rsplit([' ', 'x']).nth(1)).is_sorted(), "{all:?}");
    let one = case.newest(&fees.replace("kind", "rider = 3 AND kind"))?;
    let some = case.newest(&fees.replace("kind", "rider IN (2, 3) AND kind"))?;
    case.run(
        &format!("{some} -counters shop.riders.cents -yes"),
        0,
        "undone: 4 rows came back or were deleted",
    )?;
    ensure!(case.user.transcript.contains("undo_rows_1 has 2 deleted rows"), case.user.transcript);
    // No other choice may refund these two again.
    case.run(&format!("{command} -counters shop.riders.cents -yes"), 1, "Nothing was changed")?;
    case.run(&format!("{one} -counters shop.riders.cents -yes"), 0, "is undone: 0 rows")?;
    let command = case.newest(fees)?;
    let fees_left = "SELECT COUNT(*) FROM shop.charges WHERE kind = 'fee'";
    case.kill_at_a_change(&format!("{command} -yes -batch 2 -rate 1"), fees_left)?;
    case.expect(&format!("SELECT ({fees_left}) BETWEEN 1 AND 17"), "1")?;
    for returned in [36, 0] {
        let verdict = format!("The incident is undone: {returned} rows");
        case.run(&format!("{command} -counters shop.riders.cents -yes"), 0, &verdict)?;
    }
    case.expect("SELECT SUM(900 - cents) FROM riders", "20")?;
    case.expect("SELECT kind, COUNT(*) FROM charges GROUP BY 1", "ride 19")?;
    ensure!(case.user.list(fees)?.is_empty(), case.user.transcript);
    Ok(())
}

/// The application adds to one damaged column, sets a second one, and leaves a third alone.
pub(super) fn newer_values(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, km INT, station INT, note VARCHAR(9));
        INSERT t $ROWS i, 500, 24, 'old note' FROM n";
    let accident = "UPDATE t SET km = 0, station = 1, note = NULL;
        UPDATE t SET km = km + 3, station = 34 WHERE id = 1;
        UPDATE t SET station = 35 WHERE id = 2; UPDATE t SET station = 1 WHERE id = 2;
        UPDATE t SET km = km + 1, station = 1 WHERE id = 3";
    let mut case = Case::new(site, tables, accident)?;
    let command = case.newest("")? + " -yes";
    case.run(&format!("{command} -v"), 1, "-counters shop.t.km\n")?;
    let command = format!("{command} -counters shop.t.km");
    case.run(&command, 1, "-keep-newer shop.t.station\n")?;
    ensure!(case.user.transcript.contains("very value, as in (id = 3)\n"), case.user.transcript);
    ensure!(!case.user.transcript.contains("value in shop.t.note"), case.user.transcript);
    case.run(&format!("{command} -keep-newer shop.t.km"), 1, "choose one")?;
    case.run(&format!("{command} -keep-newer shop.t.station"), 0, "undone: 2 rows")?;
    case.expect("SELECT km, station, note FROM t WHERE id < 3", "503 34 old note 500 1 old note")?;

    case.sql(
        "SET sql_mode = ''; ALTER TABLE t MODIFY note VARCHAR(3);
         UPDATE t SET note = 'new' WHERE id = 1; DELETE FROM t WHERE id = 100",
    )?;
    let command = case.newest("")?;
    case.run(&command, 1, "would give note the old type")?;
    let command = command + " -yes";
    case.run(&format!("{command} -keep-newer shop.t.ntoe"), 1, "no such DB.TABLE.COLUMN")?;
    case.run(&command, 1, "-keep-newer shop.t.note\n")?;
    ensure!(case.user.transcript.contains("1 row was deleted since"), case.user.transcript);
    let query = case.user.transcript.lines().find_map(|line| line.split_once("the newer one: "));
    case.expect(query.context("no query")?.1, "1 old note new")?;
    case.run(&format!("{command} -keep-newer shop.t.note"), 0, "The incident is undone")?;
    case.expect("SHOW TABLES; SELECT note FROM t WHERE id < 3", "t new old note")?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    Ok(())
}
