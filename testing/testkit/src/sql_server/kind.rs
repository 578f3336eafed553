//! The differences between MariaDB and MySQL.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, bail};
use rustix::fs::{FlockOperation, flock};

use crate::servers::cache;

/// MariaDB or MySQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// MariaDB, from the system's packages.
    Mariadb,
    /// MySQL, as `./dev setup test` installs it. `BINLOG_MYSQL` names another one in the cache,
    /// such as `mysql-8.4`.
    Mysql,
    /// MySQL 8.0, which the drainer's MySQL port must answer like.
    Mysql80,
}

impl ServerKind {
    fn name(self) -> String {
        match self {
            ServerKind::Mariadb => "mariadb".to_owned(),
            ServerKind::Mysql => {
                std::env::var("BINLOG_MYSQL").unwrap_or_else(|_| "mysql".to_owned())
            }
            ServerKind::Mysql80 => "mysql-8.0".to_owned(),
        }
    }

    /// The path of a program that comes with the server, such as `mysqldump`.
    pub fn tool(self, name: &str) -> PathBuf {
        match self {
            ServerKind::Mariadb => PathBuf::from(name),
            _ => cache().join(self.name()).join("bin").join(name),
        }
    }

    /// The path of the server's program.
    pub(super) fn program(self) -> PathBuf {
        match self {
            ServerKind::Mariadb => {
                let installed = PathBuf::from("/usr/sbin/mariadbd");
                if installed.exists() { installed } else { PathBuf::from("mariadbd") }
            }
            ServerKind::Mysql | ServerKind::Mysql80 => self.tool("mysqld"),
        }
    }

    /// The error message if the program is missing.
    pub(super) fn missing(self) -> &'static str {
        match self {
            ServerKind::Mariadb => "MariaDB is not installed; run ./dev setup test",
            ServerKind::Mysql | ServerKind::Mysql80 => {
                "MySQL is not installed; run ./dev setup test"
            }
        }
    }

    /// Options for a small and fast server. They are safe if only the process is killed, because
    /// the system still writes its data.
    pub(super) fn options(self) -> Vec<String> {
        let basedir = format!("--basedir={}", cache().join(self.name()).display());
        let options: &[&str] = match self {
            ServerKind::Mariadb => {
                &["--innodb-log-file-size=16M", "--performance-schema=0", "--log-warnings=1"]
            }
            // The paths that are compiled into this MySQL do not exist.
            ServerKind::Mysql | ServerKind::Mysql80 => {
                &[&basedir, "--secure-file-priv=", "--innodb-redo-log-capacity=32M", "--mysqlx=0"]
            }
        };
        ["--no-defaults"].iter().chain(options).map(|option| (*option).to_owned()).collect()
    }

    /// An initialised data directory to copy. It is created once on each machine.
    pub(super) fn template(self) -> anyhow::Result<PathBuf> {
        let root = std::env::temp_dir().join(format!("binlog-testkit-{}", self.name()));
        fs::create_dir_all(&root)?;
        let lock = fs::File::create(root.join("lock"))?;
        flock(&lock, FlockOperation::LockExclusive)?;
        // A server may refuse the directory of another version.
        let program = fs::metadata(self.program()).map_or(0, |file| file.len());
        let template = root.join(format!("template-{program}"));
        if template.is_dir() {
            return Ok(template);
        }
        let fresh = root.join("fresh");
        if fresh.exists() {
            fs::remove_dir_all(&fresh)?;
        }
        self.install(&fresh).context(self.missing())?;
        fs::rename(&fresh, &template)?;
        Ok(template)
    }

    fn install(self, folder: &Path) -> anyhow::Result<()> {
        let folder = format!("--datadir={}", folder.display());
        match self {
            ServerKind::Mariadb => run(Command::new("mariadb-install-db")
                .args(["--no-defaults", "--user=root", "--auth-root-authentication-method=normal"])
                .args(["--skip-test-db", "--innodb-log-file-size=16M", &folder])),
            ServerKind::Mysql | ServerKind::Mysql80 => {
                run(Command::new(self.program()).args(self.options()).args([
                    "--initialize-insecure",
                    "--user=root",
                    "--innodb-doublewrite=OFF",
                    &folder,
                ]))
            }
        }
    }
}

pub(super) fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    if !output.status.success() {
        let out = String::from_utf8_lossy(&output.stdout);
        let err = String::from_utf8_lossy(&output.stderr);
        bail!("{command:?}: {}\n{out}{err}", output.status);
    }
    Ok(())
}
