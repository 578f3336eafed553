//! The downstream that the drainer, reparo and the raw loader write to.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use binlog_testkit::{KafkaBroker, Mariadb, SqlServer};

/// Connections of the drainer, of reparo and of the raw loader.
pub(super) const CONNECTIONS: usize = 16;

/// An empty database, directory or broker.
#[derive(Debug)]
pub(crate) enum Destination {
    /// A private server.
    Server(Box<SqlServer>),
    /// An SQLite file.
    File(PathBuf),
    /// A directory for binlog files.
    BinlogFiles(PathBuf),
    /// A private broker.
    Kafka(Box<KafkaBroker>),
}

/// Starts a private MariaDB that syncs every COMMIT, as a production server does.
pub(crate) fn durable_mariadb() -> anyhow::Result<SqlServer> {
    Mariadb::start_with(&[
        "--innodb-buffer-pool-size=1G",
        "--innodb-log-file-size=1G",
        "--innodb-flush-log-at-trx-commit=1",
        "--max-connections=200",
    ])
}

impl Destination {
    pub(crate) fn mariadb() -> anyhow::Result<Self> {
        let server = durable_mariadb()?;
        Ok(Destination::Server(Box::new(server)))
    }

    /// Starts a private Kafka that takes large messages.
    pub(crate) fn kafka() -> anyhow::Result<Self> {
        Ok(Destination::Kafka(Box::new(KafkaBroker::start(&[("message.max.bytes", "104857600")])?)))
    }

    /// A new SQLite file in `folder`.
    pub(crate) fn sqlite(folder: &Path) -> Self {
        Destination::File(folder.join("destination.db"))
    }

    /// The process id of the server; none for a file.
    pub(super) fn server_pid(&self) -> anyhow::Result<Option<u32>> {
        match self {
            Destination::Server(server) => {
                Ok(Some(std::fs::read_to_string(server.folder().join("pid"))?.trim().parse()?))
            }
            Destination::Kafka(broker) => Ok(Some(broker.pid())),
            Destination::File(_) | Destination::BinlogFiles(_) => Ok(None),
        }
    }

    /// Syncs the binlog files. The drainer would do so only at its next checkpoint, and that idle
    /// time should not be measured.
    pub(super) fn sync_files(&self) -> anyhow::Result<()> {
        self.files()?.iter().try_for_each(|file| Ok(file.sync_data()?))
    }

    /// The total size of the binlog files; 0 for a database.
    pub(super) fn file_bytes(&self) -> anyhow::Result<u64> {
        self.files()?.iter().map(|file| Ok(file.metadata()?.len())).sum()
    }

    /// Opens the files of the directory. The drainer may rename a temporary file after it was
    /// listed.
    fn files(&self) -> io::Result<Vec<File>> {
        let Destination::BinlogFiles(dir) = self else { return Ok(Vec::new()) };
        std::fs::read_dir(dir)?
            .map(|entry| File::open(entry?.path()))
            .filter(|file| !matches!(file, Err(error) if error.kind() == io::ErrorKind::NotFound))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_listed_but_gone_is_left_out() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("binlog"), "rows").unwrap();
        std::os::unix::fs::symlink("renamed", dir.path().join("state.tmp")).unwrap();
        let destination = Destination::BinlogFiles(dir.path().to_owned());
        destination.sync_files().unwrap();
        assert_eq!(destination.file_bytes().unwrap(), 4);
    }
}
