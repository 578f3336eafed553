//! A user pastes each printed command, and reads only the exit code.

use anyhow::{Context as _, Result};
use binlog_e2e::{Shell, StandIn, printed_command, unwrapped};

use super::advice::{skip_time, source, wait_for_the_pump};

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
    assert_eq!(
        site.tidb
            .client()
            .sql(&sql.replace("statement", "state, table_name, copies, statement"))?,
        include_str!("../../../../../testdata/formats/undo-rows-1-replaced.tsv")
    );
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
    assert!(!site.run(&command, 1)?.contains("-dismiss"), "the answers come first");
    let verdict = site.run(&format!("{command} -v"), 1)?;
    let dismiss = format!("{} -yes", printed_command(&verdict, "reparo rescue", "-dismiss")?);
    assert!(site.run(&format!("{command} -dismiss 0"), 1)?.contains("nothing is dismissed"));
    for command in [&dismiss, &command] {
        let verdict = site.run(command, 0)?;
        assert!(
            verdict.contains("DISMISSED: skipped 1 row ") && !verdict.contains("is undone"),
            "{verdict}"
        );
    }
    let list = format!("reparo rescue {} -live {}", source(&site.tidb), site.tidb.url());
    let text = site.shell.run(&list, 0)?;
    assert!(text.contains("No open incident") && !text.contains("(undone)"), "{text}");
    assert!(text.contains("on d.t (closed, with dismissed findings)"), "{text}");
    let plan = site.run(&format!("{} -dry-run", site.command), 0)?;
    assert!(plan.contains("(closed, with dismissed findings)"), "{plan}");
    assert!(site.shell.run(&format!("{list} -format json"), 0)?.contains(r#""dismissed":true"#));
    assert_eq!(site.rows()?, "1000 5");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_transaction_of_a_reverted_group_can_be_kept_by_its_commit_ts() -> Result<()> {
    let batch = |first| format!("UPDATE d.t SET v = 1 WHERE id BETWEEN {first} AND {first} + 99");
    let site = Site::after(&[1, 101, 201].map(batch).join(";"))?;
    let last = site.tidb.last_commit();
    let command = format!("{} -yes", site.command);
    assert!(site.run(&format!("{command} -except {}", last.next()), 1)?.contains("that commit_ts"));
    site.run(&command, 0)?;
    assert_eq!(site.rows()?, "1000 0");
    for command in [format!("{command} -except {last}"), command] {
        site.run(&command, 0)?;
        assert_eq!(site.rows()?, "1000 100");
    }
    let list = format!("reparo rescue {} -live {}", source(&site.tidb), site.tidb.url());
    assert!(site.shell.run(&list, 0)?.contains("No open incident"));
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_search_counts_the_visitor_in_its_group_and_says_how_to_keep_it() -> Result<()> {
    let set = |id: u32| format!("UPDATE d.t SET v = v + 47110 WHERE id = {id}");
    let site = Site::after(&format!("DELETE FROM d.t WHERE id > 500; {}", set(400)))?;
    skip_time(&site.tidb, 60_000);
    wait_for_the_pump(&site.tidb, &site.shell)?;
    site.tidb.sql(&Vec::from_iter((1..=12).chain([5]).map(set)).join(";"))?;
    let list = format!("reparo rescue {} -live {} -find 4711", source(&site.tidb), site.tidb.url());
    let list = site.shell.run(&list, 0)?;
    let verdict =
        site.run(&format!("{} -yes", printed_command(&list, "reparo rescue", "x13-")?), 1)?;
    assert!(verdict.contains("perhaps 1 transaction of the application"), "{verdict}");
    let shown = site.shell.run(printed_command(&verdict, "reparo look", "-stop")?, 0)?;
    assert_eq!(shown.matches("  start_ts ").count(), 12, "{shown}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn rows_that_may_be_wrong_at_their_targets_are_named_until_they_are_repaired() -> Result<()> {
    let site = Site::after("UPDATE d.t SET w = 0 WHERE id <= 100")?;
    site.tidb.sql("UPDATE d.t SET v = w; UPDATE d.t SET w = w + 1 WHERE id = 1")?;
    let command = format!("{} -except others -yes", site.command);
    let verdict = site.run(&command, 1)?;
    for finding in ["100 rows may have a wrong d.t.v", "1 row may have the old d.t.w again"] {
        assert!(verdict.contains(finding), "{verdict}");
    }
    let saved = "SELECT COUNT(*) FROM tidb_binlog_reparo.rescue_rows_1 WHERE state = 'suspect'";
    assert_eq!(site.tidb.client().sql(saved)?, "100\n");
    let columns = "state, table_name, copies, before_accident, after_accident, at_rescue";
    let one = saved.replace("COUNT(*)", columns) + " AND at_rescue LIKE '`id` = 2,%'";
    assert_eq!(
        site.tidb.client().sql(&one)?,
        include_str!("../../../../../testdata/formats/rescue-1-suspect.tsv")
    );
    site.tidb.sql("UPDATE d.t SET v = w")?;
    site.run(&format!("{} -yes", printed_command(&verdict, "reparo rescue", "-keep-newer")?), 0)?;
    assert_eq!(site.rows()?, "1000 500500");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_changes_that_a_restore_replays_are_no_incidents() -> Result<()> {
    let site = Site::after("DO SLEEP(4); DELETE FROM d.t")?;
    let (from, url) = (source(&site.tidb), site.tidb.url());
    let began = site.tidb.now().physical() / 1000 - 1;
    site.tidb
        .sql("CREATE TABLE d.copy LIKE d.t; INSERT d.copy SELECT seq, 0, 0 FROM d.seq_1_to_500")?;
    site.tidb.sql("DELETE FROM d.copy")?;
    let list = format!("reparo rescue {from} -live {url}");
    assert!(site.shell.run(&list, 0)?.contains("2 open incidents"));

    // The stand-in does not log the writes of a real restore, so this adds only its entry.
    let entry = format!(
        "JSON_OBJECT('id', 'a', 'time', DATE_FORMAT(FROM_UNIXTIME({began}), '%Y-%m-%dT%T.000Z'), \
         'seconds', 600, 'user', '', 'host', '', 'command', 'reparo restore -rename a:d', 'after', NULL, \
         'through', NULL, 'rows', 1, 'result', 'done', 'detail', '')"
    );
    site.tidb
        .client()
        .sql(&format!("CREATE TABLE tidb_binlog_reparo.actions SELECT 'a' id, {entry} action"))?;
    let shown = site.shell.run(&list, 0)?;
    assert!(shown.contains("1 open incident ") && !shown.contains("d.copy"), "{shown}");
    assert!(site.shell.run(&format!("{list} -v"), 0)?.contains("d.copy"));
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn rows_that_need_no_write_are_read_from_the_database() -> Result<()> {
    let site = Site::after("BEGIN; UPDATE d.t SET v = 1; INSERT d.t VALUES (1001, 1, 1); COMMIT")?;
    let command = format!("{} -except others -yes", site.command);
    for rows in [1001, 0] {
        assert!(site.run(&command, 0)?.contains(&format!("is undone: {rows} rows")));
    }
    let unlogged = "UPDATE d.t SET v = 1 WHERE id IN (201, 1000); INSERT d.t VALUES (1001, 1, 1)";
    site.tidb.client().sql(unlogged)?;
    site.tidb.commit_without_a_binlog("d", "t")?;
    let verdict = site.run(&command, 1)?;
    assert!(verdict.contains("in 3 rows of the incident, such as (id = 201)"), "{verdict}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_answer_can_be_changed_only_after_a_revert() -> Result<()> {
    let site = Site::after("UPDATE d.t SET v = v + 10")?;
    site.tidb.sql("UPDATE d.t SET v = v + 1 WHERE id = 1")?;
    let command = format!("{} -except others -yes", site.command);
    site.run(&format!("{command} -keep-newer d.t.v"), 0)?;
    let verdict = site.run(&format!("{command} -counters d.t.v"), 0)?;
    assert!(verdict.contains("To change it, -revert first"), "{verdict}");
    assert_eq!(site.rows()?, "1000 11");
    site.run(&format!("{} -yes", printed_command(&verdict, "reparo rescue", "-revert")?), 0)?;
    site.run(&format!("{command} -counters d.t.v"), 0)?;
    assert_eq!(site.rows()?, "1000 1");
    Ok(())
}
