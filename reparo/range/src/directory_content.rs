//! Detects which kind of binlogs a directory contains.

use std::fs;
use std::path::Path;

use binlog_cluster::EmbeddedCluster;
use binlog_formats::files::FileName;
use binlog_object_store::{Listing, Location};

use crate::error::Error;

/// The maximum number of bucket folders to list in an error.
const MAX_SHOWN_FOLDERS: usize = 10;

/// What a directory contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirectoryContent {
    /// The binlogs of a pump: its data directory, the store in it, or archives in a bucket.
    PumpData,
    /// A cluster without PD: this directory has the registry of its pumps.
    EmbeddedCluster,
    /// Binlog files written by a drainer.
    BinlogFiles,
}

impl DirectoryContent {
    /// Detects what the directory contains. `dir` may be a URL.
    ///
    /// # Errors
    /// [`Error::InvalidSettings`] if it contains no binlogs. The message lists the subdirectories
    /// that do.
    pub(crate) fn of(dir: &Path) -> Result<Self, Error> {
        let name = dir.display();
        let refuse = |text: String| Err(Error::InvalidSettings(text));
        let location =
            Location::new(dir).map_err(|error| Error::InvalidSettings(error.to_string()))?;
        if location.bucket().is_some() {
            return Self::of_bucket(&location);
        }
        if !dir.is_dir() {
            return refuse(format!("cannot read from {name}: there is no such directory"));
        }
        // Without permission to list the directory, it would look empty.
        if let Err(error) = fs::read_dir(dir) {
            return refuse(format!("cannot read from {name}: {error}"));
        }
        if let Some(content) = Self::recognize(dir) {
            return Ok(content);
        }
        if dir.join("value").is_dir() && dir.join("kv").is_dir() {
            return refuse(format!(
                "{name} is the data directory of a pump of the Go implementation. Start this \
                 version's pump on it once, so that it takes over the binlogs"
            ));
        }
        let entries = fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
        let is_source = |entry: &fs::DirEntry| {
            entry.path().is_dir() && Self::recognize(&entry.path()).is_some()
        };
        let mut sources: Vec<String> =
            entries.filter(is_source).map(|entry| entry.path().display().to_string()).collect();
        sources.sort();
        let hint = if sources.is_empty() {
            String::new()
        } else {
            format!(". These have some: {}", sources.join(", "))
        };
        refuse(format!(
            "{name} has no binlogs: it is neither a pump's data directory, nor an embedded \
             cluster, nor does it have binlog files of a drainer{hint}"
        ))
    }

    fn of_bucket(dir: &Location) -> Result<Self, Error> {
        let Listing { files, directories } =
            dir.list().map_err(|error| Error::InvalidSettings(error.to_string()))?;
        if files.iter().any(|(name, _)| FileName::parse(name).is_ok()) {
            return Ok(DirectoryContent::BinlogFiles);
        }
        let own_name = dir.path().file_name().and_then(|name| name.to_str());
        if directories
            .iter()
            .map(String::as_str)
            .chain(own_name)
            .any(binlog_archive::is_archive_folder)
        {
            return Ok(DirectoryContent::PumpData);
        }
        let shown = directories[..directories.len().min(MAX_SHOWN_FOLDERS)].join(", ");
        let reason = match (files.is_empty(), directories.is_empty()) {
            (true, true) => "there are no objects under this prefix".to_owned(),
            (false, true) => "none of its objects is a binlog file".to_owned(),
            (_, false) => format!("name one of its folders, such as {shown}"),
        };
        Err(Error::InvalidSettings(format!("{} has no binlogs: {reason}", dir.path().display())))
    }

    fn recognize(dir: &Path) -> Option<Self> {
        // RocksDB has this file in each of its directories.
        let is_store = |dir: &Path| dir.join("CURRENT").is_file();
        if is_store(dir) || is_store(&dir.join("binlog")) {
            return Some(DirectoryContent::PumpData);
        }
        if EmbeddedCluster::open(dir).is_ok() {
            return Some(DirectoryContent::EmbeddedCluster);
        }
        let mut names =
            fs::read_dir(dir).ok()?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        names.any(|name| FileName::parse(&name).is_ok()).then_some(DirectoryContent::BinlogFiles)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_recognized_by_their_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        let content =
            |name: &str| DirectoryContent::of(&path(name)).map_err(|error| error.to_string());
        for file in [
            "pump/binlog/CURRENT",
            "files/binlog-0000000000000000-20190101010101",
            "old/kv/LOCK",
            "old/value/0.vlog",
        ] {
            fs::create_dir_all(path(file).parent().unwrap()).unwrap();
            fs::write(path(file), "").unwrap();
        }
        EmbeddedCluster::open_or_create(&path("cluster")).unwrap();
        assert_eq!(content("pump"), Ok(DirectoryContent::PumpData));
        assert_eq!(content("pump/binlog"), Ok(DirectoryContent::PumpData));
        assert_eq!(content("cluster"), Ok(DirectoryContent::EmbeddedCluster));
        assert_eq!(content("files"), Ok(DirectoryContent::BinlogFiles));
        assert!(
            content("old")
                .unwrap_err()
                .contains("data directory of a pump of the Go implementation")
        );
        assert!(content("missing").unwrap_err().contains("no such directory"));
        let parent = content("").unwrap_err();
        assert!(
            ["cluster", "files", "pump"]
                .iter()
                .all(|name| parent.contains(&path(name).display().to_string()))
        );
    }
}
