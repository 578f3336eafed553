//! A shop after three rescues: a finished one, one that was taken back, and a killed one. Its pump
//! also has the saved copy of a dropped table.
//!
//! The files are the pump's directory, the databases, the commands that reparo has printed, and the
//! fields of its JSON. In the binlogs, all that one run of reparo has written is one transaction.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::{Shell, StandIn, printed_command, program};
use binlog_testkit::{Process, http, wait_until};
use serde_json::Value;

use super::frozen::{Folder, PATIENCE};
use super::surface::{Facts, assert_kept, freeze_facts, json_fields};

/// Each table is named after what happens to its incident.
const TABLES: [&str; 4] = ["finished", "reversed", "killed", "dropped"];

struct Site {
    tidb: StandIn,
    shell: Shell,
    folder: Folder,
}

impl Site {
    fn start(folder: Folder) -> Result<Self> {
        let data = format!("-data-dir={}", folder.path("pump"));
        // The binlogs must not expire, however old this release becomes.
        let flags = [&*data, "-node-id=pump", "-save-dropped=10MiB", "-gc=36500"];
        Ok(Site { tidb: StandIn::with_pump_flags(1, &flags)?, shell: Shell::new()?, folder })
    }

    /// The words that stand for the addresses in a saved command.
    fn addresses(&self) -> [(&str, String); 2] {
        [("PD", self.tidb.pd_url().replace("http://", "")), ("TIDB", self.tidb.url())]
    }

    fn save_command(&self, name: &str, command: &str) -> Result<()> {
        let hide = |text: String, (word, address): (&str, String)| text.replace(&address, word);
        let command = self.addresses().into_iter().fold(command.to_owned(), hide);
        Ok(fs::write(self.folder.path(&format!("{name}.sh")), command)?)
    }

    /// The list begins now.
    fn save_list_command(&self) -> Result<()> {
        let start = self.tidb.now();
        self.save_command("list", &format!("reparo rescue -from pd://PD -live TIDB -start {start}"))
    }

    fn create_table(&self, table: &str) -> Result<()> {
        self.tidb.sql(&format!(
            "CREATE TABLE shop.{table} (id INT PRIMARY KEY, balance INT);
             INSERT INTO shop.{table} SELECT seq, seq FROM shop.seq_1_to_1000"
        ))?;
        Ok(())
    }

    fn command(&self, name: &str) -> Result<String> {
        let command = fs::read_to_string(self.folder.path(&format!("{name}.sh")))?;
        let fill_in = |text: String, (word, address): (&str, String)| text.replace(word, &address);
        Ok(self.addresses().into_iter().fold(command, fill_in))
    }

    /// Runs a saved command with more flags. Returns its standard output.
    fn run(&self, name: &str, flags: &str, code: i32) -> Result<String> {
        let result = self.shell.run(&format!("{} {flags} > out", self.command(name)?), code);
        let output = fs::read_to_string(self.shell.path("out"))?;
        result.context(output.clone())?;
        Ok(output)
    }

    /// Runs a mistake, and saves the command that reparo prints for it. The command keeps all other
    /// transactions.
    fn make_mistake(&self, name: &str, sql: &str) -> Result<()> {
        self.tidb.sql(sql)?;
        let incident = format!("-incident {}", self.tidb.last_commit());
        let list = self.run("list", "", 0)?;
        let printed = printed_command(&list, "reparo rescue", &incident)?;
        self.save_command(name, &format!("{printed} -except others"))
    }

    /// The number of rows, and by how much their balances differ from the first ones.
    fn balance(&self, table: &str) -> String {
        let sql = format!("SELECT COUNT(*), SUM(ABS(balance - id)) FROM shop.{table}");
        self.tidb.client().sql(&sql).unwrap().trim().replace('\t', " ")
    }

    /// The fields of the list, of a plan, of a verdict and of the copy. This changes no row.
    fn fields(&self) -> Result<Facts> {
        let mut facts = json_fields("list", &self.run("list", "-format json", 0)?);
        facts.extend(json_fields("plan", &self.run("reversed", "-format json", 1)?));
        facts.extend(json_fields("verdict", &self.run("finished", "-format json -yes", 0)?));
        let copies = http::fetch(self.tidb.pump_port(0), "GET", "/saved")?;
        // The line begins with the DDL's commit_ts, its time, and the copy's size.
        let state = copies.trim_end().splitn(4, "  ").last().context("no copy")?;
        facts.insert(format!("GET /saved: {state}"));
        Ok(facts)
    }
}

/// The fields of a search, and of a plan and a verdict that have an open question.
fn fields_with_a_question() -> Result<Facts> {
    let site = Site::start(Folder::new())?;
    site.save_list_command()?;
    site.tidb.sql("CREATE DATABASE shop; CREATE DATABASE tidb_binlog_reparo")?;
    site.create_table("accounts")?;
    site.tidb.sql("DELETE FROM shop.accounts WHERE id = 777")?;
    site.tidb.sql("UPDATE shop.accounts SET balance = 0 WHERE id = 1")?;

    let found = site.run("list", "-find 777 -format json", 0)?;
    let list: Value = serde_json::from_str(&found)?;
    let command = list["incidents"][0]["rescue"].as_str().context(found.clone())?;
    site.save_command("click", command)?;
    let mut facts = json_fields("search", &found);
    facts.extend(json_fields("plan", &site.run("click", "-format json", 1)?));
    facts.extend(json_fields("verdict", &site.run("click", "-format json -yes", 1)?));
    Ok(facts)
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn a_question_keeps_its_fields() -> Result<()> {
    assert_kept("question", &fields_with_a_question()?);
    Ok(())
}

#[test]
#[ignore = "./dev freeze"]
fn freeze() -> Result<()> {
    freeze_facts("question", &fields_with_a_question()?);

    let site = Site::start(Folder::new())?;
    let tidb = &site.tidb;
    site.save_list_command()?;
    tidb.sql("CREATE DATABASE shop; CREATE DATABASE tidb_binlog_reparo")?;
    for table in TABLES {
        site.create_table(table)?;
    }
    tidb.store_rows_in_tikv("shop", "dropped")?;
    site.make_mistake("dropped", "DROP TABLE shop.dropped")?;
    ensure!(wait_until(PATIENCE, || tidb.pump_log(0).contains("a copy is complete")));

    site.make_mistake("finished", "UPDATE shop.finished SET balance = balance + 100")?;
    tidb.sql("UPDATE shop.finished SET balance = balance - 30 WHERE id = 500")?;
    for (flags, code) in [("-yes", 1), ("-yes -counters shop.finished.balance", 0)] {
        site.run("finished", flags, code)?;
        tidb.commit_outside_tables_and_writes()?;
    }

    site.make_mistake("reversed", "DELETE FROM shop.reversed")?;
    let verdict = site.run("reversed", "-yes", 0)?;
    tidb.commit_outside_tables_and_writes()?;
    let revert = printed_command(&verdict, "reparo rescue", "-revert")?;
    site.shell.run(&format!("{revert} -yes"), 0)?;
    tidb.commit_outside_tables_and_writes()?;

    site.make_mistake("killed", "DELETE FROM shop.killed")?;
    let slowly = format!("{} -yes -batch 100 -rate 20", site.command("killed")?);
    let mut rescue = Process::start(program("reparo"), slowly.split_whitespace().skip(1))?;
    rescue.wait_for(PATIENCE, "a batch", |_| site.balance("killed") != "0 NULL")?;
    rescue.kill9();
    assert_eq!(site.balance("killed"), "100 0");
    tidb.commit_outside_tables_and_writes()?;

    freeze_facts("rescue", &site.fields()?);
    tidb.stop_pump(0)?;
    for database in tidb.client().databases()? {
        if !["shop", "tidb_binlog_reparo"].contains(&&*database) {
            tidb.client().sql(&format!("DROP DATABASE {database}"))?;
        }
    }
    site.folder.save_databases("shop.sql", &tidb.client());
    site.folder.freeze("rescue");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_printed_commands_finish_what_is_open_and_repeat_nothing() -> Result<()> {
    for folder in Folder::of_all_releases("rescue") {
        let site = Site::start(folder)?;
        let now = site.tidb.now();
        site.tidb.cluster().set_gc_safe_point(now);
        site.tidb.client().sql(&fs::read_to_string(site.folder.path("shop.sql"))?)?;
        assert_kept("rescue", &site.fields()?);

        let list: Value = serde_json::from_str(&site.run("list", "-format json", 0)?)?;
        let incidents = list["incidents"].as_array().context("no incidents")?;
        let undone = incidents.iter().filter(|incident| incident["undone"] == "yes");
        assert_eq!(incidents.len(), TABLES.len(), "{list:#}");
        assert_eq!(Vec::from_iter(undone.map(|one| &one["tables"][0])), ["shop.finished"]);
        for (table, fate) in [("shop.finished", "has run"), ("shop.reversed", "was taken back")] {
            let incident = incidents.iter().find(|incident| incident["tables"][0] == table);
            let last = incident.and_then(|incident| incident["history"].as_array()?.last());
            assert_eq!(last, Some(&format!("a rescue of it {fate}").into()), "{list:#}");
        }

        assert_eq!([site.balance("killed"), site.balance("reversed")], ["100 0", "0 NULL"]);
        for table in ["killed", "reversed"] {
            site.run(table, "-yes", 0)?;
            assert_eq!(site.balance(table), "1000 0", "{table}");
        }
        site.run("finished", "-yes -counters shop.finished.balance", 0)?;
        assert_eq!(site.balance("finished"), "1000 30", "the counter is corrected once");
        let drop = incidents.iter().find(|incident| incident["tables"][0] == "shop.dropped");
        undo_from_the_saved_copy(&site, drop.context("the DROP is not listed")?)?;
    }
    Ok(())
}

/// The stand-in cannot follow the DDLs of an undo, so the table returns in another server.
fn undo_from_the_saved_copy(site: &Site, incident: &Value) -> Result<()> {
    let server = site.folder.server_with("shop.sql");
    let pd = site.tidb.pd_url().replace("http://", "pd://");
    let (ddl, into) = (&incident["first_commit_ts"], server.url());
    let undo = format!("reparo undo -with-ddl -from {pd} -txn {ddl} -into {into}");
    let report = site.shell.run(&undo, 0)?;
    assert!(
        report.contains("the saved copy of shop.dropped in pump pump has 1000 rows"),
        "{report}"
    );
    assert_eq!(server.sql("SELECT SUM(balance = id) FROM shop.dropped")?, "1000\n");
    Ok(())
}
