//! Several rescues of one incident, of which the user takes some back.

use anyhow::{Result, ensure};
use binlog_e2e::printed_command;

use super::accidents::run_ttl_job;
use super::case::{Case, NUMBERS};
use crate::site::Site;

/// Runs a rescue, and returns the command that takes it back.
fn rescue(case: &mut Case, flags: &str) -> Result<String> {
    let command = case.newest(flags)?;
    let verdict = case.user.run(&format!("{command} -yes -v"))?;
    ensure!(verdict.code == Some(0), case.user.transcript.clone());
    Ok(printed_command(&verdict.text, "reparo undo", "-of-undo")?.to_owned())
}

/// The user brings too much back, twice.
pub(super) fn wrong_part(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE riders (id INT PRIMARY KEY); INSERT riders $ROWS i FROM n;
        CREATE TABLE rides (rider_id INT); INSERT rides $ROWS (i + 1) DIV 2 FROM n";
    let mut case = Case::new(site, tables, "BEGIN; DELETE FROM rides; DELETE FROM riders; COMMIT")?;
    let counts = "SELECT COUNT(*) FROM riders; SELECT COUNT(*) FROM rides";
    for flags in ["", "-table shop.riders -where 'id <= 20'"] {
        let take_back = rescue(&mut case, flags)?;
        case.run(&take_back, 0, "it deletes the rows that the undo has inserted")?;
        case.expect(counts, "0 0")?;
        case.run(&case.user.first_command.clone(), 0, "a rescue of it was taken back\n")?;
    }
    let right = case.newest("-table shop.riders -where 'id BETWEEN 16 AND 25'")? + " -yes -v";
    ensure!(case.user.transcript.contains("-where selects 10 of"), case.user.transcript);
    for outcome in ["is undone: 30 rows", "is undone: 0 rows", "-of-undo"] {
        case.run(&right, 0, outcome)?;
        case.expect(counts, "10 20")?;
    }
    case.run(&case.user.first_command.clone(), 0, "where id BETWEEN 16 AND 25 has run")?;
    case.sql("DROP USER IF EXISTS guest; CREATE USER guest; GRANT PROCESS ON *.* TO guest")?;
    let as_guest = case.user.first_command.replace("root@", "guest@");
    case.run(&as_guest, 0, "a rescue of it was taken back")?;
    case.sql("GRANT INSERT ON tidb_binlog_reparo.* TO guest")?;
    case.run(&as_guest, 0, "Earlier rescues may be missing")?;
    let whole = case.newest("")? + " -yes";
    case.run(&whole, 0, "The incident is undone: 170 rows")?;
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    case.expect(counts, "100 100")
}

/// The application writes row 1 before the reversal, which so leaves it, and row 2 afterwards.
pub(super) fn counter_after_a_reversal(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT t $ROWS i, 500 FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET n = n + 100")?;
    let take_back = rescue(&mut case, "-table shop.t -where 'id <= 3'")?;
    case.sql("UPDATE t SET n = n - 1 WHERE id = 1")?;
    case.user.run(&format!("{take_back} -leave-conflicts"))?;
    case.sql("UPDATE t SET n = n - 2 WHERE id = 2")?;
    let values = "SELECT n FROM t WHERE id <= 4";
    case.expect(values, "499 598 600 600")?;
    let whole = case.newest("")? + " -yes -counters shop.t.n";
    for outcome in ["is undone: 99 rows", "is undone: 0 rows"] {
        case.run(&whole, 0, outcome)?;
        case.expect(values, "499 498 500 500")?;
    }
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    Ok(())
}

/// A loop has hit the row twice, and a rescue has taken only the second update back.
pub(super) fn counter_partly_back(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT t $ROWS i, 500 FROM n";
    let mut case = Case::new(site, tables, &"UPDATE t SET n = n + 100;".repeat(2))?;
    rescue(&mut case, "-table shop.t -where 'id = 1 AND n = 700'")?;
    case.sql("UPDATE t SET n = n - 30 WHERE id < 3")?;
    let whole = case.newest("")? + " -yes -counters shop.t.n";
    let narrower = case.newest("-table shop.t -where 'id = 3 AND n = 700'")?;
    case.run(&whole, 0, "The incident is undone: 100 rows")?;
    // Taking only the second update back must not damage row 3 again.

    case.run(&format!("{narrower} -yes -counters shop.t.n"), 0, "is undone: 0 rows")?;
    case.expect("SELECT n FROM t WHERE id < 4", "470 470 500")
}

/// Both rescues take a copy of the same damaged row.
pub(super) fn parts_without_a_key(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (n INT); INSERT t $ROWS i FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET n = 0")?;
    rescue(&mut case, "-table shop.t -where 'n = 100'")?;
    let second = case.newest("-table shop.t -where 'n = 1'")?;
    case.user.run(&format!("{second} -yes"))?;
    case.expect("SELECT COUNT(*), SUM(n) FROM t", "100 101")
}

/// The application updates one row that has returned, and deletes another.
pub(super) fn used_rows_without_a_key(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (n INT); INSERT t $ROWS i FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM t")?;
    let whole = case.newest("")? + " -yes";
    rescue(&mut case, "-table shop.t -where 'n <= 3'")?;
    case.sql("UPDATE t SET n = -1 WHERE n = 1; DELETE FROM t WHERE n = 2")?;
    for outcome in ["is undone: 97 rows", "is undone: 0 rows"] {
        case.run(&whole, 0, outcome)?;
        case.expect("SELECT n FROM t WHERE n < 5 ORDER BY n", "-1 3 4")?;
    }
    Ok(())
}

/// The application's writes cancel out those of the first rescue.
pub(super) fn hidden_rescue_without_a_key(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE lost (n INT); INSERT lost $ROWS i FROM n; INSERT lost VALUES (1), (2);
        CREATE TABLE added (n INT)";
    let accident = "
        BEGIN; INSERT added SELECT DISTINCT n FROM lost;
        DELETE FROM lost ORDER BY _tidb_rowid LIMIT 100; COMMIT";
    let mut case = Case::new(site, tables, accident)?;
    let whole = case.newest("")? + " -yes";
    case.sql("DELETE FROM lost WHERE n = 1")?;
    case.run(&format!("{whole} -table shop.lost -where 'n <= 2'"), 0, "is undone: 2 rows")?;
    case.run(&format!("{whole} -table shop.added -where 'n = 1'"), 0, "is undone: 1 row ")?;
    case.sql("DELETE FROM lost WHERE n = 2; INSERT added VALUES (1)")?;
    case.run(&whole, 0, "is undone: 197 rows")?;
    case.expect("SELECT n FROM added", "1")?;
    case.expect("SELECT n FROM lost WHERE n < 5 ORDER BY n", "1 3 4")
}

/// Nothing tells which deleted row belongs to the one that the application has updated.
pub(super) fn reversal_of_an_update_without_a_key(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (n INT); INSERT t $ROWS i FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET n = -n")?;
    let take_back = rescue(&mut case, "")?;
    ensure!(case.user.transcript.contains("counts twice"), case.user.transcript);
    case.sql("UPDATE t SET n = 500 WHERE n = 5")?;
    case.run(&take_back, 1, "conflicts that -overwrite cannot undo")?;
    ensure!(!case.user.transcript.contains("-overwrite undoes"), case.user.transcript);
    case.run(&format!("{take_back} -with-dependents"), 0, "")?;
    case.expect("SELECT COUNT(*), SUM(n) FROM t", "100 -5050")
}

/// The application deletes one of four equal rows, and the reversal the other three.
pub(super) fn equal_rows_after_a_reversal(site: &mut Site) -> Result<()> {
    let tables = "CREATE TABLE t (n INT); INSERT t $ROWS i % 25 FROM n";
    let mut case = Case::new(site, tables, "DELETE FROM t")?;
    let whole = case.newest("")? + " -yes";
    let take_back = rescue(&mut case, "")?;
    case.sql("DELETE FROM t WHERE n = 5 LIMIT 1")?;
    case.run(&format!("{take_back} -overwrite -dry-run"), 0, "TO OVERWRITE: 1 row was")?;
    case.run(&format!("{take_back} -overwrite"), 0, "OVERWRITTEN: 1 row was")?;
    for outcome in ["is undone: 99 rows", "is undone: 0 rows"] {
        case.run(&whole, 0, outcome)?;
        case.expect("SELECT COUNT(*), SUM(n = 5) FROM t", "99 3")?;
    }
    Ok(())
}

/// The reversal leaves the row that the application has updated.
pub(super) fn ttl_after_a_reversal(site: &mut Site) -> Result<()> {
    let tables = "
        CREATE TABLE t (id INT, at DATE);
        INSERT t $ROWS i, IF(i > 60, '2100-01-01', '2020-01-01') FROM n";
    let mut case = Case::new(site, tables, "ALTER TABLE t TTL = at + INTERVAL 90 DAY")?;
    run_ttl_job(&case.client, "t")?;
    let of_ddl = case.oldest()? + " -yes -v";
    let verdict = case.user.run(&of_ddl)?.text;
    let take_back = printed_command(&verdict, "reparo undo", "-of-undo")?;
    case.sql("UPDATE t SET at = '2100-01-01' WHERE id = 1")?;
    case.user.run(&format!("{take_back} -leave-conflicts"))?;
    case.expect("SELECT COUNT(*) FROM t", "41")?;
    case.run(&case.user.first_command.clone(), 0, "a rescue of it was taken back in part")?;
    case.run(&of_ddl, 0, "is undone: 59 rows")?;
    for command in case.user.list("")? {
        case.run(&format!("{command} -yes"), 0, "is undone: 0 rows")?;
    }
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    case.expect("SELECT COUNT(*), SUM(id) FROM t", "100 5050")
}

/// The dump has only rows that the table lacked.
pub(super) fn load_after_a_reversal(site: &mut Site) -> Result<()> {
    let create = "CREATE TABLE t (id INT PRIMARY KEY)";
    let dump = format!("DROP TABLE t; {create}; INSERT t {NUMBERS} SELECT -i FROM n");
    let mut case = Case::new(site, &format!("{create}; INSERT t $ROWS i FROM n"), &dump)?;
    let command = case.newest("")? + " -yes";
    let verdict = case.user.run(&command)?.text;
    case.run(
        &format!("{} -yes", printed_command(&verdict, "reparo rescue", "-revert")?),
        0,
        "200 rows",
    )?;
    case.expect("SELECT COUNT(*), SUM(id) FROM t", "100 -5050")?;
    case.run(&command, 1, "perhaps 100 inserts of the application")?;
    case.expect("SELECT COUNT(*), SUM(id) FROM t", "100 5050")
}

/// The application writes another column at each stage. The second rescue is killed, and then two
/// people resume it at once.
pub(super) fn kill_after_a_reversal(site: &mut Site) -> Result<()> {
    let start = site.source.now()?;
    let tables = "
        CREATE TABLE t (id INT PRIMARY KEY, n INT, other INT); INSERT t $ROWS i, 500, 0 FROM n";
    let mut case = Case::new(site, tables, "UPDATE t SET n = n + 100")?;
    let command = case.newest("")? + " -yes -counters shop.t.n";
    let take_back = rescue(&mut case, "")?;
    case.sql("UPDATE t SET other = other + 1 WHERE id IN (1, 2)")?;
    case.run(&take_back, 0, "")?;
    case.sql("UPDATE t SET other = other + 1 WHERE id IN (2, 3)")?;
    let sums = "SELECT MIN(n), MAX(n), SUM(other) FROM shop.t";
    case.expect(sums, "600 600 4")?;
    let pd = site.source.pd_address();
    // Without -stop, it would not wait for the capture.
    let stop = site.source.now()?;
    let activity = format!("reparo activity -from pd://{pd} -start {start} -stop {stop}");
    case.run(&activity, 0, "(partly undone)")?;
    case.run(&format!("{activity} -db shop"), 0, " -db shop` undoes each of them")?;

    case.kill_at_a_change(&format!("{command} -batch 2 -rate 1"), sums)?;
    case.expect(sums, "500 600 4")?;
    let both = case.user.run(&format!("({command} & {command}; wait) 2>&1"))?.text;
    let endings = ["The incident is undone", "another rescue is running"];
    ensure!(endings.iter().flat_map(|ending| both.matches(ending)).count() == 2, both);
    ensure!(case.user.list("")?.is_empty(), case.user.transcript);
    case.expect(sums, "500 500 4")
}
