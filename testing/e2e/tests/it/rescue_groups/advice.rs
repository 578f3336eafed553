//! What a rescue advises also works.

use std::time::Duration;

use anyhow::{Result, ensure};
use binlog_e2e::{Shell, StandIn, printed_command};
use binlog_testkit::wait_until;
use binlog_types::Ts;

const TABLE: &str = "
    CREATE DATABASE tidb_binlog_reparo; CREATE DATABASE d;
    CREATE TABLE d.t (id INT PRIMARY KEY, `a, b` INT);
    INSERT INTO d.t SELECT seq, 5 FROM d.seq_1_to_100";

pub(super) fn source(tidb: &StandIn) -> String {
    format!("-from={}", tidb.pd_url().replace("http://", "pd://"))
}

/// Moves the cluster's clock forward.
pub(super) fn skip_time(tidb: &StandIn, millis: u64) {
    let later = Ts::compose(tidb.now().physical() + millis, 0);
    tidb.cluster().set_tso_floor(later);
}

/// Reparo refuses a range that ends long after the pump's watermark, as it does after [`skip_time`].
pub(super) fn wait_for_the_pump(tidb: &StandIn, shell: &Shell) -> Result<()> {
    let now = tidb.now();
    let look = format!("reparo look {} -start {now} -stop {now}", source(tidb));
    ensure!(wait_until(Duration::from_secs(60), || shell.run(&look, 0).is_ok()), "{look} fails");
    Ok(())
}

fn newest_incident(tidb: &StandIn, shell: &Shell) -> Result<String> {
    let list = shell.run(&format!("reparo rescue {} -live {}", source(tidb), tidb.url()), 0)?;
    Ok(format!("{} -except others", printed_command(&list, "reparo rescue", "-incident")?))
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_answer_may_name_a_column_with_a_comma() -> Result<()> {
    let (tidb, shell) = (StandIn::start()?, Shell::new()?);
    tidb.sql(TABLE)?;
    tidb.sql("UPDATE d.t SET `a, b` = 105")?;
    let command = newest_incident(&tidb, &shell)?;
    tidb.sql("UPDATE d.t SET `a, b` = 106 WHERE id = 1")?;
    let plan = shell.run(&format!("{command} -dry-run"), 0)?;
    shell.run(&format!("{} -yes", printed_command(&plan, "reparo rescue", "-counters")?), 0)?;
    assert_eq!(tidb.client().sql("SELECT SUM(`a, b`) FROM d.t")?.trim(), "501");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn without_a_pump_nothing_advises_a_refused_flag() -> Result<()> {
    let (tidb, shell) = (StandIn::with_pumps(&binlog_e2e::program("pump"), 2)?, Shell::new()?);
    tidb.sql("CREATE DATABASE earlier")?;
    tidb.stop_pump(1)?;
    tidb.sql(TABLE)?;
    tidb.sql("DELETE FROM d.t")?;
    let undo = format!("reparo undo -txn {} -into {}", tidb.last_commit(), tidb.url());
    let rescue = newest_incident(&tidb, &shell)? + " -dry-run";
    for command in [rescue, format!("{undo} -with-ddl {}", source(&tidb))] {
        let error = shell.run(&command, 1)?;
        assert!(error.contains("-from-pump=") && !error.contains("-allow-gaps"), "{error}");
    }
    shell.run(&format!("{undo} -from-pump=127.0.0.1:{}", tidb.pump_port(0)), 0)?;
    assert_eq!(tidb.client().sql("SELECT COUNT(*) FROM d.t")?.trim(), "100");
    Ok(())
}
