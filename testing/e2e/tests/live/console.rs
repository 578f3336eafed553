//! A user finds accidents of a real TiDB in the console, and pastes its commands.

use std::panic::{AssertUnwindSafe, catch_unwind};

use anyhow::{Result, anyhow, ensure};
use binlog_e2e::{Shell, program};
use binlog_testkit::console::{Browser, Console};
use binlog_testkit::{TidbCluster, TidbPart};
use binlog_types::Ts;

use crate::node::Node;
use crate::site::{Mode, Site, expect_contents};

const SHOP: &str = "
    CREATE DATABASE shop; USE shop;
    CREATE TABLE customers (id INT PRIMARY KEY, name VARCHAR(20), credit INT);
    CREATE TABLE addresses (id INT PRIMARY KEY,
        FOREIGN KEY (id) REFERENCES customers (id) ON DELETE CASCADE);
    INSERT INTO customers WITH RECURSIVE n (i) AS
        (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 150) SELECT i, i, i FROM n;
    INSERT INTO addresses SELECT id FROM customers;
    CREATE TABLE codes (id INT PRIMARY KEY, code INT UNIQUE);
    CREATE TABLE uses (id INT PRIMARY KEY, code INT, at TIMESTAMP NULL, day DATE AS (DATE(at)),
        KEY (day), FOREIGN KEY (code) REFERENCES codes (code) ON UPDATE CASCADE);
    INSERT INTO codes VALUES (1, 1), (2, 2);
    INSERT INTO uses (id, code) VALUES (1, 1), (2, 2)";
const DELETE: &str = "DELETE FROM shop.customers WHERE name <> '<img src=x>'";

type Test = fn(&mut Site) -> Result<()>;

pub(crate) fn tests(mode: Mode) -> Vec<(&'static str, Test)> {
    let mut tests: Vec<(&str, Test)> = vec![("console_of_pumps", |site| walk(&site.source, "pd"))];
    if mode == Mode::Capture {
        tests.push(("console_of_tikv_and_of_one_database", of_tikv_and_of_one_database));
    }
    tests
}

/// This needs a cluster without the pumps of the site, and without the changes of other tests.
fn of_tikv_and_of_one_database(site: &mut Site) -> Result<()> {
    let mut cluster = TidbCluster::without_tidb(&site.programs, false)?;
    cluster.start(TidbPart::Tidb)?;
    walk(&cluster, "tikv")?;
    cluster.client().sql("DROP DATABASE shop")?;
    let _pump = Node::start("pump", &cluster.pd_url(), "capture = true\ndb = ['shop']")?;
    walk(&cluster, "pd")
}

fn walk(cluster: &TidbCluster, scheme: &str) -> Result<()> {
    let client = cluster.client();
    client.sql(SHOP)?;
    let expected = client.dump_all()?;
    let folder = tempfile::tempdir()?;
    let user = User {
        cluster,
        from: format!("-from={scheme}://{}", cluster.pd_address()),
        start: cluster.now()?,
        browser: Browser::start(folder.path()),
        shell: Shell::new()?,
    };
    // The browser fails with a panic, which would skip the cleaning of the site.
    let walked = catch_unwind(AssertUnwindSafe(|| {
        user.takes_back_a_delete()?;
        user.brings_back_a_column()?;
        user.takes_back_a_group_that_cascades()?;
        user.rescues_a_bonus()
    }));
    walked.map_err(|_| anyhow!("a page is not as expected"))??;
    expect_contents(&client, &expected)
}

struct User<'a> {
    cluster: &'a TidbCluster,
    from: String,
    start: Ts,
    browser: Browser,
    shell: Shell,
}

impl User<'_> {
    fn start_console(&self, flags: &[&str]) -> Console {
        let live = format!("-live={}", self.cluster.client().url());
        let console = Console::start(&program("tools"), &[&[&*self.from, &live], flags].concat());
        self.browser.open(&console.url(&console.entrance));
        console
    }

    /// Waits until the page When of the customers has this text.
    fn finds(&self, console: &Console, text: &str) {
        let url = console.url(&format!("/?table=shop.customers&start={}", self.start));
        self.browser.reload_until(&url, text);
    }

    fn takes_back_a_delete(&self) -> Result<()> {
        let browser = &self.browser;
        let threshold = "SET GLOBAL tidb_slow_log_threshold";
        self.cluster.client().sql(&format!("{threshold} = 0; {DELETE}; {threshold} = 300"))?;
        let console = self.start_console(&[]);
        self.finds(&console, "150 deletes in shop.customers");
        browser.sees(&format!("root@127.0.0.1 ran {DELETE}"));
        ensure!(browser.script("return document.images.length") == 0, "the statement is markup");

        let masked = self.start_console(&["-mask=shop.customers.name"]);
        self.finds(&masked, "150 deletes in shop.customers");
        browser.choose("Show the rows");
        browser.sees("ran DELETE FROM shop.customers WHERE name <> ******");

        self.finds(&masked, "150 deletes in shop.customers");
        browser.choose("Undo");
        browser.sees("You can undo all of it: 300 rows.");
        self.shell.run(&browser.command("-into"), 0)?;
        self.finds(&console, "This was undone.");
        ensure!(browser.text(".button.main").is_empty(), "{}", browser.text("main"));
        browser.choose("All transactions of this range");
        browser.follow("//tr[.//span[.='undo']]//a");
        browser.sees("This is an undo by reparo.");
        browser.open(&console.url("/now"));
        browser.sees("You can restore");
        Ok(())
    }

    fn takes_back_a_group_that_cascades(&self) -> Result<()> {
        let browser = &self.browser;
        let update = "UPDATE shop.codes SET code = -code WHERE id";
        self.cluster.client().sql(&format!("{update} = 1; {update} = 2"))?;
        let console = self.start_console(&[]);
        let url = console.url(&format!("/?table=shop.codes&start={}", self.start));
        browser.reload_until(&url, "2 transactions");
        browser.choose("Undo their transactions, with cascades");
        browser.sees("You can undo all of it: 4 rows.");
        browser.choose("The zone of the server");
        browser.sees("is written in the server's zone");
        let command = browser.command("-into");
        ensure!(command.contains("-app-zone server"), "{command}");
        self.shell.run(&command, 0).map(drop)
    }

    fn rescues_a_bonus(&self) -> Result<()> {
        let browser = &self.browser;
        let client = self.cluster.client();
        let add = "UPDATE shop.customers SET credit = credit +";
        client.sql(&format!(
            "USE shop; BATCH ON id LIMIT 25 {add} 1000; DO SLEEP(4); {add} -30 WHERE id = 7"
        ))?;
        let console = self.start_console(&[]);
        self.finds(&console, "150 updates in shop.customers");
        browser.choose("Show the plan");
        browser.sees("'7' => '1007'");
        let command = browser.text("#answer > .command code");
        let plan = binlog_e2e::unwrapped(&self.shell.run(&format!("{command} -dry-run -v"), 0)?);
        let lines = plan.lines().skip_while(|line| !line.contains("6 similar transactions"));
        let lines: Vec<&str> = lines.take_while(|line| !line.contains("-counters")).collect();
        ensure!(lines.len() > 5, plan.clone());
        let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        let page = words(&browser.text("main"));
        for line in lines {
            ensure!(page.contains(&words(line)), "{line:?} is not in:\n{page}");
        }
        // Without a history, the customer's own update is undecided.
        self.shell.run(&format!("{} -except others -yes", browser.command("-counters")), 0)?;
        let url = console.url(&format!("/?start={}", self.start));
        browser.reload_while(&url, |page| page.contains("Show the plan"));
        client.sql(&format!("{add} 30 WHERE id = 7")).map(drop)
    }

    fn brings_back_a_column(&self) -> Result<()> {
        let browser = &self.browser;
        self.cluster.client().sql("ALTER TABLE shop.customers DROP COLUMN name")?;
        let console = self.start_console(&["-mask=shop.customers.credit"]);
        self.finds(&console, "DROP COLUMN");
        browser.choose("Recover it");
        self.shell.run(&browser.command("-dry-run"), 0)?;
        self.shell.run(&browser.command("-with-ddl"), 0)?;
        let url = console.url(&format!("/?start={}", self.start));
        browser.reload_while(&url, |page| page.contains("Recover it"));
        browser.sees("DROP COLUMN");
        ensure!(browser.text(".button.main").is_empty(), "{}", browser.text("main"));
        Ok(())
    }
}
