//! The directory of a backup. Until the backup is complete, its name ends with `.incomplete`.
//!
//! Object storage has no rename, so in a bucket `metadata` is written last and marks the backup as
//! complete.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use binlog_cli::hostname;
use binlog_fs::{FileLock, create_dir, rename, sync_dir};
use binlog_object_store::{Bucket, Listing, Location, WriterLock};
use binlog_types::{CommitTs, Ts, utc};
use serde_json::json;

use super::table_files::{BackedUpTable, FileChecksum, blocking, escape_name};
use crate::error::Error;
use crate::reader::SnapshotReader;
use crate::source_table::SourceTable;

/// A marker file: the directory is an incomplete backup, which reparo may delete. A running backup
/// holds a lock on this file.
const MARKER: &str = "reparo-backup-is-incomplete";
const METADATA: &str = "metadata";
const SCHEMA_HEADER: &str = "/*!40014 SET FOREIGN_KEY_CHECKS=0*/;\n/*!40101 SET NAMES utf8mb4*/;\n";

/// The directory of a backup that is being written.
pub struct BackupDirectory {
    location: Location,
    /// The files with the definitions of databases, tables and views.
    definitions: Vec<FileChecksum>,
    lock: DirectoryLock,
}

/// Keeps a second backup from writing to the same directory.
enum DirectoryLock {
    Local { final_path: PathBuf, _lock: FileLock },
    Bucket { bucket: Bucket, lock: WriterLock },
}

fn output_error<E: Into<io::Error>>(path: &Path) -> impl Fn(E) -> Error {
    move |source| Error::Output { path: path.display().to_string(), source: source.into() }
}

/// Returns the objects that an interrupted backup has left, without its marker. Fails if the prefix
/// contains anything else, such as a complete backup.
fn leftovers(location: &Location) -> Result<Vec<String>, Error> {
    let Listing { files, directories } = location.list().map_err(output_error(location.path()))?;
    let has = |wanted: &str| files.iter().any(|(name, _)| name == wanted);
    if !directories.is_empty() || has(METADATA) || !(files.is_empty() || has(MARKER)) {
        return Err(Error::BackupExists { path: location.path().to_owned() });
    }
    Ok(files.into_iter().map(|(name, _)| name).filter(|name| name != MARKER).collect())
}

impl BackupDirectory {
    /// Fails if the directory already exists.
    pub fn check_name(location: &Location) -> Result<(), Error> {
        if location.bucket().is_some() {
            return leftovers(location).map(drop);
        }
        let path = location.path();
        if path.exists() {
            return Err(Error::BackupExists { path: path.to_owned() });
        }
        Ok(())
    }

    /// Creates the incomplete directory. First deletes any leftover from an interrupted backup.
    pub fn create(location: &Location) -> Result<Self, Error> {
        match location.bucket() {
            Some(bucket) => blocking(|| Self::create_in_bucket(location, bucket)),
            None => Self::create_local(location.path()),
        }
    }

    fn create_in_bucket(location: &Location, bucket: Bucket) -> Result<Self, Error> {
        let path = location.path();
        let host = hostname().unwrap_or_default();
        let owner = format!("reparo backup, process {} on {host}", std::process::id());
        let lock = bucket.lock(&owner).map_err(output_error(path))?;
        for name in leftovers(location)? {
            bucket.delete(&name).map_err(output_error(path))?;
        }
        bucket.create(MARKER, b"").map_err(output_error(path))?;
        let lock = DirectoryLock::Bucket { bucket, lock };
        Ok(BackupDirectory { location: location.clone(), definitions: Vec::new(), lock })
    }

    fn create_local(final_path: &Path) -> Result<Self, Error> {
        let path = final_path.with_added_extension("incomplete");
        let marker = path.join(MARKER);
        let lock = |file| {
            FileLock::exclusive(file)
                .ok()
                .flatten()
                .ok_or_else(|| Error::BackupRunning { path: path.clone() })
        };
        if path.exists() {
            let marker =
                File::open(&marker).map_err(|_| Error::BackupExists { path: path.clone() })?;
            let _lock = lock(marker)?;
            fs::remove_dir_all(&path).map_err(output_error(&path))?;
        }
        // A backup may contain sensitive data, so only its owner may read it.
        create_dir(&path).map_err(output_error(&path))?;
        let lock = lock(File::create_new(&marker).map_err(output_error(&marker))?)?;
        let lock = DirectoryLock::Local { final_path: final_path.to_owned(), _lock: lock };
        Ok(BackupDirectory { location: Location::local(path), definitions: Vec::new(), lock })
    }

    /// Where the files go until the backup is complete.
    pub fn location(&self) -> &Location {
        &self.location
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        let location = self.location.join(name);
        let write = || {
            let mut file = location.create()?;
            file.write_all(text.as_bytes())?;
            file.finish()
        };
        blocking(write).map_err(output_error(location.path()))
    }

    fn write_definition(&mut self, name: String, statement: &str) -> Result<(), Error> {
        let text = format!("{SCHEMA_HEADER}{statement};\n");
        self.write(&name, &text)?;
        self.definitions.push(FileChecksum::new(name, text.as_bytes()));
        Ok(())
    }

    /// Writes the CREATE statements of the databases and tables.
    pub(super) async fn write_definitions(
        &mut self,
        reader: &mut SnapshotReader,
        databases: &[String],
        tables: &[SourceTable],
    ) -> Result<(), Error> {
        for database in databases {
            let statement = reader.create_database_statement(database).await?;
            self.write_definition(
                format!("{}-schema-create.sql", escape_name(database)),
                &statement,
            )?;
        }
        for SourceTable { definition, create_statement, .. } in tables {
            let schema = &definition.schema;
            let name = &definition.table.name;
            let file = format!("{}.{}-schema.sql", escape_name(schema), escape_name(name));
            self.write_definition(file, create_statement)?;
        }
        Ok(())
    }

    /// Writes the CREATE statements of the views. Skips an unreadable view with a warning, because
    /// no rows depend on it.
    pub(super) async fn write_views(
        &mut self,
        reader: &mut SnapshotReader,
        views: &[(String, String)],
    ) -> Result<(), Error> {
        for (schema, view) in views {
            match reader.create_table_statement(schema, view).await {
                Ok(statement) => self.write_definition(
                    format!("{}.{}-schema-view.sql", escape_name(schema), escape_name(view)),
                    &statement,
                )?,
                Err(error) => tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "the view {schema}.{view} is not in the backup. The account may need the right \
                     SHOW VIEW"
                ),
            }
        }
        Ok(())
    }

    /// Writes the checksums and the metadata, then renames the directory to its final name.
    pub fn finish(
        self,
        tables: &[BackedUpTable],
        position: Option<CommitTs>,
        started_millis: u64,
        finished_millis: u64,
    ) -> Result<(), Error> {
        let checksums = json!({ "definitions": self.definitions, "tables": tables });
        self.write("checksums.json", &format!("{checksums}\n"))?;
        let time = |millis| utc(Ts::compose(millis, 0));
        let position = position.map(|position| {
            format!("SHOW MASTER STATUS:\n\tLog: tidb-binlog\n\tPos: {position}\n\tGTID:\n\n")
        });
        let metadata = format!(
            "Started dump at: {}\n{}Finished dump at: {}\n",
            time(started_millis),
            position.unwrap_or_default(),
            time(finished_millis)
        );
        let path = self.location.path();
        let final_path = match &self.lock {
            DirectoryLock::Local { final_path, .. } => final_path,
            DirectoryLock::Bucket { bucket, lock } => {
                // After a long outage, another backup may have taken the prefix, and deleted our
                // files.
                lock.check().map_err(output_error(path))?;
                self.write(METADATA, &metadata)?;
                return bucket.delete(MARKER).map_err(output_error(path));
            }
        };
        self.write(METADATA, &metadata)?;
        let marker = path.join(MARKER);
        fs::remove_file(&marker).map_err(output_error(&marker))?;
        sync_dir(path).and_then(|()| rename(path, final_path)).map_err(output_error(final_path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_backup_is_replaced_and_a_running_one_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        let location = Location::local(&path);
        let running = BackupDirectory::create(&location).unwrap();
        running.write("metadata", "x").unwrap();
        assert!(matches!(BackupDirectory::create(&location), Err(Error::BackupRunning { .. })));
        drop(running);
        assert!(!path.exists());
        let next = BackupDirectory::create(&location).unwrap();
        assert!(!next.location().path().join("metadata").exists());
        next.finish(&[], Some(CommitTs::new(470640824479907845)), 0, 0).unwrap();
        assert!(matches!(BackupDirectory::check_name(&location), Err(Error::BackupExists { .. })));
        let backup = binlog_range::Backup::read(&path).unwrap();
        assert_eq!(backup.tso.raw(), 470640824479907845);
        // A directory of somebody else is not deleted.
        let other = folder.path().join("other");
        fs::create_dir(other.with_added_extension("incomplete")).unwrap();
        assert!(matches!(
            BackupDirectory::create(&Location::local(other)),
            Err(Error::BackupExists { .. })
        ));
    }

    #[test]
    fn in_a_bucket_only_an_incomplete_backup_is_replaced() {
        let store = binlog_testkit::S3Server::start();
        let location = |prefix| Location::new(store.url(prefix).as_ref()).unwrap();
        let backup = location("backups/monday");
        let other = location("other");
        BackupDirectory::create(&backup).unwrap().write("d.a%2Eb-schema.sql", "x").unwrap();
        let error = binlog_range::Backup::read(&backup.full_path()).unwrap_err().to_string();
        assert!(error.contains("it has neither `metadata`"), "{error}");
        let next = BackupDirectory::create(&backup).unwrap();
        next.finish(&[], Some(CommitTs::new(470640824479907845)), 0, 0).unwrap();
        let names: Vec<String> =
            backup.list().unwrap().files.into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["checksums.json", "metadata"]);
        let found = binlog_formats::backup::find_backups(&location("backups").full_path()).unwrap();
        assert_eq!(found, [backup.full_path()]);
        other.bucket().unwrap().create("notes.txt", b"x").unwrap();
        for taken in [backup, other] {
            assert!(matches!(BackupDirectory::check_name(&taken), Err(Error::BackupExists { .. })));
            assert!(matches!(BackupDirectory::create(&taken), Err(Error::BackupExists { .. })));
        }
    }

    #[test]
    fn names_of_files_are_those_of_dumpling() {
        assert_eq!(escape_name("a.b/c%-schema"), "a%2Eb%2Fc%25%2Dschema");
        assert_eq!(escape_name("we`ird name-表"), "we`ird name-表");
    }
}
