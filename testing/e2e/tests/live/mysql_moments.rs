//! The moments of the MySQL port through DDLs and a restart of a real TiDB.

use anyhow::{Context as _, Result, ensure};
use binlog_e2e::program;
use binlog_e2e::raw_client::RawClient;
use binlog_testkit::{BinlogServer, TidbPart, wait_until};

use crate::site::{PATIENCE, Site};

type Test = fn(&mut Site) -> Result<()>;

pub(crate) const TESTS: [(&str, Test); 5] = [
    ("mysql_moments_give_values_and_sizes", values_and_sizes),
    ("mysql_moments_hide_virtual_columns", hide_virtual_columns),
    ("mysql_moments_during_ddl", during_ddl),
    ("mysql_moments_end_their_queries", end_their_queries),
    ("mysql_moments_outlast_tidb", outlast_tidb),
];

/// The binlog then has four GTIDs; the first is an empty transaction.
fn start(site: &Site, flags: &[&str]) -> Result<BinlogServer> {
    let source = site.source.client();
    let mut server = BinlogServer::new(&program("drainer"), &site.source.pd_url(), &source.url())?;
    server.start(flags)?;
    source.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY); INSERT INTO d.t VALUES (1)",
    )?;
    Ok(server)
}

fn connect(server: &BinlogServer) -> Result<RawClient> {
    RawClient::connect(server.port, "repl", "secret")
}

/// Each GTID adds a column, so the position says how many columns a read must have.
fn during_ddl(site: &mut Site) -> Result<()> {
    const ADDED: usize = 20;
    let server = start(site, &[])?;
    let source = site.source.client();
    let ddls = std::thread::spawn(move || {
        (0..ADDED).try_for_each(|n| source.sql(&format!("ALTER TABLE d.t ADD c{n} INT")).map(drop))
    });
    let by_position = |client: &mut RawClient| -> Result<usize> {
        let gtids = client.sql("SELECT @@gtid_executed")?;
        Ok(gtids.rsplit('-').next().context("no GTIDs")?.parse::<usize>()? - 4)
    };
    let by_row = |client: &mut RawClient| {
        client.sql("SELECT * FROM d.t").map(|row| row.matches("NULL").count())
    };
    let (client, other) = (&mut connect(&server)?, &mut connect(&server)?);
    while !ddls.is_finished() {
        // Flink's watermarks.
        let seen = [by_position(client)?, by_row(client)?, by_position(client)?];
        ensure!(seen.is_sorted(), "{seen:?}");
        client.sql("BEGIN")?;
        ensure!(by_row(client)? == by_position(client)?);
        client.sql("FLUSH TABLES WITH READ LOCK")?;
        ensure!(by_position(client)? == by_row(other)?);
        client.sql("UNLOCK TABLES")?;
    }
    ddls.join().ok().context("the thread has panicked")??;
    ensure!(by_row(other)? == ADDED && by_position(other)? == ADDED);
    Ok(())
}

fn end_their_queries(site: &mut Site) -> Result<()> {
    const ENDLESS: &str = "SELECT MAX(a.id ^ b.id ^ c.id ^ e.id) FROM d.t a, d.t b, d.t c, d.t e";
    const RUNNING: &str =
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE '/* drainer client%'";
    let server = start(site, &[])?;
    let source = site.source.client();
    let rows = Vec::from_iter((2..=1000).map(|id| format!("({id})")));
    source.sql(&format!("INSERT INTO d.t VALUES {}; ANALYZE TABLE d.t", rows.join(",")))?;
    let comes_to =
        |count| wait_until(PATIENCE, || source.sql(RUNNING).is_ok_and(|n| n.trim() == count));

    let mut client = connect(&server)?;
    let plan = client.sql("EXPLAIN SELECT id FROM d.t WHERE id BETWEEN 1 AND 100")?;
    let estimate: u64 = plan.split('\t').nth(9).context("no rows")?.parse()?;
    ensure!((10..500).contains(&estimate), plan);

    ensure!(client.refusal(&format!("SET max_execution_time = 500; {ENDLESS}"))?.code == 3024);
    ensure!(client.sql("SET max_execution_time = 0; SELECT COUNT(*) FROM d.t")? == "1000");
    ensure!(comes_to("0"), "the query outlives its time");
    client.send_command(format!("\x03{ENDLESS}").as_bytes())?;
    ensure!(comes_to("1"));
    drop(client);
    ensure!(comes_to("0"), "the query outlives its client");
    Ok(())
}

fn outlast_tidb(site: &mut Site) -> Result<()> {
    const COUNT: &str = "SELECT COUNT(*) FROM d.t";
    let server = start(site, &[])?;
    let (mut in_transaction, mut pooled) = (connect(&server)?, connect(&server)?);
    ensure!(in_transaction.sql(&format!("BEGIN; {COUNT}"))? == "1" && pooled.sql(COUNT)? == "1");
    site.source.client().sql("INSERT INTO d.t VALUES (2)")?;
    let position = pooled.sql("SHOW MASTER STATUS")?;
    ensure!(position.ends_with(":1-5"), position);

    site.source.kill9(TidbPart::Tidb);
    in_transaction.refusal(COUNT)?;
    ensure!(connect(&server)?.sql("USE d; SET autocommit = 0; SHOW MASTER STATUS")? == position);
    site.source.start(TidbPart::Tidb)?;
    ensure!(in_transaction.sql(COUNT)? == "1" && pooled.sql(COUNT)? == "2");
    Ok(())
}

fn hide_virtual_columns(site: &mut Site) -> Result<()> {
    let server = start(site, &["-mysql-hide-virtual-columns"])?;
    let alter = "ALTER TABLE d.t ADD v INT AS (id + 1); ALTER TABLE d.t ADD n INT DEFAULT 7";
    site.source.client().sql(alter)?;
    let mut client = connect(&server)?;
    ensure!(client.sql("SELECT * FROM d.t WHERE d.t.id = 1")? == "1\t7");
    ensure!(client.refusal("SELECT v FROM d.t")?.code == 1054);
    Ok(())
}

fn values_and_sizes(site: &mut Site) -> Result<()> {
    let source = site.source.client();
    let empty = String::from_iter((0..100).map(|n| format!("CREATE TABLE d.e{n} (id INT);")));
    source.sql(&format!(
        "CREATE DATABASE d; {empty}
         CREATE TABLE d.t (l TEXT CHARSET latin1, i INT(5) ZEROFILL, n DECIMAL(6, 2) ZEROFILL);
         INSERT INTO d.t VALUES (x'636166e9', 42, 1.5), (x'636166c3a9', 123456, NULL);
         CREATE DATABASE denied; CREATE TABLE denied.t (id INT);
         CREATE USER IF NOT EXISTS narrow; GRANT PROCESS ON *.* TO narrow;
         GRANT SELECT ON d.* TO narrow; GRANT SELECT ON mysql.* TO narrow"
    ))?;
    let url = source.url().replace("root", "narrow");
    let mut server = BinlogServer::new(&program("drainer"), &site.source.pd_url(), &url)?;
    server.start(&[])?;
    let mut client = connect(&server)?;
    let sizes = "SELECT MAX(TABLE_ROWS) > 2 FROM information_schema.TABLES WHERE TABLE_SCHEMA =";
    for (sql, expected) in [
        ("SELECT * FROM d.t ORDER BY i", "café\t00042\t0001.50\ncafé\t123456\tNULL"),
        ("SELECT MAX(l), MIN(i), MIN(i + 0) FROM d.t", "café\t42\t42"),
        (&format!("{sizes} 'd'; {sizes} 'denied'"), "0\n1"),
    ] {
        let found = client.sql(sql)?;
        ensure!(found == expected, "{sql}: {found}");
    }
    Ok(())
}
