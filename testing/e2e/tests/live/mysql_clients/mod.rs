//! Flink CDC, Debezium, Canal and go-mysql follow a real TiDB through writes, DDLs and restarts.
//! JDBC drivers browse it.

mod shop;

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::fixtures::testdata_dir;
use binlog_testkit::{BinlogServer, Follower, ServerKind, SqlClient};

use self::shop::{KEYLESS_TABLE, TABLES, Writer};
use crate::mysql_binlog::{prepared_server, server};
use crate::site::{PATIENCE, Site};

type Test = fn(&mut Site) -> Result<()>;

pub(crate) const TESTS: [(&str, Test); 8] = [
    ("mysql_client_flink_of_all_tables", |site| FLINK.follows(site)),
    ("mysql_client_flink_of_the_manual", |site| FLINK_SQL.follows(site)),
    ("mysql_client_debezium_3_0", |site| DEBEZIUM_3_0.follows(site)),
    ("mysql_client_debezium_3_7", |site| DEBEZIUM_3_7.follows(site)),
    ("mysql_client_canal_with_history", |site| CANAL.follows(site)),
    ("mysql_client_canal_without_history", |site| CANAL_WITHOUT_HISTORY.follows(site)),
    ("mysql_client_go_mysql", |site| GO_MYSQL.follows(site)),
    ("mysql_client_jdbc", jdbc_shows_what_it_shows_of_mysql),
];

/// The drainer's flags that the manual advises. They make a test include a keyless table.
const WHOLE_ROWS: &[&str] = &["-mysql-hide-virtual-columns", "-mysql-full-images"];

struct Client {
    /// As in `testkit/clients/run`.
    name: &'static str,
    /// What it logs when it begins to read the binlog.
    streams: &'static str,
    takes_snapshot: bool,
    /// Without a schema history, a client asks for the present definition of a table. So it must
    /// not be behind at a DDL, with MySQL too.
    has_history: bool,
    /// The columns of `orders`, if it reads nothing else.
    only_columns: Option<&'static [&'static str]>,
    flags: &'static [&'static str],
}

const FLINK: Client = Client {
    name: "flink",
    streams: "Connected to MySQL binlog",
    takes_snapshot: true,
    has_history: true,
    only_columns: None,
    flags: &[],
};
const FLINK_SQL: Client = Client {
    name: "flink-sql",
    only_columns: Some(&["id", "user_id", "note"]),
    flags: WHOLE_ROWS,
    ..FLINK
};
const DEBEZIUM_3_0: Client =
    Client { name: "debezium-3.0", streams: "Connected to binlog", ..FLINK };
const DEBEZIUM_3_7: Client = Client { name: "debezium-3.7", flags: WHOLE_ROWS, ..DEBEZIUM_3_0 };
const CANAL: Client = Client {
    name: "canal",
    streams: "find start position successfully",
    takes_snapshot: false,
    ..FLINK
};
const CANAL_WITHOUT_HISTORY: Client =
    Client { name: "canal-without-history", has_history: false, flags: WHOLE_ROWS, ..CANAL };
const GO_MYSQL: Client = Client {
    name: "go-mysql",
    streams: "start sync binlog",
    takes_snapshot: true,
    ..CANAL_WITHOUT_HISTORY
};

impl Client {
    fn has_keyless_table(&self) -> bool {
        self.flags == WHOLE_ROWS
    }

    fn follows(&self, site: &Site) -> Result<()> {
        let source = site.source.client();
        let mut server = prepared_server(site, "")?;
        server.start(self.flags)?;
        self.live_through_changes(source, &mut server)
            .and_then(|mut follower| self.expect_all_rows(source, &mut follower))
            .with_context(|| format!("the drainer's log:\n{}", server.drainer.log()))
    }

    fn start(&self, source: SqlClient, port: u16) -> Result<(Follower, Writer)> {
        source.sql(TABLES)?;
        if self.has_keyless_table() {
            source.sql(KEYLESS_TABLE)?;
        }
        let write = || Writer::start(source, self.has_keyless_table());
        let early_writer = self.takes_snapshot.then(write).transpose()?;
        let mut follower = Follower::start(self.name, port)?;
        follower.process.wait_for_output(self.streams, PATIENCE / 3)?;
        Ok((follower, early_writer.map_or_else(write, Ok)?))
    }

    fn live_through_changes(
        &self,
        source: SqlClient,
        server: &mut BinlogServer,
    ) -> Result<Follower> {
        let (mut follower, writer) = self.start(source, server.port)?;
        let mut marks = 0;
        // Runs statements, and waits until the client has delivered a later row.
        let mut pass = |follower: &mut Follower, sql: &str| {
            marks += 1;
            let mark = format!("mark {marks}.");
            source.sql(&format!(
                "USE shop; {sql}; INSERT INTO orders (id, note) VALUES (-{marks}, '{mark}')"
            ))?;
            follower.wait_for(|delivered| {
                ensure!(delivered.contains(&mark), "no row comes after: {sql}");
                Ok(())
            })
        };
        pass(&mut follower, "UPDATE orders SET id = id - 1000 WHERE id BETWEEN 0 AND 9")?;
        pass(&mut follower, "ALTER TABLE orders ADD added VARCHAR(9) AFTER id")?;
        pass(
            &mut follower,
            "CREATE TABLE users (id INT PRIMARY KEY, name TEXT); INSERT INTO users VALUES (1, 'a')",
        )?;

        // A second snapshot would double the rows, and a start at the end would miss these.
        follower.process.stop(PATIENCE)?;
        source.sql("UPDATE shop.orders SET added = 'stopped' WHERE id BETWEEN 10 AND 29")?;
        if self.has_history {
            source.sql("ALTER TABLE shop.parcels ADD added INT AFTER code")?;
            source.sql("UPDATE shop.parcels SET added = 5 WHERE weight < 20")?;
        }
        follower.start_again()?;
        pass(&mut follower, "INSERT INTO users VALUES (2, 'after the restart of the client')")?;
        pass(&mut follower, "ALTER TABLE orders DROP old")?;

        server.start(self.flags)?;
        pass(&mut follower, "INSERT INTO users VALUES (3, 'after the kill of the drainer')")?;
        if self.has_keyless_table() {
            pass(&mut follower, "ALTER TABLE visits DROP old")?;
        }
        writer.stop()?;
        pass(&mut follower, "ALTER TABLE users ADD age INT FIRST; UPDATE users SET age = id + 20")?;
        Ok(follower)
    }

    fn expect_all_rows(&self, source: SqlClient, follower: &mut Follower) -> Result<()> {
        if let Some(columns) = self.only_columns {
            return follower.expect(&source, "shop.orders", columns);
        }
        for table in source.sql("SHOW TABLES FROM shop")?.lines() {
            let columns = source.sql(&format!(
                "SELECT column_name FROM information_schema.columns
                 WHERE table_schema = 'shop' AND table_name = '{table}' AND column_name != 'twice'"
            ))?;
            follower.expect(&source, &format!("shop.{table}"), &Vec::from_iter(columns.lines()))?;
        }
        let has_virtual_column = follower.delivered()?.contains("twice");
        ensure!(has_virtual_column == self.flags.is_empty(), "the flags are {:?}", self.flags);
        Ok(())
    }
}

fn jdbc_shows_what_it_shows_of_mysql(site: &mut Site) -> Result<()> {
    let schema = std::fs::read_to_string(testdata_dir().join("mysql-clients/schema.sql"))?;
    let server = server(site, "")?;
    site.source.client().run_script(&schema)?;
    let mysql = ServerKind::Mysql80.start(&[])?;
    mysql.run_script(&schema)?;
    mysql.sql("CREATE USER repl IDENTIFIED BY 'secret'; GRANT SELECT ON *.* TO repl")?;
    for driver in ["connector-j", "connector-j-prepared", "mariadb-jdbc"] {
        let browse = |port| {
            let mut browser = Follower::start(driver, port)?;
            let status = browser.process.wait(PATIENCE)?;
            ensure!(status.success(), "{driver}: {}", browser.process.output());
            browser.delivered().map(|text| with_sorted_identifiers(&text))
        };
        let (expected, found) = (browse(mysql.port())?, browse(server.port)?);
        ensure!(expected.contains("INDEX_NAME=by_user"), "{driver} shows no keys:\n{expected}");
        let first = expected.lines().zip(found.lines()).find(|(left, right)| left != right);
        ensure!(expected == found, "{driver}, with MySQL and with the drainer: {first:#?}");
    }
    Ok(())
}

/// The driver asks for the columns that identify a row without ORDER BY, and MySQL's order varies.
fn with_sorted_identifiers(text: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    let is_identifier = |line: &str| line.starts_with("identifier ");
    for columns in lines.chunk_by_mut(|one, next| is_identifier(one) && is_identifier(next)) {
        columns.sort_unstable();
    }
    lines.join("\n")
}
