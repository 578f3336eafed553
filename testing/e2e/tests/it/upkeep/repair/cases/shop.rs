//! A small database, and its replica with `-repair` and the documented grants.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use binlog_sql_client::{DbKind, Destination, MySqlDestination, Session};
use binlog_testkit::{Replica, SqlClient, wait_until};
use tokio::runtime::Runtime;

use super::late_commit::LateCommit;

pub(super) const PATIENCE: Duration = Duration::from_secs(60);

const TABLES: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE orders (id INT PRIMARY KEY, total INT, code VARCHAR(20), UNIQUE KEY c (code(3)));
    CREATE TABLE tags (name VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY, size ENUM('s', 'm'),
        weight DOUBLE, data BLOB, seen TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP) CHARSET utf8mb4;
    INSERT INTO tags VALUES ('it''s', 'm', 0.1, 0x00FF, '2020-01-01'), ('b', 's', 2, '', NULL);
    CREATE TABLE beats (id INT PRIMARY KEY)";
const GRANTS: &str = "CREATE USER IF NOT EXISTS mender;
    GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, REFERENCES, TRIGGER,
        CREATE VIEW ON shop.* TO mender;
    GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP ON tidb_binlog.* TO mender";

type Source<'a> = &'a dyn Fn(&str) -> Result<String>;

pub(crate) struct Shop<'a> {
    pub(super) source: Source<'a>,
    pub(super) replica: Replica,
    pub(super) server: Option<SqlClient>,
    pub(super) proxy: Option<LateCommit>,
    /// An administrator's connection to the destination.
    session: Session,
    runtime: Runtime,
}

impl<'a> Shop<'a> {
    pub(crate) fn start(
        source: Source<'a>,
        mut replica: Replica,
        server: Option<SqlClient>,
    ) -> Result<Self> {
        let rows: Vec<String> = (1..=40).map(|id| format!("({id}, {id}, '{id}%_x')")).collect();
        source(&format!("{TABLES}; INSERT INTO orders VALUES {}", rows.join(", ")))?;
        let mut destination = Destination::Sqlite(replica.file());
        let mut proxy = None;
        if let Some(server) = server {
            server.sql(GRANTS)?;
            let port = proxy.insert(LateCommit::start(server.port())?).port;
            replica.syncer =
                format!("to = {{ host = '127.0.0.1', port = {port}, user = 'mender' }}");
            destination = Destination::MySql(MySqlDestination {
                host: "127.0.0.1".to_owned(),
                port: server.port(),
                user: "root".to_owned(),
                ..MySqlDestination::default()
            });
        }
        replica.start(&["-copy", "-repair"])?;
        replica.ctl("compare", 0)?;
        let runtime = Runtime::new()?;
        let session = runtime.block_on(Session::open(&destination))?;
        Ok(Shop { source, replica, server, proxy, session, runtime })
    }

    pub(super) fn kind(&self) -> DbKind {
        self.session.kind()
    }

    /// Runs statements in the destination. Returns their rows in the form `1,a 2,NULL`.
    pub(super) fn sql(&mut self, sql: &str) -> Result<String> {
        let quoted = |word: &str| match word.strip_prefix("shop.") {
            Some(table) => self.session.quoted_table_name("shop", table),
            None => word.to_owned(),
        };
        let sql = sql.split(' ').map(quoted).collect::<Vec<_>>().join(" ");
        let rows = self.runtime.block_on(self.session.fetch_texts(&sql))?;
        let line = |row: &Vec<Option<String>>| {
            row.iter().map(|text| text.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join(",")
        };
        Ok(rows.iter().map(line).collect::<Vec<_>>().join(" "))
    }

    pub(super) fn wait_for_rows(&mut self, query: &str, rows: &str) -> Result<()> {
        let has_rows = wait_until(PATIENCE, || self.sql(query).is_ok_and(|found| found == rows));
        ensure!(has_rows, "{query}\n{}", self.replica.log());
        Ok(())
    }

    /// Expects that a comparison finds a difference, and prints `text`.
    pub(super) fn compare(&self, text: &str) -> Result<()> {
        let output = self.replica.ctl("compare", 3)?;
        ensure!(output.contains(text), "{}\nno {text:?} in {output}", self.replica.log());
        Ok(())
    }

    pub(super) fn expect_equal_orders(&mut self) -> Result<()> {
        let query = "SELECT id, total, code FROM shop.orders ORDER BY id";
        let wanted = (self.source)(query)?.trim().replace('\t', ",").replace('\n', " ");
        assert_eq!(self.sql(query)?, wanted);
        Ok(())
    }

    /// The table of saved rows that the log names last for `table`.
    pub(super) fn saved_in(&self, table: &str) -> Result<String> {
        let log = self.replica.log();
        let mut words = log.rsplit(|c: char| !c.is_alphanumeric() && c != '_');
        let name = words.find(|word| word.starts_with("saved1_") && word.ends_with(table));
        Ok(self.session.quoted_table_name("tidb_binlog", name.context("nothing is saved")?))
    }
}
