//! A user pastes each printed command, and reads only the exit code.

use anyhow::{Context as _, Result};
use binlog_e2e::{Shell, StandIn, printed_command, unwrapped};

use super::advice::source;

const TABLE: &str = "
    CREATE DATABASE tidb_binlog_reparo; CREATE DATABASE d;
    CREATE TABLE d.t (id INT PRIMARY KEY, v INT, w INT);
    INSERT INTO d.t SELECT seq, 0, seq FROM d.seq_1_to_1000";

struct Site {
    tidb: StandIn,
    shell: Shell,
    /// The command for the newest incident.
    command: String,
}

impl Site {
    fn after(accident: &str) -> Result<Self> {
        let (tidb, shell) = (StandIn::start()?, Shell::new()?);
        tidb.sql(TABLE)?;
        tidb.sql(accident)?;
        let list =
            shell.run(&format!("reparo rescue {} -live {}", source(&tidb), tidb.url()), 0)?;
        let command = printed_command(&list, "reparo rescue", "-incident")?.to_owned();
        Ok(Site { tidb, shell, command })
    }

    /// Also checks that only commands are wider than 100 columns.
    fn run(&self, command: &str, code: i32) -> Result<String> {
        let text = self.shell.run(&format!("{command} 2>&1"), code)?;
        self.tidb.commit_outside_tables_and_writes()?;
        for line in text.lines().filter(|line| line.chars().count() > 100) {
            let line = line.trim_start();
            assert!(line.starts_with("reparo ") || line.starts_with("SELECT "), "{text}");
        }
        Ok(unwrapped(&text))
    }

    fn rows(&self) -> Result<String> {
        Ok(self.tidb.client().sql("SELECT COUNT(*), SUM(v) FROM d.t")?.trim().replace('\t', " "))
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_printed_command_restores_every_batch_of_a_loop_as_the_plan_has_counted() -> Result<()> {
    let batch = |rows| format!("DELETE FROM d.t ORDER BY id LIMIT {rows}");
    let site = Site::after(&[100, 3, 100, 3].map(batch).join("; DO SLEEP(0.3);"))?;
    let plan = site.run(&site.command, 1)?;
    assert!(plan.contains("Total: 206 rows in 1 table."), "{plan}");
    let verdict = site.run(printed_command(&plan, "reparo rescue", "-yes")?, 0)?;
    assert!(
        verdict.ends_with("206 rows came back in this run, partly by inference.\n"),
        "{verdict}"
    );
    assert_eq!(site.rows()?, "1000 0");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_unrelated_write_stays_until_the_user_answers_and_is_saved_if_reverted() -> Result<()> {
    let site = Site::after("DELETE FROM d.t WHERE id > 100; UPDATE d.t SET v = 7 WHERE id = 9")?;
    let plan = site.run(&site.command, 1)?;
    assert!(
        plan.contains("Total: 900 rows") && plan.contains("Undecided: 1 transaction."),
        "{plan}"
    );
    let command = printed_command(&plan, "reparo rescue", "-yes")?;
    let verdict = site.run(command, 1)?;
    assert!(!verdict.contains("-dismiss"), "{verdict}");
    assert_eq!(site.rows()?, "1000 7");

    let group = plan.lines().find_map(|line| line.split_once("  ?  ")).context(plan.clone())?.0;
    let verdict = site.run(&format!("{command} -also {}", group.trim()), 0)?;
    assert!(verdict.contains("1 selected by you, 1 inferred"), "{verdict}");
    assert_eq!(site.rows()?, "1000 0");
    let sql = "SELECT statement FROM tidb_binlog_reparo.undo_rows_1 WHERE state = 'replaced'";
    let saved = site.tidb.client().sql(sql)?.replace("\\n", " ");
    site.tidb.client().sql(&format!("DELETE FROM d.t WHERE id = 9; {saved}"))?;
    assert_eq!(site.tidb.client().sql("SELECT * FROM d.t WHERE id = 9")?, "9\t7\t9\n");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_dismissal_closes_the_incident() -> Result<()> {
    let site = Site::after("UPDATE d.t SET v = 1")?;
    let command = format!("{} -except others -yes", site.command);
    site.tidb.sql("UPDATE d.t SET v = 5 WHERE id = 1")?;
    let verdict = site.run(&command, 1)?;
    let dismiss = format!("{} -yes", printed_command(&verdict, "reparo rescue", "-dismiss")?);
    assert!(site.run(&format!("{command} -dismiss 0"), 1)?.contains("nothing is dismissed"));
    for command in [&dismiss, &command] {
        let verdict = site.run(command, 0)?;
        assert!(
            verdict.contains("DISMISSED: 1 rows") && !verdict.contains("is undone"),
            "{verdict}"
        );
    }
    let list = format!("reparo rescue {} -live {}", source(&site.tidb), site.tidb.url());
    assert!(site.shell.run(&list, 0)?.contains("No open incident"));
    assert_eq!(site.rows()?, "1000 5");
    Ok(())
}
