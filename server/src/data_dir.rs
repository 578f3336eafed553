//! The pump's data directory: its locks, the node ID, and the file that prevents the Go
//! implementation of TiDB Binlog ("original" in identifiers) from starting in it.
//!
//! ```text
//! DATA-DIR/.lock        locked while the pump runs
//! DATA-DIR/.node        the node ID
//! DATA-DIR/binlog/      the store
//! DATA-DIR/archive/     temporary copies of archive objects
//! DATA-DIR/kv/, value/  the files of a Go pump, if one has run here
//! ```
//!
//! A Go pump cannot read `binlog/`. If it ran here while this pump is merely paused, drainers would
//! miss the binlogs that they have not consumed yet. Until this pump is offline, `value/` therefore
//! also contains the *barrier*: a file whose name makes a Go pump fail at startup, with that name
//! in its error message.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use binlog_cli::{HostPort, hostname};
use binlog_fs::{DirLock, DirLockError, FileLock, create_dir, replace_file};
use binlog_types::NodeId;

use crate::Error;

/// The file name of the barrier. A Go pump fails with `parse file
/// take-the-other-pump-offline-first.vlog err: …`.
const BARRIER_NAME: &str = "take-the-other-pump-offline-first.vlog";
/// The barrier's content, for an operator who opens it.
const BARRIER_TEXT: &str = "\
This directory belongs to a pump that keeps its binlogs in binlog/.
The pump of TiDB Binlog's Go version cannot read them, so this file keeps it
from starting here: drainers would miss binlogs that they have not read yet.

To go back to the pump of the Go version:
1. Start the pump that this directory belongs to.
2. Run: binlogctl -cmd offline-pump -node-id NAME (the name is in .node).
3. Wait until it has stopped. It stops once every drainer has read all its
   binlogs, and then deletes this file.
4. Start the pump of the Go version.

If nobody needs the binlogs any more, delete this file instead.
";

/// A locked data directory.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    _lock: DirLock,
    _original_lock: Option<FileLock>,
}

impl DataDir {
    /// Creates the directory if it does not exist, and locks it.
    ///
    /// # Errors
    /// When another process has locked it.
    pub(crate) fn lock(path: &Path) -> Result<Self, Error> {
        let lock = DirLock::take(path)?;
        Ok(DataDir { path: path.to_owned(), _lock: lock, _original_lock: lock_original(path)? })
    }

    /// Writes the barrier, so that a Go pump cannot start in this directory.
    pub(crate) fn block_original(&self) -> Result<(), Error> {
        let barrier = self.path.join("value").join(BARRIER_NAME);
        create_dir(&self.path.join("value"))
            .and_then(|()| replace_file(&barrier, BARRIER_TEXT.as_bytes()))
            .map_err(Error::file("write", barrier))
    }

    /// Deletes the barrier. Call this once the store's binlogs are no longer needed.
    pub(crate) fn unblock_original(&self) -> Result<(), Error> {
        let barrier = self.path.join("value").join(BARRIER_NAME);
        match fs::remove_file(&barrier) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(Error::file("delete", barrier)(e)),
            _ => Ok(()),
        }
    }

    pub(crate) fn store_path(&self) -> PathBuf {
        self.path.join("binlog")
    }

    /// Returns the directory for temporary copies of archived objects. Creates it if needed, and
    /// deletes the copies that the last run has left.
    pub(crate) fn reset_archive_cache(&self) -> Result<PathBuf, Error> {
        let path = self.path.join("archive");
        let entries = fs::create_dir_all(&path).and_then(|()| fs::read_dir(&path));
        for entry in entries.map_err(Error::file("create", &path))?.flatten() {
            if entry.file_name().to_string_lossy().starts_with("archive-") {
                fs::remove_dir_all(entry.path()).map_err(Error::file("delete", entry.path()))?;
            }
        }
        Ok(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the node ID. The first start uses the configured ID, or `HOSTNAME:PORT`, and
    /// persists it in `.node`. Later starts read it from there, so that a configuration change
    /// cannot accidentally create a second node.
    pub(crate) fn node_id(
        &self,
        configured: Option<&NodeId>,
        addr: &HostPort,
    ) -> Result<NodeId, Error> {
        let path = self.path.join(".node");
        match fs::read_to_string(&path) {
            Ok(text) => {
                let id = NodeId::new(&text).map_err(|e| Error::Config(format!("{path:?}: {e}")))?;
                if configured.is_some_and(|configured| configured != &id) {
                    tracing::warn!(
                        node_id = %id, configured = ?configured.map(NodeId::as_str),
                        "you had a node ID in local file, which is used"
                    );
                }
                Ok(id)
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {
                let id = match configured {
                    Some(id) => id.clone(),
                    None => {
                        let name = hostname().map_err(|e| {
                            Error::Config(format!(
                                "cannot read this machine's name ({e}); set node-id"
                            ))
                        })?;
                        NodeId::new(&format!("{name}:{}", addr.port))
                            .map_err(|e| Error::Config(format!("{e}; set node-id")))?
                    }
                };
                replace_file(&path, id.as_str().as_bytes()).map_err(Error::file("write", &path))?;
                Ok(id)
            }
            Err(e) => Err(Error::file("read", path)(e)),
        }
    }
}

/// Locks the Go pump's key-value store, if there is one. A running Go pump holds this lock. Its
/// `.lock` file is not a reliable indicator, because Go's garbage collector releases that lock two
/// minutes after startup.
fn lock_original(data_dir: &Path) -> Result<Option<FileLock>, Error> {
    let path = data_dir.join("kv/LOCK");
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(Error::file("open", path)(e)),
    };
    let lock = FileLock::exclusive(file).map_err(Error::file("lock", path))?;
    lock.map(Some).ok_or_else(|| DirLockError::InUse(data_dir.to_owned()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listen() -> HostPort {
        HostPort { host: "127.0.0.1".to_owned(), port: 8250 }
    }

    #[test]
    fn the_stored_node_id_overrides_the_configured_one() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::lock(dir.path()).unwrap();
        let given = NodeId::new("mine").unwrap();
        assert_eq!(data.node_id(Some(&given), &listen()).unwrap(), given);
        let other = NodeId::new("other").unwrap();
        assert_eq!(data.node_id(Some(&other), &listen()).unwrap(), given);
    }

    /// A running original has locked its index. Its own `.lock` is released soon after the start.
    #[test]
    fn a_running_original_keeps_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("kv")).unwrap();
        let index = File::create(dir.path().join("kv/LOCK")).unwrap();
        index.lock().unwrap();
        let refused = DataDir::lock(dir.path()).unwrap_err();
        assert!(matches!(refused, Error::DataDirLock(DirLockError::InUse(_))), "{refused}");
        index.unlock().unwrap();
        let held = DataDir::lock(dir.path()).unwrap();
        assert!(
            matches!(index.try_lock(), Err(fs::TryLockError::WouldBlock)),
            "the original could start"
        );
        drop(held);
        // The child process of another test has the file open until it has started.
        assert!(binlog_testkit::wait_until(std::time::Duration::from_secs(20), || index
            .try_lock()
            .is_ok()));
    }

    #[test]
    fn a_generated_node_id_ends_with_the_port() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::lock(dir.path()).unwrap();
        assert!(data.node_id(None, &listen()).unwrap().as_str().ends_with(":8250"));
    }
}
