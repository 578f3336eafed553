//! Several rescues of one incident, of which the user takes some back.

use anyhow::{Result, ensure};
use binlog_e2e::printed_command;

use super::case::Case;
use crate::site::Site;

/// Runs a rescue, and returns the command that takes it back.
fn rescue(case: &mut Case, flags: &str) -> Result<String> {
    let command = case.newest(flags)?;
    let verdict = case.user.run(&format!("{command} -yes"))?;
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
        case.run(&take_back, 0, "")?;
        case.expect(counts, "0 0")?;
        case.run(&case.user.first_command.clone(), 0, "a rescue of it was taken back")?;
    }
    let right = case.newest("-table shop.riders -where 'id BETWEEN 16 AND 25'")? + " -yes";
    for outcome in ["is undone: 30 rows", "is undone: 0 rows", "-of-undo"] {
        case.run(&right, 0, outcome)?;
        case.expect(counts, "10 20")?;
    }
    case.run(&case.user.first_command.clone(), 0, "where id BETWEEN 16 AND 25 has run")?;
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
    case.run(&whole, 1, "99 rows came back in this run, and 1 are left")?;
    // Taking only the second update back would now damage row 3 again.
    let narrower = case.newest("-table shop.t -where 'id = 3 AND n = 700'")?;
    case.run(&format!("{narrower} -yes -counters shop.t.n"), 1, "0 rows came back")?;
    case.expect("SELECT n FROM t WHERE id < 4", "570 470 500")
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
