//! A user takes several kinds of accident back with the console, in a real browser.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use binlog_catalog::encode::update_row;
use binlog_catalog::meta::job_type;
use binlog_catalog::{ColumnType, Database, Table, TableBuilder, Value};
use binlog_e2e::{Shell, Source, program};
use binlog_testkit::console::{Browser, Console};
use binlog_testkit::{FakeCluster, Mariadb, SqlServer, fixtures};
use binlog_types::{SchemaVersion, TableId};
use serde_json::json;

use crate::change_feed_tables::{FIRST, capturing_with, look};
use crate::integer_tables::{Changes, changes, table, with_json};
use crate::support::start_pumps;

/// The name of a column that must stay text in pages, addresses and commands.
const PRICE: &str = "<img> it's, $net";

/// Adds `FOREIGN KEY (id) REFERENCES shop.customers (id) ON DELETE CASCADE`.
fn child_of_customers(table: Table) -> Table {
    let name = |text| json!({"O": text, "L": text});
    let mut info: serde_json::Value = serde_json::from_slice(&table.json).unwrap();
    info["fk_info"] = json!([{
        "id": 1, "fk_name": name("fk_1"), "ref_schema": name("shop"),
        "ref_table": name("customers"), "ref_cols": [name("id")], "cols": [name("id")],
        "on_delete": 2, "on_update": 0, "state": 5, "version": 1,
    }]);
    Table { json: info.to_string().into_bytes().into(), ..table }
}

/// Writes the binlogs of the accidents.
struct Shop {
    source: Source,
    database: Database,
}

impl Shop {
    async fn create(&mut self, table: Table) -> Table {
        let query = format!("CREATE TABLE {} (…)", table.name);
        self.source.define(&self.database, job_type::CREATE_TABLE, &table, &query).await.unwrap();
        table
    }

    async fn commit(&mut self, tables: Vec<Changes>) {
        self.source.commit_in_tables(tables).await.unwrap();
    }

    /// Sells 12 products, multiplies their prices, and sells them again, one at a time.
    async fn bad_release(&mut self, products: &Table) {
        self.commit(vec![changes(products, 1..=200, &[], &[5, 9])]).await;
        for (old, new) in [([5, 9], [5, 8]), ([5, 8], [500, 8]), ([500, 8], [500, 7])] {
            for id in 1..=12 {
                self.commit(vec![changes(products, id..=id, &old, &new)]).await;
            }
        }
    }

    async fn delete_with_cascade(&mut self) {
        let customers = self.create(table(1002, "customers", &["age"])).await;
        let addresses = self.create(child_of_customers(table(1003, "addresses", &["zip"]))).await;
        let both = |old: &[i64], new: &[i64]| {
            [&customers, &addresses].map(|table| changes(table, 1..=30, old, new)).to_vec()
        };
        self.commit(both(&[], &[7])).await;
        self.commit(both(&[7], &[])).await;
    }

    /// Deletes 600 visits with their pages, in six batches. The application deletes others.
    async fn delete_in_a_loop(&mut self) {
        let visits = self.create(table(1006, "visits", &[PRICE])).await;
        let pages = self.create(table(1007, "pages", &["hits"])).await;
        let both = |ids: RangeInclusive<i64>, old: &[i64], new: &[i64]| {
            [&visits, &pages].map(|table| changes(table, ids.clone(), old, new)).to_vec()
        };
        self.commit(both(1..=700, &[], &[77])).await;
        for batch in 0..6 {
            self.commit(both(batch * 100 + 1..=batch * 100 + 100, &[77], &[])).await;
            self.commit(vec![changes(&visits, 601 + batch..=601 + batch, &[77], &[])]).await;
        }
    }

    /// The backup has the first row of the table, and only the binlogs have the others.
    async fn drop_column(&mut self, backup: &Path) {
        let staff = self.create(table(1004, "staff", &["room", "salary"])).await;
        self.commit(vec![changes(&staff, 1..=1, &[], &[1, 40])]).await;
        let position = self.source.last_commit();
        let metadata = format!(
            "SHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: {position}\n\n\
             Finished dump at: 2026-01-01 00:00:00\n"
        );
        let definition = "CREATE TABLE staff (id BIGINT PRIMARY KEY, room BIGINT, salary BIGINT);";
        fs::create_dir_all(backup).unwrap();
        fs::write(backup.join("metadata"), metadata).unwrap();
        fs::write(backup.join("shop-schema-create.sql"), "CREATE DATABASE shop;").unwrap();
        fs::write(backup.join("shop.staff-schema.sql"), definition).unwrap();
        fs::write(backup.join("shop.staff.0.sql"), "INSERT INTO `staff` VALUES\n(1,1,40);\n")
            .unwrap();
        self.commit(vec![changes(&staff, 2..=3, &[], &[1, 40])]).await;
        let staff = table(1004, "staff", &["room"]);
        let query = "ALTER TABLE staff DROP COLUMN salary";
        self.source.define(&self.database, job_type::DROP_COLUMN, &staff, query).await.unwrap();
    }

    /// An undo of the prices, and of so many inserts that it has the size of an accident.
    async fn undo(&mut self, products: &Table) {
        let database = self.source.create_named("tidb_binlog_reparo").await.unwrap();
        let marks = TableBuilder::new(TableId(1005), "undo", SchemaVersion(0))
            .column("id", ColumnType::varchar(64))
            .column("state", ColumnType::varchar(16));
        let marks = with_json(marks.build());
        let query = "CREATE TABLE `undo` (…)";
        self.source.define(&database, job_type::CREATE_TABLE, &marks, query).await.unwrap();
        let mark = |state: &'static str| {
            ["some id", state].map(|text| Some(Value::Text(text.into()))).to_vec()
        };
        let marked = update_row(&marks, 1, &mark("running"), &mark("finished")).unwrap();
        let (id, mut rows) = changes(products, 1..=12, &[500, 7], &[5, 7]);
        rows.extend(changes(products, 13..=200, &[5, 9], &[]).1);
        self.commit(vec![(id, rows), (marks.id, vec![marked])]).await;
    }
}

struct User {
    browser: Browser,
    console: Console,
    shell: Shell,
    server: SqlServer,
}

impl User {
    fn open(&self, path: &str) {
        self.browser.open(&self.console.url(path));
    }

    /// Pastes the command of the page that contains `part`, and returns what it prints.
    fn paste(&self, part: &str) -> String {
        self.shell.run(&self.browser.command(part), 0).unwrap()
    }

    fn takes_the_new_group_back(&self) {
        let browser = &self.browser;
        // Only the pages of changes have these parameters.
        self.open("/?where=id+%3D+1&key=1&overwrite=true");
        self.paste("reparo activity");
        browser.choose("shop.products");
        browser.sees(&format!("12 updates of `{PRICE}` in shop.products"));
        assert!(browser.text(".groups tr:nth-child(2)").contains("'5' => '500'"));
        assert_eq!(browser.script("return document.querySelectorAll('.groups .badge').length"), 1);
        assert_eq!(browser.script("return document.images.length"), 0);
        browser.click("//summary[.='Who ran it?']");
        browser.sees("is not a TiDB");
        browser.sees("cluster_statements_summary_history");
        browser.follow("//tr[.//span[.='new']]//a");
        assert_eq!(self.paste("reparo look").matches("UPDATE").count(), 12);
        browser.choose("Undo these changes");
        browser.sees("You can undo all of it: 12 rows.");
        self.paste("> undo-");
        self.paste("mysql --protocol");
        let sums = format!("SELECT SUM(`{PRICE}`), SUM(9 - stock) FROM shop.products");
        assert_eq!(self.server.sql(&sums).unwrap(), "1000\t24\n");
    }

    fn includes_the_cascade(&self) {
        let browser = &self.browser;
        self.open("/?table=shop.customers");
        browser.choose("Undo");
        browser.sees("You can undo all of it: 60 rows.");
        let query = browser.script("return location.search");
        let whole = format!("/undo{}", query.as_str().unwrap());
        self.open(&format!("{whole}&overwrite=true&with-dependents=true"));
        browser.sees("give one of them");
        self.open("/undo?table=shop.customers&where=old.age+%3D+7");
        browser.sees("You can undo only a part: 30 rows.");
        browser.sees("30 rows of shop.addresses");
        browser.choose("Include these rows");
        assert!(self.paste("-into").contains("60 rows came back, 0 are left"));
        assert_eq!(self.server.sql("SELECT COUNT(*) FROM shop.addresses").unwrap(), "30\n");
    }

    fn takes_the_whole_loop_back(&self) {
        let browser = &self.browser;
        self.open("/?table=shop.visits,shop.pages");
        assert_eq!(browser.script("return document.querySelectorAll('.findings li').length"), 1);
        browser.sees("6 transactions on 2 tables.");
        assert!(browser.text(".detail").contains("'77'"), "{}", browser.text("main"));
        assert_eq!(browser.script("return document.images.length"), 0);
        browser.choose("Undo");
        self.paste("-into");
        assert_eq!(self.server.sql("SELECT COUNT(*) FROM shop.visits").unwrap(), "694\n");
    }

    fn brings_the_column_back(&self) {
        self.open("/transactions?table=shop.staff");
        self.browser.sees("Recover it");
        self.open("/");
        self.browser.choose("Recover it");
        self.browser.sees("shop.staff lost columns.");
        let salaries = || self.server.sql("SELECT SUM(salary) FROM shop.staff");
        self.paste("-dry-run");
        salaries().unwrap_err();
        self.paste("-with-ddl");
        assert_eq!(salaries().unwrap(), "120\n");
    }

    fn is_not_offered_the_undo(&self) {
        let browser = &self.browser;
        browser.reload_until(&self.console.url("/?table=shop.products"), "This was undone.");
        assert_eq!(browser.text(".button.main"), "");
        let findings = browser.text(".findings");
        assert!(!findings.contains("delete"), "{findings}");
        browser.choose("All transactions of this range");
        browser.follow("//tr[.//span[.='undo']]//a");
        browser.sees("This is an undo by reparo.");
        assert_eq!(browser.text(".button.main"), "");
        browser.choose("History");
        browser.sees("an undo by reparo");
        assert_eq!(browser.text(".button.main"), "");
        self.open("/");
        assert!(!browser.text(".findings").contains("188"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn each_accident_has_commands_that_run_as_printed() {
    let folder = tempfile::tempdir().unwrap();
    let _pumps = start_pumps(folder.path(), 1);
    let cluster = folder.path().join("cluster");
    let backups = folder.path().join("backups");
    let mut source = Source::connect(&cluster, 1).await.unwrap();
    let database = source.create_named("shop").await.unwrap();
    let mut shop = Shop { source, database };
    let products = shop.create(table(1001, "products", &[PRICE, "stock"])).await;
    shop.bad_release(&products).await;
    shop.delete_with_cascade().await;
    shop.delete_in_a_loop().await;
    shop.drop_column(&backups.join("monday")).await;

    let server = Mariadb::start().unwrap();
    let url = server.url();
    let shell = Shell::new().unwrap();
    let from = format!("-from={}", cluster.display());
    let stop = shop.source.last_commit();
    shell.run(&format!("reparo restore {from} -stop {stop} -into {url}"), 0).unwrap();
    let backups = format!("-full-backup={}", backups.display());
    let flags = [&from, &backups, "-live", &url, "-time-zone=+05:45"];
    let console = Console::start(&program("tools"), &flags);
    let user = User { browser: Browser::start(folder.path()), console, shell, server };
    user.open(&user.console.entrance);

    user.takes_the_new_group_back();
    user.includes_the_cascade();
    user.takes_the_whole_loop_back();
    user.brings_the_column_back();
    shop.undo(&products).await;
    user.is_not_offered_the_undo();
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn without_a_pump_the_pages_agree_that_tikv_has_the_changes() {
    let cluster = FakeCluster::for_change_feed("seed").unwrap();
    cluster.wait_for_nobody();
    cluster.play_until(fixtures::points("change-feed/seed").unwrap()["before_delete"].tso);
    let from = cluster.url().replace("http://", "-from=tikv://");
    let console = Console::start(&program("tools"), &[&from]);
    let cookie = console.enter();
    let page = |path| console.get(path, &["Host: localhost", &cookie]).body;
    assert!(page("/window").contains("A restore up to the present is possible."));
    let now = page("/now");
    assert!(now.contains("You can restore now.") && !now.contains("problem"), "{now}");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_undo_without_tables_selects_those_that_the_pump_captures() {
    let points = fixtures::points("change-feed/seed").unwrap();
    let [start, stop] = ["before_delete", "before_drop"].map(|name| points[name].tso);
    let system = capturing_with("seed", &["-db", FIRST]);
    system.cluster.play_until(stop);
    let from = system.cluster.url().replace("http://", "pd://");
    look(&from, stop, &[]).unwrap();
    let console = Console::start(&program("tools"), &["-from", &from]);
    let path = format!("/undo?start={start}&stop={stop}&seen-tso={stop}");
    let page = console.get(&path, &["Host: localhost", &console.enter()]).body;
    assert!(page.contains("You can undo all of it"), "{page}");
    assert!(page.contains(&format!("The pumps capture only <code>{FIRST}.*")), "{page}");
}
