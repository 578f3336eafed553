//! An undo covers the cascades of a mistake, and is never taken for one, from every source.
//!
//! No undo has a stop, and most follow their mistake at once. So they must wait for a capture.

use std::process::Command;

use anyhow::{Context as _, ensure};
use binlog_e2e::program;
use binlog_testkit::{SqlClient, TidbCluster, TidbPart};
use binlog_types::Ts;

use crate::node::Node;
use crate::site::{Mode, Site, drop_databases, expect_contents};

/// `crm.notes` is older than its parent, so a capture has its rows first. The parent of all is
/// renamed, and so is its key.
const FAMILY: &str = "
    SET foreign_key_checks = 0; CREATE DATABASE shop; CREATE DATABASE crm; USE shop;
    CREATE TABLE crm.notes (id INT PRIMARY KEY, address INT,
        FOREIGN KEY (address) REFERENCES shop.addresses (id) ON DELETE SET NULL);
    CREATE TABLE people (nr INT PRIMARY KEY, rating INT);
    CREATE TABLE addresses (id INT PRIMARY KEY, customer INT,
        FOREIGN KEY (customer) REFERENCES people (nr) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE staff (id INT PRIMARY KEY, boss INT,
        FOREIGN KEY (boss) REFERENCES staff (id) ON DELETE CASCADE);
    SET foreign_key_checks = 1;
    RENAME TABLE people TO customers; ALTER TABLE customers RENAME COLUMN nr TO id;
    INSERT INTO customers WITH RECURSIVE n (i) AS
        (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100) SELECT i, i FROM n;
    INSERT INTO addresses SELECT id, id FROM customers;
    INSERT INTO addresses SELECT id + 100, id FROM customers;
    INSERT INTO crm.notes SELECT id, id FROM customers;
    INSERT INTO staff VALUES (1, NULL), (2, 1), (3, 2), (4, NULL)";
const CUSTOMERS: &str = "-table=shop.customers";
const NOTES: &str = "-table=crm.notes";

type Test = fn(&mut Site) -> anyhow::Result<()>;

pub(crate) fn tests(mode: Mode) -> Vec<(&'static str, Test)> {
    let mut tests: Vec<(&str, Test)> = vec![
        ("whole_accident_cascades", cascades_from_pumps),
        ("whole_accident_own_undo", own_undo_from_pumps),
    ];
    if mode == Mode::Capture {
        tests.push(("whole_accident_from_tikv", from_tikv));
        tests.push(("whole_accident_from_a_pump_of_one_database", from_a_pump_of_one_database));
    }
    tests
}

/// A cluster, and how reparo reads its changes.
struct Source<'a> {
    cluster: &'a TidbCluster,
    scheme: &'static str,
}

/// What a command has printed, on both outputs.
struct Run {
    code: Option<i32>,
    text: String,
}

impl Run {
    fn expect(self, code: i32, parts: &[&str]) -> anyhow::Result<Self> {
        let has_parts = parts.iter().all(|part| self.text.contains(part));
        ensure!(self.code == Some(code) && has_parts, "not {code} with {parts:?}:\n{}", self.text);
        Ok(self)
    }

    /// The first printed undo that has `flag`.
    fn printed_undo(&self, flag: &str) -> anyhow::Result<&str> {
        let lines = self.text.lines();
        let mut commands = lines.filter_map(|line| Some(&line[line.find("reparo undo -")?..]));
        let command = commands.find(|command| command.contains(flag));
        command.with_context(|| format!("no undo with {flag}:\n{}", self.text))
    }
}

impl Source<'_> {
    fn client(&self) -> SqlClient {
        self.cluster.client()
    }

    /// Runs a command line of reparo, and then the scripts that it has written.
    fn shell(&self, line: &str) -> anyhow::Result<Run> {
        let folder = tempfile::tempdir()?;
        let line = line.replacen("reparo", "\"$REPARO\"", 1);
        let mut command = Command::new("sh");
        command.args(["-c", &line]).env("REPARO", program("reparo")).current_dir(&folder);
        let output = command.output()?;
        for script in std::fs::read_dir(&folder)? {
            self.client().run_script(&std::fs::read_to_string(script?.path())?)?;
        }
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        Ok(Run { code: output.status.code(), text })
    }

    fn reparo(&self, arguments: &str) -> anyhow::Result<Run> {
        let address = self.cluster.pd_address();
        self.shell(&format!("reparo {arguments} -from={}://{address}", self.scheme))
    }

    fn activity(&self, after: Ts, tables: &str) -> anyhow::Result<Run> {
        let stop = self.cluster.now()?;
        self.reparo(&format!("activity -after-tso={after} -stop={stop} {tables}"))?.expect(0, &[])
    }

    fn undo(&self, flags: &str) -> anyhow::Result<Run> {
        self.reparo(&format!("undo {flags} -into={}", self.client().url()))
    }

    /// Commits a statement, and returns the flag that selects it.
    fn mistake(&self, statement: &str) -> anyhow::Result<String> {
        let sql = format!("USE shop; BEGIN; {statement}; SELECT @@tidb_current_ts; COMMIT");
        Ok(format!("-txn={}", self.client().sql(&sql)?.trim()))
    }

    fn undoes_cascades(&self) -> anyhow::Result<()> {
        self.client().sql(FAMILY)?;
        let before = self.client().dump_all()?;
        for table in [CUSTOMERS, NOTES] {
            let start = self.cluster.now()?;
            self.mistake("DELETE FROM customers")?;
            let activity = self.activity(start, table)?;
            self.shell(activity.printed_undo("-txn")?)?.expect(0, &["400 rows"])?;
            expect_contents(&self.client(), &before)?;
        }

        let some_customers = format!("{CUSTOMERS} -where='rating * 2 <= 6'");
        for (statement, flags, left) in [
            ("DELETE FROM customers WHERE id <= 9", CUSTOMERS, "9 rows of crm.notes"),
            ("DELETE FROM customers WHERE id <= 9", &some_customers, "6 rows of shop.addresses"),
            ("UPDATE customers SET id = -id WHERE id <= 4", CUSTOMERS, "8 rows of shop.addresses"),
            ("DELETE FROM customers WHERE id <= 9", NOTES, "parents in shop.addresses"),
            ("REPLACE INTO customers VALUES (1, 0)", CUSTOMERS, "2 rows of shop.addresses"),
            ("DELETE FROM staff WHERE id = 1", "-db=shop -where=id=1", "2 rows of shop.staff"),
        ] {
            let txn = self.mistake(statement)?;
            let partial = self.undo(&format!("{txn} {flags}"))?.expect(1, &[left])?;
            self.shell(partial.printed_undo("-txn")?)?.expect(0, &["0 are left"])?;
            expect_contents(&self.client(), &before).context(statement)?;
        }
        self.undoes_a_group_that_cascades()
    }

    fn undoes_a_group_that_cascades(&self) -> anyhow::Result<()> {
        let client = self.client();
        client.sql(
            "USE shop; CREATE TABLE p (id INT PRIMARY KEY, code INT UNIQUE, n INT);
             CREATE TABLE c (id INT PRIMARY KEY, code INT, n INT,
                 FOREIGN KEY (code) REFERENCES p (code) ON UPDATE CASCADE);
             INSERT INTO p SELECT id, id, 0 FROM customers; INSERT INTO c SELECT * FROM p",
        )?;
        for tables in ["-table=shop.p", "-table=shop.p,shop.c"] {
            let start = self.cluster.now()?;
            let mut sql = "USE shop; UPDATE p SET n = 0; UPDATE c SET n = 0;".to_owned();
            for id in 1..=42 {
                sql += &format!("UPDATE p SET n = 1 WHERE id = {id};");
                sql += &format!("UPDATE c SET n = 1 WHERE id = {id};");
                if id > 30 {
                    sql += &format!("UPDATE p SET code = -code WHERE id = {id};");
                }
            }
            client.sql(&sql)?;
            let activity = self.activity(start, tables)?;
            ensure!(activity.text.matches("reparo undo").count() == 1, "{}", activity.text);
            self.shell(activity.printed_undo("-txn")?)?.expect(0, &["24 rows"])?;
            let state = client.sql(
                "SELECT SUM(p.code = p.id), SUM(p.n + c.n) FROM shop.p JOIN shop.c USING (code)",
            )?;
            ensure!(state == "100\t84\n", "right codes and good updates: {state}");
        }
        Ok(())
    }

    /// The mistakes are too small for accidents. Their undo has 8 MB, and so comes in chunks. Its
    /// table is older than reparo's, so a capture has the mark last.
    fn knows_its_undo(&self) -> anyhow::Result<()> {
        let client = self.client();
        client.sql(
            "DROP DATABASE IF EXISTS tidb_binlog_reparo; CREATE DATABASE shop;
             CREATE TABLE shop.products (id INT PRIMARY KEY, price INT, picture BLOB);
             INSERT INTO shop.products WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL
                 SELECT i + 1 FROM n WHERE i < 100) SELECT i, i, REPEAT('x', 40000) FROM n",
        )?;
        let start = self.cluster.now()?;
        for part in 0..20 {
            self.mistake(&format!(
                "UPDATE products SET price = price * 100 WHERE id % 20 = {part}"
            ))?;
        }
        let products = "-table=shop.products";
        let flags = format!("{products} -after-tso={start} -where='new.price = old.price * 100'");
        let undo = self.undo(&flags)?.expect(0, &["100 rows came back"])?;
        for tables in [products, ""] {
            let report = self.activity(start, tables)?.text;
            let names_undo = report.contains("possible accidents") || report.contains("_reparo.");
            ensure!(!names_undo, "{report}");
        }
        self.shell(undo.printed_undo("-of-undo")?)?.expect(0, &["100 rows came back"])?;
        let wrong = client.sql("SELECT COUNT(*) FROM shop.products WHERE price = id * 100")?;
        ensure!(wrong.trim() == "100", "{wrong} prices are as before the undo");
        Ok(())
    }
}

fn cascades_from_pumps(site: &mut Site) -> anyhow::Result<()> {
    Source { cluster: &site.source, scheme: "pd" }.undoes_cascades()
}

fn own_undo_from_pumps(site: &mut Site) -> anyhow::Result<()> {
    Source { cluster: &site.source, scheme: "pd" }.knows_its_undo()
}

fn from_tikv(site: &mut Site) -> anyhow::Result<()> {
    let source = Source { cluster: &site.source, scheme: "tikv" };
    source.knows_its_undo()?;
    drop_databases(&source.client())?;
    source.undoes_cascades()
}

fn from_a_pump_of_one_database(site: &mut Site) -> anyhow::Result<()> {
    // The pumps of the site's clusters capture other tables, and would refuse this one.
    let mut cluster = TidbCluster::without_tidb(&site.programs, false)?;
    cluster.start(TidbPart::Tidb)?;
    let pump = Node::start("pump", &cluster.pd_url(), "capture = true\ndb = ['shop']")?;
    let source = Source { cluster: &cluster, scheme: "pd" };
    source.knows_its_undo()?;
    drop_databases(&source.client())?;

    source.client().sql(FAMILY)?;
    let before = source.client().dump_all()?;
    let start = cluster.now()?;
    let txn = source.mistake("DELETE FROM customers")?;
    let activity = source.activity(start, CUSTOMERS)?;
    let partial = source.shell(activity.printed_undo("-txn")?)?;
    partial.expect(1, &["300 rows", "rows of crm.notes", "does not capture"])?;
    let tikv = Source { scheme: "tikv", ..source };
    tikv.undo(&format!("{txn} -db=shop {NOTES}"))?.expect(0, &["100 rows came back"])?;
    expect_contents(&tikv.client(), &before)?;

    let url = format!("http://127.0.0.1:{}/metrics", pump.port());
    let metrics = String::from_utf8(Command::new("curl").args(["-fsS", &url]).output()?.stdout)?;
    ensure!(metrics.contains(r#"accident="drop""#), "the watcher is not past the undo:\n{metrics}");
    ensure!(!metrics.contains(r#"table="shop.products""#), "the undo is an accident:\n{metrics}");
    Ok(())
}
