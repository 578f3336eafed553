//! The registry of pumps and drainers in a directory, for embedded clusters, which have no PD.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use binlog_types::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Listing, files};
use crate::{Error, NodeKind, NodeStatus};

/// A directory with one JSON file for each node.
#[derive(Debug)]
pub(super) struct Directory {
    root: PathBuf,
}

impl Directory {
    pub(super) fn new(root: &Path) -> Self {
        Directory { root: root.to_owned() }
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    fn folder(&self, kind: NodeKind) -> PathBuf {
        self.root.join(kind.folder())
    }

    fn path(&self, kind: NodeKind, id: &NodeId) -> PathBuf {
        self.folder(kind).join(format!("{id}.json"))
    }

    pub(super) fn list(&self, kind: NodeKind) -> Result<Listing, Error> {
        let folder = self.folder(kind);
        let list_error = || Error::file(&folder, "cannot list");
        let mut listing = Listing::default();
        let entries = match fs::read_dir(&folder) {
            Ok(entries) => entries,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(listing),
            Err(e) => return Err(list_error()(e)),
        };
        for entry in entries {
            let path = entry.map_err(|e| list_error()(e))?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            match files::read_json(&path) {
                Ok(status) => listing.nodes.extend(status),
                Err(Error::InvalidEntry { key, why }) => listing.invalid_entries.push((key, why)),
                Err(other) => return Err(other),
            }
        }
        listing.nodes.sort_by(|a, b| a.node_id.cmp(&b.node_id));
        Ok(listing)
    }

    pub(super) fn get(&self, kind: NodeKind, id: &NodeId) -> Result<Option<NodeStatus>, Error> {
        files::read_json(&self.path(kind, id))
    }

    pub(super) fn put(
        &self,
        kind: NodeKind,
        status: &NodeStatus,
    ) -> Result<Option<NodeStatus>, Error> {
        files::create_dir(&self.folder(kind))?;
        let _lock = files::lock_dir(&self.root)?;
        let previous = self.get(kind, &status.node_id).ok().flatten();
        files::write_json(&self.path(kind, &status.node_id), status)?;
        Ok(previous)
    }

    /// Writes the entry of a node. Returns false if there is one already.
    pub(super) fn create(&self, kind: NodeKind, status: &NodeStatus) -> Result<bool, Error> {
        files::create_dir(&self.folder(kind))?;
        let _lock = files::lock_dir(&self.root)?;
        let path = self.path(kind, &status.node_id);
        if path.try_exists().map_err(Error::file(&path, "cannot read"))? {
            return Ok(false);
        }
        files::write_json(&path, status).map(|()| true)
    }

    fn entry_path(&self, name: &str) -> PathBuf {
        self.root.join(format!("{name}.json"))
    }

    pub(super) fn read_entry<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        files::read_json(&self.entry_path(name))
    }

    /// See [`super::Registry::update_entry`].
    pub(super) fn update_entry<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        change: impl FnOnce(Option<T>) -> T,
    ) -> Result<T, Error> {
        let _lock = files::lock_dir(&self.root)?;
        let earlier = match self.read_entry(name) {
            Err(Error::InvalidEntry { .. }) => None,
            earlier => earlier?,
        };
        let value = change(earlier);
        files::write_json(&self.entry_path(name), &value)?;
        Ok(value)
    }
}
