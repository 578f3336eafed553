//! An embedded cluster: a directory that replaces PD for the pumps and drainers of one machine.
//!
//! ```text
//! DIR/cluster.json    the cluster's id
//! DIR/oracle.json     the pump that runs the oracle, and the ceiling of its timestamps
//! DIR/oracle.lock     locked by that pump while it lives
//! DIR/pumps/ID.json   DIR/drainers/ID.json     the registry
//! DIR/hold.json       until when pumps keep all binlogs
//! DIR/lock            locked while a file is changed
//! DIR/alive/          name leases: files that running nodes have locked
//! ```

use std::path::{Path, PathBuf};
use std::sync::Arc;

use binlog_fs::FileLock;
use binlog_types::{ClusterId, NodeId, Ts};
use rand::RngExt as _;
use serde::{Deserialize, Serialize};

use crate::registry::files;
use crate::{Error, Registry};

/// An embedded cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct EmbeddedCluster {
    info: Arc<ClusterInfo>,
}

#[derive(Debug)]
struct ClusterInfo {
    dir: PathBuf,
    id: ClusterId,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClusterFile {
    cluster_id: ClusterId,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OracleFile {
    node_id: NodeId,
    host: String,
    /// No oracle has handed out a timestamp above this one.
    #[serde(default)]
    ceiling: u64,
}

/// The exclusive right to run the oracle. Released on drop, or when the process exits.
#[derive(Debug)]
pub struct OracleLock {
    path: PathBuf,
    file: OracleFile,
    _lock: FileLock,
}

impl OracleLock {
    /// The persisted upper bound for timestamps: no oracle has allocated one above it.
    pub fn ceiling(&self) -> Ts {
        Ts::new(self.file.ceiling)
    }

    /// Persists a higher ceiling. Blocks on disk I/O.
    ///
    /// # Errors
    /// When the file cannot be written. The ceiling then stays unchanged.
    pub fn raise_ceiling(&mut self, ceiling: Ts) -> Result<(), Error> {
        let new_file = OracleFile { ceiling: ceiling.raw(), ..self.file.clone() };
        files::write_json(&self.path, &new_file)?;
        self.file = new_file;
        Ok(())
    }
}

impl EmbeddedCluster {
    /// Opens the cluster in the directory. Creates the cluster with a random id if there is none.
    /// Several processes may call this at the same time.
    ///
    /// # Errors
    /// When the directory cannot be created or read.
    pub fn open_or_create(dir: &Path) -> Result<Self, Error> {
        files::create_dir(dir)?;
        let _lock = files::lock_dir(dir)?;
        match Self::read(dir)? {
            Some(cluster) => Ok(cluster),
            None => {
                // The id must fit into an int64, because Go programs and protobuf messages store it
                // in one.
                let id = ClusterId(rand::rng().random_range(1..=i64::MAX as u64));
                files::write_json(&dir.join("cluster.json"), &ClusterFile { cluster_id: id })?;
                Ok(Self::new(dir, id))
            }
        }
    }

    /// Opens an existing cluster.
    ///
    /// # Errors
    /// [`Error::NoCluster`] if there is none.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        Self::read(dir)?.ok_or_else(|| Error::NoCluster { path: dir.to_owned() })
    }

    fn read(dir: &Path) -> Result<Option<Self>, Error> {
        let file: Option<ClusterFile> = files::read_json(&dir.join("cluster.json"))?;
        Ok(file.map(|file| Self::new(dir, file.cluster_id)))
    }

    fn new(dir: &Path, id: ClusterId) -> Self {
        EmbeddedCluster { info: Arc::new(ClusterInfo { dir: dir.to_owned(), id }) }
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> ClusterId {
        self.info.id
    }

    /// The cluster's directory.
    pub fn dir(&self) -> &Path {
        &self.info.dir
    }

    /// The cluster's registry.
    pub fn registry(&self) -> Registry {
        Registry::in_directory(&self.info.dir)
    }

    /// Takes the oracle lock for `node`. Returns `None` if another process holds it.
    ///
    /// # Errors
    /// When the directory cannot be read or written.
    pub fn claim_oracle(&self, node: &NodeId, host: &str) -> Result<Option<OracleLock>, Error> {
        let lock_path = self.info.dir.join("oracle.lock");
        let lock = FileLock::take(&lock_path).map_err(Error::file(&lock_path, "cannot lock"))?;
        let Some(lock) = lock else { return Ok(None) };
        let path = self.oracle_path();
        let ceiling = files::read_json::<OracleFile>(&path)?.map_or(0, |file| file.ceiling);
        let file = OracleFile { node_id: node.clone(), host: host.to_owned(), ceiling };
        files::write_json(&path, &file)?;
        Ok(Some(OracleLock { path, file, _lock: lock }))
    }

    /// The address of the pump that runs the oracle, as `host:port`, or `None` if no pump has run
    /// it yet.
    ///
    /// # Errors
    /// When the directory cannot be read.
    pub fn oracle_host(&self) -> Result<Option<String>, Error> {
        Ok(files::read_json::<OracleFile>(&self.oracle_path())?.map(|file| file.host))
    }

    fn oracle_path(&self) -> PathBuf {
        self.info.dir.join("oracle.json")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    #[test]
    fn concurrent_creators_get_the_same_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/cluster");
        assert!(matches!(EmbeddedCluster::open(&path), Err(Error::NoCluster { .. })));
        let ids: Vec<ClusterId> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..16)
                .map(|_| {
                    scope.spawn(|| EmbeddedCluster::open_or_create(&path).unwrap().cluster_id())
                })
                .collect();
            threads.into_iter().map(|t| t.join().unwrap()).collect()
        });
        assert!(ids.iter().all(|id| *id == ids[0] && id.0 != 0), "{ids:?}");
        assert_eq!(EmbeddedCluster::open(&path).unwrap().cluster_id(), ids[0]);
    }

    #[test]
    fn one_living_pump_at_a_time_hosts_the_oracle() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = EmbeddedCluster::open_or_create(dir.path()).unwrap();
        assert_eq!(cluster.oracle_host().unwrap(), None);
        let mut first = cluster.claim_oracle(&id("a"), "h:1").unwrap().unwrap();
        assert_eq!(first.ceiling(), Ts::ZERO);
        assert!(cluster.claim_oracle(&id("b"), "h:2").unwrap().is_none());
        first.raise_ceiling(Ts::new(70)).unwrap();
        drop(first);
        let second = cluster.claim_oracle(&id("b"), "h:3").unwrap().unwrap();
        assert_eq!(
            second.ceiling(),
            Ts::new(70),
            "it goes on above what the first one may have handed out"
        );
        assert_eq!(cluster.oracle_host().unwrap().as_deref(), Some("h:3"));
    }

    #[test]
    fn a_damaged_file_is_an_error_not_a_new_cluster() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("cluster.json"), "{").unwrap();
        assert!(matches!(
            EmbeddedCluster::open_or_create(dir.path()),
            Err(Error::InvalidEntry { .. })
        ));
    }
}
