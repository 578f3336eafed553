//! A user finds the accident of the playground in a browser, and takes it back.
//!
//! With `UPDATE_PICTURES=1` in the environment, the test also writes the pictures in `docs/images`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use binlog_testkit::console::{Browser, LIMIT, address};
use binlog_testkit::{Mariadb, SqlServer, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::start_console;
use crate::{succeed, text, tools};

const HOSTILE: &str = "<img src=x>\"'*,.";

fn writes_pictures() -> bool {
    std::env::var_os("UPDATE_PICTURES").is_some()
}

/// What `tools playground -keep` leaves running. Dropping it kills the processes.
struct Playground {
    dir: PathBuf,
    /// The pumps, the drainer and the console.
    pids: Vec<Pid>,
    /// The address of the console, without a path.
    url: String,
    /// The path with the token.
    entrance: String,
}

impl Playground {
    fn start(parent: &Path) -> Self {
        // The commands on the pages must quote this name.
        let (name, seconds) = if writes_pictures() { ("play", "20") } else { ("it's $play", "1") };
        let dir = parent.join(name);
        let told = text(
            &succeed(tools().args(["playground", "-keep", "-seconds", seconds, "-dir"]).arg(&dir))
                .stdout,
        );
        let pids =
            told.split("To stop them: kill ").nth(1).unwrap().lines().next().unwrap().split(' ');
        let pids = pids.map(|pid| Pid::from_raw(pid.parse().unwrap()).unwrap()).collect();
        let (port, entrance) = address(&told).unwrap();
        Playground { dir, pids, url: format!("http://127.0.0.1:{port}"), entrance }
    }

    fn run(&self, args: &[&str]) -> String {
        text(&succeed(tools().args(args).current_dir(&self.dir).env("Reparo_L", "warn")).stdout)
    }

    fn save_picture(&self, browser: &Browser, name: &str, scheme: &str) {
        if writes_pictures() {
            let dir = json!(format!("{}/", self.dir.parent().unwrap().display()));
            browser.script(&format!(
                "for (const e of document.querySelectorAll('.subject, code span')) e.textContent = \
                 e.textContent.replace({dir}, '/')"
            ));
            let images = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/images");
            fs::write(images.join(format!("console-{name}.png")), browser.picture(scheme)).unwrap();
        }
    }
}

impl Drop for Playground {
    fn drop(&mut self) {
        for pid in &self.pids {
            let _ = kill_process(*pid, Signal::KILL);
        }
    }
}

/// Runs a command of a page in a shell, in `dir`.
fn paste(command: &str, dir: &Path) -> Output {
    let script = format!("reparo() {{ \"$0\" reparo \"$@\"; }}; {command}");
    succeed(
        Command::new("bash").args(["-c", &script, env!("CARGO_BIN_EXE_tools")]).current_dir(dir),
    )
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_user_finds_the_accident_and_takes_it_back() {
    let dir = tempfile::tempdir().unwrap();
    let playground = Playground::start(dir.path());
    let browser = Browser::start(dir.path());
    browser.open(&format!("{}{}", playground.url, playground.entrance));
    // The pages end at the slowest pump.
    assert!(
        wait_until(LIMIT, || {
            browser.open(&playground.url);
            browser.text(".findings li").starts_with("2 000 deletes in branch.accounts at ")
        }),
        "{}",
        browser.text("main")
    );

    take_the_accident_back(&playground, &browser, dir.path());
    explore(&playground, &browser);
    choose_transactions_with_conflicts(&playground, &browser, dir.path());
    masks_hide_values_and_sql(&playground);
    hostile_names_are_text(&playground, &browser);
    a_dead_pump_is_a_gap(&playground, &browser);
}

fn take_the_accident_back(playground: &Playground, browser: &Browser, downloads: &Path) {
    browser.sees("DROP DATABASE `bank`");
    playground.save_picture(browser, "when", "light");
    browser.choose("Show the rows");
    browser.sees("Rows 1 to 100 of 2 000");
    let heading = browser.text(".bar");
    let commit_ts = heading.split("commit_ts ").nth(1).unwrap().split(' ').next().unwrap();
    browser.choose("History");
    browser.sees("Last change: delete");
    assert!(
        browser.text(".rows tr:last-child").contains("1000.00"),
        "the oldest version opened the account"
    );
    playground.save_picture(browser, "row", "dark");
    browser.choose("Undo its transaction");
    browser.sees("You can undo all of it: 2 000 rows.");
    let file = browser.text("#download").replace("Download ", "");
    let [write, apply] = ["first", "last"]
        .map(|place| browser.text(&format!("#commands .command:{place}-of-type code")));
    playground.save_picture(browser, "undo", "light");
    browser.click("//a[@id='download']");
    let has_arrived = || fs::metadata(downloads.join(&file)).is_ok_and(|file| file.len() > 0);
    assert!(wait_until(LIMIT, has_arrived), "{file} was not downloaded");
    let script = fs::read_to_string(downloads.join(&file)).unwrap();

    // The server has the database after the accident, and beside it the one before.
    let server = Mariadb::start().unwrap();
    let into = format!("mysql://root@127.0.0.1:{}", server.port());
    let restore =
        ["reparo", "restore", "-from", "cluster", "-table", "branch.accounts", "-into", &into];
    playground.run(&[&restore[..], &["-before", "latest"]].concat());
    playground.run(&[&restore[..], &["-before", commit_ts, "-rename", "branch:expected"]].concat());
    let accounts = |server: &SqlServer, database: &str| {
        server.sql(&format!("SELECT * FROM {database}.accounts ORDER BY id")).unwrap()
    };
    let expected = accounts(&server, "expected");
    assert_eq!((accounts(&server, "branch").lines().count(), expected.lines().count()), (0, 2000));
    server.sql(&script).unwrap();
    assert!(
        accounts(&server, "branch") == expected,
        "the script restores other rows: {script:.2000}"
    );

    let elsewhere = tempfile::tempdir().unwrap();
    paste(&write, elsewhere.path());
    let statements =
        |script: &str| script.lines().filter(|line| !line.starts_with("--")).collect::<String>();
    assert!(
        statements(&fs::read_to_string(elsewhere.path().join(&file)).unwrap())
            == statements(&script)
    );
    server.sql("DELETE FROM branch.accounts").unwrap();
    paste(&apply.replace("mysql://USER@HOST:PORT", &into), elsewhere.path());
    assert!(accounts(&server, "branch") == expected, "the command restores other rows");
}

fn explore(playground: &Playground, browser: &Browser) {
    browser.open(&playground.url);
    let script = "const map = document.querySelector('.map').dataset; return map.end - map.start";
    let length = || browser.script(script).as_u64().unwrap();
    let all = length();
    browser.press("+");
    assert!(length() < all);
    browser.press("0");
    let accident = "//a[contains(@title, 'branch.accounts') and contains(@title, '000 deleted')]";
    browser.drag(accident, 8);
    assert!(length() < all);
    browser.follow(accident);
    browser.sees("2 000");

    browser.open(&playground.url);
    browser.choose("Recover it");
    browser.sees("This needs the undo of a DDL.");
    browser.sees("-full-backup DIR from before the DDL.");
    let restored = paste(&browser.command("reparo restore"), &playground.dir);
    assert!(text(&restored.stderr).contains("restored all changes"), "{restored:?}");
    browser.open(&format!("{}/row?table=bank.accounts&key=1", playground.url));
    browser.sees("may have deleted this row.");
    browser.open(&format!("{}/undo?table=branch.accounts", playground.url));
    browser.sees("Say from when.");
    assert_eq!(browser.script("return document.querySelector('#download')"), json!(null));
    browser.follow("//nav/a[.='Recovery window']");
    browser.sees("A restore up to the present is possible.");
}

/// The accident has deleted the accounts that earlier transactions opened.
fn choose_transactions_with_conflicts(playground: &Playground, browser: &Browser, dir: &Path) {
    browser.open(&format!(
        "{}/transactions?table=branch.accounts&where=id+IN+(1,101,201)",
        playground.url
    ));
    for box_number in [1, 3] {
        browser.click(&format!("(//input[@type='checkbox'])[{box_number}]"));
    }
    browser.choose("Undo the selected transactions");
    browser.sees("Selected: 200 changes");
    browser.sees("Already as before: 200 rows.");

    browser.open(&format!(
        "{}/transactions?table=branch.accounts&where=old.balance+>+new.balance",
        playground.url
    ));
    browser.choose("Undo");
    browser.sees("The undo leaves rows as they are if they changed again later.");
    browser.sees("deleted by other transactions since");
    browser.choose("Undo them, too, and lose the later changes");
    browser.sees("Later changes of these rows are lost.");
    let command = browser.text("#commands code");
    assert!(text(&paste(&command, dir).stderr).contains("no conflicts"), "{command}");
    let apply = browser.text("#commands .command:last-of-type code");
    let file = browser.text("#download");
    assert!(
        apply.contains("-seen-tso"),
        "it must not overwrite changes that the page has not shown: {apply}"
    );
    browser.choose("Keep them.");
    browser.sees("The undo leaves rows as they are");
    assert!(!browser.text("main").contains(&file));

    // One wrong number must not pass in silence.
    let txn = command.split("-txn ").nth(1).unwrap().split(' ').next().unwrap();
    browser.open(&format!("{}/undo?txn={txn},9{}", playground.url, &txn[1..]));
    browser.sees("have no changes of the transaction 9");
}

fn masks_hide_values_and_sql(playground: &Playground) {
    let cluster = playground.dir.join("cluster");
    let console =
        start_console(&["-from", cluster.to_str().unwrap(), "-mask", "*.accounts.balance"]);
    let cookie = console.enter();
    let get = |path: &str| console.get(path, &["Host: localhost", &cookie]);
    let row = get("/row?table=branch.accounts&key=1").body;
    assert!(row.contains("Last change: delete") && !row.contains("1000.00"), "{row}");
    let shown = row.split("reparo").last().unwrap();
    assert!(shown.contains("-mask"), "the command must hide the values, too: {row}");
    let undo = get("/undo?table=branch.transfers&where=id+IS+NOT+NULL").body;
    assert!(undo.contains("writes no SQL") && !undo.contains("DELETE FROM"), "{undo}");
    assert_eq!(get("/undo.sql?table=branch.transfers").status, 403);
}

fn hostile_names_are_text(playground: &Playground, browser: &Browser) {
    playground.run(&["workload", "-cluster-dir", "cluster", "-db", HOSTILE, "-seconds", "0"]);
    let name = format!("{HOSTILE}.accounts");
    assert!(wait_until(LIMIT, || {
        browser.open(&playground.url);
        browser.text(".map").contains(&name)
    }));
    let check = || {
        browser.sees(&name);
        assert_eq!(browser.script("return document.images.length"), 0);
    };
    check();
    browser.follow("//a[contains(@class, 'cell') and starts-with(@title, '<img')]");
    for label in ["Show the rows", "History", "Undo only this row"] {
        check();
        browser.choose(label);
    }
    check();
    browser.sees("You can undo all of it: 1 row.");
}

fn a_dead_pump_is_a_gap(playground: &Playground, browser: &Browser) {
    kill_process(playground.pids[1], Signal::KILL).unwrap();
    for path in ["/", "/row?table=branch.accounts&key=1", "/transactions"] {
        browser.open(&format!("{}{path}", playground.url));
        browser.sees("Gap. Changes from");
    }
    browser.open(&format!("{}/window", playground.url));
    browser.sees("a restore up to the present is not possible");
    browser.sees("is not read");
    browser.open(&format!("{}/undo?table=branch.transfers&where=id+IS+NOT+NULL", playground.url));
    browser.sees("No answer.");
    browser.choose("Continue without the missing binlogs");
    browser.sees("Gap. Changes from");
}
