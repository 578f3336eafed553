//! Runs a private MariaDB or MySQL.

mod kind;

use std::fs;
use std::ops::Deref;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use tempfile::TempDir;

use crate::servers::ensure_test_is_marked;
use crate::{Process, SqlClient, free_port};

pub use self::kind::ServerKind;

/// A real server with its own data directory. Connect as `root` without a password. It ends when
/// this value is dropped.
#[derive(Debug)]
pub struct SqlServer {
    kind: ServerKind,
    folder: TempDir,
    client: SqlClient,
    args: Vec<String>,
    process: Process,
}

impl SqlServer {
    /// Starts a MariaDB and a MySQL.
    ///
    /// # Errors
    /// When a server does not start.
    pub fn both() -> anyhow::Result<[SqlServer; 2]> {
        Ok([Mariadb::start()?, Mysql::start()?])
    }

    /// For slow tests: starts a MariaDB, and with `./dev test --long` or `--mysql` also a MySQL.
    ///
    /// # Errors
    /// When a server does not start.
    pub fn both_if_long() -> anyhow::Result<Vec<SqlServer>> {
        let mut servers = vec![Mariadb::start()?];
        if ["BINLOG_TEST_LONG", "BINLOG_MYSQL"].iter().any(|name| std::env::var_os(name).is_some())
        {
            servers.push(Mysql::start()?);
        }
        Ok(servers)
    }

    fn start(kind: ServerKind, options: &[&str]) -> anyhow::Result<Self> {
        ensure_test_is_marked("a database")?;
        let folder = tempfile::tempdir()?;
        let data = folder.path().join("data");
        kind::run(Command::new("cp").arg("-a").arg(kind.template()?).arg(&data))?;
        // At its start, a server deletes all temporary tables in this directory, so servers must
        // not share it.
        let temporary = folder.path().join("tmp");
        fs::create_dir(&temporary)?;
        let init = folder.path().join("init.sql");
        fs::write(
            &init,
            "CREATE USER IF NOT EXISTS root@'127.0.0.1';\nGRANT ALL ON *.* TO root@'127.0.0.1' \
             WITH GRANT OPTION;\n",
        )?;
        let mut last = None;
        for _ in 0..3 {
            let port = free_port();
            let path = |name: &str| folder.path().join(name).display().to_string();
            let mut args: Vec<String> =
                kind.options().into_iter().chain(OPTIONS.map(str::to_owned)).collect();
            args.extend([
                format!("--datadir={}", data.display()),
                format!("--tmpdir={}", temporary.display()),
                format!("--socket={}", path("socket")),
                format!("--pid-file={}", path("pid")),
                format!("--init-file={}", init.display()),
                format!("--port={port}"),
            ]);
            args.extend(options.iter().map(|option| (*option).to_owned()));
            match launch(kind, port, &args) {
                Ok(process) => {
                    return Ok(SqlServer {
                        kind,
                        folder,
                        client: SqlClient::new(port),
                        args,
                        process,
                    });
                }
                Err(error) => last = Some(error),
            }
        }
        Err(last.context("no attempt was made")?)
    }

    /// Whether it is a MariaDB or a MySQL.
    pub fn kind(&self) -> ServerKind {
        self.kind
    }

    /// The directory of its data and socket.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Kills the process, like a crash.
    pub fn kill9(&mut self) {
        self.process.kill9();
    }

    /// Restarts the server with the same data and port.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        self.process.kill9();
        self.process = launch(self.kind, self.port(), &self.args)?;
        Ok(())
    }
}

impl Deref for SqlServer {
    type Target = SqlClient;

    fn deref(&self) -> &SqlClient {
        &self.client
    }
}

/// Options for MariaDB and MySQL.
const OPTIONS: [&str; 9] = [
    "--user=root",
    "--bind-address=127.0.0.1",
    "--skip-name-resolve",
    "--skip-log-bin",
    "--character-set-server=utf8mb4",
    "--innodb-flush-log-at-trx-commit=2",
    "--innodb-doublewrite=0",
    "--innodb-buffer-pool-size=64M",
    "--max-allowed-packet=1G",
];

fn launch(kind: ServerKind, port: u16, args: &[String]) -> anyhow::Result<Process> {
    let mut process = Process::start(kind.program(), args).context(kind.missing())?;
    process.wait_for_output("ready for connections", Duration::from_secs(60))?;
    process.wait_for_port(port, Duration::from_secs(5))?;
    Ok(process)
}

/// Starts MariaDB servers.
#[derive(Debug)]
pub enum Mariadb {}

impl Mariadb {
    /// Starts a server. The programs `mariadbd`, `mariadb-install-db` and `mariadb` must be
    /// installed.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start() -> anyhow::Result<SqlServer> {
        Self::start_with(&[])
    }

    /// Starts a server with additional options.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start_with(options: &[&str]) -> anyhow::Result<SqlServer> {
        ServerKind::Mariadb.start(options)
    }
}

/// Starts MySQL servers.
#[derive(Debug)]
pub enum Mysql {}

impl Mysql {
    /// Starts a server. `./dev setup test` installs it.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start() -> anyhow::Result<SqlServer> {
        Self::start_with(&[])
    }

    /// Starts a server with additional options.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start_with(options: &[&str]) -> anyhow::Result<SqlServer> {
        ServerKind::Mysql.start(options)
    }
}

impl ServerKind {
    /// Starts a server with these options.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start(self, options: &[&str]) -> anyhow::Result<SqlServer> {
        SqlServer::start(self, options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs a server: ./dev test --all"]
    fn contents_survive_a_crash_and_have_the_form_of_the_captures() {
        for mut server in SqlServer::both().unwrap() {
            server
                .sql(
                    "CREATE DATABASE `d``b`; USE `d``b`;
                 CREATE TABLE `t 表` (id int primary key, s varchar(20), b varbinary(9), n bit(9), \
                 z int(5) zerofill, c datetime(3));
                 INSERT INTO `t 表` VALUES (1, 'a\\tb\\\\ü', 0x00ff, b'101', 7, '2026-01-02 \
                 03:04:05.678');
                 INSERT INTO `t 表` VALUES (2, '', '', NULL, NULL, NULL);",
                )
                .unwrap();
            server.kill9();
            server.restart().unwrap();
            let dump = server.dump_all().unwrap();
            let table = &dump.tables[&("d`b".to_owned(), "t 表".to_owned())];
            let tsv = "id\ts\tb\tn\tz\tc\n1\ta\\tb\\\\ü\t0x00FF\t5\t00007\t2026-01-02 \
                       03:04:05.678\n2\t\t0x\t\\N\t\\N\t\\N\n";
            assert_eq!(String::from_utf8(table.to_tsv()).unwrap(), tsv);
            assert!(server.sql("SELEC 1").unwrap_err().to_string().contains("syntax"));
        }
    }
}
