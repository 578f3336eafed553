//! Reads and writes the savepoint file, in the checkpoint format of the Go implementation.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use binlog_fs::replace_shared_file;
use binlog_types::{CommitTs, SchemaVersion};

use crate::{Checkpoint, Error};

/// The file `savepoint`, which holds a checkpoint as three TOML keys. The Go implementation ignores
/// the comment with the checksum.
#[derive(Clone, Debug)]
pub(crate) struct FileCheckpoint {
    path: PathBuf,
}

/// The keys of the file. Older versions of the Go implementation add a table `[ts-map]`, which the
/// sink does not need.
#[derive(serde::Deserialize)]
struct Savepoint {
    #[serde(rename = "commitTS")]
    commit_ts: u64,
    #[serde(rename = "schema-version", default)]
    schema_version: i64,
    #[serde(default)]
    consistent: bool,
}

impl FileCheckpoint {
    /// Sets the path, without opening the file. The directory must exist.
    pub(crate) fn new(path: &Path) -> Self {
        FileCheckpoint { path: path.to_owned() }
    }

    /// Reads the checkpoint. `None`: the file does not exist, or its commit_ts is 0.
    ///
    /// # Errors
    /// If the file cannot be read, or is not a savepoint.
    pub(crate) fn load(&self) -> Result<Option<Checkpoint>, Error> {
        let text = match fs::read_to_string(&self.path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(self.io_error(error)),
        };
        self.parse(&text)
    }

    /// Replaces the file durably. After a crash, it has either the old checkpoint or the new one.
    ///
    /// # Errors
    /// If a file operation fails. The old checkpoint then remains.
    pub(crate) fn save(&self, checkpoint: &Checkpoint) -> Result<(), Error> {
        let text = binlog_fs::checksum::add_to_toml(&format!(
            "consistent = {}\ncommitTS = {}\nschema-version = {}\n",
            checkpoint.consistent,
            checkpoint.commit_ts.as_i64(),
            checkpoint.schema_version
        ));
        replace_shared_file(&self.path, text.as_bytes()).map_err(|error| self.io_error(error))
    }

    fn parse(&self, text: &str) -> Result<Option<Checkpoint>, Error> {
        binlog_fs::checksum::verify(text.as_bytes())
            .map_err(|mismatch| Error::ChangedSavepoint { path: self.path.clone(), mismatch })?;
        let Savepoint { commit_ts, schema_version, consistent } =
            toml::from_str(text).map_err(|error| {
                let text_before =
                    error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
                let line = text_before.split('\n').count();
                let reason = error.message().to_owned();
                Error::InvalidSavepoint { path: self.path.clone(), line, reason }
            })?;
        Ok((commit_ts != 0).then_some(Checkpoint {
            commit_ts: CommitTs::new(commit_ts),
            schema_version: SchemaVersion(schema_version),
            consistent,
        }))
    }

    fn io_error(&self, source: std::io::Error) -> Error {
        Error::SavepointIo { path: self.path.clone(), source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_savepoint_has_the_originals_format() {
        let folder = tempfile::tempdir().unwrap();
        let file = FileCheckpoint::new(&folder.path().join("savepoint"));
        assert_eq!(file.load().unwrap(), None);
        let first = Checkpoint {
            commit_ts: CommitTs::new(470_641),
            schema_version: SchemaVersion(58),
            consistent: false,
        };
        file.save(&first).unwrap();
        let text = fs::read_to_string(folder.path().join("savepoint")).unwrap();
        let (keys, comment) = text.split_once('#').unwrap();
        assert_eq!(
            (keys, comment.lines().count()),
            ("consistent = false\ncommitTS = 470641\nschema-version = 58\n", 1)
        );
        let last = Checkpoint { commit_ts: CommitTs::new(470_642), consistent: true, ..first };
        file.save(&last).unwrap();
        assert_eq!(file.load().unwrap(), Some(last));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn no_flipped_bit_moves_the_checkpoint_but_an_operator_can() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("savepoint");
        let file = FileCheckpoint::new(&path);
        let saved = Checkpoint {
            commit_ts: CommitTs::new(470_641),
            schema_version: SchemaVersion(58),
            consistent: true,
        };
        file.save(&saved).unwrap();
        let text = fs::read_to_string(&path).unwrap();
        for bit in 0..binlog_testdisk::bits(&path) {
            binlog_testdisk::flip_bit(&path, bit);
            match file.load() {
                Ok(loaded) => assert_eq!(loaded, Some(saved), "bit {bit}"),
                Err(Error::ChangedSavepoint { .. } | Error::InvalidSavepoint { .. }) => {}
                // The file is no longer UTF-8.
                Err(Error::SavepointIo { source, .. }) => {
                    assert_eq!(source.kind(), ErrorKind::InvalidData, "bit {bit}")
                }
                Err(error) => panic!("bit {bit}: {error}"),
            }
            binlog_testdisk::flip_bit(&path, bit);
        }
        let edited = text.replace("470641", "7");
        fs::write(&path, &edited).unwrap();
        assert!(file.load().unwrap_err().to_string().contains("delete the line with the checksum"));
        fs::write(&path, edited.split_once('#').unwrap().0).unwrap();
        assert_eq!(file.load().unwrap(), Some(Checkpoint { commit_ts: CommitTs::new(7), ..saved }));
    }

    #[test]
    fn a_corrupt_savepoint_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("savepoint");
        for text in ["commitTS = x\n", "", "commitTS\n", "commitTS = -4\n"] {
            fs::write(&path, text).unwrap();
            let loaded = FileCheckpoint::new(&path).load();
            assert!(matches!(loaded, Err(Error::InvalidSavepoint { .. })), "{text:?}");
        }
        fs::write(&path, "commitTS = 5\nconsistent = true\n\n[ts-map]\n  a = 1\n").unwrap();
        assert!(FileCheckpoint::new(&path).load().unwrap().unwrap().consistent);
    }
}
