//! The registry of nodes, in etcd under `/tidb-binlog/v1/` or in a directory.
//!
//! [`Registry`] forwards each call to one of two backends: `etcd`, or `directory` with its helpers
//! in `files`. Other files add one topic each to `Registry`. `name_lease` and `claim` keep two
//! processes from using one name. `hold`, `actions`, `skips` and `imports` each own one
//! cluster-wide entry. `restore` writes back entries that the backend has lost. `import_watch`
//! follows the keys that running imports have in etcd.

mod actions;
mod claim;
mod directory;
mod etcd;
pub(crate) mod files;
mod hold;
mod import_watch;
mod imports;
mod lease_holder;
mod listing;
mod name_lease;
mod restore;
mod skips;

use std::path::Path;
use std::sync::Arc;

use binlog_types::{NodeId, TlsConfig};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

use crate::{Error, NodeKind, NodeStatus, TidbServer};

pub use self::hold::{Hold, RESCUE_SERVICE};
pub use self::import_watch::ImportWatch;
pub use self::imports::{Import, ImportTask};
pub use self::lease_holder::LeaseHolder;
pub use self::listing::Listing;
pub use self::name_lease::NameLease;

/// A client of the registry. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Registry {
    backend: Backend,
}

#[derive(Clone, Debug)]
enum Backend {
    Etcd(Arc<etcd::Etcd>),
    Directory(Arc<directory::Directory>),
}

impl Registry {
    /// Creates a registry in the etcd at PD's client URLs. Does not connect yet.
    ///
    /// # Errors
    /// When a URL or the TLS files cannot be used.
    pub async fn etcd(urls: &[String], tls: &TlsConfig) -> Result<Self, Error> {
        Ok(Registry { backend: Backend::Etcd(Arc::new(etcd::Etcd::new(urls, tls)?)) })
    }

    /// Creates a registry in a directory, with one JSON file for each node, as embedded clusters
    /// do.
    ///
    /// # Errors
    /// When the directory cannot be created.
    pub fn directory(path: &Path) -> Result<Self, Error> {
        files::create_dir(path)?;
        Ok(Self::in_directory(path))
    }

    /// Creates a registry in an existing directory.
    pub(crate) fn in_directory(path: &Path) -> Self {
        Registry { backend: Backend::Directory(Arc::new(directory::Directory::new(path))) }
    }

    /// All nodes of a kind, sorted by name. Skips unreadable entries with a warning, so that one
    /// bad entry cannot stop the cluster. Use [`Self::list_all`] if overlooking a node could lose
    /// data.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn list_readable(&self, kind: NodeKind) -> Result<Vec<NodeStatus>, Error> {
        let listing = self.listing(kind).await?;
        for (key, why) in &listing.invalid_entries {
            warn!(%key, %why, "skipped an invalid entry of the registry; correct or delete it");
        }
        Ok(listing.nodes)
    }

    /// All nodes of a kind, sorted by name. An unreadable entry is an error.
    ///
    /// # Errors
    /// When the registry cannot be reached, or an entry is unreadable. The error names its key.
    pub async fn list_all(&self, kind: NodeKind) -> Result<Vec<NodeStatus>, Error> {
        self.listing(kind).await?.into_all()
    }

    /// All nodes of a kind, and the unreadable entries.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn listing(&self, kind: NodeKind) -> Result<Listing, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.list(kind).await,
            Backend::Directory(directory) => run_blocking(directory, move |d| d.list(kind)).await,
        }
    }

    /// The running TiDB servers.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn tidb_servers(&self) -> Result<Vec<TidbServer>, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.tidb_servers().await,
            Backend::Directory(_) => Ok(Vec::new()),
        }
    }

    /// Whether a TiDB server with a keyspace has used this PD. Such a server keeps its entries
    /// under a prefix of its own:
    /// <https://github.com/pingcap/tidb/blob/v7.5.0/pkg/keyspace/keyspace.go>.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn has_keyspaces(&self) -> Result<bool, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => Ok(!etcd.names_under("/keyspaces/tidb/").await?.is_empty()),
            Backend::Directory(_) => Ok(false),
        }
    }

    /// The entry of one node.
    ///
    /// # Errors
    /// When the registry cannot be reached, or the entry is unreadable.
    pub async fn get(&self, kind: NodeKind, id: &NodeId) -> Result<Option<NodeStatus>, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.get(kind, id).await,
            Backend::Directory(directory) => {
                let id = id.clone();
                run_blocking(directory, move |d| d.get(kind, &id)).await
            }
        }
    }

    /// Writes the entry of one node. Returns the old entry, if it was readable.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn put(
        &self,
        kind: NodeKind,
        status: &NodeStatus,
    ) -> Result<Option<NodeStatus>, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.put(kind, status).await,
            Backend::Directory(directory) => {
                let status = status.clone();
                run_blocking(directory, move |d| d.put(kind, &status)).await
            }
        }
    }

    /// Reads a cluster-wide entry, such as `hold`.
    async fn read_entry<T>(&self, name: &'static str) -> Result<Option<T>, Error>
    where
        T: DeserializeOwned + Send + 'static,
    {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.read_entry(name).await,
            Backend::Directory(directory) => {
                run_blocking(directory, move |d| d.read_entry(name)).await
            }
        }
    }

    /// Atomically replaces a cluster-wide entry with the result of `change`. `change` receives the
    /// old value, or `None` if it is missing or unreadable.
    async fn update_entry<T>(
        &self,
        name: &'static str,
        change: impl Fn(Option<T>) -> T + Send + 'static,
    ) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned + Send + 'static,
    {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.update_entry(name, change).await,
            Backend::Directory(directory) => {
                run_blocking(directory, move |d| d.update_entry(name, change)).await
            }
        }
    }
}

/// Runs an operation on a thread for blocking work, because it waits for the disk and for locks.
async fn run_blocking<T: Send + 'static>(
    directory: &Arc<directory::Directory>,
    operation: impl FnOnce(&directory::Directory) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let directory = Arc::clone(directory);
    let result = tokio::task::spawn_blocking(move || operation(&directory)).await;
    result.map_err(|_| Error::ClientStopped("registry"))?
}
