//! Name leases, which show which nodes are running.
//!
//! As in the Go implementation, registry entries do not expire, so a killed node stays `online`.
//! Each of our nodes therefore also holds a lease on its name: a leased key in etcd, or a locked
//! file in a directory. The lease ends with the process, and prevents a second process from using
//! the name.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::time::Duration;

use binlog_fs::FileLock;

use super::{Backend, Registry, files, run_blocking};
use crate::registry::lease_holder::{LEASE_FOLDER, LeaseHolder};
use crate::{Error, NodeKind};

/// The name lease of this process.
#[derive(Debug)]
pub struct NameLease {
    registry: Registry,
    kind: NodeKind,
    holder: LeaseHolder,
    ttl: Duration,
    handle: Handle,
}

#[derive(Debug)]
enum Handle {
    Etcd(i64),
    File { _lock: FileLock },
}

impl Registry {
    /// Takes a name for this process. In etcd, the lease expires `ttl` after the last renewal. In a
    /// directory, it ends with the process.
    ///
    /// # Errors
    /// [`Error::NameInUse`] if another process has the name. Otherwise when the registry cannot be
    /// reached.
    pub async fn acquire_name(
        &self,
        kind: NodeKind,
        holder: LeaseHolder,
        ttl: Duration,
    ) -> Result<NameLease, Error> {
        let handle = match &self.backend {
            Backend::Etcd(etcd) => Handle::Etcd(etcd.claim(kind, &holder, ttl).await?),
            Backend::Directory(directory) => {
                let holder = holder.clone();
                let lock =
                    run_blocking(directory, move |d| lock_name_file(d.root(), kind, &holder))
                        .await?;
                Handle::File { _lock: lock }
            }
        };
        Ok(NameLease { registry: self.clone(), kind, holder, ttl, handle })
    }

    /// Returns all nodes that hold a name lease, sorted by name. Nodes of the Go implementation
    /// hold no lease.
    ///
    /// # Errors
    /// When the registry cannot be reached.
    pub async fn live_nodes(&self, kind: NodeKind) -> Result<Vec<LeaseHolder>, Error> {
        match &self.backend {
            Backend::Etcd(etcd) => etcd.live_nodes(kind).await,
            Backend::Directory(directory) => {
                run_blocking(directory, move |d| live_holders(d.root(), kind)).await
            }
        }
    }
}

impl NameLease {
    /// Renews the lease. Takes the name again if the lease has expired.
    ///
    /// # Errors
    /// [`Error::NameInUse`] if another process has taken the name. Otherwise when the registry
    /// cannot be reached.
    pub async fn renew(&mut self) -> Result<(), Error> {
        let (Handle::Etcd(lease), Backend::Etcd(etcd)) = (&mut self.handle, &self.registry.backend)
        else {
            return Ok(());
        };
        if !etcd.renew(*lease).await? {
            *lease = etcd.claim(self.kind, &self.holder, self.ttl).await?;
        }
        Ok(())
    }

    /// Renews the lease until `stop`, then releases the name.
    ///
    /// # Errors
    /// [`Error::NameInUse`] as soon as another process has taken the name. Call `hold` again to
    /// reclaim the name once it is free.
    pub async fn hold(&mut self, stop: impl Future<Output = ()>) -> Result<(), Error> {
        let mut stop = std::pin::pin!(stop);
        loop {
            tokio::select! {
                () = &mut stop => break,
                () = tokio::time::sleep(self.ttl / 3) => {}
            }
            match self.renew().await {
                Ok(()) => {}
                Err(error @ Error::NameInUse { .. }) => return Err(error),
                Err(error) => {
                    tracing::error!(%error, "cannot renew the lease on this {}'s name; if it \
                        expires, another process can take the name", self.kind);
                }
            }
        }
        if let Err(error) = self.revoke().await {
            tracing::debug!(
                %error,
                "cannot release the lease on this {}'s name; it expires by itself",
                self.kind
            );
        }
        Ok(())
    }

    /// Releases the name.
    ///
    /// # Errors
    /// When the registry cannot be reached. The lease then expires.
    pub async fn release(self) -> Result<(), Error> {
        self.revoke().await
    }

    /// Revokes the etcd lease. A file lock is released only when `self` is dropped.
    async fn revoke(&self) -> Result<(), Error> {
        match (&self.handle, &self.registry.backend) {
            (Handle::Etcd(lease), Backend::Etcd(etcd)) => etcd.release(*lease).await,
            _ => Ok(()),
        }
    }
}

fn lock_name_file(root: &Path, kind: NodeKind, holder: &LeaseHolder) -> Result<FileLock, Error> {
    let folder = root.join(LEASE_FOLDER).join(kind.folder());
    files::create_dir(&folder)?;
    let path = folder.join(format!("{}.json", holder.node_id));
    let Some(lock) = FileLock::take(&path).map_err(Error::file(&path, "cannot lock"))? else {
        return Err(match read_holder(&path) {
            Some(other) => LeaseHolder::name_in_use(&other),
            // The other process has locked the file, but not written it yet.
            None => Error::NameInUse {
                node: holder.node_id.clone(),
                host: "an address that is not known yet".to_owned(),
            },
        });
    };
    let text = serde_json::to_vec(holder).map_err(Error::invalid_entry(path.display()))?;
    let written = lock.file().set_len(0).and_then(|()| lock.file().write_all(&text));
    written.map_err(Error::file(&path, "cannot write"))?;
    Ok(lock)
}

fn live_holders(root: &Path, kind: NodeKind) -> Result<Vec<LeaseHolder>, Error> {
    let folder = root.join(LEASE_FOLDER).join(kind.folder());
    let entries = match fs::read_dir(&folder) {
        Ok(entries) => entries,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(Error::file(&folder, "cannot list")(e)),
    };
    let mut holders = Vec::new();
    for entry in entries {
        let path = entry.map_err(Error::file(&folder, "cannot list"))?.path();
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
            Err(e) => return Err(Error::file(&path, "cannot open")(e)),
        };
        // Take a shared lock, so that several processes can list the nodes at the same time.
        if FileLock::shared(file).map_err(Error::file(&path, "cannot lock"))?.is_none() {
            holders.extend(read_holder(&path));
        }
    }
    holders.sort_by(|a: &LeaseHolder, b: &LeaseHolder| a.node_id.cmp(&b.node_id));
    Ok(holders)
}

fn read_holder(path: &Path) -> Option<LeaseHolder> {
    let mut text = String::new();
    File::open(path).ok()?.take(64 << 10).read_to_string(&mut text).ok()?;
    serde_json::from_str(&text).ok()
}
