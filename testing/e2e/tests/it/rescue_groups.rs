//! A user finds one click of an application, and takes all of it back.

mod advice;
mod proposals;
mod users;

use anyhow::{Context as _, Result};
use binlog_e2e::{Shell, StandIn, printed_command, program};
use binlog_testkit::console::{Browser, Console};
use binlog_types::Ts;
use serde_json::Value;

const SITE: &str = "
    CREATE DATABASE tidb_binlog_reparo; CREATE DATABASE site;
    CREATE TABLE site.users (id INT PRIMARY KEY, mail VARCHAR(40), passwd VARCHAR(20));
    CREATE TABLE site.posts (id INT PRIMARY KEY, user_id INT, title VARCHAR(40));
    CREATE TABLE site.totals (id INT PRIMARY KEY, users INT);
    INSERT INTO site.users SELECT seq, CONCAT(IF(seq = 7, 'Älice', seq), '@example.com'), 's3cret'
        FROM site.seq_1_to_30;
    INSERT INTO site.posts SELECT seq, seq % 30 + 1, '<img src=x>' FROM site.seq_1_to_120;
    INSERT INTO site.totals VALUES (1, 30)";
const CLICK: &str = "
    UPDATE site.users SET passwd = '' WHERE id = 7;
    DELETE FROM site.posts WHERE id = 6; DELETE FROM site.posts WHERE id = 36;
    UPDATE site.totals SET users = 29;
    DELETE FROM site.posts WHERE id = 66; DELETE FROM site.posts WHERE id = 96;
    DELETE FROM site.users WHERE id = 7";
/// The users with a password, the posts, and the total.
const WHOLE: &str = "30 120 30";

struct Site {
    tidb: StandIn,
    shell: Shell,
    before_click: Ts,
}

impl Site {
    fn after_the_click() -> Result<Self> {
        let tidb = StandIn::start()?;
        tidb.sql(SITE)?;
        let before_click = tidb.now();
        tidb.sql(CLICK)?;
        Ok(Site { tidb, shell: Shell::new()?, before_click })
    }

    fn source(&self) -> String {
        format!("-from={}", self.tidb.pd_url().replace("http://", "pd://"))
    }

    fn rescue(&self, flags: &str) -> String {
        format!("reparo rescue {} -live {} {flags}", self.source(), self.tidb.url())
    }

    fn run(&self, command: &str, code: i32) -> Result<String> {
        let output = self.shell.run(command, code)?;
        self.tidb.commit_outside_tables_and_writes()?;
        Ok(output)
    }

    fn json(&self, command: &str, code: i32) -> Result<Value> {
        self.shell.run(&format!("{command} -format json > out"), code)?;
        Ok(serde_json::from_slice(&std::fs::read(self.shell.path("out"))?)?)
    }

    /// The command for the newest change with her address.
    fn found(&self) -> Result<String> {
        let list = self.shell.run(&self.rescue("-find älice@EXAMPLE.com"), 0)?;
        assert!(!list.contains("s3cret") && list.contains("3 changes with this text"), "{list}");
        Ok(list.lines().find(|line| line.contains(" -incident ")).context(list.clone())?.to_owned())
    }

    fn state(&self) -> Result<String> {
        let sql =
            "USE site; SELECT COUNT(*) FROM users WHERE passwd > ''; SELECT COUNT(*) FROM posts;
                   SELECT users FROM totals";
        Ok(self.tidb.client().sql(sql)?.trim().replace('\n', " "))
    }
}

/// The ids of the groups whose summary has this text.
fn ids(plan: &Value, text: &str) -> String {
    let groups = plan["groups"].as_array().unwrap().iter();
    let some = groups.filter(|group| group["summary"].as_str().unwrap().contains(text));
    Vec::from_iter(some.map(|group| group["id"].as_str().unwrap())).join(",")
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_name_leads_to_the_whole_click_and_an_open_question_is_no_success() -> Result<()> {
    let site = Site::after_the_click()?;
    let command = site.found()?;
    assert!(site.run(&site.rescue("-find älice -yes"), 1)?.contains("need -incident"));
    assert!(site.run(&format!("{command} -also 12345678 -yes"), 1)?.contains("no group 12345678"));
    assert_eq!(site.state()?, "29 116 29");

    let verdict = site.run(&format!("{command} -yes"), 1)?;
    assert!(verdict.contains("are open") && !verdict.contains("s3cret"), "{verdict}");
    assert!(site.state()?.starts_with("29 ") && site.state()?.ends_with(" 29"), "{verdict}");
    let proposed = format!("{} -yes", printed_command(&verdict, "reparo rescue", "-also")?);
    site.run(&proposed, 1)?;
    assert_eq!(site.state()?, "30 120 29", "only its time links the total to the click");
    let total = ids(&site.json(&command, 1)?, "updated in site.totals");
    site.run(&format!("{proposed} -also {total}"), 0)?;
    assert_eq!(site.state()?, WHOLE);
    let again = site.run(&format!("{command} -yes"), 0)?;
    assert!(again.contains("is undone: 0 rows"), "{again}");
    let list = site.json(&site.rescue("-find älice"), 0)?;
    assert_eq!([0, 1, 2].map(|at| &list["incidents"][at]["undone"]), ["yes", "yes", "no"]);

    let plan = site.json(&command, 1)?;
    let without_total = format!(
        "{command} -also {} -also {} -except {} -yes",
        ids(&plan, "passwd"),
        ids(&plan, "deleted"),
        ids(&plan, "updated in site.totals")
    );
    assert!(site.run(&without_total, 1)?.contains("Run its -revert first"));
    site.run(&format!("{} -yes", printed_command(&again, "reparo rescue", "-revert")?), 0)?;
    assert_eq!(site.state()?, "29 116 29");
    site.run(&without_total, 0)?;
    site.run(&format!("{command} -yes"), 0)?;
    assert_eq!(site.state()?, "30 120 29");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_released_id_takes_back_no_more_until_the_user_answers_on_a_terminal() -> Result<()> {
    let site = Site::after_the_click()?;
    let command =
        site.rescue(&format!("-table site.users -incident {}x1", site.tidb.last_commit()));
    site.run(&format!("{command} -yes"), 1)?;
    assert_eq!(site.state()?, "29 116 29");
    let dialogue = site.run(
        &format!("printf 'n\\ny\\ny\\ny\\ny\\ny\\ny\\n' | script -qec '{command}' /dev/null"),
        0,
    )?;
    assert!(dialogue.contains("refers to users.id\r\nRevert it? [Y/n]"), "{dialogue}");
    assert!(dialogue.contains("whether it is unusual\r\nRevert it? [y/n]"), "{dialogue}");
    assert_eq!(site.state()?, WHOLE);
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_list_accounts_for_every_transaction_and_a_search_skips_masked_columns() -> Result<()> {
    let site = Site::after_the_click()?;
    let look = |flags: &str| {
        let shown = site
            .shell
            .run(&format!("reparo look {} -start {} {flags}", site.source(), site.before_click), 0);
        shown.unwrap().matches("  start_ts ").count()
    };
    assert_eq!(
        ["-find ÄLICE", "-find älice -mask '*.*.mail'", "-find 96", "-find .*x"].map(look),
        [2, 0, 1, 0]
    );

    site.tidb.sql("INSERT INTO site.totals SELECT seq, 0 FROM site.seq_1001_to_2000")?;
    let command = site.rescue(&format!("-start {}", site.before_click));
    let list = site.json(&format!("{command} -groups 2"), 0)?;
    assert_eq!(
        (list["groups"].as_array().unwrap().len(), &list["unlisted_transactions"]),
        (2, &6.into())
    );
    let all = site.shell.run(
        printed_command(
            &site.shell.run(&format!("{command} -groups 2"), 0)?,
            "reparo rescue",
            "-groups",
        )?,
        0,
    )?;
    assert_eq!(all.matches("its plan: ").count(), 8, "{all}");
    let import =
        printed_command(&all, "reparo rescue", &format!("-incident {}", site.tidb.last_commit()))?;
    let plan = site.run(&format!("{import} -except others -yes"), 0)?;
    site.run(printed_command(&plan, "reparo rescue", "-yes")?, 0)?;
    assert_eq!(site.state()?, "29 116 29");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_check_boxes_of_the_console_make_the_command() -> Result<()> {
    let site = Site::after_the_click()?;
    let console =
        Console::start(&program("tools"), &[&site.source(), &format!("-live={}", site.tidb.url())]);
    let folder = tempfile::tempdir()?;
    let browser = Browser::start(folder.path());
    browser.open(&console.url(&console.entrance));
    browser.follow("//nav/a[.='Rescue']");
    browser.script("document.querySelector('[name=find]').value = 'älice@example.com'");
    browser.follow("//button[.='Find']");
    browser.choose("Show the plan");
    browser.sees("posts.user_id refers to users.id");
    browser.sees("<img src=x>");
    assert!(!browser.text("main").contains("s3cret"));
    assert!(!browser.text("#plan").contains("site.totals"), "it is undecided");
    let page = browser.text("main");
    let position = |text| page.find(text).expect(text);
    assert!(position("Total: ") < position("1 row deleted from site.users\nDELETE"), "{page}");

    let total = "//tr[contains(., 'updated in site.totals')]//input";
    let top = || browser.script("return document.querySelector('#groups').offsetTop");
    let top_before = top();
    browser.click(total);
    assert_eq!(top(), top_before, "the checkboxes have moved");
    browser.choose("Show the plan for this choice");
    assert!(browser.text("#plan").contains("site.totals"));
    browser.click(total);
    let command = browser.command("-except");
    browser.choose("Show the plan for this choice");
    assert!(!browser.text("#plan").contains("site.totals"));
    site.run(&format!("{command} -yes"), 0)?;
    assert_eq!(site.state()?, "30 120 29");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn two_clicks_in_one_command_each_bring_their_children_back() -> Result<()> {
    let site = Site::after_the_click()?;
    let first = site.tidb.last_commit();
    std::thread::sleep(std::time::Duration::from_secs(1));
    site.tidb
        .sql("DELETE FROM site.posts WHERE user_id = 8; DELETE FROM site.users WHERE id = 8")?;
    let list = site.json(&site.rescue("-find @example"), 0)?;
    let ids = [0, 1].map(|at| list["incidents"][at]["id"].as_str().unwrap());
    assert!(ids[1].starts_with(&first.to_string()), "{list}");
    let command = site.rescue(&format!("-find @example -incident {}", ids.join(",")));
    let total = self::ids(&site.json(&command, 1)?, "updated in site.totals");
    let plan = site.run(&format!("{command} -also {total}"), 1)?;
    site.run(printed_command(&plan, "reparo rescue", "-yes")?, 0)?;
    assert_eq!(site.state()?, WHOLE);
    Ok(())
}
