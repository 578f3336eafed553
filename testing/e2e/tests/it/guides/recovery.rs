//! Makes the mistakes that the README and the guides to a recovery describe, and compares the
//! output that they show. `walk_through` runs the guides with the binlogs of a real TiDB.

use std::time::Duration;

use anyhow::Result;
use binlog_e2e::{Manual, StandIn};
use binlog_testkit::{FakeCluster, Mariadb, TidbSnapshots};
use binlog_types::Ts;

use crate::change_feed::point;

const MINUTE: u64 = 60_000;
const COUNT: &str = "SELECT COUNT(*) FROM shop.orders";
const TABLES: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, state VARCHAR(10), total DECIMAL(8, 2));
    INSERT INTO orders SELECT seq, IF(seq > 4600, 'open', 'sent'), 19.90 FROM seq_1_to_5000;
    CREATE TABLE products (id INT PRIMARY KEY, price INT, stock INT);
    INSERT INTO products SELECT seq, 20, 9 FROM seq_1_to_300";

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_undo_from_tikv_needs_no_pump() -> Result<()> {
    let recording = "recorded/undo-keeps-later-changes";
    let cluster = FakeCluster::for_change_feed(recording)?;
    cluster.wait_for_nobody();
    cluster.play_until(point(recording, "end"));
    let mut manual = Manual::read()?;
    manual.alias("10.0.0.1:2379", cluster.url().replace("http://", ""));
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            manual.follow("capture", "reparo activity")?;
            manual.follow("capture", "reparo undo")
        });
        // The playing has stopped before all regions were resolved up to the present.
        while !reader.is_finished() {
            cluster.send_resolved(cluster.now());
            std::thread::sleep(Duration::from_millis(50));
        }
        reader.join().unwrap()
    })?;
    let script = std::fs::read_to_string(manual.path("undo.sql"))?;
    assert!(script.contains("INSERT INTO `shop`.`orders`"), "{script}");
    Ok(())
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_examples_of_the_readme_print_what_it_shows() -> Result<()> {
    let tidb = StandIn::with_pump_flags(2, &[])?;
    let mut manual = Manual::read()?;
    // The stand-in does not name its PD.
    let pd = tidb.pd_url().replace("http://", "pd://");
    manual.replace("mysql://root@tidb:4000", format!("{} -from {pd}", tidb.url()));
    manual.alias("pump1:8250", format!("127.0.0.1:{}", tidb.pump_port(0)));
    manual.alias("pump2:8250", format!("127.0.0.1:{}", tidb.pump_port(1)));
    tidb.sql(TABLES)?;
    tidb.sql("UPDATE shop.orders SET total = 24.90 WHERE id = 4711")?;
    manual.alias("470641418018488337", tidb.last_commit());
    // As in the README, the mistake comes a minute later.
    let later = Ts::compose(tidb.now().physical() + MINUTE, 0);
    tidb.cluster().set_tso_floor(later);
    tidb.sql("DELETE FROM shop.orders WHERE state = 'open'")?;
    manual.alias("470641433747128323", tidb.last_commit());
    manual.alias("470641465204408321", tidb.now());
    for command in ["reparo rescue", "-incident", "--from-pump", "dump-range"] {
        manual.follow("README", command)?;
    }
    assert_eq!(tidb.client().sql(COUNT)?, "5000\n");
    // The live test `quick_start` runs these, because they need a real TiKV.
    let left = manual.commands().filter(|left| left.page == "README");
    let programs = Vec::from_iter(left.filter_map(|left| left.command.split(' ').next()));
    assert_eq!(programs, ["pump", "drainer", "binlogctl"]);
    Ok(())
}

/// A shop whose clock the test sets, so that the rows of each minute are the same in every run.
struct Shop {
    tidb: StandIn,
    /// When the present minute has begun, in milliseconds since 1970.
    minute: u64,
    last_order: u64,
}

impl Shop {
    fn open() -> Result<Self> {
        let tidb = StandIn::start()?;
        tidb.sql(TABLES)?;
        let minute = (tidb.now().physical() / MINUTE + 2) * MINUTE;
        Ok(Shop { tidb, minute, last_order: 5000 })
    }

    /// Begins the next minute, and returns its first timestamp.
    fn next_minute(&mut self) -> Ts {
        self.minute += MINUTE;
        let start = Ts::compose(self.minute, 0);
        self.tidb.cluster().set_tso_floor(start);
        start
    }

    fn take_orders(&mut self, transactions: u64) -> Result<()> {
        for _ in 0..transactions {
            let first = self.last_order + 1;
            self.last_order += 5;
            let ids = format!("shop.seq_{first}_to_{}", self.last_order);
            self.tidb.sql(&format!("INSERT INTO shop.orders SELECT seq, 'new', 5 FROM {ids}"))?;
        }
        Ok(())
    }

    /// Backs up the rows of the opening. They come from another server, which has only these.
    fn back_up(&self, manual: &mut Manual) -> Result<()> {
        let server = Mariadb::start_with(&[TidbSnapshots::VERSION])?;
        server.sql(TABLES)?;
        let present = self.tidb.now();
        let moments = &[(present, &server)];
        let port = TidbSnapshots { moments, present, safe_point: Ts::ZERO }.serve()?;
        manual.alias("10.0.0.5:4000", format!("127.0.0.1:{port}"));
        std::fs::create_dir(manual.path("backups"))?;
        manual.follow("backups", "reparo backup").map(drop)
    }

    /// Waits until the pump has all transactions.
    fn wait_for_pump(&self, manual: &Manual) -> Result<()> {
        let pd = self.tidb.pd_url().replace("http://", "pd://");
        let now = self.tidb.now();
        manual.paste(&format!("reparo look -from {pd} -start {now} -stop {now}")).map(drop)
    }
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn the_mistakes_of_a_shop_are_found_undone_and_restored() -> Result<()> {
    let mut shop = Shop::open()?;
    let mut manual = Manual::read()?;
    shop.back_up(&mut manual)?;
    let backed_up = shop.tidb.now();
    shop.tidb.cluster().set_gc_safe_point(backed_up);
    let port = shop.tidb.client().port();
    manual.alias("10.0.0.1:2379", shop.tidb.pd_url().replace("http://", ""));
    manual.alias("10.0.0.5:4000", format!("127.0.0.1:{port}"));
    manual.replace("10.0.0.5 -P 4000", format!("127.0.0.1 -P {port}"));
    delete_orders(&mut shop, &mut manual)?;

    for command in ["binlogctl hold", "reparo activity", "reparo look", "reparo diff"] {
        manual.follow("by-hand", command)?;
    }
    manual.follow("undo", "reparo undo")?;
    manual.follow("undo", "mysql -h")?;
    assert_eq!(shop.tidb.client().sql(COUNT)?, "5060\n");

    let restored = Mariadb::start()?;
    manual.alias("10.0.0.9:3306", format!("127.0.0.1:{}", restored.port()));
    manual.follow("backups", "reparo window")?;
    manual.follow("restore", "reparo restore")?;
    manual.follow("restore", "reparo check")?;
    assert_eq!(restored.sql(COUNT)?, "5050\n");
    manual.follow("by-hand", "binlogctl release")?;
    manual.expect_done(&["by-hand"])?;
    undo_prices(&shop, &mut manual)
}

/// Plays the four minutes around the DELETE, and gives their times to the commands.
fn delete_orders(shop: &mut Shop, manual: &mut Manual) -> Result<()> {
    manual.replace("2026-11-22 12:00 Europe/Berlin", shop.next_minute());
    shop.take_orders(6)?;
    manual.replace("2026-11-22 12:29 Europe/Berlin", shop.next_minute());
    shop.take_orders(4)?;
    shop.tidb.sql("UPDATE shop.orders SET total = 24.90 WHERE id = 4711")?;
    manual.replace("2026-11-22 12:30 Europe/Berlin", shop.next_minute());
    shop.tidb.sql("DELETE FROM shop.orders WHERE state = 'open'")?;
    manual.replace("2026-11-22 12:31 Europe/Berlin", shop.next_minute());
    shop.take_orders(2)?;
    shop.wait_for_pump(manual)
}

/// Follows "A busy table".
fn undo_prices(shop: &Shop, manual: &mut Manual) -> Result<()> {
    shop.tidb.sql("UPDATE shop.products SET price = 0")?;
    manual.alias("470641433747128323", shop.tidb.last_commit());
    shop.tidb.sql("UPDATE shop.products SET stock = 8 WHERE id = 17")?;
    shop.wait_for_pump(manual)?;
    manual.follow("undo", "exit code")?;
    manual.follow("undo", "-by-column")?;
    let sums = shop.tidb.client().sql("SELECT SUM(price), SUM(9 - stock) FROM shop.products")?;
    assert_eq!(sums, "6000\t1\n");
    Ok(())
}
