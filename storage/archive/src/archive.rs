//! Finds and opens archives without their pumps.
//!
//! An archive is a pump's copy of its binlogs in object storage. reparo reads it directly, so that
//! a restore works even if the pump is gone.

use std::path::Path;
use std::sync::Arc;

use binlog_index::IndexDirectory;
use binlog_object_store::{Bucket, BucketUrl};
use binlog_storage::{Origin, Store};
use binlog_types::{CommitTs, KnownPumps, StoreUuid};

use crate::cache::Cache;
use crate::catalog::Catalog;
use crate::{Error, History, names, schema};

/// The archive of one store, as it was when it was listed.
#[derive(Debug)]
pub struct Archive {
    bucket: Bucket,
    uuid: StoreUuid,
    catalog: Arc<Catalog>,
}

impl Archive {
    /// Lists the archives under a prefix. The URL may also name the folder of a single archive.
    /// Missing objects are detected, and reported as gaps, only above `after`.
    ///
    /// # Errors
    /// When the bucket or a manifest cannot be read.
    pub fn find_all(url: &BucketUrl, after: CommitTs) -> Result<Vec<Archive>, Error> {
        let (prefix, folders) =
            match url.split_name().filter(|(_, name)| names::is_archive_folder(name)) {
                Some((parent, name)) => (Bucket::open(&parent)?, vec![name]),
                None => {
                    let prefix = Bucket::open(url)?;
                    let folders = prefix.folders()?;
                    (prefix, folders)
                }
            };
        let mut archives = Vec::new();
        for folder in folders {
            let Some(uuid) = names::parse_folder(&folder) else { continue };
            let bucket = prefix.folder(&folder);
            match Catalog::read(&bucket, after)? {
                Some(catalog) => {
                    archives.push(Archive { bucket, uuid, catalog: Arc::new(catalog) })
                }
                None => tracing::warn!(
                    "{} is not read, because it has no manifest",
                    bucket.url().without_options()
                ),
            }
        }
        Ok(archives)
    }

    /// The URL of its folder.
    pub fn url(&self) -> &BucketUrl {
        self.bucket.url()
    }

    /// The store that the archive comes from.
    pub fn uuid(&self) -> StoreUuid {
        self.uuid
    }

    /// Whether its pump went offline, and has uploaded everything.
    pub fn is_final(&self) -> bool {
        self.catalog.manifest.is_final
    }

    /// The other pumps that were known to the archive's pump.
    pub fn peers(&self) -> KnownPumps {
        let mut peers = KnownPumps::default();
        for (pump, seen) in &self.catalog.manifest.peers {
            peers.mark_seen(pump.clone(), *seen);
        }
        peers
    }

    /// Opens the archive without its pump's store. Downloads go to temporary directories in
    /// `temp_dir`.
    ///
    /// # Errors
    /// When the schema history cannot be read.
    pub fn open(self, temp_dir: &Path) -> Result<History, Error> {
        let manifest = &self.catalog.manifest;
        let origin = Origin {
            cluster_id: manifest.cluster_id,
            node_id: manifest.node_id.clone(),
            uuid: self.uuid,
            captured_after: manifest.captured_after,
        };
        let entries = schema::download(&self.bucket, &manifest.schema)?;
        let cache = Cache::new(self.bucket, origin.clone(), temp_dir);
        let dir = cache.temporary_dir()?;
        let index = IndexDirectory::new(dir.path().join("index"), self.uuid);
        let store = Store::with_schema_only(
            dir,
            origin,
            manifest.range.through,
            &entries,
            manifest.schema.version,
        )?;
        Ok(History::new(store, index).with_cache(cache, Some(self.catalog)))
    }

    /// Adds the archive to the history of its own store.
    pub fn add_to(self, history: History, temp_dir: &Path) -> History {
        let cache = Cache::new(self.bucket, history.store().origin(), temp_dir);
        history.with_cache(cache, Some(self.catalog))
    }
}
