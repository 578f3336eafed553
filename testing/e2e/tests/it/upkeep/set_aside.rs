//! One broken table stops no other, and nothing calls the replica equal meanwhile.

use anyhow::{Result, ensure};
use binlog_e2e::{StandIn, program};
use binlog_testkit::{Launch, Mariadb, Replica, SqlClient, free_port, wait_until};

use super::{PATIENCE, expect_all, has_exception};

const TABLES: &str = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY);
    CREATE TABLE d.log (n INT); INSERT INTO d.t VALUES (0)";

fn wait_for_answer(server: &SqlClient, sql: &str, answer: &str) -> Result<()> {
    ensure!(wait_until(PATIENCE, || server.sql(sql).is_ok_and(|rows| rows == answer)), "{sql}");
    Ok(())
}

/// Starts the replica's drainer without a source, and expects exit code 1. Returns its log.
fn fail_to_recover(replica: &Replica) -> Result<String> {
    let path = |name: &str| replica.file().with_file_name(name);
    let pd_url = format!("http://127.0.0.1:{}", free_port());
    let drainer = Launch::with_pd(program("drainer"), &pd_url, path("data"));
    let mut drainer = drainer.path("-config", &path("drainer.toml")).start(&[])?;
    drainer.wait_for_output("the downstream may be inconsistent", PATIENCE)?;
    ensure!(drainer.wait(PATIENCE)?.code() == Some(1));
    Ok(drainer.output())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_refused_table_stays_aside_until_it_is_copied() -> Result<()> {
    let source = StandIn::start()?;
    let server = Mariadb::start()?;
    source.sql(TABLES)?;
    let mut replica = source.replica(Some(*server))?;
    let relay_dir = replica.file().with_file_name("relay");
    replica.syncer += &format!("relay.log-dir = '{}'", relay_dir.display());
    replica.start(&["-copy"])?;
    replica.wait_for_repairs(source.now())?;
    server.sql("DROP TABLE d.t")?;
    source.sql("BEGIN; INSERT INTO d.t VALUES (1); INSERT INTO d.log VALUES (1); COMMIT")?;
    replica.wait_for("With -source and -repair")?;
    replica.wait_for("drainer has stopped")?;

    replica.start(&["-repair", "-repair-max-size=1B", "-synced-check-time=0"])?;
    source
        .sql("RENAME TABLE d.t TO d.u; INSERT INTO d.u VALUES (2); INSERT INTO d.log VALUES (2)")?;
    replica
        .wait_for_status(|status| status["LastTS"].as_u64() >= Some(source.last_commit().raw()))?;
    assert_eq!(server.sql("SELECT * FROM d.log")?, "1\n2\n");
    replica.ctl("trust -table d.u", 1)?;
    replica.wait_for_status(|status| has_exception(status, "set-aside"))?;
    let status = replica.http("GET", "/status")?.replace(' ', "");
    expect_all(&status, &["set-aside", r#""Synced":false"#])?;
    replica.ctl("pause-drainer", 0)?;
    replica.wait_for("drainer has stopped")?;
    expect_all(&fail_to_recover(&replica)?, &["set aside, and are missing changes: d.u."])?;
    expect_all(&server.sql("SELECT * FROM tidb_binlog.checkpoint")?, &[r#""consistent":false"#])?;

    source.sql("INSERT INTO d.u VALUES (3); INSERT INTO d.log VALUES (3)")?;
    replica.start(&["-repairs-per-day=0"])?;
    wait_for_answer(&server, "SELECT * FROM d.log", "1\n2\n3\n")?;
    // The last run may have left the order of an automatic copy.
    replica.wait_for_status(|status| !status.to_string().contains(r#""awaits_copy":true"#))?;
    replica.ctl("copy-table -table d.u", 0)?;
    source.sql("INSERT INTO d.u VALUES (4)")?;
    replica.wait_for_repairs(source.last_commit())?;
    assert_eq!(server.sql("SELECT * FROM d.u")?, "0\n1\n2\n3\n4\n");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_table_that_is_set_aside_can_leave_the_filter_and_come_back() -> Result<()> {
    let source = StandIn::start()?;
    let server = Mariadb::start()?;
    source.sql(TABLES)?;
    let mut replica = source.replica(Some(*server))?;
    replica.start(&["-copy", "-repair", "-repair-max-size=1B"])?;
    server.sql("DROP TABLE d.t")?;
    source.sql("INSERT INTO d.t VALUES (1)")?;
    replica.wait_for("-table d.t` tries again")?;

    let all_tables = replica.syncer.clone();
    replica.syncer += "ignore-table = [{ db-name = 'd', tbl-name = 't' }]";
    replica.start(&["-repair"])?;
    let is_saved = "SELECT doubts LIKE '%left-behind%' FROM tidb_binlog.checkpoint_doubts";
    wait_for_answer(&server, is_saved, "1\n")?;

    replica.syncer = all_tables;
    replica.start(&["-repair"])?;
    source.sql("INSERT INTO d.t VALUES (2)")?;
    replica.wait_for_repairs(source.last_commit())?;
    assert_eq!(server.sql("SELECT * FROM d.t")?, "0\n1\n2\n");
    Ok(())
}
