//! The application changes a counter while its rescue runs.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::{Shell, StandIn, printed_command};
use binlog_testkit::wait_until;

const PATIENCE: Duration = Duration::from_secs(60);

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_counter_that_reaches_its_old_target_by_chance_is_still_corrected() -> Result<()> {
    hit_the_target_during_the_rescue(30)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_first_later_change_of_a_counter_may_hit_its_target() -> Result<()> {
    hit_the_target_during_the_rescue(0)
}

/// Between the mistake and the rescue, the application lowers the counter by `spent_before`.
fn hit_the_target_during_the_rescue(spent_before: u32) -> Result<()> {
    let tidb = StandIn::with_pump_flags(1, &[])?;
    let shell = Shell::new()?;
    let pd = tidb.pd_url().replace("http", "pd");
    let list = format!("reparo rescue -from {pd} -live {} -start {}", tidb.url(), tidb.now());
    tidb.sql(
        "CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY, n INT);
         INSERT INTO shop.t SELECT seq, 500 FROM shop.seq_1_to_60",
    )?;
    tidb.sql("UPDATE shop.t SET n = n + 100")?;
    let incident = format!("-incident {}", tidb.last_commit());
    let listed = shell.run(&list, 0)?;
    let command = printed_command(&listed, "reparo rescue", &incident)?;
    if spent_before > 0 {
        tidb.sql(&format!("UPDATE shop.t SET n = n - {spent_before} WHERE id = 60"))?;
    }

    // Otherwise the stand-in's copy of the table would wait for the locked row.
    tidb.sql("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")?;
    let hold_row = "BEGIN; SELECT n FROM shop.t WHERE id = 1 FOR UPDATE; DO SLEEP(120)";
    let command = format!("{command} -yes -counters shop.t.n -batch 30");
    let value = |sql| tidb.client().sql(sql).unwrap().trim().to_owned();
    let holder =
        || value("SELECT id FROM information_schema.processlist WHERE info LIKE 'DO SLEEP%'");
    let client = tidb.client();
    let is_blocked = || value("SHOW STATUS LIKE 'Innodb_row_lock_current_waits'").ends_with('1');
    // The plan may ask about the updates of the application, and keeps them without an answer.
    let (_, verdict) = std::thread::scope(|scope| {
        scope.spawn(|| client.sql(hold_row));
        ensure!(wait_until(PATIENCE, || !holder().is_empty()), "the row is not locked");
        let rescue = scope.spawn(|| shell.try_run(&command));
        ensure!(wait_until(PATIENCE, is_blocked), "the rescue does not write");
        // The rescue's second batch will want to lower this row by 100, too.
        tidb.sql("UPDATE shop.t SET n = n - 100 WHERE id = 60")?;
        client.sql(&format!("KILL {}", holder()))?;
        rescue.join().unwrap()
    })?;
    let spent = (spent_before + 100).to_string();
    assert_eq!(value("SELECT SUM(500 - n) FROM shop.t"), spent, "{verdict}");
    Ok(())
}
